// HTTP to one server at a time, by libcurl: posts whose answer is awaited, and streams of lines.
//
// What failed is told apart by what it means for the request: not sent, so that it had no effect; or sent, so that it
// may have had.
#pragma once

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>
#include <variant>

#include "comm/store_deadline.hpp"

namespace concerto {
struct CurlLibrary;
}  // namespace concerto

namespace concerto::etcd {

/// Loads the libcurl of this name. Programs do not link to it, because it needs some thirty libraries that would slow
/// down every start. Throws Error{kUnsupported}, which says what to install.
[[nodiscard]] CurlLibrary load_curl(const char* name);

using Clock = std::chrono::steady_clock;

/// How soon whoever waits learns that its deadline was brought forward.
inline constexpr std::chrono::milliseconds kSlice{100};

/// PEM files; empty paths are left to the system's defaults, or out.
struct TlsFiles {
  std::filesystem::path authority;
  std::filesystem::path certificate;
  std::filesystem::path private_key;
};

struct HttpAnswer {
  long status = 0;  ///< as in RFC 9110
  std::string body;
};
struct HttpFailure {
  enum class Kind : std::uint8_t {
    kNotSent,    ///< no connection
    kNoSession,  ///< a connection, but the handshake of TLS came to nothing
    kRefused,    ///< a certificate, on either side
    kCutOff,     ///< the server ended the connection after the handshake, before it had the whole request
    kTimeout,    ///< sent, perhaps
    kLost,       ///< sent, perhaps
    kTooLarge,   ///< the answer has more than HttpClient::kMaxAnswer bytes
  };
  Kind kind = Kind::kNotSent;
  std::string message;  ///< without the token
};

struct HttpRequest {
  std::string url;
  std::string body;
  std::string token;  ///< of the Authorization header; empty: none
  /// Not to be sent again on another connection if the one it was sent over ends: libcurl would do so by itself where
  /// the connection had been used before.
  bool is_sent_once = false;
};

/// Thread-safe; keeps connections open between calls.
class HttpClient {
 public:
  /// Error{kUnsupported} where libcurl cannot be loaded.
  explicit HttpClient(TlsFiles tls);
  ~HttpClient();
  HttpClient(const HttpClient&) = delete;
  HttpClient& operator=(const HttpClient&) = delete;

  /// Both limits count from now; the deadline ends it sooner.
  [[nodiscard]] std::variant<HttpAnswer, HttpFailure> post(const HttpRequest& request,
                                                           std::chrono::milliseconds connect_limit,
                                                           std::chrono::milliseconds limit,
                                                           const StoreDeadline& deadline);
  static constexpr std::size_t kMaxAnswer = std::size_t{64} << 20;

 private:
  friend class HttpStream;
  struct State;
  std::unique_ptr<State> state_;
};

/// The answer to one post, line by line, as it comes; driven by whoever waits for a line, from one thread at a time.
class HttpStream {
 public:
  /// Begins to connect; nothing blocks.
  HttpStream(HttpClient& client, const HttpRequest& request, std::chrono::milliseconds connect_limit);
  ~HttpStream();
  HttpStream(const HttpStream&) = delete;
  HttpStream& operator=(const HttpStream&) = delete;

  enum class Waited : std::uint8_t { kLine, kTime, kEnded };
  /// Waits for a line (without its end) until `deadline`, at most.
  [[nodiscard]] Waited next_line(std::string& line, Clock::time_point deadline);
  /// Why it has ended.
  [[nodiscard]] const HttpFailure& failure() const noexcept;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace concerto::etcd
