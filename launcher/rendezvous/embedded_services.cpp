// The first launcher's own store, its authority, and the way to them for the others.
#include <atomic>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <stop_token>

#include <fmt/format.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "base/system/machine_name.hpp"
#include "comm/roles.hpp"
#include "comm/stores.hpp"
#include "comm/tls/control_file.hpp"
#include "comm/tls/join.hpp"
#include "comm/tls/networks.hpp"
#include "comm/tls/renewal.hpp"
#include "comm/trust.hpp"
#include "rendezvous/access_monitor.hpp"
#include "rendezvous/duplicate_leader_check.hpp"
#include "rendezvous/join_file.hpp"
#include "rendezvous/joining.hpp"
#include "rendezvous/store_services.hpp"
#include "rendezvous/succession.hpp"

namespace concerto {
namespace {

/// Serves where the rendezvous leads, without looking its name up: in a cluster a name may appear later than the
/// process that it names. So the store listens at every interface; but where only this machine is meant, nowhere else.
/// Who connects has to show a certificate of the job either way.
std::unique_ptr<StoreServer> serve(Network& network, const std::string& rendezvous, const std::string& job,
                                   const AuditSink& audit) {
  const std::size_t colon = rendezvous.rfind(':');
  const std::string host = rendezvous.substr(0, colon);
  if (host == "localhost" || host == "[::1]" || host.starts_with("127.")) {
    return make_embedded_store_server(network, rendezvous, job, {}, audit);
  }
  const std::string port = rendezvous.substr(colon);
  const bool is_number = host.find_first_not_of("0123456789.") == std::string::npos;
  try {
    // Both kinds of addresses: a name may stand for either.
    if (!is_number) return make_embedded_store_server(network, "[::]" + port, job, {}, audit);
  } catch (const Error&) {
    if (host.starts_with('[')) throw;  // a name does without IPv6 where there is none
  }
  return make_embedded_store_server(network, "0.0.0.0" + port, job, {}, audit);
}

/// How this machine reaches a server that listens at `address`.
std::string local_address(const std::string& address) {
  const std::size_t colon = address.rfind(':');
  const std::string host = address.substr(0, colon);
  return host == "0.0.0.0" || host == "[::]" ? "127.0.0.1" + address.substr(colon) : address;
}

/// The token made in advance that launcher 0 is given; nothing where it is to write one of its own.
std::optional<AdvanceToken> advance_token_of(const ServiceOptions& options) {
  // A lone launcher takes one for those who join, if they can find it; it needs none.
  const bool is_alone = options.assignment.nodes == 1;
  if (is_alone && options.assignment.rendezvous.empty()) return std::nullopt;
  if (is_advance_token(options.join_token) || (options.join_file.empty() && !is_alone)) {
    return parse_advance_token(options.join_token, kJoinTokenVariable);
  }
  if (options.join_file.empty() || !is_given_join_file(options.join_file)) return std::nullopt;
  const Result<AnyToken> given = read_join_file(options.join_file);
  if (!given && is_alone) return std::nullopt;
  if (!given) throw Error(ErrorCode::kBadInput, given.failure().message, "--join-file");
  const auto* token = std::get_if<AdvanceToken>(&given.value());
  return token != nullptr ? std::optional(*token) : std::nullopt;
}

/// Whether the join file names this rendezvous already: left over, or that of a launcher 0 that lives.
bool is_announced(const ServiceOptions& options) {
  const Result<AnyToken> present = read_join_file(options.join_file);
  const auto* token = present ? std::get_if<JoinToken>(&present.value()) : nullptr;
  return token != nullptr && token->address == options.assignment.rendezvous;
}

/// All may connect at once; and a machine that is gone does not hold up the launcher's end.
NetworkLimits limits_for(const Assignment& assignment) {
  NetworkLimits limits;
  limits.handshake = store_patience(assignment.nodes + assignment.world_size());
  limits.linger = std::chrono::seconds(1);
  return limits;
}

class EmbeddedServices : public StoreServices {
 public:
  ~EmbeddedServices() override { leave(); }  // the client stands on the network
  [[nodiscard]] std::string store() const final { return "embedded://" + address_; }

 protected:
  void connect(const ServiceOptions& options, const std::string& address, const std::string& job) {
    job_ = job;
    address_ = address;
    network_ = make_keyring_network(keyring_, limits_for(options.assignment));
    StoreLimits limits;
    limits.call = store_patience(options.assignment.nodes);
    client_ = make_embedded_store(*network_, address, Identity{job, Role::kLauncher, 0, 0}, limits);
  }

  std::string address_;
  std::shared_ptr<Keyring> keyring_;
  std::unique_ptr<Network> network_;
};

class FirstServices final : public EmbeddedServices {
 public:
  FirstServices(const ServiceOptions& options, const std::optional<AdvanceToken>& advance)
      : keeper_(options.assignment.job, "launcher 0", true),
        authority_(options.assignment.job, advance ? advance->secret : "", options.certificate_life),
        desk_(
            authority_, token_for(options, advance),
            {options.assignment.nodes, options.assignment.ranks_per_node, options.assignment.has_coordinator},
            [this](const std::string& what) { refuse_job(ErrorCode::kBadInput, what); },
            // Only a token made in advance is good for the next try.
            [this, is_lasting = advance.has_value()] { return is_lasting && is_ending_; }) {
    const Assignment& assignment = options.assignment;
    const bool writes_token = assignment.nodes > 1 && !advance;
    if (writes_token && is_announced(options)) require_to_be_the_only(assignment);
    keyring_ = std::make_shared<Keyring>(authority_.issue({assignment.job, Role::kLauncher, 0, 0}));
    const std::string control_secret = draw_join_secret();
    desk_.stay_open(control_secret, advance.has_value());
    desk_.observe({audit(), std::bind_front(&AccessMonitor::record_grant, &keeper_),
                   [this] { return keeper_.has_revoked_a_launcher(); }});
    invitation_ = desk_.token();
    invitation_.address = listen(assignment);
    try {
      renewer_.emplace(keyring_, authority_);
      connect(options, local_address(server_->address()), assignment.job);
      meet_peers(options);
      signer_.emplace(authority_, job_, *client_);
      keeper_.start(*client_, job_revision_);
      options.done_waiting();
      control_file_.emplace(contact_for(options, invitation_.address, control_secret), options.control_file);
      if (assignment.nodes == 1) return;
      set_linked(true);
      if (writes_token) {
        write_join_file(options.join_file, invitation_);
        join_file_ = options.join_file;
      }
      lookout_.emplace(invitation_.address, authority_.fingerprint(), options.look_every,
                       [this](const std::string& what) { refuse_job(ErrorCode::kIo, what); });
    } catch (...) {
      close();
      throw;
    }
  }
  ~FirstServices() override { close(); }
  FirstServices(const FirstServices&) = delete;
  FirstServices& operator=(const FirstServices&) = delete;

  [[nodiscard]] std::string rendezvous() const override { return invitation_.address; }

 private:
  /// Nobody who comes later is waited for.
  [[nodiscard]] JoinToken token_for(const ServiceOptions& options, const std::optional<AdvanceToken>& advance) const {
    const auto expires = std::chrono::system_clock::now() + options.join_limit;
    return {options.assignment.job, options.assignment.rendezvous, authority_.fingerprint(),
            advance ? job_secret(*advance, authority_.fingerprint()) : draw_join_secret(),
            std::chrono::ceil<std::chrono::seconds>(expires.time_since_epoch()).count()};
  }

  [[nodiscard]] JobContact contact_for(const ServiceOptions& options, const std::string& reached_at,
                                       const std::string& secret) const {
    return {.job = job_,
            .address = reached_at,
            .local_address = address_,
            .fingerprint = authority_.fingerprint(),
            .secret = secret,
            .host = options.host,
            .process = static_cast<std::uint32_t>(::getpid())};
  }

  void require_to_be_the_only(const Assignment& assignment) const {
    const auto other = find_duplicate_leader(assignment.rendezvous, authority_.fingerprint(), std::chrono::seconds(5));
    if (other) throw Error(ErrorCode::kIo, *other, "--rendezvous");
  }

  [[nodiscard]] AuditSink audit() { return std::bind_front(&AccessMonitor::audit, &keeper_); }

  /// Returns where others find it. A lone launcher does without a rendezvous, also where its port is taken.
  [[nodiscard]] std::string listen(const Assignment& assignment) {
    const auto on_refusal = [this](const std::string& why) { keeper_.audit({"refused", "launcher 0", why}); };
    serving_ = make_keyring_network(keyring_, limits_for(assignment), std::bind_front(&JoinDesk::accept, &desk_),
                                    {.on_refusal = on_refusal});
    try {
      if (!assignment.rendezvous.empty()) server_ = serve(*serving_, assignment.rendezvous, assignment.job, audit());
    } catch (const Error&) {
      if (assignment.nodes > 1) {
        require_to_be_the_only(assignment);  // the better answer to a port that is taken
        throw;
      }
    }
    if (server_ && assignment.takes_any_port()) {
      const std::string bound = server_->address();
      return assignment.rendezvous.substr(0, assignment.rendezvous.rfind(':')) + bound.substr(bound.rfind(':'));
    }
    if (server_) return assignment.rendezvous;
    server_ = serve(*serving_, "127.0.0.1:0", assignment.job, audit());
    return server_->address();
  }

  Descriptor credentials_of(Rank rank, Incarnation incarnation) override {
    return in_memory(to_text(authority_.issue({job_, Role::kRank, rank, incarnation})));
  }

  /// The job cannot come together. From any thread, also before there is a link to say it by.
  void refuse_job(ErrorCode code, const std::string& why) {
    const std::lock_guard lock(mutex_);
    refusal_ = JobFailure{0, kNoRank, exit_status(code), why, {}};
    if (is_linked_) peers_->publish_failure(*refusal_);
  }
  void set_linked(bool is_linked) {
    const std::lock_guard lock(mutex_);
    is_linked_ = is_linked;
    if (is_linked_ && refusal_) peers_->publish_failure(*refusal_);
  }

  void overhear(const PeerEvent& event) override {
    if (std::holds_alternative<JobFailed>(event) || std::holds_alternative<PeerStopping>(event)) is_ending_ = true;
  }
  void stop_inviting() override {
    if (lookout_) lookout_->stop();
    if (!join_file_.empty()) remove_join_file(std::exchange(join_file_, {}), invitation_);
  }
  /// While the store still serves.
  void close() {
    is_ending_ = true;
    stop_inviting();
    control_file_.reset();
    signer_.reset();
    keeper_.stop();
    set_linked(false);
    if (peers_) peers_->publish_left();
    leave();
  }

  std::atomic<bool> is_ending_{false};
  std::mutex mutex_;
  bool is_linked_ = false;
  std::optional<JobFailure> refusal_;
  std::optional<DuplicateLeaderCheck> lookout_;  ///< is waited for only when the port is free again
  AccessMonitor keeper_;                         ///< outlives the network and the store, which tell it of events
  JobAuthority authority_;
  JoinDesk desk_;                    ///< outlives the network, whose strangers come to it
  JoinToken invitation_;             ///< the desk's token, with the address that the store has got
  std::filesystem::path join_file_;  ///< while it is to be removed
  std::unique_ptr<Network> serving_;
  std::unique_ptr<StoreServer> server_;
  std::optional<CertificateRenewer> renewer_;
  std::optional<CertificateSigner> signer_;
  std::optional<ControlFile> control_file_;
};

class JoinedServices final : public EmbeddedServices {
 public:
  /// Error{kIo} where the store does not answer.
  JoinedServices(ServiceOptions options, JoinedJob joined)
      : first_lives_(std::move(joined.credentials.ranks)),
        fresh_until_(renewal_time(validity_of(joined.credentials.launcher.certificate, "credentials"),
                                  std::chrono::system_clock::now())),
        patience_(store_patience(options.assignment.world_size())) {
    keyring_ = std::make_shared<Keyring>(joined.credentials.launcher);
    connect(options, joined.credentials.address, joined.job);
    renewer_.emplace(keyring_, *client_);
    if (!joined.refusal.empty()) {
      if (!should_replace_lost_launcher(*client_, options)) throw Error(ErrorCode::kIo, joined.refusal, "--rendezvous");
      options.is_late = true;
    }
    meet_peers(options);
    // For `concerto job access`: the number by which it is revoked need not be that of its node.
    (void)repeat_until(std::chrono::steady_clock::now() + patience_, [&] {
      return client_->put(std::string(run_keys::kGranted) + name_in_keys(holder_of(joined.credentials.launcher)),
                          fmt::format("0 node {} on {}", seat().node, machine_name()));
    });
  }
  ~JoinedServices() override {
    ending_.request_stop();
    renewer_.reset();
    leave();
  }
  JoinedServices(const JoinedServices&) = delete;
  JoinedServices& operator=(const JoinedServices&) = delete;

 private:
  Descriptor credentials_of(Rank rank, Incarnation incarnation) override {
    if (incarnation == 1 && first_lives_.contains(rank) && std::chrono::system_clock::now() < fresh_until_) {
      return in_memory(to_text(first_lives_.at(rank)));
    }
    const Result<Credentials> granted = repeat_until(std::chrono::steady_clock::now() + 2 * patience_, [&] {
      return request_credentials(*client_, {job_, Role::kRank, rank, incarnation}, keyring_->credentials().authority,
                                 patience_, ending_.get_token());
    });
    if (!granted) throw Error(ErrorCode::kIo, granted.failure().message, fmt::format("certificate of rank {}", rank));
    return in_memory(to_text(granted.value()));
  }

  std::map<Rank, Credentials> first_lives_;
  WallTime fresh_until_;  ///< those grow old while other launchers are waited for
  std::chrono::milliseconds patience_;
  std::stop_source ending_;
  std::optional<CertificateRenewer> renewer_;
};

}  // namespace

std::unique_ptr<JobServices> make_embedded_services(const ServiceOptions& options) {
  if (options.is_late || options.assignment.node_rank > 0) {
    return std::make_unique<JoinedServices>(options, join_job(options));
  }
  return std::make_unique<FirstServices>(options, advance_token_of(options));
}

}  // namespace concerto
