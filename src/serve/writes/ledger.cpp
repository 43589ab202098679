// Implements the state machine that orders a server's reads and writes of the event store.
#include "serve/writes/ledger.hpp"

#include <algorithm>
#include <utility>

namespace concerto::serve {
namespace {

std::size_t size_of_write(const EventWrite& write) {
  return std::max<std::size_t>(write.events.size(), 1);
}

}  // namespace

Ledger::Ticket Ledger::enqueue(EventWrite write, bool is_strong) {
  queued_events_ += size_of_write(write);
  write.sequence = ++last_ticket_;
  write.known = state_.head_cursor();
  queue_.push_back({std::make_shared<const EventWrite>(std::move(write)), is_strong});
  return last_ticket_;
}

std::optional<Ledger::Ticket> Ledger::submit(EventWrite write, std::optional<double> deadline) {
  if (queued_events_ + size_of_write(write) > kMostQueuedEvents) return std::nullopt;
  const Ticket ticket = enqueue(std::move(write), deadline.has_value());
  if (deadline) waiting_.emplace(ticket, WaitingRequest{*deadline});
  return ticket;
}

EventPosition Ledger::learned_position(const EventCursor& model) const {
  const auto found = models_.find(model);
  return found != models_.end() ? found->second : model.position;
}

std::optional<Erasure> Ledger::latest_erasure(const std::string& user, const EventCache::Entry* entry) const {
  const auto found = state_.erasures.find(user);
  const bool is_cached = entry != nullptr && entry->erasure;
  if (found != state_.erasures.end() && (!is_cached || found->second.position >= entry->erasure->position))
    return found->second;
  return is_cached ? entry->erasure : std::nullopt;
}

bool Ledger::may_lack_events(const ReadRequirement& need) const {
  return !need.is_strict() || (!need.write && need.since < quiet_at_ &&
                               quiet_head_ <= std::max<EventPosition>(learned_position(need.model), 1));
}

bool Ledger::is_down() const noexcept {
  constexpr double kMemoryOfFailure = 60.0;
  return has_failed_ || last_round_ < write_failed_at_ + kMemoryOfFailure;
}

std::optional<Ledger::Verdict> Ledger::check_token(const WriteToken& token) const {
  const auto writer = state_.writers.find(token.writer);
  if (writer == state_.writers.end() || writer->second.sequence < token.sequence) return std::nullopt;
  const auto has_token = [&](const auto& lost) {
    return lost.first <= token.sequence && token.sequence <= lost.second;
  };
  return std::ranges::any_of(writer->second.lost, has_token) ? Verdict::kLost : Verdict::kDone;
}

std::optional<Ledger::Verdict> Ledger::check_read(const ReadRequirement& need) {
  if (need.model.stamp && !models_.contains(need.model)) {
    new_models_.insert(need.model);
    if (need.is_strict() && (can_read_ || !may_lack_events(need))) return std::nullopt;
  }
  const EventPosition model = learned_position(need.model);
  newest_model_ = std::max(newest_model_, model);
  bool is_complete = true;
  bool lacks_pruned = false;
  for (const EventCache::Pin& user : need.users) {
    if (user->after <= model) {
      lacks_pruned = lacks_pruned || model < user->pruned;
    } else if (can_read() || !may_lack_events(need)) {
      if (can_read_) cache_.request_fetch(user, model);
      is_complete = false;
    }
  }
  if (fresh_at_ <= need.since) return std::nullopt;
  if (const auto verdict = need.write ? check_token(*need.write) : Verdict::kDone; verdict != Verdict::kDone)
    return verdict;
  if (!is_complete) return std::nullopt;
  return need.is_strict() && model > 0 && lacks_pruned ? Verdict::kPruned : Verdict::kDone;
}

Ledger::Ticket Ledger::enqueue_read(ReadRequirement need, double deadline) {
  waiting_.emplace(++last_ticket_, WaitingRequest{deadline, std::move(need)});
  return last_ticket_;
}

double Ledger::next_round_time() const {
  constexpr double kIdleInterval = 0.1;
  constexpr double kTokenInterval = 0.005;
  if (has_failed_) return last_round_ + kIdleInterval;
  if (!queue_.empty() || !new_models_.empty() || fetch_round_ > 0) return last_round_;
  double interval = kIdleInterval;
  for (const auto& [ticket, waiting] : waiting_) {
    if (waiting.need && fresh_at_ <= waiting.need->since) return last_round_;
    if (waiting.need && waiting.need->write) interval = kTokenInterval;
  }
  return last_round_ + interval;
}

Ledger::Round Ledger::begin_round(double now) {
  constexpr std::size_t kEventsOfRound = 5'000;
  last_round_ = now;
  ++rounds_;
  Round round{now, {}, state_.head_cursor(), {new_models_.begin(), new_models_.end()}};
  for (std::size_t events = 0; round.writes.size() < queue_.size() && events < kEventsOfRound;)
    events += size_of_write(*round.writes.emplace_back(queue_[round.writes.size()].write));
  return round;
}

/// Adopts the store's state after the database has lost commits. Users whose erasure was lost stay hidden, and their
/// erasure is queued again.
void Ledger::handle_lost_commits(const EventState& state, double now) {
  ++losses_;
  models_.clear();
  newest_model_ = 1;
  quiet_at_ = kAnyTime;
  const EventState before = std::exchange(state_, state);
  for (const auto& [user, erasure] : before.erasures) {
    const auto kept = state.erasures.find(user);
    // Skip the erasures that the store still has. For an erasure that an earlier loss queued again, `position` is that
    // of the last commit that survived the loss.
    if (kept != state.erasures.end() && kept->second.position >= std::min(erasure.position, state.common + 1)) continue;
    const EventPosition lost_after = std::min(erasure.position, state.common);
    state_.erasures[user] = {lost_after};
    enqueue({.erased_user = user, .lost_after = lost_after, .accepted = now}, false);
  }
}

void Ledger::apply_store_changes(Round& round) {
  constexpr std::size_t kMostModels = 100;
  StoreChanges& news = *round.news;
  const EventState& state = news.state;
  if (news.events)
    cache_.apply_changes(state_.head, state.erasures, *std::move(news.events));
  else
    cache_.clear();
  if (state.common < state_.head) {
    handle_lost_commits(state, round.began);
  } else {
    for (const auto& [user, erasure] : state.erasures) {
      if (!erasure.is_merge) state_.erasures[user] = erasure;
    }
    for (const auto& [name, writer] : state.writers) state_.writers[name] = writer;
    std::tie(state_.head, state_.pruned, state_.stamp) = std::tie(state.head, state.pruned, state.stamp);
  }
  if (models_.size() > kMostModels) models_.clear();
  for (const auto& [model, position] : news.models) {
    models_[model] = position;
    new_models_.erase(model);
  }
  fresh_at_ = round.began;
  if (rounds_ >= fetch_round_) fetch_round_ = 0;
  if (state_.head > newest_model_) return;
  quiet_at_ = fresh_at_;
  quiet_head_ = state_.head;
}

std::vector<Ledger::Outcome> Ledger::finish_round(Round round) {
  std::vector<Outcome> outcomes;
  for (std::size_t k = 0; round.counts && k < round.writes.size(); ++k, queue_.pop_front()) {
    const EventWrite& write = *round.writes[k];
    queued_events_ -= size_of_write(write);
    // An erasure succeeds only if this round also read the store's changes, which include it. Without that read, this
    // server would neither hide the user nor repeat the erasure if the database lost it.
    const Verdict verdict = write.erased_user.empty() || round.news ? Verdict::kDone : Verdict::kUnavailable;
    if (waiting_.erase(write.sequence) > 0) outcomes.push_back({write.sequence, verdict, (*round.counts)[k]});
  }
  can_read_ = round.news.has_value();
  has_failed_ = !round.news || !round.counts;
  if (!round.writes.empty() || !can_read_) write_failed_at_ = round.counts || !can_read_ ? kAnyTime : round.began;
  if (has_failed_) {  // Strong writes fail. Eventual writes were already acknowledged, so they stay queued.
    std::erase_if(queue_, [&](const QueuedWrite& one) {
      if (one.is_strong) queued_events_ -= size_of_write(*one.write);
      if (one.is_strong && waiting_.erase(one.write->sequence) > 0)
        outcomes.push_back({one.write->sequence, Verdict::kUnavailable});
      return one.is_strong;
    });
  }
  if (round.news) apply_store_changes(round);
  resolve_waiting_reads(!can_read_, outcomes);
  return outcomes;
}

Ledger::Fetch Ledger::begin_fetch(double now) {
  fetch_began_ = now;
  return cache_.begin_fetch(state_.head_cursor());
}

std::vector<Ledger::Outcome> Ledger::finish_fetch(Fetch fetch) {
  const bool has_failed = !fetch.state;
  if (!cache_.finish_fetch(std::move(fetch)) && !has_failed) fetch_round_ = rounds_ + 1;
  fetch_began_.reset();
  is_stalled_ = false;
  std::vector<Outcome> outcomes;
  resolve_waiting_reads(has_failed, outcomes);
  return outcomes;
}

void Ledger::resolve_waiting_reads(bool has_failed, std::vector<Outcome>& outcomes) {
  std::erase_if(waiting_, [&](const auto& one) {
    const std::optional<ReadRequirement>& need = one.second.need;
    if (!need) return false;
    std::optional<Verdict> verdict = check_read(*need);
    if (!verdict && has_failed) verdict = may_lack_events(*need) ? Verdict::kDone : Verdict::kUnavailable;
    if (verdict) outcomes.push_back({one.first, *verdict});
    return verdict.has_value();
  });
}

std::vector<Ledger::Outcome> Ledger::expire_requests(double now) {
  std::vector<Outcome> outcomes;
  is_stalled_ = fetch_began_ && now >= *fetch_began_ + kFetchWait;
  if (is_stalled_) resolve_waiting_reads(false, outcomes);
  std::erase_if(waiting_, [&](const auto& one) {
    const auto& [deadline, need] = one.second;
    if (deadline > now) return false;
    const bool lacks_write = need && need->write && !check_token(*need->write);
    const Verdict failure = lacks_write ? Verdict::kNotVisible : Verdict::kUnavailable;
    outcomes.push_back({one.first, need && may_lack_events(*need) ? Verdict::kDone : failure});
    return true;
  });
  return outcomes;
}

}  // namespace concerto::serve
