// One request and one answer, over a channel whose server is known by its authority's fingerprint.
#include "concerto/comm/join.hpp"

#include <condition_variable>
#include <mutex>
#include <utility>

#include <fmt/format.h>
#include <openssl/crypto.h>

#include "connection.hpp"
#include "join_messages.hpp"
#include "joining_network.hpp"
#include "keys.hpp"
#include "tls_wire.hpp"

namespace concerto {
namespace {

using Clock = std::chrono::steady_clock;

constexpr Incarnation kFirstLife = 1;
/// Strangers that have not asked yet, beside one for each launcher; of more, the oldest goes.
constexpr std::size_t kMostWaiting = 64;

Failure refused(std::string why) {
  return {FailureKind::kRefused, std::move(why)};
}

/// Takes the same time whatever differs.
bool is_same(const std::string& a, const std::string& b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

/// Whose certificates the requests of a launcher are for, in their order.
std::vector<Identity> identities(const std::string& job, std::uint32_t node, const JoinShape& shape) {
  std::vector<Identity> all{{job, Role::kLauncher, node, 0}};
  for (Rank i = 0; i < shape.ranks_per_node; ++i) {
    all.push_back({job, Role::kRank, node * shape.ranks_per_node + i, kFirstLife});
  }
  return all;
}

}  // namespace

std::optional<std::string> shape_conflict(const JoinShape& first, std::uint32_t node, const JoinShape& other) {
  const auto differing = [&](const JoinShape& shape) {
    std::string words;
    if (first.nodes != other.nodes) words += fmt::format(" --nnodes {}", shape.nodes);
    if (first.ranks_per_node != other.ranks_per_node)
      words += fmt::format(" --nproc-per-node {}", shape.ranks_per_node);
    return words;
  };
  if (differing(first).empty()) return std::nullopt;
  return fmt::format("launcher 0 has{}, launcher {} has{}; give all launchers the same", differing(first), node,
                     differing(other));
}

// ---- The desk -------------------------------------------------------------------------------------------------------

JoinDesk::JoinDesk(const JobAuthority& authority, JoinToken token, const JoinShape& shape, ConflictHandler on_conflict,
                   std::function<bool()> is_ending)
    : authority_(authority),
      token_(std::move(token)),
      shape_(shape),
      on_conflict_(std::move(on_conflict)),
      is_ending_(std::move(is_ending)) {}

Result<JoinGrant> JoinDesk::decide(const JoinRequest& request, WallTime now) {
  if (!is_same(request.secret, token_.secret)) return refused("the secret of the join token is not this job's");
  if (is_ending_ && is_ending_()) {
    return Failure{FailureKind::kUnreachable, "the job there is ending, and its next try has not begun"};
  }
  if (const auto known = joined_.find(request.node); known != joined_.end() && known->second != request.requests) {
    return refused(
        fmt::format("launcher {} has joined already; each launcher needs a --node-rank of its own", request.node));
  }
  const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(now.time_since_epoch()).count();
  if (seconds >= token_.expires_s) {
    return refused(fmt::format("the join token has expired, {} s ago", seconds - token_.expires_s));
  }
  if (auto conflict = shape_conflict(shape_, request.node, request.shape)) {
    return Failure{FailureKind::kConflict, *std::move(conflict)};
  }
  if (request.node == 0 || request.node >= shape_.nodes) {
    return refused(fmt::format("there is no launcher {} to join", request.node));
  }
  const std::vector<Identity> wanted = identities(token_.job, request.node, shape_);
  if (request.requests.size() != wanted.size()) return refused("what was sent is no request to join");
  JoinGrant grant{authority_.certificate(), {}};
  for (std::size_t i = 0; i < wanted.size(); ++i) {
    Result<std::string> certificate = authority_.sign(request.requests[i], wanted[i]);
    if (!certificate) return refused(certificate.failure().message);
    grant.certificates.push_back(std::move(certificate).value());
  }
  joined_.emplace(request.node, request.requests);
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
      request ? decide(*request, std::chrono::system_clock::now()) : refused("what was sent is no request to join");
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
      return Failure{FailureKind::kTimeout, address + ": no answer to a request to join in time"};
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
  const Failure wrong{FailureKind::kMismatch, token.address + ": the certificates are not those asked for"};
  const CertificateOwner authority = tls::certificate_of(grant.authority);
  if (!authority || tls::fingerprint_of(*authority) != token.fingerprint || grant.certificates.size() != keys.size()) {
    return wrong;
  }
  JoinedCredentials joined;
  for (std::size_t i = 0; i < keys.size(); ++i) {
    const CertificateOwner certificate = tls::certificate_of(grant.certificates[i]);
    const bool is_right = certificate && X509_verify(certificate.get(), X509_get0_pubkey(authority.get())) == 1 &&
                          X509_check_private_key(certificate.get(), keys[i].get()) == 1 &&
                          tls::identity_of(certificate.get()) == wanted[i];
    ERR_clear_error();
    if (!is_right) return wrong;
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

Result<JoinedCredentials> join(const JoinToken& token, std::uint32_t node, const JoinShape& shape,
                               std::chrono::milliseconds limit) {
  return JoinApplicant(node, shape).ask(token, limit);
}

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
JoinApplicant::~JoinApplicant() = default;

Result<JoinedCredentials> JoinApplicant::ask(const JoinToken& token, std::chrono::milliseconds limit) const {
  const Clock::time_point deadline = Clock::now() + limit;
  JoinRequest request = state_->request;
  request.secret = token.secret;
  const std::vector<Identity> wanted = identities(token.job, request.node, request.shape);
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
