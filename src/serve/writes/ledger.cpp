// See ledger.hpp.
#include "serve/writes/ledger.hpp"

#include <algorithm>
#include <utility>

namespace concerto::serve {
namespace {

std::size_t size_of_write(const EventWrite& write) {
  return std::max<std::size_t>(write.events.size(), 1);
}

}  // namespace

std::optional<Ledger::Ticket> Ledger::submit(EventWrite write, std::optional<double> deadline) {
  if (queued_events_ + size_of_write(write) > kMostQueuedEvents) return std::nullopt;
  queued_events_ += size_of_write(write);
  write.sequence = ++last_ticket_;
  write.known = state_.head;
  queue_.push_back({std::make_shared<const EventWrite>(std::move(write)), deadline.has_value()});
  if (deadline) waiting_.emplace(last_ticket_, Waiting{*deadline});
  return last_ticket_;
}

std::optional<Ledger::Verdict> Ledger::judge(const Need& need) {
  needed_ = std::min(needed_, need.model);
  if (is_down_ && !need.is_strict()) return Verdict::kDone;
  if (need.model < floor_ || fresh_at_ <= need.since) return std::nullopt;
  if (need.write) {
    const auto writer = state_.sequences.find(need.write->writer);
    if (writer == state_.sequences.end() || writer->second < need.write->sequence) return std::nullopt;
  }
  return need.is_strict() && need.model > 0 && need.model < missed_ ? Verdict::kPruned : Verdict::kDone;
}

Ledger::Ticket Ledger::await(Need need, double deadline) {
  waiting_.emplace(++last_ticket_, Waiting{deadline, std::move(need)});
  return last_ticket_;
}

double Ledger::next_round() const {
  constexpr double kIdleInterval = 0.1;
  constexpr double kTokenInterval = 0.005;
  if (is_down_) return last_round_ + kIdleInterval;
  const auto is_stale = [this](const auto& one) { return one.second.need && fresh_at_ <= one.second.need->since; };
  if (!queue_.empty() || needed_ < floor_ || std::ranges::any_of(waiting_, is_stale)) return last_round_;
  return last_round_ + (waiting_.empty() ? kIdleInterval : kTokenInterval);
}

Ledger::Round Ledger::begin(double now) {
  constexpr std::size_t kEventsOfRound = 5'000;
  forget_learned_events(now);
  last_round_ = now;
  Round round{now, {}, state_.head, needed_ < floor_ ? needed_ : std::max(floor_, state_.head)};
  for (std::size_t events = 0; round.writes.size() < queue_.size() && events < kEventsOfRound;)
    events += size_of_write(*round.writes.emplace_back(queue_[round.writes.size()].write));
  return round;
}

void Ledger::forget_learned_events(double now) {
  constexpr double kInterval = 60.0;
  constexpr EventPosition kNone = std::numeric_limits<EventPosition>::max();
  if (now < forgotten_at_ + kInterval || needed_ < floor_ || needed_ == kNone) return;
  forgotten_at_ = now;
  const EventPosition before = std::exchange(floor_, std::exchange(needed_, kNone));
  if (floor_ == before) return;
  for (auto& [user, events] : events_)
    std::erase_if(events, [this](const StoredEvent& event) { return event.position <= floor_; });
  std::erase_if(events_, [](const auto& user) { return user.second.empty(); });
}

void Ledger::take_changes(Round& round) {
  if (round.after < floor_) {  // An older model is served, so all events were read again.
    events_.clear();
    floor_ = round.after;
  }
  for (const auto& [user, erasure] : round.state->erasures) {
    if (erasure.position > state_.head) events_.erase(user);
    state_.erasures[user] = erasure;
  }
  for (const auto& [writer, sequence] : round.state->sequences) state_.sequences[writer] = sequence;
  for (StoredEvent& event : round.events) {
    std::vector<StoredEvent>& own = events_[event.user];
    own.push_back(std::move(event));
  }
  if (round.state->pruned > round.after) missed_ = round.state->pruned;
  state_.head = round.state->head;
  fresh_at_ = round.began;
}

std::vector<Ledger::Outcome> Ledger::finish(Round round) {
  std::vector<Outcome> outcomes;
  for (std::size_t k = 0; round.duplicates && k < round.writes.size(); ++k, queue_.pop_front()) {
    const EventWrite& write = *round.writes[k];
    queued_events_ -= size_of_write(write);
    if (waiting_.erase(write.sequence) > 0)
      outcomes.push_back({write.sequence, Verdict::kDone, (*round.duplicates)[k]});
  }
  if (round.state) take_changes(round);
  is_down_ = !round.state || !round.duplicates;
  if (is_down_) {  // Eventual writes have been promised, so they stay.
    for (const Queued& one : queue_) queued_events_ -= one.is_strong ? size_of_write(*one.write) : 0;
    std::erase_if(queue_, [](const Queued& one) { return one.is_strong; });
  }
  std::erase_if(waiting_, [&](const auto& one) {
    const std::optional<Verdict> verdict = one.second.need ? judge(*one.second.need) : std::nullopt;
    if (verdict || is_down_) outcomes.push_back({one.first, verdict.value_or(Verdict::kUnavailable)});
    return verdict || is_down_;
  });
  return outcomes;
}

std::vector<Ledger::Outcome> Ledger::expire(double now) {
  std::vector<Outcome> outcomes;
  std::erase_if(waiting_, [&](const auto& one) {
    const auto& [deadline, need] = one.second;
    if (deadline > now) return false;
    const Verdict failure = need && need->write ? Verdict::kNotVisible : Verdict::kUnavailable;
    outcomes.push_back({one.first, need && !need->is_strict() ? Verdict::kDone : failure});
    return true;
  });
  return outcomes;
}

}  // namespace concerto::serve
