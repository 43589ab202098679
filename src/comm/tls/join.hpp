// Joining a job: how a launcher that has no certificate gets one for itself and one for each of its ranks.
//
// It is given a token: where to go, the fingerprint of the authority that it must find there, and a secret of this job
// alone. It makes its keys itself and sends requests for certificates, so that no private key crosses a network.
// Each launcher is let in once.
//
// A token made in advance is a secret alone, which all launchers have and none sends. The authority's certificate then
// holds an HMAC of its key under that secret, by which a launcher knows the right authority when it sees it. The secret
// of the job is an HMAC of that authority's fingerprint, and so worthless with any other. The rest is as above.
//
// While the job runs, the secret of its control file lets operators in, and makes tokens for launchers that come late.
#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/ids.hpp"

#include "base/result.hpp"
#include "comm/audit_event.hpp"
#include "comm/channel.hpp"
#include "comm/tls/control_file.hpp"
#include "comm/trust.hpp"

namespace concerto {

/// Where a token may stand. Whoever starts other processes takes it out of their environment.
inline constexpr const char* kJoinTokenVariable = "CONCERTO_JOIN_TOKEN";

struct JoinToken {
  std::string job;
  std::string address;         ///< "HOST:PORT" of the first launcher
  std::string fingerprint;     ///< of the job's authority
  std::string secret;          ///< 64 hexadecimal digits
  std::int64_t expires_s = 0;  ///< since 1970, by the first launcher's clock
  friend bool operator==(const JoinToken&, const JoinToken&) = default;
};

/// 256 bits that nobody can guess, as hexadecimal digits. Error{kIo} where the system gives none.
[[nodiscard]] std::string draw_join_secret();
/// One line: concerto-join://HOST:PORT/JOB?expires=SECONDS&authority=HEX&secret=HEX
[[nodiscard]] std::string format_join_token(const JoinToken& token);
/// Error{kBadInput} naming `where` and the part that is wrong; never tells the secret.
[[nodiscard]] JoinToken parse_join_token(std::string_view text, const std::string& where);

/// For one launcher that comes after the start. Nobody is asked: its secret proves who made it, and when it expires.
[[nodiscard]] JoinToken make_late_token(const JobContact& job, WallTime expires);
/// JoinToken::expires_s of the late token with `secret`; nothing unless it was made with `control_secret`.
[[nodiscard]] std::optional<std::int64_t> late_token_expiry(std::string_view secret, std::string_view control_secret);

/// A token made in advance: bound to no address, job or time.
struct AdvanceToken {
  std::string secret;  ///< 64 hexadecimal digits
  friend bool operator==(const AdvanceToken&, const AdvanceToken&) = default;
};
/// One word: concerto-token-HEX
[[nodiscard]] std::string format_advance_token(const AdvanceToken& token);
/// Whether the text begins like one.
[[nodiscard]] bool is_advance_token(std::string_view text) noexcept;
/// Error{kBadInput} naming `where`; never tells the secret.
[[nodiscard]] AdvanceToken parse_advance_token(std::string_view text, const std::string& where);
/// JoinToken::secret of the job whose authority has this fingerprint.
[[nodiscard]] std::string job_secret(const AdvanceToken& token, const std::string& fingerprint);

/// What a first launcher shows to anybody. None of it is proven.
struct ShownJob {
  std::string address;  ///< as it was asked for
  std::string job;
  std::string authority;  ///< PEM
  std::string fingerprint;
};
/// One TLS handshake with "HOST:PORT", in which nothing is told. Blocks for the look-up of the name, and then at most
/// `limit`. kUnreachable, kTimeout, kLost: no session; kMismatch: it is no first launcher.
[[nodiscard]] Result<ShownJob> look_at_job(const std::string& address, std::chrono::milliseconds limit);
/// The token with which to join that job. kMismatch where its authority was not made with `token`.
[[nodiscard]] Result<JoinToken> redeem(const AdvanceToken& token, const ShownJob& shown);

/// What launchers of a job must have been told alike.
struct JoinShape {
  std::uint32_t nodes = 1;
  std::uint32_t ranks_per_node = 1;
  bool has_coordinator = false;  ///< launcher 0 starts no workers
};

/// Which options differ between launcher 0 and launcher `node`, in one line; nothing where none does.
[[nodiscard]] std::optional<std::string> shape_conflict(const JoinShape& first, std::uint32_t node,
                                                        const JoinShape& other);

enum class JoinPurpose : std::uint8_t {
  kFounder,          ///< a launcher of the start
  kLate,             ///< a launcher after it, which asks for its own certificate alone
  kOperator,         ///< likewise `concerto job`, as operator 0
  kGrantedOperator,  ///< likewise one of the number `node`, for `life_s`, as the job's owner asks
  kGrantedReader,
};
/// From here on a late launcher draws the index in its certificate. Its number in the job is allotted in the store.
inline constexpr std::uint32_t kFirstLateIndex = std::uint32_t{1} << 31U;

/// What a launcher asks for: certificates of launcher `node` and of its ranks, in their order.
struct JoinRequest {
  std::string secret;
  std::uint32_t node = 0;
  JoinShape shape;
  std::vector<std::string> requests;  ///< PKCS #10, DER: the launcher's, then one for each rank
  JoinPurpose purpose{};
  std::uint32_t life_s = 0;  ///< of what is granted
};
struct JoinGrant {
  std::string authority;                  ///< PEM
  std::vector<std::string> certificates;  ///< PEM, as the requests
};

/// The first launcher's: decides who is let in, and serves the strangers of a network (networks.hpp), which it
/// outlives.
class JoinDesk {
 public:
  using ConflictHandler = std::function<void(const std::string& what)>;
  /// `authority` outlives it. `on_conflict` hears, on the network's thread, of a launcher that has the secret and was
  /// sent away for its shape while the job still waits for launchers. `is_ending` is asked there too.
  JoinDesk(const JobAuthority& authority, JoinToken token, const JoinShape& shape, ConflictHandler on_conflict = {},
           std::function<bool()> is_ending = {});
  /// Before the first stranger: lets operators with this secret in, and one launcher for each late token made with it.
  /// Where `is_token_lasting`, the desk's own token lets late launchers in too, at any time.
  void stay_open(std::string control_secret, bool is_token_lasting);
  /// What hears of decisions, on the network's thread; each may be empty.
  struct Observers {
    AuditSink audit{};
    std::function<void(const Identity&, WallTime until)> on_granted{};
    std::function<bool()> is_token_revoked{};  ///< then the desk's own token lets no late launcher in
  };
  /// Before the first stranger.
  void observe(Observers observers) { observers_ = std::move(observers); }
  /// kRefused: the secret is not this job's, the token has expired, the launcher is none that may join or has joined
  /// already with other keys, a request is none. kConflict: another number of launchers or ranks.
  /// kUnreachable: the job is ending, and its next try may soon be at this address.
  [[nodiscard]] Result<JoinGrant> decide(const JoinRequest& request, WallTime now);
  /// On the network's thread.
  [[nodiscard]] ChannelEvents accept(std::shared_ptr<Channel> channel);
  [[nodiscard]] const JoinToken& token() const noexcept { return token_; }

 private:
  void serve(Channel& channel, const Message& message);
  [[nodiscard]] Result<JoinGrant> admit_founder(const JoinRequest& request, std::int64_t now_s);
  [[nodiscard]] Result<JoinGrant> admit_late(const JoinRequest& request, std::int64_t now_s);
  [[nodiscard]] Result<JoinGrant> admit_granted(const JoinRequest& request, WallTime now);
  [[nodiscard]] Result<JoinGrant> certify(const JoinRequest& request) const;

  const JobAuthority& authority_;
  JoinToken token_;
  JoinShape shape_;
  ConflictHandler on_conflict_;
  std::function<bool()> is_ending_;
  std::map<std::uint32_t, std::vector<std::string>> joined_;  ///< with their requests
  std::deque<std::shared_ptr<Channel>> waiting_;
  std::string control_secret_;
  bool is_token_lasting_ = false;
  std::map<std::string, std::vector<std::string>> spent_;  ///< secrets of late tokens, with their requests
  std::set<std::string> granted_;                          ///< URIs
  Observers observers_;
};

/// What a launcher has once it has joined.
struct JoinedCredentials {
  std::string address;  ///< where the first launcher was met, in numbers: a name may not always lead there
  Credentials launcher;
  std::map<Rank, Credentials> ranks;
};

/// A launcher that may have to ask several times. It keeps its keys, so an answer that was lost is given again.
class JoinApplicant {
 public:
  /// Makes a key for the launcher and for each of its ranks.
  JoinApplicant(std::uint32_t node, const JoinShape& shape);
  /// For kLate or kOperator: makes one key, whose credentials will be JoinedCredentials::launcher.
  explicit JoinApplicant(JoinPurpose purpose);
  /// Likewise for an operator or a reader with a drawn number, whose certificate is good for `life`.
  JoinApplicant(Role role, std::chrono::seconds life);
  ~JoinApplicant();
  /// Asks the first launcher, and blocks for at most `limit`. Fails as JoinDesk::decide says, with kMismatch if another
  /// authority answers than the token names, or with the failure of the connection.
  [[nodiscard]] Result<JoinedCredentials> ask(const JoinToken& token, std::chrono::milliseconds limit) const;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace concerto
