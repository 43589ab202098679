// What a job needs beyond processes: a store where ranks meet, credentials for each of them, and word from the other
// launchers. The launcher proper knows only this interface; main chooses what is behind it.
#pragma once

#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "concerto/base/ids.hpp"

#include "base/system/descriptor.hpp"
#include "comm/job_policy.hpp"
#include "supervise/supervisor.hpp"

namespace concerto {

class AsyncRunStore;
class LauncherPeerLink;
class Store;

/// A launcher's place in its job.
struct JobSeat {
  JobPolicy policy;
  std::uint32_t node = 0;  ///< `policy.nodes` or more: it has come late
};

/// What a rank is given before it starts.
struct RankGrant {
  Incarnation incarnation = 1;
  Descriptor credentials;  ///< to read its credentials from, or none
};

// -- what other launchers have done, in the order of the store --
struct PeerJoined {
  std::uint32_t node = 0;
  std::string host;
};
struct PeerStopping {
  std::uint32_t node = 0;
  int signal = 0;
};
/// It knows of the job's failure, so it has outlived it.
struct PeerHeard {
  std::uint32_t node = 0;
};
struct PeerEnded {
  std::uint32_t node = 0;
};
struct PeerLeft {
  std::uint32_t node = 0;
};
struct PeerLost {
  std::uint32_t node = 0;
  std::string evidence;
};
/// The first failure of the job, whoever's.
struct JobFailed {
  JobFailure failure;
};
/// Etcd has fallen silent, or answers again.
struct StoreWavers {
  bool is_silent = false;
  std::string words;
};
/// For good: nothing follows.
struct StoreGone {
  bool is_first_launcher = false;  ///< the store was in it, and this is another
  std::string evidence;
  bool is_revoked = false;  ///< True if the store still runs, but has revoked this launcher's access.
};
using PeerEvent =
    std::variant<PeerJoined, PeerStopping, PeerHeard, PeerEnded, PeerLeft, PeerLost, JobFailed, StoreWavers, StoreGone>;

class JobServices {
 public:
  virtual ~JobServices() = default;
  [[nodiscard]] virtual std::string job() const = 0;
  /// Value of CONCERTO_STORE.
  [[nodiscard]] virtual std::string store() const = 0;
  /// Before the first life of a rank that founds the run. Error{kIo} where its credentials cannot be handed over.
  [[nodiscard]] virtual RankGrant admit(Rank rank) = 0;

  /// Where other launchers find this one, if it serves the store; otherwise empty.
  [[nodiscard]] virtual std::string rendezvous() const { return {}; }
  [[nodiscard]] virtual JobSeat seat() const { return {}; }
  /// Lives as long as this; null where there is no store.
  [[nodiscard]] virtual AsyncRunStore* run_link() { return nullptr; }
  /// Likewise.
  [[nodiscard]] virtual Store* store_client() { return nullptr; }
  /// Likewise.
  [[nodiscard]] virtual LauncherPeerLink* peer_link() { return nullptr; }
  /// From now on this launcher keeps what launcher 0 has kept, and clears it away in the end. Never waits.
  virtual void inherit_job() {}
  /// The job goes on: nothing is cleared away when this launcher ends.
  virtual void bequeath_job() {}

  /// The events of peer_link(), which the services also act on.
  [[nodiscard]] virtual std::vector<PeerEvent> take_events() = 0;
};

}  // namespace concerto
