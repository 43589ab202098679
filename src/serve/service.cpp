// See service.hpp.
#include "serve/service.hpp"

#include <algorithm>
#include <array>
#include <atomic>
#include <exception>
#include <map>
#include <mutex>
#include <utility>

#include <fmt/format.h>

#include "concerto/comm/roles.hpp"
#include "concerto/compute/backends.hpp"

#include "http/access/rate_limit.hpp"
#include "serve/answers.hpp"
#include "serve/metrics.hpp"
#include "serve/pages.hpp"
#include "serve/requests.hpp"
#include "serve/workers.hpp"
#include "setup/json_text.hpp"

namespace concerto::serve {
namespace {

using ServiceClock = std::chrono::steady_clock;

constexpr unsigned kThreadsThatWait = 16;
/// Of one client.
constexpr std::size_t kInFlightOfThread = 256;

/// Such requests have threads of their own, so that no small one waits for them.
bool is_large(const Query& query) {
  constexpr std::size_t kMostSmallAsks = 8;
  constexpr std::size_t kMostSmallIds = 2'000;
  std::size_t ids = query.users.size() + query.items.size();
  for (const Ask& ask : query.asks) ids += ask.top + (ask.items ? ask.items->size() : 0);
  return query.asks.size() > kMostSmallAsks || ids > kMostSmallIds;
}

struct Route {
  std::string_view path;
  std::optional<Privilege> privilege{};  ///< nothing: for anybody
  std::optional<Query::Kind> kind{};
};
constexpr std::array kRoutes = std::to_array<Route>({
    {"/recommend", Privilege::kQuery, Query::Kind::kRecommend},
    {"/similar", Privilege::kQuery, Query::Kind::kSimilar},
    {"/score", Privilege::kQuery, Query::Kind::kScore},
    {"/factors", Privilege::kQuery, Query::Kind::kFactors},
    {"/metrics", Privilege::kReadMetrics},
    {"/health"},
    {"/livez"},
    {"/readyz"},
    {"/openapi.json"},
    {"/"},
});
constexpr std::string_view kOtherPath = "other";

HttpResponse response_of(const Refusal& refusal) {
  HttpResponse response{refusal.status(), "{" + error_member(refusal.code(), refusal.what()) + "}\n"};
  if (refusal.status() == 429 || refusal.status() == 503) response.headers.emplace_back("Retry-After", "1");
  if (refusal.status() == 405) response.headers.emplace_back("Allow", "GET, HEAD");
  return response;
}

/// For the audit log.
std::string words_for(const Query& query) {
  constexpr std::size_t kMostNamed = 8;
  std::vector<std::string_view> ids(query.users.begin(), query.users.end());
  ids.insert(ids.end(), query.items.begin(), query.items.end());
  for (const Ask& ask : query.asks) ids.push_back(ask.id ? std::string_view(*ask.id) : "a history");
  return fmt::format("{}{}, at {}", fmt::join(std::span(ids).first(std::min(ids.size(), kMostNamed)), ", "),
                     ids.size() > kMostNamed ? fmt::format(" and {} more", ids.size() - kMostNamed) : "",
                     to_string(query.level));
}

class Service final : public HttpHandler {
 public:
  Service(Source& source, ServiceOptions options)
      : source_(source),
        options_(std::move(options)),
        rates_(options_.rate),
        small_(options_.threads),
        large_(options_.threads) {}

  HttpResponse refuse(const HttpProblem& problem) override {
    metrics_.count(kOtherPath, problem.status, 0.0);
    return response_of({problem.status, problem.code, problem.message});
  }

  void handle(HttpRequest request, Respond respond) override {
    const auto call = std::make_shared<Call>(Call{std::move(request), std::move(respond)});
    call->deadline = call->began + options_.time_limit;
    ++in_flight_;
    attempt(*call, [&] {
      admit(*call);
      if (!call->route->kind) return finish(*call, page_of(call->route->path));
      take_place(*call);
      small_.workers.push(call->client,
                          [this, call](unsigned worker) { attempt(*call, [&] { begin(call, worker); }); });
    });
  }

 private:
  struct Call {
    HttpRequest request;
    Respond respond;
    ServiceClock::time_point began = ServiceClock::now();
    Deadline deadline{};
    const Route* route = nullptr;
    std::string client{};      ///< whose rate and turn it counts for
    bool has_place = false;    ///< in `places_`
    std::string audited_as{};  ///< an operator
    std::string challenge{};   ///< of a denial
    Query query{};
  };
  struct Engine {
    ThreadPool pool{1};
    std::unique_ptr<Backend> backend = make_cpu_backend(pool);
  };
  struct Lane {
    explicit Lane(unsigned threads) : engines(threads), workers(threads) {}
    std::vector<Engine> engines;  ///< by worker
    Workers workers;
  };

  void take_place(Call& call) {
    const std::scoped_lock lock(placing_);
    std::size_t& taken = places_[call.client];
    if (taken >= kInFlightOfThread * options_.threads)
      throw Refusal(429, "overloaded", "this client has too many pending requests; retry later");
    ++taken;
    call.has_place = true;
  }

  /// Finds its route, and throws where it may not go there.
  void admit(Call& call) {
    const HttpRequest& request = call.request;
    const std::string_view path = std::string_view(request.target).substr(0, request.target.find('?'));
    const auto* const route = std::ranges::find(kRoutes, path, &Route::path);
    if (route == kRoutes.end()) {
      throw Refusal(404, "unknown_path",
                    "unknown path; the endpoints are /recommend, /similar, /score, /factors, /health, /livez, /readyz, "
                    "/metrics and "
                    "/openapi.json, and / documents them");
    }
    call.route = route;
    if (request.method != "GET" && request.method != "HEAD" && (request.method != "POST" || !route->kind)) {
      throw Refusal(405, "bad_method",
                    route->kind ? "method not allowed; use GET or POST" : "method not allowed; use GET");
    }
    if (!route->privilege) return;
    call.client = authorize(call, *route->privilege);
    if (!rates_.admits(call.client, call.began)) {
      throw Refusal(
          429, "rate_limit",
          fmt::format("the limit of {} requests per second is exceeded; send batches or raise --rate", options_.rate));
    }
  }

  /// Returns whose rate it counts for.
  std::string authorize(Call& call, Privilege privilege) {
    Admission admission = options_.gate.admit(call.request, privilege);
    if (admission.status != 200) {
      const std::string what = fmt::format("{} from {}: {}", call.route->path, call.request.client, admission.words);
      if (options_.audit) options_.audit({"refused", "serve", what});
      warn("denied " + what);
      call.challenge = std::move(admission.challenge);
      throw Refusal(admission.status, admission.status == 401 ? "unauthorized" : "forbidden", admission.words);
    }
    if (admission.role == Role::kOperator)
      call.audited_as = options_.gate.tokens != nullptr ? admission.words : "somebody on this machine";
    return std::move(admission.words);
  }

  /// Clients must not fill the disk by the log.
  void warn(const std::string& line) {
    const std::scoped_lock lock(warning_);
    if (warnings_.admits("", ServiceClock::now())) options_.log.warn(line);
  }

  [[nodiscard]] HttpResponse page_of(std::string_view path) const {
    if (path == "/") return {200, std::string(api_page()), "text/html; charset=utf-8"};
    if (path == "/openapi.json") return {200, std::string(api_description())};
    if (path == "/livez")
      return {200, R"({"status":"ok"})"
                   "\n"};
    const SourceStatus status = source_.status();
    const std::optional<Refusal> obstacle = why_not_ready(status);
    if (path == "/metrics") {
      PrometheusText text;
      metrics_.write(text, status, in_flight_ - 1, !obstacle);
      options_.gate.add_metrics(text);
      return std::move(text).response();
    }
    if (obstacle) throw Refusal(*obstacle);
    return {200, fmt::format(R"({{"status":"{}"}})", status.trouble.empty() ? "ok" : "stale") + '\n'};
  }

  /// The reason is public, so it names no file.
  [[nodiscard]] std::optional<Refusal> why_not_ready(const SourceStatus& status) const {
    if (options_.is_draining != nullptr && *options_.is_draining)
      return Refusal(503, "draining", "the server is shutting down");
    if (status.version.empty()) return still_starting();
    if (status.is_unreadable)
      return Refusal(503, "failing", "the files of the model can no longer be read; see the server's log");
    const std::string closed = options_.gate.why_closed(Privilege::kQuery);
    return closed.empty() ? std::nullopt : std::optional(Refusal(503, "failing", closed));
  }

  void begin(const std::shared_ptr<Call>& call, unsigned worker) {
    const HttpRequest& request = call->request;
    const std::size_t mark = request.target.find('?');
    const std::string_view parameters =
        mark == std::string::npos ? "" : std::string_view(request.target).substr(mark + 1);
    call->query = parse_query(*call->route->kind, parameters, request.body, options_.most_list);
    if (options_.audit && !call->audited_as.empty()) {
      options_.audit({"read", call->audited_as,
                      fmt::format("{} from {}: {}", call->route->path, request.client, words_for(call->query))});
    }
    if (std::optional<Reading> reading = source_.at_once(call->query)) {
      return is_large(call->query) ? queue(call, *std::move(reading))
                                   : compute(*call, *reading, small_.engines[worker]);
    }
    // A level that cannot be kept holds up no other.
    const ReadLevel::Kind kind = call->query.level.kind;
    Workers& waiting = kind == ReadLevel::Kind::kEventual ? fetching_
                       : kind == ReadLevel::Kind::kAt     ? loading_
                                                          : catching_up_;
    waiting.push(call->client, [this, call](unsigned) {
      attempt(*call, [&] { queue(call, source_.awaited(call->query, call->deadline)); });
    });
  }

  void queue(const std::shared_ptr<Call>& call, Reading reading) {
    Lane& lane = is_large(call->query) ? large_ : small_;
    lane.workers.push(call->client, [this, &lane, call, held = std::move(reading)](unsigned worker) {
      attempt(*call, [&] { compute(*call, held, lane.engines[worker]); });
    });
  }

  void compute(Call& call, const Reading& reading, Engine& engine) {
    if (ServiceClock::now() >= call.deadline)
      throw Refusal(503, "busy", "the server is busy; the request timed out in the queue");
    Answer made = answer(call.query, reading, *engine.backend, call.deadline);
    metrics_.count_lists(made.lists, made.fallbacks);
    finish(call, {200, std::move(made.body)});
  }

  /// What `step` throws is the answer.
  template <class Step>
  void attempt(Call& call, const Step& step) {
    try {
      step();
    } catch (const Refusal& refusal) {
      finish(call, response_of(refusal));
    } catch (const std::exception& error) {
      warn(fmt::format("a request failed: {}", error.what()));
      finish(call, response_of({500, "failed", "internal server error; see the server's log"}));
    }
  }

  void finish(Call& call, HttpResponse response) {
    const std::chrono::duration<double> took = ServiceClock::now() - call.began;
    metrics_.count(call.route != nullptr ? call.route->path : kOtherPath, response.status, took.count());
    if (response.status == 405 && call.route->kind) response.headers.back().second += ", POST";
    if (!call.challenge.empty()) response.headers.emplace_back("WWW-Authenticate", call.challenge);
    --in_flight_;
    if (const std::scoped_lock lock(placing_); call.has_place && --places_[call.client] == 0)
      places_.erase(call.client);
    std::exchange(call.respond, nullptr)(std::move(response));
  }

  Source& source_;
  ServiceOptions options_;
  RateLimit rates_;  ///< of the server's thread
  std::mutex warning_;
  RateLimit warnings_{10};
  ServerMetrics metrics_;
  std::atomic<std::size_t> in_flight_{0};
  std::mutex placing_;
  std::map<std::string, std::size_t> places_;  ///< requests in flight, by client
  Lane small_;
  Lane large_;
  Workers fetching_{kThreadsThatWait};
  Workers catching_up_{2 * kThreadsThatWait};
  Workers loading_{2};
};

}  // namespace

std::unique_ptr<HttpHandler> make_service(Source& source, ServiceOptions options) {
  return std::make_unique<Service>(source, std::move(options));
}

}  // namespace concerto::serve
