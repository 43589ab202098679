// Implements `LiveEvents`. Three threads each have their own connection, so that no request's read delays a write. One
// commits writes and reads the store's changes, one fetches the events of uncached users, and one scans for events that
// the cache cannot hold. A fourth thread enforces the deadlines, because the others may hang in a database call.
#include "serve/writes/live_events.hpp"

#include <algorithm>
#include <ctime>

#include "concerto/base/error.hpp"

#include "http/periodic_task.hpp"
#include "load/provenance.hpp"

namespace concerto::serve {
namespace {

using Verdict = Ledger::Verdict;

double steady_seconds(Deadline time) {
  return std::chrono::duration<double>(time.time_since_epoch()).count();
}

double seconds_now() {
  return steady_seconds(std::chrono::steady_clock::now());
}

Refusal refusal_of_verdict(Verdict verdict, bool is_write) {
  if (is_write)
    return {
        503, "unavailable",
        "the event store does not answer, so the write may or may not have been recorded; retry it with the same keys"};
  if (verdict == Verdict::kNotVisible)
    return {503, "not_visible",
            "the write of this token has not reached the event store; retry later, or leave out after"};
  if (verdict == Verdict::kLost)
    return {503, "lost", "the database has lost the write of this token in a failover or a restore; send it again"};
  if (verdict == Verdict::kPruned)
    return {503, "pruned", "events that this version of the model lacks were pruned; serve a newer version"};
  return {503, "unavailable",
          "the event store does not answer; retry later, or use level=eventual without after and max_staleness"};
}

std::function<void()> bind_completion(LiveEvents::Done done, Verdict verdict, bool is_write, std::string body) {
  if (verdict == Verdict::kDone) return [tell = std::move(done), text = std::move(body)] { tell(nullptr, text); };
  return [tell = std::move(done), refusal = refusal_of_verdict(verdict, is_write)] { tell(&refusal, ""); };
}

/// Calls `read`, and retries once, because the first attempt may find a connection that broke while idle. Returns the
/// second error, or an empty string on success.
std::string try_twice(const std::function<void()>& read) {
  for (bool is_last = false;; is_last = true) {
    try {
      read();
      return {};
    } catch (const std::exception& error) {
      if (is_last) return error.what();
    }
  }
}

}  // namespace

std::string perform_round(EventStore& store, const std::string& writer, Ledger::Round& round,
                          const EventStore::Clock& clock) {
  std::string trouble;
  try {
    round.counts = round.writes.empty() ? std::vector<std::size_t>() : store.append(writer, round.writes, clock);
  } catch (const std::exception& error) {
    trouble = error.what();  // Continue, because a full database can still be read.
  }
  try {
    const bool may_be_idle = round.writes.empty() && round.models.empty();
    if (const EventState bounds = may_be_idle ? store.bounds(round.known) : EventState();
        may_be_idle && bounds.head_cursor() == round.known) {
      round.news = {bounds, std::vector<StoredEvent>()};
    } else {
      round.news = store.read_changes(round.known, round.models);
    }
  } catch (const std::exception& error) {
    if (trouble.empty()) trouble = error.what();
  }
  return trouble;
}

std::string perform_fetch(EventStore& store, Ledger::Fetch& fetch) {
  return try_twice([&] {
    constexpr std::size_t kSlack = 10'000;
    fetch.events.clear();
    const auto add = [&fetch](StoredEvent event) {
      UserEvents& events = fetch.events[std::exchange(event.user, {})];
      events.add(std::move(event));
      if (events.latest().size() > kSlack) events.sort_and_compact(0);
    };
    fetch.state =
        store.read_users(fetch.users, fetch.after, fetch.last, std::time(nullptr) - kLongestVisitSeconds, add);
    for (auto& [user, events] : fetch.events) events.sort_and_compact(0);
  });
}

LiveEvents::LiveEvents(const std::string& address, const SharedKey& key, std::size_t cache_bytes, Log log)
    : store_(address, true, key), log_(std::move(log)), ledger_(cache_bytes) {}

void LiveEvents::require_known_items(const View& view) {
  constexpr EventPosition kSample = 100;
  constexpr std::size_t kMoreThanChance = 5;
  if (!view.mark.empty()) return;
  const EventPosition head = store_.bounds().head;
  std::set<std::string> items;
  (void)store_.read({head - std::min(head, kSample)}, head,
                    [&items](const StoredEvent& event) { items.insert(event.item); });
  const auto is_known = [&view](const std::string& item) {
    return view.catalog().find(Side::kItems, item).has_value();
  };
  if (items.size() >= kMoreThanChance && std::ranges::none_of(items, is_known))
    store_.require_same_store({{"unknown", {}}}, "the model, which knows no item of the latest events");
}

void LiveEvents::start(const View& first) {
  const EventCursor model = store_.model_cursor(first.mark);
  if (const EventState state = store_.bounds(model); state.common < model.position || state.head < model.position) {
    log_.warn(store_.address() +
              ": the store is older than the model, so the events and erasures between them are missing from it; "
              "repeat those erasures");
    if (!model.stamp) store_.skip_to(model.position);
  }
  require_known_items(first);
  track_model(first);
  std::unique_lock lock(mutex_);
  Ledger::Round round = ledger_.begin_round(seconds_now());
  if (const std::string trouble = perform_round(store_, writer_, round, seconds_now); !trouble.empty())
    throw Error(ErrorCode::kIo, trouble);
  (void)ledger_.finish_round(std::move(round));
  scans_.emplace(1, 1,
                 FairThreadPool<SharedRead>::Handlers{[](const SharedRead&) { return false; },
                                                      std::bind_front(&LiveEvents::scan_for_reads, this)});
  rounds_ = std::jthread([this](const std::stop_token& stop) { run_rounds(stop); });
  fetches_ = std::jthread([this](const std::stop_token& stop) { run_fetches(stop); });
  expiring_ = std::jthread([this](const std::stop_token& stop) {
    while (sleep_unless_stopped(std::chrono::milliseconds(100), stop)) {
      std::unique_lock own(mutex_);
      deliver_outcomes(ledger_.expire_requests(seconds_now()), own);
    }
  });
}

void LiveEvents::track_model(const View& served) {
  const std::scoped_lock lock(mutex_);
  (void)ledger_.check_read({store_.model_cursor(served.mark)});
}

void LiveEvents::wake_threads() {
  if (round_due_ > Ledger::kAnyTime && ledger_.next_round_time() < round_due_) round_wanted_.notify_one();
  if (ledger_.wants_fetch()) fetch_wanted_.notify_one();
}

void LiveEvents::run_rounds(const std::stop_token& stop) {
  std::set<std::string> troubles;  // The errors already logged during the current outage.
  for (std::unique_lock lock(mutex_); !stop.stop_requested();) {
    if (const double due = ledger_.next_round_time(); due > seconds_now()) {
      round_due_ = due;
      round_wanted_.wait_for(lock, stop, std::chrono::duration<double>(due - seconds_now()),
                             [&] { return ledger_.next_round_time() < due; });
      round_due_ = Ledger::kAnyTime;
      continue;
    }
    Ledger::Round round = ledger_.begin_round(seconds_now());
    lock.unlock();
    constexpr std::size_t kMostTroubles = 10;
    const std::string trouble = perform_round(store_, writer_, round, seconds_now);
    if (!trouble.empty() && troubles.size() < kMostTroubles && troubles.insert(trouble).second)
      log_.warn("the event store has failed, so strong requests get status 503: " + trouble);
    if (round.news && round.news->state.common < round.known.position)
      log_.warn(
          fmt::format("{}: the database has lost commits, as in a failover or a restore; the events after position "
                      "{} up to {} are gone, their tokens fail, and this server repeats the erasures among them",
                      store_.address(), round.news->state.common, round.known.position));
    lock.lock();
    for (std::size_t k = 0; round.counts && k < round.writes.size(); ++k) {
      const EventWrite& write = *round.writes[k];
      const std::size_t duplicates = write.events.empty() ? 0 : (*round.counts)[k];
      counts_.commits += k == 0 ? 1 : 0;
      counts_.events += write.events.size() - duplicates;
      counts_.duplicates += duplicates;
      (write.merge ? counts_.merges : counts_.erasures) +=
          write.erased_user.empty() || (*round.counts)[k] == EventStore::kNotMerged ? 0 : 1;
    }
    deliver_outcomes(ledger_.finish_round(std::move(round)), lock);
    if (!ledger_.is_down() && !std::exchange(troubles, {}).empty()) log_.info("the event store answers again");
  }
}

void LiveEvents::run_fetches(const std::stop_token& stop) {
  std::unique_lock lock(mutex_);
  while (fetch_wanted_.wait(lock, stop, [this] { return ledger_.wants_fetch(); }) && !stop.stop_requested()) {
    Ledger::Fetch fetch = ledger_.begin_fetch(seconds_now());
    lock.unlock();
    const std::string trouble = perform_fetch(fetching_store_, fetch);
    lock.lock();
    const double failed_before = std::exchange(fetch_failed_at_, trouble.empty() ? Ledger::kAnyTime : seconds_now());
    if (!trouble.empty() && failed_before == Ledger::kAnyTime)
      log_.warn("the events of users cannot be read, so eventual reads use the model alone: " + trouble);
    counts_.fetched_users += fetch.users.size();
    deliver_outcomes(ledger_.finish_fetch(std::move(fetch)), lock);
  }
}

void LiveEvents::deliver_outcomes(const std::vector<Ledger::Outcome>& outcomes, std::unique_lock<std::mutex>& lock) {
  wake_threads();
  std::vector<std::function<void()>> notices;
  notices.reserve(outcomes.size());
  for (const Ledger::Outcome& outcome : outcomes) notices.push_back(waiters_.extract(outcome.ticket).mapped()(outcome));
  lock.unlock();
  for (auto& notice : notices) std::exchange(notice, nullptr)();
  lock.lock();
}

void LiveEvents::flush(std::chrono::milliseconds patience) {
  std::unique_lock lock(mutex_);
  for (Deadline deadline = std::chrono::steady_clock::now() + patience;
       ledger_.queued_events() > 0 && std::chrono::steady_clock::now() < deadline;) {
    const std::size_t before = ledger_.queued_events();
    lock.unlock();
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
    lock.lock();
    if (ledger_.queued_events() < before) deadline = std::chrono::steady_clock::now() + patience;
  }
  lock.unlock();
  rounds_ = {};
  fetches_ = {};
  expiring_ = {};
  scans_.reset();
  if (ledger_.queued_events() == 0) return;
  throw Error(ErrorCode::kIo,
              fmt::format("{} queued events could not be written before the server stopped", ledger_.queued_events()),
              store_.address());
}

void LiveEvents::write(WriteRequest request, const EventCursorsByStore& model, Deadline deadline, Done done) {
  const std::size_t count = request.write.events.size();
  request.write.accepted = seconds_now();
  const bool is_merge = request.write.merge.has_value();
  if (is_merge) request.write.merge->model = store_.model_cursor(model);
  std::unique_lock lock(mutex_);
  const std::optional<Ledger::Ticket> ticket = ledger_.submit(
      std::move(request.write), request.is_strong ? std::optional(steady_seconds(deadline)) : std::nullopt);
  if (!ticket && request.is_strong && ledger_.is_down()) throw refusal_of_verdict(Verdict::kUnavailable, true);
  if (!ticket)
    throw Refusal(429, "queue_full",
                  fmt::format("the queue of {} events is full; retry later", Ledger::kMostQueuedEvents));
  wake_threads();
  const std::string end =
      fmt::format(R"("level":"{}","token":"{}-{}"}})", request.is_strong ? "strong" : "eventual", writer_, *ticket) +
      '\n';
  if (!request.is_strong) {
    lock.unlock();
    return done(nullptr, fmt::format(R"({{"queued":{},{})", count, end));
  }
  waiters_[*ticket] = [tell = std::move(done), count, end, is_merge,
                       is_in_model = request.is_of_known_user](const Ledger::Outcome& outcome) {
    if (outcome.count == EventStore::kNotMerged) return bind_completion(tell, Verdict::kPruned, false, "");
    const std::string start =
        is_merge     ? fmt::format(R"({{"merged":true,"moved":{},)", outcome.count)
        : count == 0 ? fmt::format(R"({{"erased":true,"was_known":{},)", is_in_model || outcome.count > 0)
                     : fmt::format(R"({{"recorded":{},"duplicates":{},)", count - outcome.count, outcome.count);
    return bind_completion(tell, outcome.verdict, true, start + end);
  };
}

bool LiveEvents::attach_events(const Query& query, Reading& reading, Deadline began, Deadline deadline, Done done) {
  constexpr double kTokenWait = 2.0;
  Ledger::ReadRequirement need{store_.model_cursor(reading.view->mark), Ledger::kAnyTime, query.after};
  if (query.max_staleness) need.since = steady_seconds(began) - *query.max_staleness;
  if (query.level.kind == ReadLevel::Kind::kStrong) need.since = steady_seconds(began);
  const auto read = std::make_shared<Read>(Read{{query, reading}, std::move(need), deadline, std::move(done)});
  const bool is_strict = read->need.is_strict();
  const std::scoped_lock lock(mutex_);
  read->gathering.pin_users(ledger_, read->need);
  if (const std::optional<Verdict> verdict = ledger_.check_read(read->need)) {
    if (verdict != Verdict::kDone) throw refusal_of_verdict(*verdict, false);
    if (!collect_cached(*read)) return true;
    scans_->push("", read);
    return false;
  }
  double until = steady_seconds(deadline);
  if (query.after || !is_strict)
    until = std::min(until, seconds_now() + (query.after ? kTokenWait : Ledger::kFetchWait));
  const Ledger::Ticket ticket = ledger_.enqueue_read(read->need, until);
  waiters_[ticket] = [this, read](const Ledger::Outcome& outcome) -> std::function<void()> {
    if (outcome.verdict == Verdict::kDone && collect_cached(*read)) return [this, read] { scans_->push("", read); };
    return bind_completion(read->done, outcome.verdict, false, "");
  };
  wake_threads();
  return false;
}

bool LiveEvents::collect_cached(Read& read) {
  if (!read.gathering.collect_from(ledger_, read.need.model, std::time(nullptr))) ++counts_.incomplete_reads;
  read.need.users.clear();
  read.may_lack_events = ledger_.may_lack_events(read.need);
  const bool is_silent = !ledger_.can_read() || seconds_now() - ledger_.last_refresh_time() > Ledger::kFetchWait;
  return read.gathering.needs_scan() && !(is_silent && read.may_lack_events);
}

void LiveEvents::scan_for_reads(const std::vector<SharedRead>& reads, unsigned /*worker*/) {
  for (const SharedRead& read : reads) {
    Verdict verdict = Verdict::kUnavailable;
    if (std::chrono::steady_clock::now() < read->deadline)
      (void)try_twice([&] { verdict = read->gathering.scan(scanning_store_); });
    bind_completion(read->done, read->may_lack_events ? Verdict::kDone : verdict, false, "")();
  }
}

bool LiveEvents::is_stale() const {
  constexpr double kLongestSilence = 5.0;
  const std::scoped_lock lock(mutex_);
  return ledger_.is_down() || seconds_now() - fetch_failed_at_ < kLongestSilence ||
         seconds_now() - ledger_.last_refresh_time() > kLongestSilence;
}

void LiveEvents::add_metrics(PrometheusText& text, const View* served) const {
  const EventCursor model = served != nullptr ? store_.model_cursor(served->mark) : EventCursor();
  const std::uint64_t skipped = served != nullptr ? served->catalog().model().trained.skipped_events : 0;
  text.family("event_store_up", "1 if the event store can be read and written; otherwise 0.").add(!is_stale());
  const std::scoped_lock lock(mutex_);
  text.family("events_recorded_total", "Number of events that this server has committed.").add(counts_.events);
  text.family("events_duplicate_total", "Number of events dropped for a known idempotency key.")
      .add(counts_.duplicates);
  text.family("erasures_total", "Number of erasures that this server has committed.").add(counts_.erasures);
  text.family("merges_total", "Number of merges of a visitor into a user that this server has committed.")
      .add(counts_.merges);
  text.family("event_commits_total", "Number of transactions that held these writes.").add(counts_.commits);
  text.family("events_queued", "Number of events that await their commit.").add(ledger_.queued_events());
  text.family("event_staleness_seconds", "Time since this server last read the event store.")
      .add(seconds_now() - ledger_.last_refresh_time());
  const EventPosition learned = std::max<EventPosition>(ledger_.learned_position(model), 1);
  text.family("events_behind", "Number of positions in the event store that the served model has not learned.")
      .add(std::max(ledger_.state().head, learned) - learned);
  text.family("events_skipped", "Number of events that the updates since the served model's training could not use.")
      .add(skipped);
  text.family("event_store_losses_total", "Number of times that the database has lost commits.")
      .add(ledger_.loss_count());
  text.family("event_cache_bytes", "Memory of the cached events.").add(ledger_.cached_bytes());
  text.family("event_cache_misses_total", "Number of users whose events were read from the database.")
      .add(counts_.fetched_users);
  text.family("event_reads_incomplete_total", "Number of reads that were answered without the events of a user.")
      .add(counts_.incomplete_reads);
}

}  // namespace concerto::serve
