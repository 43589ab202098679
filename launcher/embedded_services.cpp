// The first launcher's own store, its authority, and the way to them for the others.
#include <algorithm>
#include <atomic>
#include <map>
#include <mutex>
#include <optional>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/comm/join.hpp"
#include "concerto/comm/networks.hpp"
#include "concerto/comm/stores.hpp"
#include "concerto/comm/trust.hpp"

#include "join_file.hpp"
#include "joining.hpp"
#include "lookout.hpp"
#include "store_services.hpp"

namespace concerto {
namespace {

/// Serves where the rendezvous leads, without looking its name up: in a cluster a name may appear later than the
/// process that it names. So the store listens at every interface; but where only this machine is meant, nowhere else.
/// Who connects has to show a certificate of the job either way.
std::unique_ptr<StoreServer> serve(Network& network, const std::string& rendezvous, const std::string& job) {
  const std::size_t colon = rendezvous.rfind(':');
  const std::string host = rendezvous.substr(0, colon);
  if (host == "localhost" || host == "[::1]" || host.starts_with("127.")) {
    return make_embedded_store_server(network, rendezvous, job);
  }
  const std::string port = rendezvous.substr(colon);
  const bool is_number = host.find_first_not_of("0123456789.") == std::string::npos;
  try {
    // Both kinds of addresses: a name may stand for either.
    if (!is_number) return make_embedded_store_server(network, "[::]" + port, job);
  } catch (const Error&) {
    if (host.starts_with('[')) throw;  // a name does without IPv6 where there is none
  }
  return make_embedded_store_server(network, "0.0.0.0" + port, job);
}

/// How this machine reaches a server that listens at `address`.
std::string local_address(const std::string& address) {
  const std::size_t colon = address.rfind(':');
  const std::string host = address.substr(0, colon);
  return host == "0.0.0.0" || host == "[::]" ? "127.0.0.1" + address.substr(colon) : address;
}

/// The token made in advance that launcher 0 is given; nothing where it is to write one of its own.
std::optional<AdvanceToken> advance_token_of(const ServiceOptions& options) {
  if (options.assignment.nodes == 1) return std::nullopt;
  if (is_advance_token(options.join_token) || options.join_file.empty()) {
    return parse_advance_token(options.join_token, kJoinTokenVariable);
  }
  if (!is_given_join_file(options.join_file)) return std::nullopt;
  const Result<AnyToken> given = read_join_file(options.join_file);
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
  void connect(const ServiceOptions& options, const Credentials& credentials, const std::string& address,
               const std::string& job) {
    job_ = job;
    address_ = address;
    network_ = make_tls_network(credentials, limits_for(options.assignment));
    StoreLimits limits;
    limits.call = store_patience(options.assignment.nodes);
    client_ = make_embedded_store(*network_, address, Identity{job, Role::kLauncher, 0, 0}, limits);
  }

  std::string address_;
  std::unique_ptr<Network> network_;
};

class FirstServices final : public EmbeddedServices {
 public:
  FirstServices(const ServiceOptions& options, const std::optional<AdvanceToken>& advance)
      : authority_(options.assignment.job, advance ? advance->secret : ""),
        desk_(
            authority_, token_for(options, advance), {options.assignment.nodes, options.assignment.ranks_per_node},
            [this](const std::string& what) { refuse_job(ErrorCode::kBadInput, what); },
            // Only a token made in advance is good for the next try.
            [this, is_lasting = advance.has_value()] { return is_lasting && is_ending_; }) {
    const Assignment& assignment = options.assignment;
    const bool writes_token = assignment.nodes > 1 && !advance;
    if (writes_token && is_announced(options)) require_to_be_the_only(assignment);
    const Credentials own = authority_.issue({assignment.job, Role::kLauncher, 0, 0});
    listen(assignment, own);
    try {
      connect(options, own, local_address(server_->address()), assignment.job);
      meet_peers(options);
      if (assignment.nodes == 1) return;
      set_linked(true);
      options.done_waiting();
      if (writes_token) {
        write_join_file(options.join_file, desk_.token());
        join_file_ = options.join_file;
      }
      lookout_.emplace(assignment.rendezvous, authority_.fingerprint(), options.look_every,
                       [this](const std::string& what) { refuse_job(ErrorCode::kIo, what); });
    } catch (...) {
      close();
      throw;
    }
  }
  ~FirstServices() override { close(); }
  FirstServices(const FirstServices&) = delete;
  FirstServices& operator=(const FirstServices&) = delete;

 private:
  /// Nobody who comes later is waited for.
  [[nodiscard]] JoinToken token_for(const ServiceOptions& options, const std::optional<AdvanceToken>& advance) const {
    const auto expires = std::chrono::system_clock::now() + options.join_limit;
    return {options.assignment.job, options.assignment.rendezvous, authority_.fingerprint(),
            advance ? job_secret(*advance, authority_.fingerprint()) : draw_join_secret(),
            std::chrono::ceil<std::chrono::seconds>(expires.time_since_epoch()).count()};
  }

  void require_to_be_the_only(const Assignment& assignment) const {
    const auto other = other_first_launcher(assignment.rendezvous, authority_.fingerprint(), std::chrono::seconds(5));
    if (other) throw Error(ErrorCode::kIo, *other, "--rendezvous");
  }

  void listen(const Assignment& assignment, const Credentials& own) {
    StrangerHandler strangers;
    if (assignment.nodes > 1) {
      strangers = [this](std::shared_ptr<Channel> channel) { return desk_.accept(std::move(channel)); };
    }
    serving_ = make_tls_network(own, limits_for(assignment), std::move(strangers));
    try {
      server_ = serve(*serving_, assignment.rendezvous.empty() ? "127.0.0.1:0" : assignment.rendezvous, assignment.job);
    } catch (const Error&) {
      if (assignment.nodes > 1) require_to_be_the_only(assignment);  // the better answer to a port that is taken
      throw;
    }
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
    if (!join_file_.empty()) remove_join_file(std::exchange(join_file_, {}), desk_.token());
  }
  /// While the store still serves.
  void close() {
    is_ending_ = true;
    stop_inviting();
    set_linked(false);
    publish_left();
    leave();
  }

  std::atomic<bool> is_ending_{false};
  std::mutex mutex_;
  bool is_linked_ = false;
  std::optional<JobFailure> refusal_;
  std::optional<Lookout> lookout_;  ///< is waited for only when the port is free again
  JobAuthority authority_;
  JoinDesk desk_;                    ///< outlives the network, whose strangers come to it
  std::filesystem::path join_file_;  ///< while it is to be removed
  std::unique_ptr<Network> serving_;
  std::unique_ptr<StoreServer> server_;
};

class JoinedServices final : public EmbeddedServices {
 public:
  /// Error{kIo} where the store does not answer.
  JoinedServices(const ServiceOptions& options, const std::string& job, JoinedCredentials credentials)
      : ranks_(std::move(credentials.ranks)) {
    connect(options, credentials.launcher, credentials.address, job);
    meet_peers(options);
  }

 private:
  Descriptor credentials_of(Rank rank, Incarnation /*first*/) override { return in_memory(to_text(ranks_.at(rank))); }

  std::map<Rank, Credentials> ranks_;
};

}  // namespace

std::unique_ptr<JobServices> make_embedded_services(const ServiceOptions& options) {
  if (options.assignment.node_rank == 0) return std::make_unique<FirstServices>(options, advance_token_of(options));
  JoinedJob joined = join_job(options);
  return std::make_unique<JoinedServices>(options, joined.job, std::move(joined.credentials));
}

}  // namespace concerto
