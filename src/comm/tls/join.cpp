// One request and one answer, over a channel whose server is known by its authority's fingerprint.
#include "comm/tls/join.hpp"

#include <condition_variable>
#include <mutex>
#include <random>
#include <utility>

#include <fmt/format.h>

#include "comm/tls/join_messages.hpp"
#include "comm/tls/joining_network.hpp"
#include "comm/tls/keys.hpp"

namespace concerto {
namespace {

using Clock = std::chrono::steady_clock;

constexpr Incarnation kFirstLife = 1;
/// Strangers that have not asked yet, beside one for each launcher; of more, the oldest goes.
constexpr std::size_t kMostWaiting = 64;
constexpr const char* kForeignSecret = "the secret in the join token does not match this job";

Failure refused(std::string why) {
  return {FailureKind::kRefused, std::move(why)};
}

Failure job_is_ending() {
  return {FailureKind::kUnreachable,
          "the job at this address is shutting down, and its next attempt has not started yet"};
}

/// Whose certificates the requests of a launcher are for, in their order.
std::vector<Identity> identities(const std::string& job, const JoinRequest& request) {
  if (request.purpose == JoinPurpose::kOperator) return {{job, Role::kOperator, 0, 0}};
  if (request.purpose == JoinPurpose::kGrantedOperator) return {{job, Role::kOperator, request.node, 0}};
  if (request.purpose == JoinPurpose::kGrantedReader) return {{job, Role::kReader, request.node, 0}};
  if (request.purpose == JoinPurpose::kLate) return {{job, Role::kLauncher, request.node | kFirstLateIndex, 0}};
  std::vector<Identity> all{{job, Role::kLauncher, request.node, 0}};
  const Rank first = (request.node - (request.shape.has_coordinator ? 1 : 0)) * request.shape.ranks_per_node;
  for (Rank i = 0; i < request.shape.ranks_per_node; ++i) {
    all.push_back({job, Role::kRank, first + i, kFirstLife});
  }
  return all;
}

AuditEvent event_of_decision(const std::string& job, const std::optional<JoinRequest>& request,
                             const Result<JoinGrant>& grant, const std::string& address) {
  if (!grant || !request) return {"refused", "launcher 0", fmt::format("{}: {}", address, grant.failure().message)};
  const std::string who = to_string(identities(job, *request).front());
  if (request->life_s == 0) return {"admitted", "launcher 0", fmt::format("{} at {}", who, address)};
  return {"granted", "operator 0", fmt::format("{} for {} s, from {}", who, request->life_s, address)};
}

}  // namespace

std::optional<std::string> shape_conflict(const JoinShape& first, std::uint32_t node, const JoinShape& other) {
  const auto differing = [&](const JoinShape& shape) {
    std::string words;
    if (first.nodes != other.nodes) words += fmt::format(" --nnodes {}", shape.nodes);
    if (first.ranks_per_node != other.ranks_per_node)
      words += fmt::format(" --nproc-per-node {}", shape.ranks_per_node);
    if (first.has_coordinator != other.has_coordinator) {
      words += shape.has_coordinator ? " --coordinator" : " no --coordinator";
    }
    return words;
  };
  if (differing(first).empty()) return std::nullopt;
  return fmt::format("launcher 0 has{}, launcher {} has{}; all launchers must use the same values", differing(first),
                     node, differing(other));
}

// ---- The desk -------------------------------------------------------------------------------------------------------

JoinDesk::JoinDesk(const JobAuthority& authority, JoinToken token, const JoinShape& shape, ConflictHandler on_conflict,
                   std::function<bool()> is_ending)
    : authority_(authority),
      token_(std::move(token)),
      shape_(shape),
      on_conflict_(std::move(on_conflict)),
      is_ending_(std::move(is_ending)) {}

void JoinDesk::stay_open(std::string control_secret, bool is_token_lasting) {
  control_secret_ = std::move(control_secret);
  is_token_lasting_ = is_token_lasting;
}

Result<JoinGrant> JoinDesk::decide(const JoinRequest& request, WallTime now) {
  const auto now_s = std::chrono::duration_cast<std::chrono::seconds>(now.time_since_epoch()).count();
  if (request.purpose == JoinPurpose::kFounder) return admit_founder(request, now_s);
  if (request.purpose == JoinPurpose::kLate) return admit_late(request, now_s);
  if (control_secret_.empty() || !tls::is_same_secret(request.secret, control_secret_)) {
    return refused("the secret in the control file does not match this job");
  }
  return request.purpose == JoinPurpose::kOperator ? certify(request) : admit_granted(request, now);
}

Result<JoinGrant> JoinDesk::admit_granted(const JoinRequest& request, WallTime now) {
  const Identity wanted = identities(token_.job, request).front();
  const std::chrono::seconds life(request.life_s);
  if (wanted.index == 0 || life.count() == 0 || life > kAuthorityLife) return refused("invalid join request");
  if (granted_.contains(to_uri(wanted))) return refused(to_string(wanted) + " is already in use; try again");
  Result<JoinGrant> grant = certify(request);
  if (!grant) return grant;
  granted_.insert(to_uri(wanted));
  if (observers_.on_granted) observers_.on_granted(wanted, now + life);
  return grant;
}

Result<JoinGrant> JoinDesk::admit_late(const JoinRequest& request, std::int64_t now_s) {
  const auto needs_another = [this](std::string_view why) {
    return refused(fmt::format("the join token {}; get a new one with `concerto job token {}`", why, token_.job));
  };
  const std::optional<std::int64_t> expires_s = late_token_expiry(request.secret, control_secret_);
  if (!expires_s && !tls::is_same_secret(request.secret, token_.secret)) return refused(kForeignSecret);
  if (is_ending_ && is_ending_()) return job_is_ending();
  if (!expires_s && !is_token_lasting_) return needs_another("is valid only at the start of the job");
  if (!expires_s) {
    const bool is_revoked = observers_.is_token_revoked && observers_.is_token_revoked();
    return is_revoked ? needs_another("was revoked together with a launcher that used it") : certify(request);
  }
  if (const auto known = spent_.find(request.secret); known != spent_.end() && known->second != request.requests) {
    return needs_another("has already been used");
  }
  if (now_s >= *expires_s) return needs_another(fmt::format("has expired ({} s ago)", now_s - *expires_s));
  Result<JoinGrant> grant = certify(request);
  if (grant) spent_.emplace(request.secret, request.requests);
  return grant;
}

Result<JoinGrant> JoinDesk::admit_founder(const JoinRequest& request, std::int64_t now_s) {
  if (late_token_expiry(request.secret, control_secret_)) {
    return refused("the join token is for a launcher that joins a running job; pass --join");
  }
  if (!tls::is_same_secret(request.secret, token_.secret)) return refused(kForeignSecret);
  if (is_ending_ && is_ending_()) return job_is_ending();
  if (const auto known = joined_.find(request.node); known != joined_.end() && known->second != request.requests) {
    return refused(
        fmt::format("launcher {} has already joined; each launcher needs a unique --node-rank", request.node));
  }
  if (now_s >= token_.expires_s) {
    return refused(fmt::format("the join token has expired ({} s ago)", now_s - token_.expires_s));
  }
  if (auto conflict = shape_conflict(shape_, request.node, request.shape)) {
    return Failure{FailureKind::kConflict, *std::move(conflict)};
  }
  if (request.node == 0 || request.node >= shape_.nodes) {
    return refused(fmt::format("cannot join as launcher {}: --node-rank is out of range for this job", request.node));
  }
  Result<JoinGrant> grant = certify(request);
  if (grant) joined_.emplace(request.node, request.requests);
  return grant;
}

Result<JoinGrant> JoinDesk::certify(const JoinRequest& request) const {
  const std::vector<Identity> wanted = identities(token_.job, request);
  if (request.requests.size() != wanted.size()) return refused("invalid join request");
  JoinGrant grant{authority_.certificate(), {}};
  for (std::size_t i = 0; i < wanted.size(); ++i) {
    Result<std::string> certificate =
        authority_.sign(request.requests[i], wanted[i], std::chrono::seconds(request.life_s));
    if (!certificate) return refused(certificate.failure().message);
    grant.certificates.push_back(std::move(certificate).value());
  }
  return grant;
}

ChannelEvents JoinDesk::accept(std::shared_ptr<Channel> channel) {
  waiting_.push_back(std::move(channel));
  if (waiting_.size() > kMostWaiting + shape_.nodes) waiting_.pop_front();
  return {[this](Channel& from, const Message& message) { serve(from, message); },
          [this](Channel& ended, const Failure&) {
            std::erase_if(waiting_, [&](const auto& kept) { return kept.get() == &ended; });
          }};
}

void JoinDesk::serve(Channel& channel, const Message& message) {
  const auto request = tls::parse_join_request(message);
  const Result<JoinGrant> grant =
      request ? decide(*request, std::chrono::system_clock::now()) : refused("invalid join request");
  if (observers_.audit) observers_.audit(event_of_decision(token_.job, request, grant, channel.peer_address()));
  (void)channel.send(grant ? tls::encode(grant.value()) : tls::encode(grant.failure()));  // who is gone asks no more
  channel.close();
  const bool is_conflict = !grant && grant.failure().kind == FailureKind::kConflict;
  if (is_conflict && on_conflict_ && joined_.size() + 1 < shape_.nodes) on_conflict_(grant.failure().message);
}

// ---- The launcher that joins ----------------------------------------------------------------------------------------

namespace {

/// The first that the other side has answered, for the thread that waits. Outlives the network.
class Reply {
 public:
  ChannelEvents events() {
    return {[this](Channel&, Message message) { set(std::move(message)); },
            [this](Channel&, const Failure& failure) { set(failure); }};
  }
  [[nodiscard]] Result<Message> wait(Clock::time_point deadline, const std::string& address) {
    std::unique_lock lock(mutex_);
    if (!changed_.wait_until(lock, deadline, [&] { return content_.has_value(); })) {
      return Failure{FailureKind::kTimeout, address + ": timed out waiting for a response to the join request"};
    }
    return std::move(*content_);
  }

 private:
  void set(Result<Message> content) {
    const std::lock_guard guard(mutex_);
    if (!content_) content_.emplace(std::move(content));
    changed_.notify_all();
  }
  std::mutex mutex_;
  std::condition_variable changed_;
  std::optional<Result<Message>> content_;
};

/// Certificates have to be for the keys and names that they were asked for, and of the authority that was pinned.
Result<JoinedCredentials> take(const JoinGrant& grant, const std::vector<KeyOwner>& keys,
                               const std::vector<Identity>& wanted, const JoinToken& token) {
  const Failure wrong{FailureKind::kMismatch, token.address + ": the issued certificates do not match the request"};
  const CertificateOwner authority = tls::certificate_of(grant.authority);
  if (!authority || tls::fingerprint_of(*authority) != token.fingerprint || grant.certificates.size() != keys.size()) {
    return wrong;
  }
  JoinedCredentials joined;
  for (std::size_t i = 0; i < keys.size(); ++i) {
    if (!tls::certifies(grant.certificates[i], grant.authority, *keys[i], wanted[i])) return wrong;
    Credentials credentials{grant.certificates[i], tls::pem_of(*keys[i]), grant.authority};
    if (i == 0) {
      joined.launcher = std::move(credentials);
    } else {
      joined.ranks[wanted[i].index] = std::move(credentials);
    }
  }
  return joined;
}

}  // namespace

struct JoinApplicant::State {
  std::vector<KeyOwner> keys;
  JoinRequest request;  ///< without a secret
};

JoinApplicant::JoinApplicant(std::uint32_t node, const JoinShape& shape) : state_(std::make_unique<State>()) {
  state_->request = {{}, node, shape, {}};
  for (std::size_t i = 0; i <= shape.ranks_per_node; ++i) {
    state_->keys.push_back(tls::make_key());
    state_->request.requests.push_back(tls::make_request(*state_->keys.back()));
  }
}

JoinApplicant::JoinApplicant(JoinPurpose purpose) : JoinApplicant(std::random_device()(), {.ranks_per_node = 0}) {
  state_->request.purpose = purpose;
}

JoinApplicant::JoinApplicant(Role role, std::chrono::seconds life)
    : JoinApplicant(role == Role::kOperator ? JoinPurpose::kGrantedOperator : JoinPurpose::kGrantedReader) {
  constexpr std::uint32_t kLowest = 100'000'000;  // numbers of one length, which hardly ever meet
  state_->request.node = kLowest + state_->request.node % (9 * kLowest);
  state_->request.life_s = static_cast<std::uint32_t>(std::min(life, kAuthorityLife).count());
}

JoinApplicant::~JoinApplicant() = default;

Result<JoinedCredentials> JoinApplicant::ask(const JoinToken& token, std::chrono::milliseconds limit) const {
  const Clock::time_point deadline = Clock::now() + limit;
  JoinRequest request = state_->request;
  request.secret = token.secret;
  const std::vector<Identity> wanted = identities(token.job, request);
  Reply reply;
  const std::unique_ptr<Network> network =
      tls::make_joining_network(token.job, token.fingerprint, {.handshake = limit});
  const auto channel =
      network->connect(token.address, Identity{token.job, Role::kLauncher, 0, 0}, reply.events(), limit);
  if (!channel) return channel.failure();
  const Result<void> sent = channel.value()->send(tls::encode(request));
  if (!sent) return sent.failure();
  const Result<Message> answered = reply.wait(deadline, token.address);
  if (!answered) return answered.failure();
  const Result<JoinGrant> grant = tls::parse_join_answer(answered.value());
  if (!grant) return Failure{grant.failure().kind, fmt::format("{}: {}", token.address, grant.failure().message)};
  Result<JoinedCredentials> joined = take(grant.value(), state_->keys, wanted, token);
  if (joined) joined.value().address = channel.value()->peer_address();
  return joined;
}

}  // namespace concerto
