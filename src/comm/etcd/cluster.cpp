// One call is a series of attempts within its time limit.
#include "comm/etcd/cluster.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

namespace concerto::etcd {
namespace {

/// Between two rounds over all endpoints, growing.
constexpr std::chrono::milliseconds kShortestPause{30};
constexpr std::chrono::milliseconds kLongestPause{500};

[[noreturn]] void refuse(const char* key, const std::string& why) {
  throw Error(ErrorCode::kBadInput, why, key);
}

std::vector<std::string> checked_endpoints(const EtcdConfig& config) {
  constexpr const char* kKey = "etcd endpoints";
  if (config.endpoints.empty()) refuse(kKey, "at least one endpoint is required");
  std::vector<std::string> endpoints;
  for (std::string endpoint : config.endpoints) {
    // Before it is shown in any message.
    if (endpoint.find('@') != std::string::npos)
      refuse(kKey, "an endpoint contains a user name or password; put credentials in a file instead");
    const bool is_plain = endpoint.starts_with("http://");
    if (!is_plain && !endpoint.starts_with("https://"))
      refuse(kKey, fmt::format("'{}' does not start with https:// or http://", endpoint));
    const auto host = endpoint.find("//") + 2;
    if (endpoint.size() > host && endpoint.ends_with('/')) endpoint.pop_back();
    if (endpoint.size() <= host || endpoint.find_first_of("/?# \t\r\n", host) != std::string::npos)
      refuse(kKey, fmt::format("'{}' is not of the form https://HOST:PORT", endpoint));
    if (is_plain && !(config.authority.empty() && config.certificate.empty()))
      refuse(kKey, fmt::format("'{}' does not use TLS, but TLS certificates are configured", endpoint));
    if (is_plain && !config.credentials.empty() && !is_this_machine(endpoint))
      refuse(kKey, fmt::format("cannot send a password to '{}' over an unencrypted connection", endpoint));
    endpoints.push_back(std::move(endpoint));
  }
  return endpoints;
}

TlsFiles checked_tls(const EtcdConfig& config) {
  if (config.certificate.empty() != config.private_key.empty())
    refuse("etcd client certificate", "the TLS certificate and its private key must be specified together");
  for (const auto& path : {config.authority, config.certificate, config.private_key}) {
    std::error_code error;
    if (!path.empty() && !std::filesystem::is_regular_file(path, error))
      throw Error(ErrorCode::kIo, "no such file", path.string());
  }
  return {config.authority, config.certificate, config.private_key};
}

/// Of an answer that is no JSON: of something else than etcd's gateway, or before it.
std::string first_words(const std::string& body) {
  constexpr std::size_t kMost = 120;
  std::string words = body.substr(0, std::min(kMost, body.find_first_of("\r\n")));
  std::ranges::replace_if(
      words, [](char letter) { return letter < ' ' || letter > '~'; }, '?');
  return words;
}

}  // namespace

bool is_this_machine(std::string_view endpoint) {
  endpoint.remove_prefix(endpoint.find("//") + 2);
  if (endpoint.starts_with("[::1]")) return true;
  const std::string_view host = endpoint.substr(0, endpoint.find_first_of(":/"));
  return host == "localhost" ||
         (host.starts_with("127.") && host.find_first_not_of("0123456789.") == std::string_view::npos);
}

Cluster::Cluster(const EtcdConfig& config)
    : endpoints_(checked_endpoints(config)),
      login_(config.credentials.empty() ? Login{} : read_login(config.credentials)),
      token_renewal_(config.token_renewal),
      call_limit_(config.limits.call),
      http_(checked_tls(config)) {}

std::string Cluster::description() const {
  return fmt::format("etcd at {}", fmt::join(endpoints_, ", "));
}

void Cluster::leave_endpoint() {
  ++endpoint_;
}

bool Cluster::is_refused(HttpFailure::Kind kind, std::size_t& in_a_row) const {
  constexpr std::size_t kRefusal = 3;  // as many cut connections count as one refusal
  if (kind == HttpFailure::Kind::kRefused) {
    in_a_row += kRefusal;
  } else if (kind == HttpFailure::Kind::kCutOff && !has_answered_) {
    ++in_a_row;
  } else {
    in_a_row = 0;
  }
  return in_a_row >= kRefusal * endpoints_.size();
}

void Cluster::pause(std::chrono::milliseconds duration, const StoreDeadline& deadline) {
  std::unique_lock lock(mutex_);
  const auto end = Clock::now() + duration;
  while (!is_closed_ && Clock::now() < end && !deadline.has_passed())
    changed_.wait_until(lock, std::min(end, deadline.within(kSlice)));
}

void Cluster::close() {
  {
    const std::lock_guard guard(mutex_);
    is_closed_ = true;
  }
  changed_.notify_all();
}

/// What the attempts of a call have met, and how it goes on.
struct Cluster::Attempt {
  std::size_t refusals = 0;  ///< as is_refused() counts them
  std::size_t failures = 0;  ///< in this round
  std::chrono::milliseconds next_pause = kShortestPause;
  Failure last{FailureKind::kTimeout, "timed out before the first attempt"};
  ErrorAnswer error;  ///< the last that etcd told
  bool was_repeated = false;
};

/// Asks what tells nothing of the job, and sends no token.
bool Cluster::answers_in_the_clear(const std::string& endpoint, const StoreDeadline& deadline) {
  const std::string url = fmt::format("http:{}/v3/maintenance/status", endpoint.substr(endpoint.find("//")));
  const auto share = deadline.left() / static_cast<std::int64_t>(endpoints_.size());
  const auto result = http_.post({url, "{}", {}, false}, share, share, deadline);
  const auto* answer = std::get_if<HttpAnswer>(&result);
  return answer != nullptr && (parse_revision(answer->body) || parse_error(answer->body));
}

/// Notes an attempt that brought no answer. True if there is to be no other.
bool Cluster::ends_call(const HttpFailure& failure, const std::string& endpoint, const StoreDeadline& deadline,
                        Repeat repeat, Attempt& met) {
  using Kind = HttpFailure::Kind;
  if (failure.kind == Kind::kNoSession && !has_answered_ && answers_in_the_clear(endpoint, deadline)) {
    met.last = {FailureKind::kMismatch, fmt::format("{} {}", endpoint, kHasNoTls)};
    return is_refused(Kind::kRefused, met.refusals);
  }
  met.last.message = fmt::format("{}: {}", endpoint, failure.message);
  met.last.kind = failure.kind == Kind::kRefused    ? FailureKind::kRefused
                  : failure.kind == Kind::kTimeout  ? FailureKind::kTimeout
                  : failure.kind == Kind::kLost     ? FailureKind::kLost
                  : failure.kind == Kind::kTooLarge ? FailureKind::kCorrupt
                                                    : FailureKind::kUnreachable;
  const bool may_be_done = failure.kind == Kind::kTimeout || failure.kind == Kind::kLost;
  if (failure.kind == Kind::kTooLarge || (may_be_done && repeat == Repeat::kNever)) return true;
  if (!is_refused(failure.kind, met.refusals)) return false;
  met.last.kind = FailureKind::kRefused;
  return true;
}

Result<std::string> Cluster::exchange(std::string_view path, const std::string& body, const std::string& token,
                                      const StoreDeadline& deadline, Repeat repeat, Attempt& met) {
  while (true) {
    if (is_closed_) return Failure{FailureKind::kAborted, "the client is closed"};
    const auto left = deadline.left();
    if (left.count() == 0) {
      // That a connection was lost says nothing when the request was sent again since.
      if (met.last.kind == FailureKind::kLost || (met.was_repeated && repeat == Repeat::kNever))
        met.last.kind = FailureKind::kTimeout;
      return met.last;
    }
    // An endpoint that is silent leaves time for the others; what must not be repeated waits for its answer.
    const auto share = left / static_cast<std::int64_t>(endpoints_.size() - met.failures);
    const std::size_t chosen = endpoint_;
    const std::string& endpoint = endpoints_[chosen % endpoints_.size()];
    const auto result = http_.post({fmt::format("{}{}", endpoint, path), body, token, repeat == Repeat::kNever}, share,
                                   repeat == Repeat::kSafe ? share : left, deadline);
    bool is_last = false;
    if (const auto* answer = std::get_if<HttpAnswer>(&result)) {
      const auto told = error_in(answer->status, answer->body);
      if (!told && answer->status != 200)
        return Failure{FailureKind::kMismatch, fmt::format("{} responded with HTTP status {}: {}", endpoint,
                                                           answer->status, first_words(answer->body))};
      if (!told) {
        has_answered_ = true;
        if (was_silent_.exchange(false)) ++recoveries_;
        return answer->body;
      }
      met.error = *told;
      met.last = {FailureKind::kTimeout, fmt::format("{}: {}", endpoint, told->message)};
      const Setback setback = setback_of(*told);
      if (setback == Setback::kFinal) return Failure{FailureKind::kRefused, met.last.message};
      met.was_repeated |= setback == Setback::kClosing;
      is_last = setback == Setback::kUncertain && repeat == Repeat::kNever;
    } else {
      was_silent_ = true;
      is_last = ends_call(std::get<HttpFailure>(result), endpoint, deadline, repeat, met);
    }
    std::size_t expected = chosen;
    (void)endpoint_.compare_exchange_strong(expected, chosen + 1);  // another call may have left it already
    if (is_last) return met.last;
    if (++met.failures < endpoints_.size()) continue;
    met.failures = 0;
    pause(met.next_pause, deadline);
    met.next_pause = std::min(2 * met.next_pause, kLongestPause);
  }
}

Result<std::string> Cluster::call(std::string_view path, const std::string& body, const StoreDeadline& deadline,
                                  Repeat repeat, std::string_view what, bool* was_repeated) {
  const auto named = [&](const Failure& failure) {
    return Failure{failure.kind, fmt::format("{}: {}", what, failure.message)};
  };
  // A token may have ended since it was last used, and the next one with a restart of etcd.
  for (int round = 0;; ++round) {
    const Result<Token> with = token(deadline);
    if (!with) return named(with.failure());
    Attempt met;
    auto answer = exchange(path, body, with.value().text, deadline, repeat, met);
    if (met.was_repeated && was_repeated != nullptr) *was_repeated = true;
    if (answer) return answer;
    const ErrorAnswer& error = met.error;
    if ((error.is(Code::kUnauthenticated) || is_about_a_token(error.message)) && has_login() && round < 2) {
      forget(with.value().number);
      continue;
    }
    if (error.is(Code::kOutOfRange)) return named({FailureKind::kConflict, error.message});
    if (error.is(Code::kNotFound)) return named({FailureKind::kLost, error.message});  // a lease
    return named(answer.failure());
  }
}

// ---- Tokens ---------------------------------------------------------------------------------------------------------

Result<std::string> Cluster::authenticate(const StoreDeadline& deadline) {
  Attempt met;
  const auto answer = exchange("/v3/auth/authenticate", authenticate_body(login_.user, login_.password), {}, deadline,
                               Repeat::kSafe, met);
  if (!answer) {
    // Then everybody may do everything: no token is asked for, and none is needed.
    if (met.error.message.find("authentication is not enabled") != std::string::npos) return std::string{};
    return Failure{answer.failure().kind, "authentication: " + answer.failure().message};
  }
  auto text = parse_token(answer.value());
  if (!text || text->find_first_of("\r\n") != std::string::npos)
    return Failure{FailureKind::kCorrupt, "authentication: the response contains no token"};
  return std::move(*text);
}

Result<Cluster::Token> Cluster::token(const StoreDeadline& deadline) {
  if (!has_login()) return Token{};
  std::unique_lock lock(mutex_);
  while (true) {
    if (token_.number != 0 && Clock::now() - token_made_ < token_renewal_) return token_;
    if (!is_authenticating_) break;
    if (deadline.has_passed())
      return Failure{FailureKind::kTimeout, "authentication: timed out waiting for a response"};
    changed_.wait_until(lock, deadline.within(kSlice));
  }
  is_authenticating_ = true;
  lock.unlock();
  auto text = authenticate(deadline);
  lock.lock();
  is_authenticating_ = false;
  changed_.notify_all();
  if (!text) return text.failure();
  token_ = {std::move(text).value(), ++tokens_};
  token_made_ = Clock::now();
  return token_;
}

void Cluster::forget(std::uint64_t number) {
  const std::lock_guard guard(mutex_);
  if (token_.number == number) token_ = {};
}

bool Cluster::forget_token() {
  if (!has_login()) return false;
  const std::lock_guard guard(mutex_);
  token_ = {};
  return true;
}

Result<std::unique_ptr<HttpStream>> Cluster::open_stream(std::string_view path, const std::string& body,
                                                         const StoreDeadline& deadline) {
  const Result<Token> with = token(deadline);
  if (!with) return with.failure();
  const std::string& endpoint = endpoints_[endpoint_ % endpoints_.size()];
  return std::make_unique<HttpStream>(
      http_, HttpRequest{fmt::format("{}{}", endpoint, path), body, with.value().text, false}, call_limit_.get());
}

}  // namespace concerto::etcd
