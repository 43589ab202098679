// The service that changes consistency levels during a run. It takes requests from operators and from automatic level
// selection, makes the workers agree on them (dial_protocol.hpp), and measures each change.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include "cluster/async/driver/run_service.hpp"
#include "cluster/control/level_change/level_change_meter.hpp"
#include "cluster/control/level_change/level_state.hpp"
#include "cluster/membership/run_records.hpp"
#include "cluster/rendezvous/run_origin.hpp"

namespace concerto {

/// Gives access to the requests from `concerto job level`.
struct LevelRequests {
  /// Returns the oldest request that was not granted by any membership view passed to the service so far. It is cheap
  /// to call.
  std::function<const std::optional<OperatorRequest>&()> oldest_pending;
  /// Replies to a request, like `Group::answer_level_request`.
  std::function<void(std::string name, std::string words)> answer;
};

class LevelChangeService : public RunService {
 public:
  /// Starts a change that automatic level selection has requested. Returns false if this worker is not the coordinator,
  /// if another change is in progress, or if an operator has fixed the level or has a request pending.
  [[nodiscard]] virtual bool request_change(ServiceHost& host, DialWish wish) = 0;
  [[nodiscard]] virtual const LevelState& level_state() const = 0;
};

/// Creates the service. `start` is the state before the first membership view of this training. `meter` must outlive
/// the service.
[[nodiscard]] std::unique_ptr<LevelChangeService> make_level_change_service(const ServiceSetup& setup,
                                                                            const LevelState& start,
                                                                            LevelRequests requests,
                                                                            LevelChangeMeter& meter);

/// Gathers the measurements of all level changes in the run, including those before a rollback. All members must call
/// this. It takes one exchange, or none if the level never changed. Throws Error{kIo} if the exchange fails.
[[nodiscard]] LevelControlFacts gather_level_change_facts(RankSteps& steps, const LevelControlOrigin& origin,
                                                          std::span<const Roster> history,
                                                          const LevelChangeMeter& meter);

}  // namespace concerto
