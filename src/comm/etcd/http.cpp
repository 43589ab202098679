// libcurl: a pair of handles for each stream and each call under way; those of calls are kept for their connections.
#include "comm/etcd/http.hpp"

#include <algorithm>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "concerto/base/error.hpp"

#include "http_client/curl.hpp"

namespace concerto::etcd {
namespace {

/// A request under way: what libcurl writes to and reads from.
struct Transfer {
  std::string received;
  bool is_sent_once = false;
  int times_sent = 0;
};

std::size_t on_data(char* data, std::size_t /*one*/, std::size_t size, void* user) {
  auto& transfer = *static_cast<Transfer*>(user);
  if (transfer.received.size() + size > HttpClient::kMaxAnswer) return 0;
  transfer.received.append(data, size);
  return size;
}

/// Called each time that the request is about to go over a connection.
int on_sending(void* user, char* /*to*/, char* /*from*/, int /*to_port*/, int /*from_port*/) {
  auto& transfer = *static_cast<Transfer*>(user);
  ++transfer.times_sent;
  return transfer.is_sent_once && transfer.times_sent > 1 ? CURL_PREREQFUNC_ABORT : CURL_PREREQFUNC_OK;
}

long milliseconds(std::chrono::milliseconds limit) {
  // 0 is "for ever" to libcurl.
  return static_cast<long>(std::clamp<std::int64_t>(limit.count(), 1, std::int64_t{24} * 3600 * 1000));
}

void set_tls(CurlHandle& handle, const TlsFiles& tls) {
  handle.set(CURLOPT_SSLVERSION, static_cast<long>(CURL_SSLVERSION_TLSv1_2));
  if (!tls.authority.empty()) {
    handle.set(CURLOPT_CAINFO, tls.authority.c_str());
    handle.set(CURLOPT_CAPATH, static_cast<const char*>(nullptr));  // that authority and no other
  }
  if (!tls.certificate.empty()) {
    handle.set(CURLOPT_SSLCERT, tls.certificate.c_str());
    handle.set(CURLOPT_SSLKEY, tls.private_key.c_str());
  }
}

void set_up(CurlHandle& handle, Transfer& transfer, const HttpRequest& request, const TlsFiles& tls,
            std::chrono::milliseconds connect_limit) {
  transfer.is_sent_once = request.is_sent_once;
  // "Expect:" sends large bodies without asking first. The last header ends a watch on a server that has lost its
  // leader.
  std::vector<std::string> headers{"Content-Type: application/json", "Expect:", "Grpc-Metadata-hasleader: true"};
  if (!request.token.empty()) headers.push_back("Authorization: " + request.token);
  handle.prepare(request.url, headers);
  handle.set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body.size()));
  handle.set(CURLOPT_COPYPOSTFIELDS, request.body.data());
  handle.set(CURLOPT_PROTOCOLS_STR, "http,https");
  handle.set(CURLOPT_PROXY, "");  // a cluster's own traffic, whatever the environment says
  handle.set(CURLOPT_TCP_KEEPALIVE, 1L);
  handle.set(CURLOPT_TCP_KEEPIDLE, 10L);
  handle.set(CURLOPT_TCP_KEEPINTVL, 5L);
  handle.set(CURLOPT_CONNECTTIMEOUT_MS, milliseconds(connect_limit));
  handle.set(CURLOPT_WRITEFUNCTION, &on_data);
  handle.set(CURLOPT_WRITEDATA, &transfer);
  handle.set(CURLOPT_PREREQFUNCTION, &on_sending);
  handle.set(CURLOPT_PREREQDATA, &transfer);
  set_tls(handle, tls);
}

/// Did the request go over a connection of its own that was encrypted?
bool is_first_on_its_connection(const CurlHandle& handle) {
  return handle.info(CURLINFO_NUM_CONNECTS) > 0 && handle.info<curl_off_t>(CURLINFO_APPCONNECT_TIME_T) > 0;
}

HttpFailure failure_of(const CurlHandle& handle, CURLcode code, const Transfer& transfer) {
  using Kind = HttpFailure::Kind;
  const std::string message = handle.error_text(code);
  // The other side refuses our certificate by an alert, which in TLS 1.3 comes after the handshake.
  if (message.find("alert") != std::string::npos) return {Kind::kRefused, message};
  switch (code) {
    // That alert may come so soon that sending fails before anything is read.
    case CURLE_SEND_ERROR:
      return {is_first_on_its_connection(handle) ? Kind::kCutOff : Kind::kLost, message};
    case CURLE_PEER_FAILED_VERIFICATION:
    case CURLE_SSL_CACERT_BADFILE:
    case CURLE_SSL_CERTPROBLEM:
    case CURLE_SSL_ISSUER_ERROR:
      return {Kind::kRefused, message};
    case CURLE_SSL_CONNECT_ERROR:
      return {transfer.times_sent > 0 ? Kind::kLost : Kind::kNoSession, message};
    case CURLE_WRITE_ERROR:
      return {Kind::kTooLarge, "the response is too large"};
    case CURLE_OPERATION_TIMEDOUT:
      return {transfer.times_sent > 0 ? Kind::kTimeout : Kind::kNotSent, message};
    default:
      return {transfer.times_sent > 0 ? Kind::kLost : Kind::kNotSent, message};
  }
}

/// Returns the system's libcurl, which the first call loads.
const CurlLibrary& system_curl() {
  static const CurlLibrary library = load_curl("libcurl.so.4");
  return library;
}

}  // namespace

CurlLibrary load_curl(const char* name) {
  const SharedLibrary library(name);
  try {
    return {library};
  } catch (const Error& error) {
    throw Error(ErrorCode::kUnsupported,
                "cannot load libcurl, which is required for etcd (" +
                    (library.is_loaded() ? error.message() : library.problem()) +
                    "); install it (Debian: libcurl4), or use the launcher's embedded store",
                "cluster.store");
  }
}

struct HttpClient::State {
  TlsFiles tls;
  std::mutex mutex;
  std::vector<CurlHandle> idle;

  CurlHandle take() {
    const std::lock_guard guard(mutex);
    if (idle.empty()) return CurlHandle(system_curl());
    CurlHandle handle = std::move(idle.back());
    idle.pop_back();
    return handle;
  }
  void give_back(CurlHandle handle) {
    const std::lock_guard guard(mutex);
    idle.push_back(std::move(handle));
  }
};

HttpClient::HttpClient(TlsFiles tls) : state_(std::make_unique<State>()) {
  (void)system_curl();  // where it is missing, this thread is told
  state_->tls = std::move(tls);
}
HttpClient::~HttpClient() = default;

std::variant<HttpAnswer, HttpFailure> HttpClient::post(const HttpRequest& request,
                                                       std::chrono::milliseconds connect_limit,
                                                       std::chrono::milliseconds limit, const StoreDeadline& deadline) {
  Transfer transfer;
  CurlHandle handle = state_->take();
  set_up(handle, transfer, request, state_->tls, connect_limit);
  handle.set(CURLOPT_TIMEOUT_MS, milliseconds(limit));
  handle.start();
  std::optional<CURLcode> ended = handle.step();
  while (!ended && !deadline.has_passed()) {
    handle.wait(milliseconds(std::min(deadline.left(), kSlice)));
    ended = handle.step();
  }
  handle.stop();
  const CURLcode code = ended.value_or(CURLE_OPERATION_TIMEDOUT);
  HttpAnswer answer;
  answer.status = handle.info(CURLINFO_RESPONSE_CODE);
  HttpFailure failure;
  if (code != CURLE_OK) failure = failure_of(handle, code, transfer);
  handle.reset();
  state_->give_back(std::move(handle));
  if (code != CURLE_OK) return failure;
  answer.body = std::move(transfer.received);
  return answer;
}

struct HttpStream::State {
  // In the order in which they have to be destroyed, last first.
  Transfer transfer;
  CurlHandle handle{system_curl()};
  bool has_ended = false;
  HttpFailure failure;
};

HttpStream::HttpStream(HttpClient& client, const HttpRequest& request, std::chrono::milliseconds connect_limit)
    : state_(std::make_unique<State>()) {
  set_up(state_->handle, state_->transfer, request, client.state_->tls, connect_limit);
  state_->handle.start();
}

HttpStream::~HttpStream() {
  state_->handle.stop();
}

HttpStream::Waited HttpStream::next_line(std::string& line, Clock::time_point deadline) {
  std::string& received = state_->transfer.received;
  while (true) {
    if (const auto code = state_->has_ended ? std::nullopt : state_->handle.step()) {
      state_->has_ended = true;
      state_->failure = {HttpFailure::Kind::kLost, "the stream has ended"};
      if (*code != CURLE_OK) {
        state_->failure = failure_of(state_->handle, *code, state_->transfer);
        received.erase(received.rfind('\n') + 1);  // a line that was broken off is none
      }
    }
    const std::size_t end = received.find('\n');
    if (end != std::string::npos || (state_->has_ended && !received.empty())) {
      line = received.substr(0, end);
      received.erase(0, end == std::string::npos ? end : end + 1);
      return Waited::kLine;
    }
    if (state_->has_ended) return Waited::kEnded;
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - Clock::now());
    if (left.count() <= 0) return Waited::kTime;
    state_->handle.wait(milliseconds(left));
  }
}

const HttpFailure& HttpStream::failure() const noexcept {
  return state_->failure;
}

}  // namespace concerto::etcd
