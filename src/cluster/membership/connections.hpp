// The communicator of a rank, and the network under it where it has one of its own.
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
#include "concerto/config/config.hpp"

#include "cluster/membership/roster.hpp"
#include "cluster/rendezvous/fabric.hpp"
#include "cluster/rendezvous/job_store.hpp"
#include "cluster/rendezvous/nccl_attempt.hpp"
#include "comm/channel.hpp"
#include "comm/communicator.hpp"
#include "comm/job_environment.hpp"
#include "comm/mesh/mesh.hpp"
#include "comm/ports.hpp"

namespace concerto {

class Group;

/// The network of this rank's channels: TLS, or plain where the configuration says so and choose_links has let it
/// pass. A thread of its own, so that signs of life to the store do not wait behind factors.
[[nodiscard]] std::unique_ptr<Network> make_rank_network(const JobEnvironment& job, const JobStore& meeting_place,
                                                         const Config& config);

/// What follows the message that a port was not reached.
[[nodiscard]] std::string firewall_remedy(const ClusterConfig& cluster, const RankLinks& links);

/// The members of a roster, for meshes and communicators.
[[nodiscard]] std::vector<RankLife> lives_of(const Roster& roster);

/// Members meet in the store below this and the epoch at which their roster was formed.
inline constexpr std::string_view kFormations = "collectives/";

/// Ranks did not come or were not reached, as opposed to what is wrong with this one.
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
  /// Connects this rank with all others, which are called with the same `links` and `prefix` (as in GlooOptions);
  /// blocks for at most cluster.meet_limit_ms. NotConnected naming the ranks that did not come. What is given outlives
  /// this.
  RankConnections(const JobEnvironment& job, const JobStore& meeting_place, const Config& config,
                  const RankLinks& links, const std::string& prefix);
  /// The same with the members of `roster`; those of any but the first may come as late as they like. `stop` ends
  /// connecting; afterwards it spares the destructor all waiting for peers.
  RankConnections(const Group& group, const Roster& roster, const std::stop_token& stop);
  [[nodiscard]] Communicator& communicator() const noexcept { return *communicator_; }

 private:
  struct Plan;
  void connect(const JobEnvironment& job, Store& store, const ClusterConfig& cluster, const Plan& plan);

  std::optional<ReservedPort> port_;
  std::unique_ptr<Network> network_;
  std::optional<NcclAttempt> nccl_attempt_;
  std::string nccl_failure_;  ///< why all workers use Gloo instead of NCCL; empty if they do not
  std::unique_ptr<Communicator> communicator_;
};

}  // namespace concerto
