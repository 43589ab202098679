// Implements `MetricsServer`. All responses come from memory, so a scrape never waits for the store or for a worker.
#include "monitor/metrics_server.hpp"

#include <optional>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "http/access/gate.hpp"
#include "http/http_server.hpp"
#include "http/periodic_task.hpp"
#include "monitor/job_metrics.hpp"
#include "monitor/job_page.hpp"

namespace concerto::monitor {
namespace {

serve::HttpOptions http_options(const MetricsOptions& options) {
  constexpr std::size_t kMostConnections = 64;
  std::string address =
      options.listen.find_first_not_of("0123456789") == std::string::npos ? ":" + options.listen : options.listen;
  if (address.starts_with(':')) address.insert(0, "127.0.0.1");
  return {.address = address,
          .certificate = options.certificate,
          .private_key = options.private_key,
          .allows_non_loopback = !options.certificate.empty() && !options.tokens.empty(),
          .max_body_bytes = 0,
          .max_connections = kMostConnections,
          .option_prefix = "--metrics-"};
}

serve::HttpResponse plain_response(unsigned status, const std::string& text) {
  return {status, text + '\n', "text/plain; charset=utf-8"};
}

}  // namespace

void MetricsOptions::check() const {
  if (listen.empty() && !(certificate.empty() && private_key.empty() && tokens.empty()))
    throw Error(ErrorCode::kBadInput, "required with the other --metrics options", "--metrics-listen");
}

class MetricsServer::Impl final : public serve::HttpHandler {
 public:
  Impl(const MetricsOptions& options, Log log) : log_(std::move(log)), server_(http_options(options)) {
    if (!options.tokens.empty()) gate_.tokens = &tokens_.emplace(options.tokens, log_, AuditSink());
  }

  /// Starts the server threads. The progress page is served only if `watch` is not null.
  void serve(JobWatch* watch, std::function<void(serve::PrometheusText&)> write) {
    watch_ = watch;
    write_ = std::move(write);
    log_.info(fmt::format("metrics are at {}/metrics{}", server_.url(),
                          has_page() ? ", and a live page is at " + server_.url() + "/" : ""));
    serving_ = std::jthread([this](const std::stop_token& stop) {
      try {
        server_.run(*this, stop);
      } catch (const std::exception& error) {  // A failure here must not stop the training.
        log_.warn(fmt::format("metrics are no longer served: {}", error.what()));
      }
    });
    reloading_ = serve::run_every_second([this] {
      server_.reload_certificate(false, log_);
      if (tokens_) tokens_->reload();
    });
  }

  void handle(serve::HttpRequest request, Respond respond) override { respond(answer(request)); }
  serve::HttpResponse handle_problem(const serve::HttpProblem& problem) override {
    return plain_response(problem.status, problem.message);
  }

 private:
  [[nodiscard]] bool has_page() const { return watch_ != nullptr && server_.is_loopback(); }

  [[nodiscard]] serve::HttpResponse answer(const serve::HttpRequest& request) const {
    const std::string path = request.target.substr(0, request.target.find('?'));
    const bool is_page = has_page() && (path == "/" || path == "/progress.json");
    if (path != "/metrics" && !is_page) return plain_response(404, "unknown path; the metrics are at /metrics");
    if (request.method != "GET" && request.method != "HEAD") {
      serve::HttpResponse response = plain_response(405, "method not allowed; use GET");
      response.headers.emplace_back("Allow", "GET, HEAD");
      return response;
    }
    if (const serve::Admission admission = gate_.admit(request, Privilege::kReadMetrics); admission.status != 200) {
      serve::HttpResponse response = plain_response(admission.status, admission.client_or_reason);
      if (!admission.challenge.empty()) response.headers.emplace_back("WWW-Authenticate", admission.challenge);
      return response;
    }
    const double now = seconds_since_1970();
    if (path == "/")
      return {200, watch_->with_history([now](const JobHistory& history) { return page_html(history, now, true); }),
              "text/html; charset=utf-8"};
    if (is_page)
      return {200, watch_->with_history([now](const JobHistory& history) { return history_json(history, now); })};
    serve::PrometheusText text;
    write_(text);
    gate_.add_metrics(text);
    return std::move(text).response();
  }

  Log log_;
  serve::HttpServer server_;
  std::optional<serve::TokenFile> tokens_;
  serve::Gate gate_{&server_};
  JobWatch* watch_ = nullptr;
  std::function<void(serve::PrometheusText&)> write_;
  std::jthread serving_;
  std::jthread reloading_;
};

MetricsServer::MetricsServer(const MetricsOptions& options, Log log)
    : impl_(std::make_unique<Impl>(options, std::move(log))) {}
MetricsServer::~MetricsServer() = default;

void MetricsServer::serve(JobWatch& watch) {
  impl_->serve(&watch, [&watch](serve::PrometheusText& text) {
    write_metrics(watch.with_history([](const JobHistory& history) { return history.state(); }), seconds_since_1970(),
                  text);
  });
}

void MetricsServer::serve(std::function<void(serve::PrometheusText&)> write) {
  impl_->serve(nullptr, std::move(write));
}

}  // namespace concerto::monitor
