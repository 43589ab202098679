// Decides which of its own steps a late worker skips (see deadlines.hpp).
#include <algorithm>
#include <cmath>
#include <ranges>

#include "cluster/relaxed/deadlines.hpp"
#include "planted_node.hpp"

namespace concerto {
namespace {

/// After half of the workers have finished, the others get this fraction of their time more.
constexpr double kGrace = 0.1;
/// Shorter delays mostly come from the operating system's scheduler.
constexpr double kLeastGraceSeconds = 0.005;
/// A worker that is at least so fast, relative to a quorum, computes all of its sums and gets the grace.
constexpr double kNormalSpeed = 0.7;

}  // namespace

bool Deadlines::is_full_iteration() const noexcept {
  return (iteration() == 0 && !planted(NodeBug::kSkipFirstIteration)) || epoch_ <= options_.full_epochs ||
         (epochs_.is_last() && !planted(NodeBug::kSkipWhileClosing));
}

/// However slow a worker is, it solves each block once in two epochs, or once in each fifteenth of a longer job.
bool Deadlines::must_do(const PieceSlot& slot) const {
  // The copies of a new job are equal from the start, so its rows need no first version. The sentinel can hold up
  // its first steps, which would make a worker seem slow.
  if (iteration() == 0 && slot.kind == RoundKind::kRows && job_.completed_epochs == 0 && options_.full_epochs == 0 &&
      options_.sentinel_seconds == 0.0 && std::ranges::min(options_.most_misses) == kAnyMisses)
    return epochs_.is_last();
  if (untrained_.contains(slot) && epochs_.is_called()) return true;
  if (slot.pass > 0 && most_misses(side()) == kAnyMisses) return is_full_iteration();  // No later sweep reads it.
  const LastDone last = done_.contains(slot) ? done_.at(slot) : LastDone();
  const double most_epochs = std::max(2.0, job_.epochs / 15.0);
  return is_full_iteration() || epochs_.progress() - last.progress >= most_epochs ||
         (lag_of(slot, last.iteration) > most_misses(side()) && !planted(NodeBug::kSkipBeyondBound));
}

/// The rows of a sweep share one deadline. Each part of SGD has its own.
bool Deadlines::is_late(std::uint32_t round) const {
  if (rounds_[round].kind == RoundKind::kRows && rows_done_ == 0.0) return false;
  while (!is_waited_for(round)) ++round;
  const std::optional<double> finished = quorum_at_[round];
  const double grace = speed_ >= kNormalSpeed ? kGrace : 0.0;
  return finished && now_ - *finished > std::max(kLeastGraceSeconds, grace * (*finished - solving_since_));
}

/// A pass of sums is one long step, so a slow worker must leave it out in advance. Of several passes, it always does
/// the first, which decides where the rows converge to. The later ones only set the lengths of the steps.
bool Deadlines::can_afford_sums(const SweepRound& round) {
  if (speed_ >= kNormalSpeed) return true;
  if (round.pass > 0) return false;
  if (std::ranges::contains(rounds_, RoundKind::kResults, &SweepRound::kind)) return true;
  double& credit = done_[slot_of(round)].credit;
  credit = std::min(credit, 1.0) + speed_;
  return credit >= 1.0;
}

/// Each turn of the compute lane costs about as much as solving a few thousand interactions, so short steps of rows
/// share one.
bool Deadlines::can_batch_next() const {
  constexpr double kMostOfSweep = 0.28;  // A quarter, with room for rounds of unequal work.
  if (is_waited_for(begun_ - 1) || options_.sentinel_seconds > 0.0) return false;
  const SweepRound& next = rounds_[begun_];
  const bool is_forced = must_do(slot_of(next));
  const bool will_skip = is_overtaken_ || (is_late(begun_) && !is_forced);
  if (will_skip || work_under_way_ == 0.0) return true;  // Skipped steps delay no decision.
  // A worker that is behind half of the others decides step by step, unless it may skip nothing anyway.
  const bool has_deadline = !is_forced || !is_full_iteration();
  if (has_deadline && quorum_at_[begun_]) return false;
  const double share = has_deadline ? std::min(kMostOfSweep, speed_) : kMostOfSweep;
  return work_under_way_ + next.work <= std::min(options_.batch_work, share * work_of_rows_);
}

std::optional<StepOrder> Deadlines::begin_step(std::uint32_t index) {
  const SweepRound& round = rounds_[index];
  const PieceSlot slot = slot_of(round);
  bool skips = is_overtaken_ && index > 0;
  if (round.work > 0.0 && !skips) {
    const auto is_cut_off = [this](const Peer& peer) { return peer.is_absent && is_unconfirmed(peer); };
    skips = std::ranges::any_of(peers_, is_cut_off) && !planted(NodeBug::kStepWithoutAbsent);
    is_holding_ = !skips && std::ranges::any_of(
                                peers_, [this](const Peer& peer) { return !peer.is_absent && is_unconfirmed(peer); });
    if (is_holding_ && !planted(NodeBug::kStepUnconfirmed)) return std::nullopt;
    const bool is_behind = round.kind == RoundKind::kPartialSums ? !can_afford_sums(round) : is_late(index);
    skips = skips || (is_behind && !must_do(slot));
  }
  is_holding_ = false;
  skips_step_ = skips;
  if (begun_++ == sent_) work_under_way_ = 0.0;
  if (!skips) work_under_way_ += round.work;
  has_skipped_ = has_skipped_ || (skips && round.work > 0.0);
  if (skips && iteration() == 0) untrained_.insert(slot);
  const bool is_untrained = round.kind == RoundKind::kTally ? !untrained_.empty() : untrained_.contains(slot);
  if (!skips) {
    untrained_.erase(slot);
    for (const Peer& peer : peers_) {
      if (peer.is_absent && round.work > 0.0)
        figures_.longest_absence = std::max(figures_.longest_absence, now_ - std::max(peer.last_piece, peer.confirmed));
    }
    LastDone& last = done_[slot];
    last = {iteration(), epochs_.progress(), std::max(0.0, last.credit - 1.0)};
    if (round.kind == RoundKind::kPart || rows_done_ == 0.0) solving_since_ = now_;
    if (round.kind == RoundKind::kRows) rows_done_ += round.work;
    work_.front() += round.work;
  }
  if (!skips || round.pass > 0) work_.back() += round.work;
  if (iteration() == 0) work_of_iteration_ += round.work;
  // Training may stop at a barrier. Only that of the first iteration is for moving blocks before they are trained.
  votes_ = round.kind == RoundKind::kTally && epochs_.is_called() && (!is_untrained || iteration() == 0) &&
           (is_whole_ || planted(NodeBug::kVoteWithGaps));
  StepOrder order{.block = round.block,
                  .skips = skips,
                  .votes = votes_,
                  .is_first = iteration() == 0,
                  .is_last = epochs_.is_last(),
                  .is_untrained = is_untrained};
  order.version = version_of({sweep_, index});
  for (const Peer& peer : peers_) {
    // Changes would also pile up behind a link that has stalled in this direction only.
    const bool is_clogged = round.kind == RoundKind::kRows && peer.link.has_unsent(slot);
    order.absent.push_back((peer.is_absent || is_clogged) && !planted(NodeBug::kChangesToAbsent));
  }
  return order;
}

Tally Deadlines::own_tally() const {
  const auto share = [this](double work) {
    return has_skipped_ || !is_whole_ ? std::min(1.0, work / std::max(work_of_iteration_, 1.0)) : 1.0;
  };
  constexpr double kLeastShare = 0.01;
  Tally tally{epochs_.progress(), work_of_iteration_ > 0.0 ? share(work_.back()) : 1.0,
              busy_seconds_ / std::max(kLeastShare, share(work_.front())), votes_, epochs_.is_last()};
  // A pause rarely hits both sweeps, so the faster one tells the worker's lasting speed. The sweeps cannot be
  // compared if one has sums, because those that a worker may not skip do not count as work.
  const double first = seconds_before_sweep_ / work_before_sweep_;
  const double second = (busy_seconds_ - seconds_before_sweep_) / (work_.front() - work_before_sweep_);
  if (!has_sums_ && std::isnormal(first) && std::isnormal(second)) {
    tally.seconds = work_of_iteration_ * std::min(first, second);
    tally.sweep_ratio = std::min(second / first, 1e6);
  }
  return tally;
}

/// A sweep with sums says little, because its rows may be few.
void Deadlines::measure_speed() {
  if (came_late_ || is_overtaken_ || std::ranges::contains(rounds_, RoundKind::kPartialSums, &SweepRound::kind)) return;
  const double of_quorum = quorum_at_[sent_].value_or(now_) - solving_since_ + kLeastGraceSeconds;
  const double in_time = rows_done_ * of_quorum / (now_ - solving_since_ + 1e-9);
  speed_ = work_of_rows_ > 0.0 ? std::clamp(in_time / work_of_rows_, 0.0, 1.0) : 1.0;
}

void Deadlines::end_step(std::vector<Piece> pieces) {
  const SweepRound& round = rounds_[sent_];
  if (round.kind == RoundKind::kRows && is_waited_for(sent_)) measure_speed();
  pieces.resize(job_.ranks);
  for (Rank to = 0; to < job_.ranks; ++to) {
    Piece& piece = pieces[to];
    piece.at = {sweep_, sent_};
    piece.slot = slot_of(round);
    if (round.kind == RoundKind::kWideRows) piece.slot.pass = 0;
    piece.epoch = epoch_;
    if (round.kind == RoundKind::kPart && !skips_step_) piece.version = version_of(piece.at);
    if (round.kind == RoundKind::kTally) piece.tally = own_tally();
    // What belongs to a pass is valid only between workers that have both had the passes before.
    if (peers_[to].is_absent && !piece.slot.lasts()) piece.payload = nullptr;
    if (!piece.payload && !is_waited_for(sent_)) continue;
    to == job_.rank ? receive(to, {{}, std::move(piece)}) : peers_[to].link.send(std::move(piece), now_);
  }
  ++sent_;
  observe_peers();
}

}  // namespace concerto
