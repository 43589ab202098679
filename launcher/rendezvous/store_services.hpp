// What all launchers do once they have a store, whichever it is: admit ranks, and hear of other launchers.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "comm/store.hpp"
#include "rendezvous/async_run_store.hpp"
#include "rendezvous/job_services.hpp"
#include "rendezvous/peer_link.hpp"
#include "rendezvous/services.hpp"

namespace concerto {

/// Whoever derives from it makes `client_`, then calls meet_peers(), and leave() before the client is lost.
class StoreServices : public JobServices {
 public:
  [[nodiscard]] std::string job() const final { return job_; }
  /// Its first life: nobody else has this launcher's seat, so nobody else has started this rank.
  [[nodiscard]] RankGrant admit(Rank rank) final;
  [[nodiscard]] JobSeat seat() const final { return seat_; }
  [[nodiscard]] AsyncRunStore* run_link() final { return run_.get(); }
  [[nodiscard]] Store* store_client() final { return client_.get(); }
  [[nodiscard]] LauncherPeerLink* peer_link() final { return peers_.get(); }
  [[nodiscard]] std::vector<PeerEvent> take_events() final;

 protected:
  /// To be read from a descriptor; none where ranks need none. For later lives from a thread that leave() ends.
  [[nodiscard]] virtual Descriptor credentials_of(Rank rank, Incarnation incarnation) = 0;
  /// When all launchers have been there, perhaps again and again.
  virtual void stop_inviting() {}
  /// Each event, before the launcher has it.
  virtual void overhear(const PeerEvent& /*event*/) {}

  void meet_peers(const ServiceOptions& options);
  void leave() noexcept;

  std::string job_;
  std::unique_ptr<Store> client_;
  std::unique_ptr<LauncherPeerLink> peers_;
  Revision job_revision_ = 0;  ///< at which the job's policy was written

 private:
  JobSeat seat_;
  std::unique_ptr<AsyncRunStore> run_;
};

/// A text that a child can read from a descriptor and nobody finds in a file system.
[[nodiscard]] Descriptor in_memory(const std::string& text);

/// The kinds of services, by store; make_job_services chooses.
[[nodiscard]] std::unique_ptr<JobServices> make_embedded_services(const ServiceOptions& options);
[[nodiscard]] std::unique_ptr<JobServices> make_etcd_services(const ServiceOptions& options);

}  // namespace concerto
