// libcurl: a pair of handles for each stream and each call under way; those of calls are kept for their connections.
#include "comm/etcd/http.hpp"

#include <algorithm>
#include <array>
#include <mutex>
#include <new>
#include <optional>
#include <utility>
#include <vector>

#include "comm/etcd/curl_library.hpp"

namespace concerto::etcd {
namespace {

struct EasyDeleter {
  void operator()(CURL* handle) const noexcept { curl().easy_cleanup(handle); }
};
using Easy = std::unique_ptr<CURL, EasyDeleter>;
struct MultiDeleter {
  void operator()(CURLM* handle) const noexcept { curl().multi_cleanup(handle); }
};
using Multi = std::unique_ptr<CURLM, MultiDeleter>;
struct HeadersDeleter {
  void operator()(curl_slist* list) const noexcept { curl().slist_free_all(list); }
};
using Headers = std::unique_ptr<curl_slist, HeadersDeleter>;

Easy make_easy() {
  Easy easy(curl().easy_init());
  if (!easy) throw std::bad_alloc();
  return easy;
}

void add_header(Headers& headers, const std::string& line) {
  curl_slist* longer = curl().slist_append(headers.get(), line.c_str());
  if (longer == nullptr) throw std::bad_alloc();
  (void)headers.release();  // the list is the same one, at least from its second line on
  headers.reset(longer);
}

/// A request under way: what libcurl writes to and reads from.
struct Transfer {
  Headers headers;
  std::string received;
  std::array<char, CURL_ERROR_SIZE> error{};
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

template <class Value>
void set(CURL* handle, CURLoption option, Value value) {
  // Options fail for lack of memory, or where this libcurl was built without what they are for: both show when the
  // request is made, as an error of its own.
  (void)curl().easy_setopt(handle, option, value);
}

long milliseconds(std::chrono::milliseconds limit) {
  // 0 is "for ever" to libcurl.
  return static_cast<long>(std::clamp<std::int64_t>(limit.count(), 1, std::int64_t{24} * 3600 * 1000));
}

void set_tls(CURL* handle, const TlsFiles& tls) {
  set(handle, CURLOPT_SSLVERSION, static_cast<long>(CURL_SSLVERSION_TLSv1_2));
  if (!tls.authority.empty()) {
    set(handle, CURLOPT_CAINFO, tls.authority.c_str());
    set(handle, CURLOPT_CAPATH, static_cast<const char*>(nullptr));  // that authority and no other
  }
  if (!tls.certificate.empty()) {
    set(handle, CURLOPT_SSLCERT, tls.certificate.c_str());
    set(handle, CURLOPT_SSLKEY, tls.private_key.c_str());
  }
}

void set_up(CURL* handle, Transfer& transfer, const HttpRequest& request, const TlsFiles& tls,
            std::chrono::milliseconds connect_limit) {
  curl().easy_reset(handle);
  transfer.is_sent_once = request.is_sent_once;
  add_header(transfer.headers, "Content-Type: application/json");
  add_header(transfer.headers, "Expect:");  // no asking before large bodies
  if (!request.token.empty()) add_header(transfer.headers, "Authorization: " + request.token);
  // A watch on a server that has lost its leader ends instead of being silent.
  add_header(transfer.headers, "Grpc-Metadata-hasleader: true");
  set(handle, CURLOPT_HTTPHEADER, transfer.headers.get());
  set(handle, CURLOPT_URL, request.url.c_str());
  set(handle, CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body.size()));
  set(handle, CURLOPT_COPYPOSTFIELDS, request.body.data());
  set(handle, CURLOPT_HTTP_VERSION, static_cast<long>(CURL_HTTP_VERSION_1_1));
  set(handle, CURLOPT_PROTOCOLS_STR, "http,https");
  set(handle, CURLOPT_PROXY, "");  // a cluster's own traffic, whatever the environment says
  set(handle, CURLOPT_NOSIGNAL, 1L);
  set(handle, CURLOPT_TCP_KEEPALIVE, 1L);
  set(handle, CURLOPT_TCP_KEEPIDLE, 10L);
  set(handle, CURLOPT_TCP_KEEPINTVL, 5L);
  set(handle, CURLOPT_CONNECTTIMEOUT_MS, milliseconds(connect_limit));
  set(handle, CURLOPT_ERRORBUFFER, transfer.error.data());
  set(handle, CURLOPT_WRITEFUNCTION, &on_data);
  set(handle, CURLOPT_WRITEDATA, &transfer);
  set(handle, CURLOPT_PREREQFUNCTION, &on_sending);
  set(handle, CURLOPT_PREREQDATA, &transfer);
  set_tls(handle, tls);
}

/// Did the request go over a connection of its own that was encrypted?
bool is_first_on_its_connection(CURL* handle) {
  long connections = 0;
  curl_off_t handshake = 0;
  (void)curl().easy_getinfo(handle, CURLINFO_NUM_CONNECTS, &connections);
  (void)curl().easy_getinfo(handle, CURLINFO_APPCONNECT_TIME_T, &handshake);
  return connections > 0 && handshake > 0;
}

HttpFailure failure_of(CURL* handle, CURLcode code, const Transfer& transfer) {
  using Kind = HttpFailure::Kind;
  const std::string message = transfer.error[0] != '\0' ? transfer.error.data() : curl().easy_strerror(code);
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

/// One request at a time, done in steps between which its caller may give up.
class Handles {
 public:
  [[nodiscard]] CURL* easy() const noexcept { return easy_.get(); }
  void begin() {
    if (!multi_ || curl().multi_add_handle(multi_.get(), easy()) != CURLM_OK) throw std::bad_alloc();
  }
  /// Does what can be done now. How the request has ended, once.
  [[nodiscard]] std::optional<CURLcode> step() {
    int count = 0;
    (void)curl().multi_perform(multi_.get(), &count);
    while (const CURLMsg* message = curl().multi_info_read(multi_.get(), &count)) {
      if (message->msg == CURLMSG_DONE) return message->data.result;
    }
    return std::nullopt;
  }
  void wait(std::chrono::milliseconds limit) {
    (void)curl().multi_poll(multi_.get(), nullptr, 0, static_cast<int>(milliseconds(limit)), nullptr);
  }
  void end() { (void)curl().multi_remove_handle(multi_.get(), easy()); }

 private:
  Multi multi_{curl().multi_init()};
  Easy easy_ = make_easy();
};

}  // namespace

struct HttpClient::State {
  TlsFiles tls;
  std::mutex mutex;
  std::vector<Handles> idle;

  Handles take() {
    const std::lock_guard guard(mutex);
    if (idle.empty()) return {};
    Handles handles = std::move(idle.back());
    idle.pop_back();
    return handles;
  }
  void give_back(Handles handles) {
    const std::lock_guard guard(mutex);
    idle.push_back(std::move(handles));
  }
};

HttpClient::HttpClient(TlsFiles tls) : state_(std::make_unique<State>()) {
  (void)curl();  // where it is missing, this thread is told
  state_->tls = std::move(tls);
}
HttpClient::~HttpClient() = default;

std::variant<HttpAnswer, HttpFailure> HttpClient::post(const HttpRequest& request,
                                                       std::chrono::milliseconds connect_limit,
                                                       std::chrono::milliseconds limit, const StoreDeadline& deadline) {
  Transfer transfer;
  Handles handles = state_->take();
  set_up(handles.easy(), transfer, request, state_->tls, connect_limit);
  set(handles.easy(), CURLOPT_TIMEOUT_MS, milliseconds(limit));
  handles.begin();
  std::optional<CURLcode> ended = handles.step();
  while (!ended && !deadline.has_passed()) {
    handles.wait(std::min(deadline.left(), kSlice));
    ended = handles.step();
  }
  handles.end();
  const CURLcode code = ended.value_or(CURLE_OPERATION_TIMEDOUT);
  HttpAnswer answer;
  (void)curl().easy_getinfo(handles.easy(), CURLINFO_RESPONSE_CODE, &answer.status);
  HttpFailure failure;
  if (code != CURLE_OK) failure = failure_of(handles.easy(), code, transfer);
  curl().easy_reset(handles.easy());  // before what it points to is gone
  state_->give_back(std::move(handles));
  if (code != CURLE_OK) return failure;
  answer.body = std::move(transfer.received);
  return answer;
}

struct HttpStream::State {
  // In the order in which they have to be destroyed, last first.
  Transfer transfer;
  Handles handles;
  bool has_ended = false;
  HttpFailure failure;
};

HttpStream::HttpStream(HttpClient& client, const HttpRequest& request, std::chrono::milliseconds connect_limit)
    : state_(std::make_unique<State>()) {
  set_up(state_->handles.easy(), state_->transfer, request, client.state_->tls, connect_limit);
  state_->handles.begin();
}

HttpStream::~HttpStream() {
  state_->handles.end();
}

HttpStream::Waited HttpStream::next_line(std::string& line, Clock::time_point deadline) {
  std::string& received = state_->transfer.received;
  while (true) {
    if (const auto code = state_->has_ended ? std::nullopt : state_->handles.step()) {
      state_->has_ended = true;
      state_->failure = {HttpFailure::Kind::kLost, "the stream has ended"};
      if (*code != CURLE_OK) {
        state_->failure = failure_of(state_->handles.easy(), *code, state_->transfer);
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
    state_->handles.wait(left);
  }
}

const HttpFailure& HttpStream::failure() const noexcept {
  return state_->failure;
}

}  // namespace concerto::etcd
