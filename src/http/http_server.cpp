// Implements the HTTP server with Asio and OpenSSL. A connection handles one request at a time, and has a timeout
// whenever the server is waiting for the client.
#include "http/http_server.hpp"

#include <algorithm>
#include <array>
#include <atomic>
#include <ctime>
#include <list>
#include <optional>
#include <utility>
#include <variant>

#include <boost/asio/dispatch.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/ssl/context.hpp>
#include <boost/asio/ssl/stream.hpp>
#include <boost/asio/steady_timer.hpp>
#include <fmt/format.h>
#include <poll.h>
#include <sys/resource.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "http/http_parser.hpp"

namespace concerto::serve {
namespace {

namespace asio = boost::asio;
using tcp = asio::ip::tcp;
using SocketError = boost::system::error_code;
/// The completion handler of all reads and writes. Using one type means that Asio's templates are instantiated once.
using TransferHandler = std::function<void(const SocketError&, std::size_t)>;

/// How long input is drained before closing. Closing while bytes still arrive resets the connection, and the client may
/// then lose the response.
constexpr std::chrono::milliseconds kLinger{1'000};
/// The grace period of idle connections at shutdown, so that a request that is already in transit is still answered.
constexpr std::chrono::milliseconds kShutdownGrace{250};
/// The limit on the total size of the responses that clients have not read yet.
constexpr std::size_t kMostUnsentBytes = std::size_t{128} << 20U;

class Session;
using Sessions = std::list<std::weak_ptr<Session>>;

/// The state that all connections of a server share.
struct HttpServerState {
  HttpOptions options;
  std::shared_ptr<asio::ssl::context> tls{};
  HttpHandler* handler = nullptr;
  bool is_ending = false;
  std::size_t unsent_bytes = 0;
  // Each open connection is in exactly one of these lists, which are ordered by the time of insertion.
  Sessions new_sessions{};  ///< Connections that have not yet sent a complete request.
  Sessions waiting{};       ///< Connections that wait for their client to read a response or send another request.
  Sessions busy{};
  // Declared last and so destroyed first, because its pending handlers own the sessions in the lists above.
  asio::io_context io{1};
};

class Session : public std::enable_shared_from_this<Session> {
 public:
  Session(HttpServerState& hall, tcp::socket socket)
      : shared_(hall), socket_(std::move(socket)), timer_(hall.io), parser_(hall.options.max_body_bytes) {}

  void start() {
    SocketError ignored;
    client_ = socket_.remote_endpoint(ignored).address().to_string();
    socket_.set_option(tcp::no_delay(true), ignored);
    list_ = &shared_.new_sessions;
    place_ = list_->insert(list_->end(), weak_from_this());
    set_deadline(shared_.options.transfer_limit);
    if (!shared_.tls) return read();
    context_ = shared_.tls;
    tls_.emplace(socket_, *context_)
        .async_handshake(asio::ssl::stream_base::server, [self = shared_from_this()](const SocketError& error) {
          error ? self->close() : self->read();
        });
  }

  void close() {
    if (list_ == nullptr) return;
    std::exchange(list_, nullptr)->erase(place_);
    shared_.unsent_bytes -= unsent_.size();
    SocketError ignored;
    socket_.close(ignored);
    timer_.cancel();
  }

  void end_if_idle() {
    if (is_reading_ && !parser_.has_partial_request()) set_deadline(kShutdownGrace);
  }

 private:
  void move_to_list(Sessions& list) { list.splice(list.end(), *std::exchange(list_, &list), place_); }

  /// Sets the deadline to `time` from now. Changing the timer takes a system call, so a pending timer is left alone if
  /// the deadline only moves later.
  void set_deadline(std::chrono::milliseconds time) {
    const auto now = std::chrono::steady_clock::now();
    deadline_ = now + time;
    if (timer_.expiry() <= now || timer_.expiry() > *deadline_) set_timer(*deadline_);
  }

  void set_timer(std::chrono::steady_clock::time_point time) {
    timer_.expires_at(time);
    timer_.async_wait([self = shared_from_this(), turn = ++timer_generation_](const SocketError& error) {
      const auto deadline = self->deadline_;
      if (error || turn != self->timer_generation_ || !deadline || self->list_ == nullptr) return;
      *deadline > self->timer_.expiry() ? self->set_timer(*deadline) : self->on_timeout();
    });
  }

  void on_timeout() {
    if (list_ == nullptr || !std::exchange(is_reading_, false)) return close();
    if (!parser_.has_partial_request()) return end_tls([](Session& session) { session.close(); });
    send_problem(
        {408, "request_too_slow",
         fmt::format("the complete request did not arrive within {} ms", shared_.options.transfer_limit.count())});
  }

  void read() {
    is_reading_ = true;
    TransferHandler done = [self = shared_from_this()](const SocketError& error, std::size_t count) {
      if (self->list_ == nullptr || !std::exchange(self->is_reading_, false)) return;
      if (error == asio::error::eof) return self->end_tls([](Session& session) { session.close(); });
      if (error) return self->close();
      if (!self->parser_.has_partial_request()) self->set_deadline(self->shared_.options.transfer_limit);
      self->parser_.feed({self->buffer_.data(), count});
      self->parse_next();
    };
    if (tls_) return tls_->async_read_some(asio::buffer(buffer_), std::move(done));
    socket_.async_read_some(asio::buffer(buffer_), std::move(done));
  }

  void parse_next() {
    HttpParser::Step step = parser_.next();
    if (auto* const request = std::get_if<HttpRequest>(&step)) return dispatch_request(std::move(*request));
    if (const auto* const problem = std::get_if<HttpProblem>(&step)) return send_problem(*problem);
    if (std::holds_alternative<HttpParser::NeedsMore>(step)) return read();
    write("HTTP/1.1 100 Continue\r\n\r\n", &Session::parse_next);
  }

  void dispatch_request(HttpRequest request) {
    deadline_.reset();
    move_to_list(shared_.busy);
    request.client = client_;
    request.is_abandoned = [this] { return has_client_left(); };  // `respond` keeps the session and its socket alive.
    request.defer = [&io = shared_.io](std::function<void()> step) { asio::post(io, std::move(step)); };
    auto respond = [self = shared_from_this(), keeps_alive = request.keeps_alive, has_body = request.method != "HEAD",
                    work = std::make_shared<Work>(shared_.io.get_executor())](HttpResponse response) {
      asio::dispatch(self->shared_.io, [self, keeps_alive, has_body, made = std::move(response)] {
        self->send(made, keeps_alive, has_body);
      });
      work->reset();
    };
    shared_.handler->handle(std::move(request), std::move(respond));
  }

  /// Returns whether the client has closed the connection. A client that has only shut down its sending side still
  /// awaits the response. Without TLS, sending the first byte of the response early tells the two cases apart, because
  /// a closed socket on this machine rejects it at once.
  bool has_client_left() {
    pollfd state{socket_.native_handle(), POLLRDHUP, 0};
    if (::poll(&state, 1, 0) <= 0) return false;
    if (tls_) return true;
    if (sent_early_ == 0 && ::send(state.fd, "H", 1, MSG_DONTWAIT | MSG_NOSIGNAL) == 1) sent_early_ = 1;
    state.events = 0;
    return ::poll(&state, 1, 0) > 0;
  }

  void send_problem(const HttpProblem& problem) { send(shared_.handler->handle_problem(problem), false, true); }

  void send(const HttpResponse& response, bool keeps_alive, bool has_body) {
    if (list_ == nullptr) return;
    if (list_ == &shared_.busy) move_to_list(shared_.waiting);
    set_deadline(shared_.options.transfer_limit);
    const bool goes_on = keeps_alive && !shared_.is_ending;
    write(format_response(response, goes_on, has_body), goes_on ? &Session::await_request : &Session::close_gracefully);
  }

  void await_request() {
    const auto idle = shared_.is_ending ? kShutdownGrace : shared_.options.idle_limit;
    set_deadline(parser_.has_partial_request() ? shared_.options.transfer_limit : idle);
    parse_next();
  }

  void write(std::string bytes, void (Session::*then)()) {
    evict_unread_responses(bytes.size());
    unsent_ = std::move(bytes);
    shared_.unsent_bytes += unsent_.size();
    write_from(std::exchange(sent_early_, 0), then);
  }

  /// Closes the connections with the oldest unread responses until `bytes` more fit under `kMostUnsentBytes`.
  void evict_unread_responses(std::size_t bytes) {
    for (auto at = shared_.waiting.begin();
         at != shared_.waiting.end() && shared_.unsent_bytes + bytes > kMostUnsentBytes;) {
      const std::shared_ptr<Session> other = (at++)->lock();
      if (other && other.get() != this && !other->unsent_.empty()) other->close();
    }
  }

  void write_from(std::size_t offset, void (Session::*then)()) {
    TransferHandler done = [self = shared_from_this(), offset, then](const SocketError& error, std::size_t count) {
      if (error || self->list_ == nullptr) return self->close();
      if (offset + count < self->unsent_.size()) return self->write_from(offset + count, then);
      self->shared_.unsent_bytes -= self->unsent_.size();
      std::string().swap(self->unsent_);
      ((*self).*then)();
    };
    const asio::const_buffer rest(unsent_.data() + offset, unsent_.size() - offset);
    if (tls_) return tls_->async_write_some(rest, std::move(done));
    socket_.async_write_some(rest, std::move(done));
  }

  /// Sends the TLS close_notify alert without waiting for the client's, and then calls `then`.
  void end_tls(void (*then)(Session&)) {
    set_deadline(kLinger);
    if (!tls_) return then(*this);
    SSL_set_shutdown(tls_->native_handle(), SSL_RECEIVED_SHUTDOWN);
    tls_->async_shutdown([self = shared_from_this(), then](const SocketError&) { then(*self); });
  }

  void close_gracefully() {
    end_tls([](Session& session) {
      SocketError ignored;
      session.socket_.shutdown(tcp::socket::shutdown_send, ignored);
      session.drain_input();
    });
  }

  void drain_input() {
    socket_.async_read_some(asio::buffer(buffer_),
                            TransferHandler([self = shared_from_this()](const SocketError& error, std::size_t) {
                              error ? self->close() : self->drain_input();
                            }));
  }

  using Work = asio::executor_work_guard<asio::io_context::executor_type>;

  HttpServerState& shared_;
  tcp::socket socket_;
  std::shared_ptr<asio::ssl::context> context_;
  std::optional<asio::ssl::stream<tcp::socket&>> tls_;
  asio::steady_timer timer_;
  std::optional<std::chrono::steady_clock::time_point> deadline_;  ///< Unset while a request is being handled.
  /// Incremented whenever the timer is set. This lets an outdated handler recognize itself, because the handler of an
  /// expired timer cannot be cancelled.
  std::uint64_t timer_generation_ = 0;
  HttpParser parser_;
  std::string client_;
  Sessions* list_ = nullptr;  ///< The list that holds this session, or null once it is closed.
  Sessions::iterator place_;
  bool is_reading_ = false;
  std::array<char, std::size_t{16} << 10U> buffer_{};
  std::string unsent_;
  std::size_t sent_early_ = 0;
};

tcp::endpoint resolve_listen_address(asio::io_context& io, const std::string& address, const std::string& option) {
  const std::size_t colon = address.rfind(':');
  std::string host = address.substr(0, colon);
  const std::string port = colon == std::string::npos ? "" : address.substr(colon + 1);
  if (host.starts_with('[') && host.ends_with(']')) host = host.substr(1, host.size() - 2);
  const bool is_port = !port.empty() && port.size() <= 5 && port.find_first_not_of("0123456789") == std::string::npos &&
                       std::stoul(port) <= 65'535;
  if (host.empty() || !is_port || host.contains('/')) {
    throw Error(ErrorCode::kBadInput, "must be HOST:PORT, such as 127.0.0.1:8080", option);
  }
  SocketError error;
  const auto found =
      tcp::resolver(io).resolve(host == "localhost" ? "127.0.0.1" : host, port, tcp::resolver::passive, error);
  if (error) throw Error(ErrorCode::kBadInput, "cannot resolve the host name: " + error.message(), option);
  return found.begin()->endpoint();
}

int select_protocol(SSL* /*connection*/, const unsigned char** selected, unsigned char* length,
                    const unsigned char* offered, unsigned offered_length, void* /*argument*/) {
  for (unsigned at = 0; at < offered_length; at += 1U + offered[at]) {
    const std::string_view name(reinterpret_cast<const char*>(offered + at + 1),
                                std::min<unsigned>(offered[at], offered_length - at - 1));
    if (name != "http/1.1") continue;
    *selected = offered + at + 1;
    *length = offered[at];
    return SSL_TLSEXT_ERR_OK;
  }
  return SSL_TLSEXT_ERR_NOACK;
}

std::int64_t certificate_expiry_time(asio::ssl::context& tls) {
  std::tm time{};
  ASN1_TIME_to_tm(X509_get0_notAfter(SSL_CTX_get0_certificate(tls.native_handle())), &time);
  return timegm(&time);
}

asio::ssl::context make_tls_context(const HttpOptions& options) {
  asio::ssl::context tls(asio::ssl::context::tls_server);
  SSL_CTX_set_cipher_list(tls.native_handle(), "ECDHE+AESGCM:ECDHE+CHACHA20");
  SSL_CTX_set_alpn_select_cb(tls.native_handle(), select_protocol, nullptr);
  SSL_CTX_set_min_proto_version(tls.native_handle(), TLS1_2_VERSION);
  SSL_CTX_set_default_passwd_cb(tls.native_handle(), [](char*, int, int, void*) { return 0; });
  SocketError error;
  tls.use_certificate_chain_file(options.certificate, error);
  if (error)
    throw Error(ErrorCode::kBadInput, "cannot read a TLS certificate chain; the file must be in PEM format",
                options.option_prefix + "certificate " + options.certificate);
  tls.use_private_key_file(options.private_key, asio::ssl::context::pem, error);
  if (error || SSL_CTX_check_private_key(tls.native_handle()) != 1) {
    throw Error(ErrorCode::kBadInput,
                "cannot read the private key; it must match " + options.option_prefix +
                    "certificate and be in PEM format, without a password",
                options.option_prefix + "private-key " + options.private_key);
  }
  return tls;
}

/// Raises the limit of open files if needed and possible, and returns how many of the `wanted` connections fit under
/// it.
std::size_t reserve_connection_descriptors(std::size_t wanted) {
  constexpr rlim_t kOtherFiles = 128;
  rlimit limit{};
  if (::getrlimit(RLIMIT_NOFILE, &limit) != 0) return wanted;
  limit.rlim_cur = std::max(limit.rlim_cur, std::min<rlim_t>(limit.rlim_max, wanted + 8 * kOtherFiles));
  (void)::setrlimit(RLIMIT_NOFILE, &limit);
  return std::min<std::size_t>(wanted, std::max(limit.rlim_cur, kOtherFiles + 8) - kOtherFiles);
}

}  // namespace

class HttpServer::Impl {
 public:
  explicit Impl(const HttpOptions& options) : shared_{options} {
    const std::string& prefix = options.option_prefix;
    if (options.certificate.empty() != options.private_key.empty()) {
      throw Error(ErrorCode::kBadInput, fmt::format("{0}certificate and {0}private-key must be used together", prefix),
                  "command line");
    }
    const std::string option = prefix + "listen " + options.address;
    const tcp::endpoint endpoint = resolve_listen_address(shared_.io, options.address, option);
    is_loopback_ = endpoint.address().is_loopback();
    if (!options.allows_non_loopback && !is_loopback_) {
      throw Error(
          ErrorCode::kBadInput,
          fmt::format(
              "an address that other machines can reach requires {0}certificate, {0}private-key and {0}tokens; pass "
              "all three or listen on 127.0.0.1",
              prefix),
          option);
    }
    if (!options.certificate.empty()) shared_.tls = load_certificate();
    shared_.options.max_connections = reserve_connection_descriptors(options.max_connections);
    try {
      acceptor_ = tcp::acceptor(shared_.io, endpoint);
    } catch (const boost::system::system_error& error) {
      throw Error(
          ErrorCode::kIo,
          fmt::format("cannot listen on this address: {}; choose another address or port", error.code().message()),
          option);
    }
    const tcp::endpoint taken = acceptor_.local_endpoint();
    const std::string host = taken.address().to_string();
    url_ = fmt::format("{}://{}:{}", shared_.tls ? "https" : "http", taken.address().is_v6() ? "[" + host + "]" : host,
                       taken.port());
  }

  [[nodiscard]] const std::string& url() const noexcept { return url_; }

  [[nodiscard]] bool is_loopback() const noexcept { return is_loopback_; }
  [[nodiscard]] std::optional<std::int64_t> certificate_expiry() const {
    return shared_.options.certificate.empty() ? std::nullopt : std::optional(expiry_.load());
  }

  void reload_certificate(bool is_forced, const Log& log) {
    if (shared_.options.certificate.empty() || (!is_forced && certificate_files() == loaded_files_)) return;
    try {
      asio::post(shared_.io, [this, tls = load_certificate()] { shared_.tls = tls; });
      log.info("loaded the certificate " + shared_.options.certificate);
    } catch (const Error& error) {
      log.warn(fmt::format("still using the previous certificate: {}", error.what()));
    }
  }

  void run(HttpHandler& handler, const std::stop_token& stop) {
    shared_.handler = &handler;
    accept();
    const std::stop_callback ending(stop, [this] { asio::post(shared_.io, [this] { begin_shutdown(); }); });
    shared_.io.run();
  }

 private:
  [[nodiscard]] std::array<FileIdentity, 2> certificate_files() const {
    return {identity_of(shared_.options.certificate), identity_of(shared_.options.private_key)};
  }

  [[nodiscard]] std::shared_ptr<asio::ssl::context> load_certificate() {
    loaded_files_ = certificate_files();
    auto tls = std::make_shared<asio::ssl::context>(make_tls_context(shared_.options));
    expiry_ = certificate_expiry_time(*tls);
    return tls;
  }

  void accept() {
    acceptor_.async_accept([this](const SocketError& error, tcp::socket socket) {
      if (!error && free_connection_slot()) std::make_shared<Session>(shared_, std::move(socket))->start();
      if (shared_.is_ending) return;
      if (!error) return accept();
      pause_.expires_after(std::chrono::milliseconds(20));  // For example, file descriptors may have run out.
      pause_.async_wait([this](const SocketError&) { accept(); });
    });
  }

  /// Closes a connection if the limit is reached, preferring clients that have never sent a request. Returns false if
  /// all connections have a request in progress.
  bool free_connection_slot() {
    if (shared_.new_sessions.size() + shared_.waiting.size() + shared_.busy.size() < shared_.options.max_connections)
      return true;
    // Spare the connections that have not sent a request yet if there are only a few, because their first request may
    // be in transit.
    const bool has_strangers =
        shared_.new_sessions.size() > shared_.options.max_connections / 8 || shared_.waiting.empty();
    const Sessions& list = has_strangers ? shared_.new_sessions : shared_.waiting;
    if (list.empty()) return false;
    list.front().lock()->close();
    return true;
  }

  void begin_shutdown() {
    shared_.is_ending = true;
    SocketError error;
    acceptor_.non_blocking(true, error);
    while (!error) {  // Take over the connections that the kernel has already accepted.
      tcp::socket socket = acceptor_.accept(error);
      if (!error && free_connection_slot()) std::make_shared<Session>(shared_, std::move(socket))->start();
    }
    acceptor_.close(error);
    for (const Sessions* list : {&shared_.new_sessions, &shared_.waiting}) {
      for (const auto& session : *list) session.lock()->end_if_idle();
    }
  }

  HttpServerState shared_;
  tcp::acceptor acceptor_{shared_.io};
  asio::steady_timer pause_{shared_.io};
  std::string url_;
  bool is_loopback_ = false;
  std::array<FileIdentity, 2> loaded_files_{};
  std::atomic<std::int64_t> expiry_ = 0;
};

HttpServer::HttpServer(const HttpOptions& options) : impl_(std::make_unique<Impl>(options)) {}
HttpServer::~HttpServer() = default;

std::string HttpServer::url() const {
  return impl_->url();
}

bool HttpServer::is_loopback() const {
  return impl_->is_loopback();
}

void HttpServer::reload_certificate(bool is_forced, const Log& log) {
  impl_->reload_certificate(is_forced, log);
}

std::optional<std::int64_t> HttpServer::certificate_expiry() const {
  return impl_->certificate_expiry();
}

void HttpServer::run(HttpHandler& handler, const std::stop_token& stop) {
  impl_->run(handler, stop);
}

}  // namespace concerto::serve
