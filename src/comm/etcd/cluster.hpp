// Calls to an etcd cluster: several endpoints tried in turn, tokens that are renewed, and what failures mean.
//
// It knows paths, bodies and errors of the gateway, not what they are used for (etcd_store.cpp).
#pragma once

#include <atomic>
#include <condition_variable>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/error.hpp"

#include "comm/etcd/credentials.hpp"
#include "comm/etcd/gateway.hpp"
#include "comm/etcd/http.hpp"
#include "comm/store_deadline.hpp"
#include "comm/stores.hpp"

namespace concerto::etcd {

/// Whether a request that may have been executed without its answer coming is sent again.
enum class Repeat : std::uint8_t { kNever, kSafe };

/// Of "http://127.0.0.1:2379": whether what is sent there stays in this machine.
[[nodiscard]] bool is_this_machine(std::string_view endpoint);

/// In the message of a kMismatch: etcd is there, but in the clear.
inline constexpr std::string_view kHasNoTls = "has no TLS";

/// open_etcd_store throws this if etcd accepts the user, but does not let that user read the job's keys.
struct PermissionDenied : Error {
  using Error::Error;
};

class Cluster {
 public:
  /// Error{kBadInput} for a configuration that cannot work or is not safe, Error{kIo} for files.
  explicit Cluster(const EtcdConfig& config);

  /// The body of the answer. kConflict: the revision asked for is compacted; kCorrupt: the answer is too large.
  /// `what` is for messages ("put 'a'"). What a member turns away because it shuts down is sent again even with kNever:
  /// `*was_repeated` is then set, since the answer may be that to a second execution.
  [[nodiscard]] Result<std::string> call(std::string_view path, const std::string& body, const StoreDeadline& deadline,
                                         Repeat repeat, std::string_view what, bool* was_repeated = nullptr);

  /// A stream to the endpoint that answers, as far as is known.
  [[nodiscard]] Result<std::unique_ptr<HttpStream>> open_stream(std::string_view path, const std::string& body,
                                                                const StoreDeadline& deadline);
  /// Says that the stream opened last was of no use, so that the next one goes elsewhere.
  void leave_endpoint();
  /// Says that a stream was refused for its token. True if another one can be asked for.
  [[nodiscard]] bool forget_token();
  [[nodiscard]] bool has_login() const noexcept { return !login_.user.empty(); }

  /// Counts failures in a row that mean, or may mean, that a certificate is refused: true once every endpoint has
  /// refused it, or has cut connections off again and again where one that is trusted would be answered.
  [[nodiscard]] bool is_refused(HttpFailure::Kind kind, std::size_t& in_a_row) const;

  /// Waits, at most until `deadline`; sooner when closed.
  void pause(std::chrono::milliseconds duration, const StoreDeadline& deadline);
  /// Watches and waiting calls end.
  void close();
  [[nodiscard]] bool is_closed() const noexcept { return is_closed_; }

  [[nodiscard]] std::string description() const;
  [[nodiscard]] StoreCallLimit& call_limit() noexcept { return call_limit_; }
  /// Then it is etcd and takes this client, whatever a member that comes or goes makes of a connection.
  [[nodiscard]] bool has_answered() const noexcept { return has_answered_; }
  /// How often an answer has come after an attempt that brought none.
  [[nodiscard]] std::uint64_t recoveries() const noexcept { return recoveries_; }

 private:
  struct Attempt;
  struct Token {
    std::string text;
    std::uint64_t number = 0;  ///< which one; 0: there is none
  };

  [[nodiscard]] Result<std::string> exchange(std::string_view path, const std::string& body, const std::string& token,
                                             const StoreDeadline& deadline, Repeat repeat, Attempt& met);
  [[nodiscard]] bool ends_call(const HttpFailure& failure, const std::string& endpoint, const StoreDeadline& deadline,
                               Repeat repeat, Attempt& met);
  [[nodiscard]] bool answers_in_the_clear(const std::string& endpoint, const StoreDeadline& deadline);
  [[nodiscard]] Result<Token> token(const StoreDeadline& deadline);
  [[nodiscard]] Result<std::string> authenticate(const StoreDeadline& deadline);
  void forget(std::uint64_t number);

  std::vector<std::string> endpoints_;
  Login login_;
  std::chrono::milliseconds token_renewal_;
  StoreCallLimit call_limit_;
  HttpClient http_;
  std::atomic<std::size_t> endpoint_ = 0;
  std::atomic<bool> is_closed_ = false;
  std::atomic<bool> has_answered_ = false;
  std::atomic<bool> was_silent_ = false;
  std::atomic<std::uint64_t> recoveries_ = 0;

  std::mutex mutex_;
  std::condition_variable changed_;
  Token token_;
  Clock::time_point token_made_{};
  std::uint64_t tokens_ = 0;
  bool is_authenticating_ = false;
};

}  // namespace concerto::etcd
