// One thread talks to the database. Another enforces the deadlines, because the first may hang in a call.
#include "serve/writes/live_events.hpp"

#include <algorithm>

#include "concerto/base/error.hpp"

#include "http/repeating.hpp"

namespace concerto::serve {
namespace {

using Verdict = Ledger::Verdict;

double seconds_at(Deadline time) {
  return std::chrono::duration<double>(time.time_since_epoch()).count();
}

double seconds_now() {
  return seconds_at(std::chrono::steady_clock::now());
}

Refusal refusal_of_verdict(Verdict verdict, bool is_write) {
  if (is_write)
    return {
        503, "unavailable",
        "the event store does not answer, so the write may or may not have been recorded; retry it with the same keys"};
  if (verdict == Verdict::kNotVisible)
    return {503, "not_visible",
            "the write of this token has not reached the event store; retry later, or leave out after"};
  if (verdict == Verdict::kPruned)
    return {503, "pruned", "events that this version of the model lacks were pruned; serve a newer version"};
  return {503, "unavailable",
          "the event store does not answer; retry later, or use level=eventual without after and max_staleness"};
}

std::function<void()> notice_of(LiveEvents::Done done, Verdict verdict, bool is_write, std::string body) {
  if (verdict == Verdict::kDone) return [tell = std::move(done), text = std::move(body)] { tell(nullptr, text); };
  return [tell = std::move(done), refusal = refusal_of_verdict(verdict, is_write)] { tell(&refusal, ""); };
}

}  // namespace

std::string perform_round(EventStore& store, const std::string& writer, Ledger::Round& round,
                          const EventStore::Clock& clock) {
  std::string trouble;
  try {
    round.duplicates = round.writes.empty() ? std::vector<std::size_t>() : store.append(writer, round.writes, clock);
  } catch (const std::exception& error) {
    trouble = error.what();  // A full database can still be read.
  }
  try {
    const EventState bounds = round.writes.empty() ? store.bounds() : EventState{EventStore::kEnd};
    const auto keep = [&round](StoredEvent event) { round.events.push_back(std::move(event)); };
    round.state = bounds.head <= std::min(round.known, round.after)
                      ? bounds
                      : store.read(round.known, round.after, EventStore::kEnd, keep);
  } catch (const std::exception& error) {
    if (trouble.empty()) trouble = error.what();
  }
  return trouble;
}

LiveEvents::LiveEvents(const std::string& address, const SharedKey& key, Log log)
    : store_(address, true, key), log_(std::move(log)) {}

void LiveEvents::start(const EventMark& model) {
  if (store_.position_of(model) > store_.bounds().head) {
    log_.warn(store_.address() +
              ": the store is older than the model, so the events and erasures between them are missing from it");
    store_.skip_to(store_.position_of(model));
  }
  store_.warn_of_gaps(model, log_);
  follow(model);
  std::unique_lock lock(mutex_);
  Ledger::Round round = ledger_.begin(seconds_now());
  lock.unlock();
  if (const std::string trouble = perform_round(store_, writer_, round, seconds_now); !trouble.empty())
    throw Error(ErrorCode::kIo, trouble);
  log_.info(fmt::format("{}: {} events are newer than the model", store_.address(), round.events.size()));
  lock.lock();
  (void)ledger_.finish(std::move(round));
  rounds_ = std::jthread([this](const std::stop_token& stop) { run_rounds(stop); });
  expiring_ = std::jthread([this](const std::stop_token& stop) {
    while (sleep_unless_stopped(std::chrono::milliseconds(100), stop)) {
      std::unique_lock own(mutex_);
      deliver(ledger_.expire(seconds_now()), own);
    }
  });
}

void LiveEvents::follow(const EventMark& model) {
  const std::scoped_lock lock(mutex_);
  served_ = store_.position_of(model);
  (void)ledger_.judge({served_});
}

void LiveEvents::run_rounds(const std::stop_token& stop) {
  bool was_down = false;
  for (std::unique_lock lock(mutex_); !stop.stop_requested();) {
    if (const double due = ledger_.next_round(); due > seconds_now()) {
      changed_.wait_for(lock, stop, std::chrono::duration<double>(due - seconds_now()),
                        [&] { return ledger_.next_round() < due; });
      continue;
    }
    Ledger::Round round = ledger_.begin(seconds_now());
    lock.unlock();
    const std::string trouble = perform_round(store_, writer_, round, seconds_now);
    if (std::exchange(was_down, !trouble.empty()) == trouble.empty())
      was_down ? log_.warn("the event store has failed, so strong requests get status 503: " + trouble)
               : log_.info("the event store answers again");
    lock.lock();
    for (std::size_t k = 0; round.duplicates && k < round.writes.size(); ++k) {
      counts_.commits += k == 0 ? 1 : 0;
      counts_.events += round.writes[k]->events.size() - (*round.duplicates)[k];
      counts_.duplicates += (*round.duplicates)[k];
      counts_.erasures += round.writes[k]->erased_user.empty() ? 0 : 1;
    }
    deliver(ledger_.finish(std::move(round)), lock);
  }
}

void LiveEvents::deliver(const std::vector<Ledger::Outcome>& outcomes, std::unique_lock<std::mutex>& lock) {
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
    changed_.wait_for(lock, std::chrono::milliseconds(10));
    if (ledger_.queued_events() < before) deadline = std::chrono::steady_clock::now() + patience;
  }
  lock.unlock();
  rounds_ = {};
  expiring_ = {};
  if (ledger_.queued_events() == 0) return;
  throw Error(ErrorCode::kIo,
              fmt::format("{} queued events could not be written before the server stopped", ledger_.queued_events()),
              store_.address());
}

void LiveEvents::write(WriteRequest request, Deadline deadline, Done done) {
  const std::size_t count = request.write.events.size();
  request.write.accepted = seconds_now();
  std::unique_lock lock(mutex_);
  const bool was_known = request.is_of_known_user || ledger_.events().contains(request.write.erased_user);
  const std::optional<Ledger::Ticket> ticket =
      ledger_.submit(std::move(request.write), request.is_strong ? std::optional(seconds_at(deadline)) : std::nullopt);
  if (!ticket && request.is_strong && ledger_.is_down()) throw refusal_of_verdict(Verdict::kUnavailable, true);
  if (!ticket)
    throw Refusal(429, "queue_full",
                  fmt::format("the queue of {} events is full; retry later", Ledger::kMostQueuedEvents));
  changed_.notify_all();
  const std::string end =
      fmt::format(R"("level":"{}","token":"{}-{}"}})", request.is_strong ? "strong" : "eventual", writer_, *ticket) +
      '\n';
  if (!request.is_strong) {
    lock.unlock();
    return done(nullptr, fmt::format(R"({{"queued":{},{})", count, end));
  }
  waiters_[*ticket] = [tell = std::move(done), count, end, was_known](const Ledger::Outcome& outcome) {
    const std::string start =
        count == 0 ? fmt::format(R"({{"erased":true,"was_known":{},)", was_known)
                   : fmt::format(R"({{"recorded":{},"duplicates":{},)", count - outcome.duplicates, outcome.duplicates);
    return notice_of(tell, outcome.verdict, true, start + end);
  };
}

bool LiveEvents::complete(const Query& query, Reading& reading, Deadline began, Deadline deadline, Done done) {
  constexpr double kTokenWait = 2.0;
  constexpr double kEventualWait = 0.25;
  Ledger::Need need{store_.position_of(reading.view->mark), Ledger::kAnyTime, query.after};
  if (query.max_staleness) need.since = seconds_at(began) - *query.max_staleness;
  if (query.level.kind == ReadLevel::Kind::kStrong) need.since = seconds_at(began);
  const bool wants_events = need.is_strict() || query.level.kind != ReadLevel::Kind::kAt;
  const std::scoped_lock lock(mutex_);
  if (const std::optional<Verdict> verdict = wants_events ? ledger_.judge(need) : Verdict::kDone) {
    if (verdict != Verdict::kDone) throw refusal_of_verdict(*verdict, false);
    reading.live = gather(query, *reading.view, wants_events);
    return true;
  }
  double until = seconds_at(deadline);
  if (need.write || !need.is_strict())
    until = std::min(until, seconds_now() + (need.write ? kTokenWait : kEventualWait));
  waiters_[ledger_.await(std::move(need), until)] = [this, &query, &reading,
                                                     tell = std::move(done)](const Ledger::Outcome& outcome) {
    if (outcome.verdict == Verdict::kDone) reading.live = gather(query, *reading.view, true);
    return notice_of(tell, outcome.verdict, false, "");
  };
  changed_.notify_all();
  return false;
}

LiveUsers LiveEvents::gather(const Query& query, const View& view, bool wants_events) const {
  const EventPosition learned = store_.position_of(view.mark);
  const auto newer = [&](const std::vector<StoredEvent>& events) {
    return std::span(
        wants_events ? std::ranges::upper_bound(events, learned, {}, &StoredEvent::position) : events.end(),
        events.end());
  };
  const auto& erasures = ledger_.state().erasures;
  LiveUsers live;
  const auto add_user = [&](const std::string& given) {
    const std::string id = stored_id(view.catalog().ids(Side::kUsers), given);
    if (const auto found = erasures.find(id); found != erasures.end() && found->second.hides_user_at(learned))
      live.erased.insert(given);
    if (const auto found = ledger_.events().find(id); found != ledger_.events().end() && !live.events.contains(given))
      std::ranges::copy(newer(found->second), std::back_inserter(live.events[given]));
  };
  std::ranges::for_each(query.users, add_user);
  std::multimap<std::string, std::string> items;
  for (const Ask& ask : query.asks) {
    if (ask.id && query.side() == Side::kUsers) add_user(*ask.id);
    if (ask.viewer) add_user(*ask.viewer);
    if (query.kind == Query::Kind::kAudience)
      items.emplace(stored_id(view.catalog().ids(Side::kItems), ask.id.value_or("")), ask.id.value_or(""));
  }
  if (query.kind != Query::Kind::kAudience && query.kind != Query::Kind::kModel) return live;
  for (const auto& [user, erasure] : erasures) {
    if (erasure.hides_user_at(learned)) live.erased.insert(user);
  }
  if (items.empty()) return live;
  for (const auto& [user, events] : ledger_.events()) {
    for (const StoredEvent& event : newer(events)) {
      for (auto [item, end] = items.equal_range(event.item); item != end; ++item)
        live.events[item->second].push_back(event);
    }
  }
  return live;
}

bool LiveEvents::is_stale() const {
  constexpr double kLongestSilence = 5.0;
  const std::scoped_lock lock(mutex_);
  return ledger_.is_down() || seconds_now() - ledger_.fresh_at() > kLongestSilence;
}

void LiveEvents::add_metrics(PrometheusText& text) const {
  text.family("event_store_up", "1 if the event store answers; otherwise 0.").add(!is_stale());
  const std::scoped_lock lock(mutex_);
  text.family("events_recorded_total", "Number of events that this server has committed.").add(counts_.events);
  text.family("events_duplicate_total", "Number of events dropped for a known idempotency key.")
      .add(counts_.duplicates);
  text.family("erasures_total", "Number of erasures that this server has committed.").add(counts_.erasures);
  text.family("event_commits_total", "Number of transactions that held these writes.").add(counts_.commits);
  text.family("events_queued", "Number of events that await their commit.").add(ledger_.queued_events());
  text.family("event_staleness_seconds", "Time since this server last read the event store.")
      .add(seconds_now() - ledger_.fresh_at());
  text.family("events_behind", "Number of positions in the event store that the served model has not learned.")
      .add(std::max(ledger_.state().head, served_) -
           std::max<EventPosition>(served_, std::min<EventPosition>(ledger_.state().head, 1)));
}

}  // namespace concerto::serve
