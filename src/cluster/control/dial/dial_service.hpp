// The dial at work (node/dial_protocol.hpp): it takes the wishes of operators and of the automatic choice, has the
// ranks agree on them, and measures each change.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>

#include "concerto/node/run_records.hpp"

#include "cluster/async/driver/run_service.hpp"
#include "cluster/control/dial/dial_meter.hpp"
#include "cluster/control/dial/dial_position.hpp"
#include "cluster/rendezvous/run_origin.hpp"

namespace concerto {

/// The requests of `concerto job level`.
struct LevelRequests {
  /// The oldest that none of the rosters which were told has granted. Cheap.
  std::function<const std::optional<OperatorRequest>&()> waiting;
  /// As Group::answer.
  std::function<void(std::string name, std::string words)> answer;
};

class DialService : public RunService {
 public:
  /// Of the automatic choice. False: not now, for this rank does not coordinate, the ranks are agreeing on another
  /// change, or an operator holds the dial or asks for it.
  [[nodiscard]] virtual bool wish(ServiceHost& host, DialWish wish) = 0;
  [[nodiscard]] virtual const DialPosition& position() const = 0;
};

/// `start`: where the dial stands before the first roster of this training. `meter` outlives the service.
[[nodiscard]] std::unique_ptr<DialService> make_dial_service(const ServiceSetup& setup, const DialPosition& start,
                                                             LevelRequests requests, DialMeter& meter);

/// Of a whole run, rollbacks included; by all its members. One exchange, and none where nothing has changed. Error{kIo}
/// as of RankSteps.
[[nodiscard]] DialFacts gather_dial_facts(RankSteps& steps, const DialOrigin& origin, std::span<const Roster> history,
                                          const DialMeter& meter);

}  // namespace concerto
