// Creates a worker's communicator, and the network and options for its channels.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/comm/channel.hpp"
#include "concerto/comm/communicator.hpp"
#include "concerto/comm/job_environment.hpp"
#include "concerto/comm/mesh.hpp"
#include "concerto/comm/ports.hpp"
#include "concerto/config/config.hpp"
#include "concerto/node/roster.hpp"

#include "cluster/rendezvous/fabric.hpp"
#include "cluster/rendezvous/job_store.hpp"
#include "cluster/rendezvous/nccl_attempt.hpp"

namespace concerto {

class Group;

/// Creates the network for this worker's channels. It uses TLS unless `security.plain_channel` is set. It has its own
/// thread, so that heartbeats to the store do not queue behind factors.
[[nodiscard]] std::unique_ptr<Network> make_rank_network(const JobEnvironment& job, const JobStore& meeting_place,
                                                         const Config& config, const RankLinks& links);

/// Returns how many ports of `cluster.ports` a worker needs for exchanging factors, whatever the number of workers.
[[nodiscard]] std::uint32_t ports_of_rank(const Config& config);

/// Returns the advice to append to an error about an unreachable port. It is empty for a run on one machine.
[[nodiscard]] std::string firewall_remedy(const ClusterConfig& cluster, const RankLinks& links);

/// Returns the rank and incarnation of each member of `roster`.
[[nodiscard]] std::vector<RankLife> lives_of(const Roster& roster);

/// Returns the options for the mesh of asynchronous training among the members of `roster`. The mesh listens on `port`,
/// unless `cluster.channel_port` is set.
[[nodiscard]] MeshOptions mesh_options(const Group& group, const Roster& roster, const ReservedPort& port);

/// The prefix of the store keys through which members connect. It is followed by `Roster::formed`.
inline constexpr std::string_view kFormations = "collectives/";

/// Thrown if the communicator could not be connected, for example because a worker is missing or unreachable.
class NotConnected : public Error {
 public:
  NotConnected(FailureKind kind, std::string message)
      : Error(ErrorCode::kIo, std::move(message), "connecting workers"), kind_(kind) {}
  [[nodiscard]] FailureKind kind() const noexcept { return kind_; }

 private:
  FailureKind kind_;
};

class RankConnections {
 public:
  /// Connects this worker to all others, which must pass the same `links` and `prefix` (see `GlooOptions`). Waits up to
  /// `cluster.meet_limit_ms` for them, and throws `NotConnected` if some are missing. The arguments must outlive this
  /// object.
  RankConnections(const JobEnvironment& job, const JobStore& meeting_place, const Config& config,
                  const RankLinks& links, const std::string& prefix);
  /// Connects the members of `roster`. Except under the first view, they may arrive arbitrarily late. `stop` cancels
  /// connecting. If it is requested later, the destructor does not wait for peers.
  RankConnections(const Group& group, const Roster& roster, const std::stop_token& stop);
  [[nodiscard]] Communicator& communicator() const noexcept { return *communicator_; }

 private:
  struct Plan;
  void connect(const JobEnvironment& job, Store& store, const ClusterConfig& cluster, const Plan& plan);

  std::optional<ReservedPort> port_;
  std::unique_ptr<Network> network_;
  std::optional<NcclAttempt> nccl_attempt_;
  std::string nccl_failure_;  ///< Why the workers fell back from NCCL to Gloo, or empty if they did not.
  std::unique_ptr<Communicator> communicator_;
};

}  // namespace concerto
