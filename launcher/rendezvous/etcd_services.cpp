// A job whose store is etcd: no launcher serves anything, and etcd's own users are who may do what.
#include "concerto/base/error.hpp"

#include "comm/stores.hpp"
#include "rendezvous/access_monitor.hpp"
#include "rendezvous/job_claim.hpp"
#include "rendezvous/store_services.hpp"
#include "rendezvous/succession.hpp"

namespace concerto {
namespace {

class EtcdServices final : public StoreServices {
 public:
  explicit EtcdServices(const ServiceOptions& options) : address_(options.assignment.rendezvous) {
    const Assignment& assignment = options.assignment;
    job_ = assignment.job;
    const auto config = etcd_config(address_, job_, options.store_files, options.is_trusted_fabric);
    client_ = open_etcd_store(config, {"--rendezvous", "--store-credentials"});
    claim_client_ = make_etcd_store(config);
    limits_.time_to_live = options.lost_after;
    limits_.patience = 2 * options.lost_after;
    limits_.store_silence = options.store_silence;
    ServiceOptions meeting = options;
    if (options.is_late) {
      require_running_job(options);
    } else if (should_replace_lost_launcher(*client_, options)) {
      meeting.is_late = true;
    } else if (assignment.node_rank == 0) {
      ClaimLimits waiting = limits_;
      waiting.pause = options.pause;
      claim_ = std::make_unique<JobClaim>(*claim_client_, assignment, waiting);
    } else {
      await_claim(*client_, assignment, options.join_limit, options.pause);
    }
    meet_peers(meeting);
    if (claim_) keep_gate();
  }
  ~EtcdServices() override {
    keeper_.reset();
    leave();
    claim_.reset();
  }
  EtcdServices(const EtcdServices&) = delete;
  EtcdServices& operator=(const EtcdServices&) = delete;

  [[nodiscard]] std::string store() const override { return address_; }
  void inherit_job() override {
    claim_ = std::make_unique<JobClaim>(*claim_client_, job_revision_, limits_);
    if (!keeper_) keep_gate();
  }
  void bequeath_job() override {
    if (claim_) claim_->bequeath();
  }

 private:
  void keep_gate() {
    keeper_.emplace(job_, "launcher " + std::to_string(seat().node), false).start(*claim_client_, job_revision_);
  }
  void require_running_job(const ServiceOptions& options) {
    const auto list = [this] { return working_launchers(*client_); };
    if (!retry_store_call("listing launchers", options.store_silence, options.pause, list).empty()) return;
    throw Error(ErrorCode::kBadInput,
                "no job " + job_ + " is running at " + address_ + "; check --job, or start the job first", "--join");
  }
  /// Ranks show etcd what the configuration or the launcher's options name.
  Descriptor credentials_of(Rank /*rank*/, Incarnation /*incarnation*/) override { return {}; }
  void overhear(const PeerEvent& event) override {
    if (!std::holds_alternative<StoreGone>(event)) return;
    claim_client_->limit_calls(Tick{1});
    bequeath_job();
  }
  void stop_inviting() override {
    if (claim_) claim_->stop_announcing();
  }

  std::string address_;
  ClaimLimits limits_;
  std::unique_ptr<Store> claim_client_;  ///< of its own: the link gives its client up when last words are slow
  std::unique_ptr<JobClaim> claim_;
  std::optional<AccessMonitor> keeper_;
};

}  // namespace

std::unique_ptr<JobServices> make_etcd_services(const ServiceOptions& options) {
  return std::make_unique<EtcdServices>(options);
}

}  // namespace concerto
