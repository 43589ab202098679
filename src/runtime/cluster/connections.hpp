// The communicator of a rank, and the network under it where it has one of its own.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "concerto/comm/channel.hpp"
#include "concerto/comm/communicator.hpp"
#include "concerto/comm/job_environment.hpp"
#include "concerto/comm/mesh.hpp"
#include "concerto/comm/ports.hpp"
#include "concerto/config/config.hpp"

#include "runtime/cluster/fabric.hpp"
#include "runtime/cluster/job_store.hpp"

namespace concerto {

/// The network of this rank's channels: TLS, or plain where the configuration says so and choose_links has let it
/// pass. A thread of its own, so that signs of life to the store do not wait behind factors.
[[nodiscard]] std::unique_ptr<Network> make_rank_network(const JobEnvironment& job, const JobStore& meeting_place,
                                                         const Config& config, const RankLinks& links);

/// How many ports of cluster.ports a rank takes at most, however many ranks there are.
[[nodiscard]] std::uint32_t ports_of_rank(const Config& config);

/// What follows the message that a port was not reached.
[[nodiscard]] std::string firewall_remedy(const ClusterConfig& cluster, const RankLinks& links);

/// The mesh of levels but strong, at `port` unless cluster.channel_port says where.
[[nodiscard]] MeshOptions mesh_options(const JobEnvironment& job, const ClusterConfig& cluster, const RankLinks& links,
                                       const ReservedPort& port);

class RankConnections {
 public:
  /// Connects this rank with all others, which are called with the same `links` and `prefix` (as in GlooOptions);
  /// blocks for at most cluster.meet_limit_ms. Error{kIo} naming the ranks that did not come. What is given outlives
  /// this.
  RankConnections(const JobEnvironment& job, const JobStore& meeting_place, const Config& config,
                  const RankLinks& links, const std::string& prefix);
  [[nodiscard]] Communicator& communicator() const noexcept { return *communicator_; }

 private:
  std::optional<ReservedPort> port_;
  std::unique_ptr<Network> network_;
  std::unique_ptr<Communicator> communicator_;
};

}  // namespace concerto
