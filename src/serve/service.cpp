// Implements the routing, access control and scheduling of the requests of `concerto serve`.
#include "serve/service.hpp"

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <exception>
#include <map>
#include <mutex>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "comm/roles.hpp"
#include "compute/backends.hpp"
#include "http/access/rate_limit.hpp"
#include "http/fair_thread_pool.hpp"
#include "recommend/cold_rows.hpp"
#include "serve/answers/answers.hpp"
#include "serve/metrics.hpp"
#include "serve/pages.hpp"
#include "serve/requests/requests.hpp"
#include "serve/views/query.hpp"
#include "serve/views/view.hpp"

namespace concerto::serve {
namespace {

// The following helpers estimate the cost of a request, which decides the thread that answers it.

/// Returns whether a query is expensive. Such queries run on a separate pool, so that they do not delay small ones.
[[nodiscard]] inline bool is_large_query(const Query& query) {
  constexpr std::size_t kMostSmallAsks = 4;
  constexpr std::size_t kMostSmallIds = 1'000;
  std::size_t ids = query.users.size() + query.items.size();
  const auto size_of = [](const auto&... given) { return ((given ? given->size() : 0) + ...); };
  for (const Subquery& ask : query.subqueries)
    ids += ask.top + ask.offset + size_of(ask.items, ask.allow, ask.history, ask.recent);
  return query.kind >= Query::Kind::kAudience || query.subqueries.size() > kMostSmallAsks || ids > kMostSmallIds;
}

/// Returns whether a query asks for one short recommendation list at the level `eventual`, without a history, recent
/// items, allow list, filter or cap. The other levels do not qualify, because they may need I/O.
[[nodiscard]] inline bool is_simple_query(const Query& query) {
  constexpr std::uint32_t kLongest = 100;
  if (query.kind != Query::Kind::kRecommend || query.level.kind != ReadLevel::Kind::kEventual ||
      query.subqueries.size() != 1)
    return false;
  const Subquery& ask = query.subqueries.front();
  return ask.top + ask.offset <= kLongest && !ask.history && !ask.recent && !ask.allow && !ask.where &&
         ask.caps.empty();
}

/// Returns whether the query satisfies `is_simple_query` and is for a trained user of an in-memory model. Such a list
/// needs no I/O, fold-in or preparation, so its computation time can be predicted from recent lists of this kind.
[[nodiscard]] inline bool is_fast_list(const Query& query, const Reading& reading) {
  if (!is_simple_query(query)) return false;
  const Subquery& ask = query.subqueries.front();
  const Catalog& catalog = reading.view->catalog();
  if (!reading.view->is_prepared() || !catalog.caps().empty() || !reading.live.erased.empty()) return false;
  return ask.id && is_warm(catalog.model(), Side::kUsers, catalog.find(Side::kUsers, *ask.id).value_or(kNoRow)) &&
         reading.live.user(*ask.id).is_empty();
}

/// A moving average of the time to compute a list for which `is_fast_list` holds. Thread-safe, but one of two
/// simultaneous samples may be lost.
class FastListLatency {
 public:
  /// Adds a sample. The first one is ignored, because it was measured with cold CPU caches.
  void add(std::chrono::duration<double> time) {
    if (has_begun_.exchange(true)) seconds_ = 0.9 * seconds_ + 0.1 * time.count();
  }
  /// Returns whether lists are so fast that handing one to another thread and back is not worthwhile. Returns false
  /// until `add` has been called.
  [[nodiscard]] bool is_short() const { return has_begun_ && seconds_ < kShortSeconds; }

 private:
  static constexpr double kShortSeconds = 300e-6;
  std::atomic<double> seconds_{0.0};
  std::atomic<bool> has_begun_{false};
};

using ServiceClock = std::chrono::steady_clock;

constexpr unsigned kWaitingThreads = 16;
/// The most pending requests that one client may have, per compute thread.
constexpr std::size_t kMaxPendingPerThread = 256;
constexpr std::size_t kRankingBatchSize = 64;
/// The largest combined size of the URL and the body for which a request counts as small.
constexpr std::size_t kMaxSmallRequestBytes = std::size_t{16} << 10U;

struct Route {
  std::string_view path;
  std::optional<Privilege> privilege{};  ///< The required privilege, or nullopt for a public route.
  std::optional<Query::Kind> kind{};
  std::string_view methods = kind ? "GET, HEAD, POST" : "GET, HEAD";
};
constexpr std::string_view kUsersPrefix = "/users/";
constexpr std::string_view kUserPath = "/users/{id}";
constexpr std::array kRoutes = std::to_array<Route>({
    {"/recommend", Privilege::kQuery, Query::Kind::kRecommend},
    {"/similar", Privilege::kQuery, Query::Kind::kSimilar},
    {"/score", Privilege::kQuery, Query::Kind::kScore},
    {"/factors", Privilege::kQuery, Query::Kind::kFactors},
    {"/audience", Privilege::kQuery, Query::Kind::kAudience},
    {"/explain", Privilege::kQuery, Query::Kind::kExplain},
    {"/history", Privilege::kQuery, Query::Kind::kHistory},
    {"/items", Privilege::kQuery, Query::Kind::kItems},
    {"/model", Privilege::kQuery, Query::Kind::kModel},
    {"/interactions", Privilege::kWriteEvents, std::nullopt, "POST"},
    {"/merge", Privilege::kWriteEvents, std::nullopt, "POST"},
    {kUserPath, Privilege::kWriteEvents, std::nullopt, "DELETE"},
    {"/metrics", Privilege::kReadMetrics},
    {"/health"},
    {"/livez"},
    {"/readyz"},
    {"/openapi.json"},
    {"/docs"},
    {"/"},
});
constexpr std::string_view kOtherPath = "other";

HttpResponse refusal_response(const Refusal& refusal) {
  HttpResponse response{refusal.status(), "{" + error_member(refusal.code(), refusal.what()) + "}\n"};
  if (refusal.status() == 429 || refusal.status() == 503) response.headers.emplace_back("Retry-After", "1");
  return response;
}

/// Describes a query for the audit log by its first few ids and its consistency level.
std::string describe_query(const Query& query) {
  constexpr std::size_t kMostNamed = 8;
  std::vector<std::string_view> ids(query.users.begin(), query.users.end());
  ids.insert(ids.end(), query.items.begin(), query.items.end());
  for (const Subquery& ask : query.subqueries) ids.push_back(ask.id ? std::string_view(*ask.id) : "a history");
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
        small_(*this, kRankingBatchSize),
        large_(*this, 1) {}

  HttpResponse handle_problem(const HttpProblem& problem) override {
    metrics_.record_request(kOtherPath, problem.status, 0.0);
    return refusal_response({problem.status, problem.code, problem.message});
  }

  void handle(HttpRequest request, Respond respond) override {
    const auto call = std::make_shared<Call>(Call{std::move(request), std::move(respond)});
    call->deadline = call->began + options_.time_limit;
    ++in_flight_;
    run_or_reject(*call, [&] {
      admit(*call);
      if (!call->route->kind && call->route->privilege != Privilege::kWriteEvents)
        return finish(*call, builtin_response(call->route->path));
      reserve_client_slot(*call);
      const bool is_small = call->request.target.size() + call->request.body.size() <= kMaxSmallRequestBytes;
      // `submit_write` only queues the write, but a merge may first read the histories from the model's files.
      if (is_small && !call->route->kind && call->route->path != "/merge") return submit_write(call);
      if (is_small && call->route->kind && in_flight_ == 1 && fast_list_latency_.is_short() && !is_audited(*call))
        return call->request.defer([this, call] { answer_inline_if_idle(call); });
      (is_small ? small_ : large_).workers.push(call->client, call);
    });
  }

 private:
  struct Call {
    HttpRequest request;
    Respond respond;
    ServiceClock::time_point began = ServiceClock::now();
    Deadline deadline{};
    const Route* route = nullptr;
    std::string client{};          ///< The token name or address, for rate limits and fair scheduling.
    bool has_client_slot = false;  ///< Whether the call is counted in `pending_by_client_`.
    std::string audited_as{};      ///< The name for the audit log if the client is an operator, or else empty.
    std::string challenge{};       ///< The WWW-Authenticate header if access is denied.
    Query query{};
    bool is_parsed = false;
    std::optional<Reading> reading{};  ///< The data to answer from. The users' recent events are added after it is set.

    [[nodiscard]] std::string_view path() const {
      return std::string_view(request.target).substr(0, request.target.find('?'));
    }
    [[nodiscard]] std::string_view parameters() const {
      return std::string_view(request.target).substr(std::min(path().size() + 1, request.target.size()));
    }
  };
  using SharedCall = std::shared_ptr<Call>;
  using Queue = FairThreadPool<SharedCall>;
  struct ThreadBackend {
    ThreadPool pool{1};
    std::unique_ptr<Backend> backend = make_cpu_backend(pool);
  };
  struct ComputePool {
    ComputePool(Service& service, std::size_t batch)
        : engines(service.options_.threads),
          workers(service.options_.threads, batch,
                  {std::bind_front(&Service::drop_if_late, &service),
                   std::bind_front(&Service::process_batch, &service, this)}) {}
    std::vector<ThreadBackend> engines;  ///< One for each thread of `workers`.
    Queue workers;
  };

  void reserve_client_slot(Call& call) {
    const std::scoped_lock lock(pending_mutex_);
    std::size_t& taken = pending_by_client_[call.client];
    if (taken >= kMaxPendingPerThread * options_.threads)
      throw Refusal(429, "overloaded", "this client has too many pending requests; retry later");
    ++taken;
    call.has_client_slot = true;
  }

  /// Sets the route of the call. Throws Refusal for an unknown path, a write to a read-only server, a wrong method, a
  /// missing privilege or an exceeded rate limit.
  void admit(Call& call) {
    const HttpRequest& request = call.request;
    const bool is_of_user = call.path().starts_with(kUsersPrefix) && call.path().rfind('/') < kUsersPrefix.size();
    const std::string_view path = is_of_user ? kUserPath : call.path();
    const auto* const route = std::ranges::find(kRoutes, path, &Route::path);
    if (route == kRoutes.end()) {
      throw Refusal(404, "unknown_path",
                    "unknown path; /docs describes the endpoints, such as /recommend and /similar");
    }
    call.route = route;
    if (route->privilege == Privilege::kWriteEvents && options_.events == nullptr)
      throw Refusal(404, "read_only", "this server only reads; start it with --event-store STORE to accept writes");
    if (!fmt::format(" {},", route->methods).contains(' ' + request.method + ','))
      throw Refusal(405, "bad_method", fmt::format("method not allowed; use {}", route->methods));
    if (!route->privilege) return;
    call.client = authorize(call, *route->privilege);
    if (!rates_.try_acquire(call.client, call.began)) {
      throw Refusal(
          429, "rate_limit",
          fmt::format("the limit of {} requests per second is exceeded; send batches or raise --rate", options_.rate));
    }
  }

  /// Checks that the client has the privilege, and returns the client's name for rate limiting. Throws Refusal
  /// otherwise.
  std::string authorize(Call& call, Privilege privilege) {
    Admission admission = options_.gate.admit(call.request, privilege);
    if (admission.status != 200) {
      const std::string what =
          fmt::format("{} from {}: {}", call.route->path, call.request.client, admission.client_or_reason);
      if (options_.audit) options_.audit({"refused", "serve", what});
      warn("denied " + what);
      call.challenge = std::move(admission.challenge);
      throw Refusal(admission.status, admission.status == 401 ? "unauthorized" : "forbidden",
                    admission.client_or_reason);
    }
    if (admission.role == Role::kOperator)
      call.audited_as = options_.gate.tokens != nullptr ? admission.client_or_reason : "somebody on this machine";
    return std::move(admission.client_or_reason);
  }

  /// Logs a warning at a limited rate, so that clients cannot fill the disk through the log.
  void warn(const std::string& line) {
    const std::scoped_lock lock(warning_mutex_);
    if (warnings_.try_acquire("", ServiceClock::now())) options_.log.warn(line);
  }

  [[nodiscard]] HttpResponse builtin_response(std::string_view path) const {
    if (path == "/" || path == "/docs")
      return {200, std::string(path == "/" ? model_page() : api_page()), "text/html; charset=utf-8"};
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
      if (options_.events != nullptr) {
        const std::optional<Reading> served = status.version.empty() ? std::nullopt : source_.try_read({});
        options_.events->add_metrics(text, served ? served->view.get() : nullptr);
      }
      return std::move(text).response();
    }
    if (obstacle) throw Refusal(*obstacle);
    const bool is_stale = !status.error.empty() || (options_.events != nullptr && options_.events->is_stale());
    return {200, fmt::format(R"({{"status":"{}"}})", is_stale ? "stale" : "ok") + '\n'};
  }

  /// Returns why the server is not ready, or nullopt if it is. Any client can see the reason, so it names no file.
  [[nodiscard]] std::optional<Refusal> why_not_ready(const SourceStatus& status) const {
    if (options_.is_draining != nullptr && *options_.is_draining)
      return Refusal(503, "draining", "the server is shutting down");
    if (status.version.empty()) return starting_refusal();
    if (status.is_unreadable)
      return Refusal(503, "failing", "the files of the model can no longer be read; see the server's log");
    const std::string closed = options_.gate.why_unavailable(Privilege::kQuery);
    return closed.empty() ? std::nullopt : std::optional(Refusal(503, "failing", closed));
  }

  /// Ends a call that has timed out, or a read whose client has left, and returns whether the call has ended. A write
  /// is recorded even if its client has left.
  bool drop_if_late(const SharedCall& call) {
    if (ServiceClock::now() >= call->deadline) {
      finish(*call, refusal_response({503, "busy", "the server is busy; the request timed out in the queue"}));
    } else if (call->route->kind && call->request.is_abandoned()) {
      finish(*call, refusal_response({499, "abandoned", "the client has closed the connection"}));
    }
    return !call->respond;
  }

  /// Answers a query for which `is_fast_list` holds on the server's own thread if no other request is pending, because
  /// the handoff to a pool and back would take longer than the ranking. All other requests go to the pools.
  void answer_inline_if_idle(const SharedCall& call) {
    run_or_reject(*call, [&] {
      if (in_flight_ > 1 || !is_simple_query(parsed_query(*call))) return small_.workers.push(call->client, call);
      if (acquire_reading(call))
        is_fast_list(call->query, *call->reading) ? compute_answers({call.get()}, inline_backend_)
                                                  : queue_for_compute(call);
    });
  }

  void process_batch(ComputePool* lane, const std::vector<SharedCall>& calls, unsigned worker) {
    std::vector<Call*> ready;
    for (const SharedCall& call : calls) {
      run_or_reject(*call, [&] {
        if (!call->route->kind) return submit_write(call);
        if (!call->reading && !acquire_reading(call)) return;
        if (lane == &small_ && is_large_query(call->query)) return queue_for_compute(call);
        ready.push_back(call.get());
      });
    }
    compute_answers(ready, lane->engines[worker]);
  }

  void compute_answers(const std::vector<Call*>& ready, ThreadBackend& engine) {
    std::vector<Question> questions;
    questions.reserve(ready.size());
    for (const Call* call : ready) questions.push_back({call->query, *call->reading, call->deadline});
    const ServiceClock::time_point began = ServiceClock::now();
    std::vector<Answer> answers = answer_questions(questions, *engine.backend);
    if (questions.size() == 1 && is_fast_list(questions[0].query, questions[0].reading))
      fast_list_latency_.add(ServiceClock::now() - began);
    for (std::size_t k = 0; k < answers.size(); ++k) {
      run_or_reject(*ready[k], [&] {
        if (answers[k].error) std::rethrow_exception(answers[k].error);
        metrics_.record_lists(answers[k].lists, answers[k].fallbacks);
        finish(*ready[k], {200, std::move(answers[k].body)});
      });
    }
  }

  [[nodiscard]] bool is_audited(const Call& call) const { return options_.audit && !call.audited_as.empty(); }

  const Query& parsed_query(Call& call) const {
    if (!std::exchange(call.is_parsed, true))
      call.query = parse_query(*call.route->kind, call.parameters(), call.request.body, options_.max_list_length);
    return call.query;
  }

  // `acquire_reading` gets the model view for a call, and `add_events` adds the users' recent events. Both return true
  // if the call can be computed now. Otherwise the call is queued or rejected later, when the wait is over.

  bool acquire_reading(const SharedCall& call) {
    const Query& query = parsed_query(*call);
    if (options_.events == nullptr && (query.after || query.max_staleness))
      throw Refusal(422, "invalid",
                    "after and max_staleness need an event store; start the server with --event-store STORE");
    if (is_audited(*call))
      options_.audit({"read", call->audited_as,
                      fmt::format("{} from {}: {}", call->route->path, call->request.client, describe_query(query))});
    if (std::optional<Reading> reading = source_.try_read(query)) return add_events(call, *std::move(reading));
    // There is a queue for `eventual`, one for `at`, and one for `strong` and `bounded`, so that requests blocked in
    // one do not delay those in another.
    const ReadLevel::Kind kind = query.level.kind;
    (kind == ReadLevel::Kind::kEventual ? fetching_
     : kind == ReadLevel::Kind::kAt     ? loading_
                                        : catching_up_)
        .push(call->client, call);
    return false;
  }

  bool add_events(const SharedCall& call, Reading reading) {
    call->reading = std::move(reading);
    if (options_.events == nullptr) return true;
    auto done = [this, call](const Refusal* refusal, const std::string&) {
      refusal != nullptr ? finish(*call, refusal_response(*refusal)) : queue_for_compute(call);
    };
    return options_.events->attach_events(call->query, *call->reading, call->began, call->deadline, std::move(done));
  }

  void await_source(const std::vector<SharedCall>& calls, unsigned /*worker*/) {
    for (const SharedCall& call : calls) {
      run_or_reject(*call, [&] {
        if (add_events(call, source_.read_blocking(call->query, call->deadline))) queue_for_compute(call);
      });
    }
  }

  void queue_for_compute(const SharedCall& call) {
    (is_large_query(call->query) ? large_ : small_).workers.push(call->client, call);
  }

  void submit_write(const SharedCall& call) {
    const std::shared_ptr<const View> view = source_.try_read({}).value().view;
    const std::int64_t now = std::chrono::system_clock::now().time_since_epoch() / std::chrono::microseconds(1);
    const std::string& sent = call->request.body;
    WriteRequest request =
        call->route->path == kUserPath
            ? parse_erasure(call->path().substr(kUsersPrefix.size()), call->parameters(), view->catalog())
        : call->route->path == "/merge"
            ? parse_merge(call->parameters(), sent, view)
            : parse_interactions(call->parameters(), sent,
                                 std::min(options_.max_list_length, Ledger::kMostQueuedEvents), view->catalog(), now);
    const std::string into = request.write.merge ? " into " + request.write.merge->user : "";
    const auto audit = [this, call, user = request.write.erased_user, into](const char* erasure, const char* merge) {
      if (options_.audit && !user.empty())
        options_.audit({into.empty() ? erasure : merge, call->client,
                        fmt::format("user {}{} from {}", user, into, call->request.client)});
    };
    audit("erasing", "merging");
    const unsigned status = request.is_strong ? 200 : 202;
    options_.events->write(
        std::move(request), view->mark, call->deadline,
        [this, call, audit, status](const Refusal* refusal, const std::string& body) {
          if (refusal == nullptr) audit("erased", "merged");
          finish(*call, refusal != nullptr ? refusal_response(*refusal) : HttpResponse{status, body});
        });
  }

  /// Runs `step`. If it throws, finishes the call with the matching error response.
  template <class Step>
  void run_or_reject(Call& call, const Step& step) {
    try {
      step();
    } catch (const Refusal& refusal) {
      finish(call, refusal_response(refusal));
    } catch (const std::exception& error) {
      warn(fmt::format("a request failed: {}", error.what()));
      if (const auto* const known = dynamic_cast<const Error*>(&error);
          known != nullptr && known->code() == ErrorCode::kIo)
        return finish(call, refusal_response({503, "unavailable", "the storage cannot be read; see the server's log"}));
      finish(call, refusal_response({500, "failed", "internal server error; see the server's log"}));
    }
  }

  void finish(Call& call, HttpResponse response) {
    const std::chrono::duration<double> took = ServiceClock::now() - call.began;
    metrics_.record_request(call.route != nullptr ? call.route->path : kOtherPath, response.status, took.count());
    if (response.status == 405 && call.route != nullptr) response.headers.emplace_back("Allow", call.route->methods);
    if (!call.challenge.empty()) response.headers.emplace_back("WWW-Authenticate", call.challenge);
    --in_flight_;
    if (const std::scoped_lock lock(pending_mutex_); call.has_client_slot && --pending_by_client_[call.client] == 0)
      pending_by_client_.erase(call.client);
    std::exchange(call.respond, nullptr)(std::move(response));
  }

  Source& source_;
  ServiceOptions options_;
  RateLimit rates_;  ///< Used only by the server's thread.
  std::mutex warning_mutex_;
  RateLimit warnings_{10};
  ServerMetrics metrics_;
  std::atomic<std::size_t> in_flight_{0};
  std::mutex pending_mutex_;
  std::map<std::string, std::size_t> pending_by_client_;  ///< The number of pending requests of each client.
  FastListLatency fast_list_latency_;
  ThreadBackend inline_backend_;  ///< Used only by the server's thread.
  ComputePool small_;
  ComputePool large_;
  Queue::Handlers waiting_{std::bind_front(&Service::drop_if_late, this),
                           std::bind_front(&Service::await_source, this)};
  Queue fetching_{kWaitingThreads, 1, waiting_};
  Queue catching_up_{2 * kWaitingThreads, 1, waiting_};
  Queue loading_{2, 1, waiting_};
};

}  // namespace

std::unique_ptr<HttpHandler> make_service(Source& source, ServiceOptions options) {
  return std::make_unique<Service>(source, std::move(options));
}

}  // namespace concerto::serve
