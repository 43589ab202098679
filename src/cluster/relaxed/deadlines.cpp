// Follows the other workers through the sweeps, and decides when a round goes on without them (see deadlines.hpp).
#include "cluster/relaxed/deadlines.hpp"

#include <algorithm>
#include <functional>
#include <ranges>

#include "base/check.hpp"
#include "planted_node.hpp"

namespace concerto {
namespace {

/// A round waits for a silent worker this many times as long as it recently had to, plus a margin.
constexpr double kPatience = 1.5;
constexpr double kMarginOfIteration = 0.2;
constexpr double kLeastMarginSeconds = 0.03;
/// A longer gap between two events means that this process could not run, so it says nothing about the others.
constexpr double kOwnStallSeconds = 0.25;
constexpr double kKeepAliveSeconds = 1.0;

/// Iterations without some worker count for at most so many epochs, or it would come back to a job that is over.
double most_epochs_without_worker(std::uint32_t epochs) {
  return std::clamp(epochs / 8.0, 1.0, 2.0);
}

/// Returns whether a piece shows that its sender has done work whose staleness the level limits. A part of SGD shows it
/// by its version, because a skipped part is passed on too, and only its next holder gets a payload.
bool shows_bounded_work(const Piece& piece) {
  if (piece.slot.kind == RoundKind::kPart) return piece.version == version_of(piece.at);
  return piece.payload && piece.slot.lasts() && piece.slot.kind != RoundKind::kTally;
}

}  // namespace

Deadlines::Deadlines(const DeadlineOptions& options, const Job& job)
    : options_(options),
      job_(job),
      epochs_(job.completed_epochs, job.epochs, options.stops_by_loss),
      peers_(job.ranks, Peer{PeerLink(options.window_bytes)}) {}

// ---- Messages ----

void Deadlines::time_passed(double seconds) {
  const double passed = seconds - std::exchange(now_, seconds);
  if (is_holding_) figures_.held_seconds += passed;
  if (passed > kOwnStallSeconds && waiting_since_) waiting_since_ = now_;
}

void Deadlines::receive(Rank from, PeerMessage message) {
  Peer& peer = peers_.at(from);
  if (from != job_.rank) epochs_.hear(message.status);
  if (message.piece) {
    Piece& piece = *message.piece;
    piece.sender = from;
    if (shows_bounded_work(piece)) peer.iterations[piece.slot] = iteration_of(piece.at.sweep);
    if (waiting_since_ && !peer.is_absent && !peer.link.is_past({sweep_, completed_}))
      peer.silence = std::max(peer.silence, now_ - std::max(*waiting_since_, peer.last_piece));
    peer.last_piece = now_;
    peer.has_returned = !planted(NodeBug::kNeverAwaitAgain);
  }
  peer.link.receive(std::move(message), now_, figures_.delays);
  observe_peers();
}

void Deadlines::release(EffectList& out) {
  PeerStatus status = epochs_.status();
  status.sweep = sweep_;
  status.stamp = now_;
  const bool has_news = status.barriers != announced_.barriers || status.is_closing != announced_.is_closing;
  announced_ = status;
  const double interval =
      options_.sentinel_seconds > 0.0 ? std::min(options_.sentinel_seconds / 8, kKeepAliveSeconds) : kKeepAliveSeconds;
  for (Rank to = 0; to < job_.ranks; ++to) {
    PeerLink& link = peers_[to].link;
    if (to == job_.rank) continue;
    if (has_news || now_ - link.last_released() >= interval) link.send_status();
    for (PeerMessage& message : link.release(status)) out.push(SendMessage{to, std::move(message)});
  }
}

void Deadlines::observe_peers() {
  if (rounds_.empty()) return;
  // A worker that has all pieces of this sweep is rightly in the next one.
  const std::uint32_t furthest = sweep_ + (sent_ == rounds_.size() && !planted(NodeBug::kFollowAtOnce) ? 1 : 0);
  for (Peer& peer : peers_) {
    const PeerStatus& status = peer.link.status();
    is_overtaken_ = is_overtaken_ || status.sweep > furthest;
    // A worker that is overtaken ends the first round without the peer's piece, and so without the rows before it.
    const bool is_in_step =
        completed_ > 0 && !is_overtaken_ && peer.link.is_past({sweep_, 0}) && !peer.is_absent && status.sweep <= sweep_;
    if (is_in_step || planted(NodeBug::kTrustAnyConfirmation))
      peer.confirmed = planted(NodeBug::kConfirmFromReceipt) ? now_ : status.echo;
  }
  is_whole_ = is_whole_ && !is_overtaken_;
  for (std::uint32_t round = sent_ - std::min(sent_, 1U); round < rounds_.size(); ++round) {
    if (quorum_at_[round]) continue;
    if (!has_quorum(round)) break;
    quorum_at_[round] = now_;
  }
}

// ---- Sweeps ----

bool Deadlines::enter_sweep() {
  const bool is_first = !std::exchange(has_entered_, true);
  const std::uint32_t before = iteration();
  const std::uint32_t next = is_first ? 0 : sweep_ + 1;
  sweep_ = next;
  for (const Peer& peer : peers_) sweep_ = std::max(sweep_, peer.link.status().sweep);
  const bool is_new = is_first || iteration() > before;
  came_late_ = std::exchange(is_overtaken_, false) || sweep_ > next;
  if (is_new) {
    epochs_.begin_iteration();
    epoch_ = epochs_.completed() + 1;
    work_ = {};
    last_busy_seconds_ = std::exchange(busy_seconds_, 0.0);
    has_skipped_ = false;
    is_whole_ = side() == Side::kItems;
  }
  seconds_before_sweep_ = busy_seconds_;
  work_before_sweep_ = work_.front();
  rounds_.clear();
  tallies_.clear();
  begun_ = sent_ = completed_ = 0;
  rows_done_ = work_of_rows_ = 0.0;
  return is_new;
}

void Deadlines::set_rounds(std::vector<SweepRound> rounds) {
  CONCERTO_CHECK(rounds.front().kind == RoundKind::kTotals, "a relaxed sweep begins with the totals");
  rounds_ = std::move(rounds);
  has_sums_ = has_sums_ || std::ranges::contains(rounds_, RoundKind::kPartialSums, &SweepRound::kind);
  quorum_at_.assign(rounds_.size(), std::nullopt);
  // The blocks that have waited longest go first.
  std::vector<std::pair<std::uint32_t, SweepRound>> rows;
  for (const SweepRound& round : rounds_) {
    const auto last = done_.find(slot_of(round));
    if (round.kind == RoundKind::kRows) rows.emplace_back(last != done_.end() ? last->second.iteration + 1 : 0, round);
  }
  if (!planted(NodeBug::kLateGoLast)) std::ranges::stable_sort(rows, {}, [](const auto& one) { return one.first; });
  auto next = rows.begin();
  for (SweepRound& round : rounds_) {
    if (round.kind != RoundKind::kRows) continue;
    round.block = next->second.block;
    round.work = next++->second.work;
    work_of_rows_ += round.work;
  }
  for (Peer& peer : peers_) {
    peer.is_absent = peer.is_absent && !peer.has_returned && may_leave_behind(peer);
    is_whole_ = is_whole_ && !peer.is_absent;
    for (const SweepRound& round : rounds_) {
      if (round.kind == RoundKind::kPart) peer.iterations.try_emplace(slot_of(round), 0);
    }
  }
  observe_peers();
}

bool Deadlines::end_sweep() {
  if (tallies_.empty()) return false;
  bool counts = true;
  for (Rank rank = 0; rank < job_.ranks; ++rank) {
    Peer& peer = peers_[rank];
    if (tallies_[rank]) {
      if (iteration() == 0) tallies_[rank]->share = 1.0;  // A first epoch that is repeated would start afresh.
      peer.last_counted = epochs_.progress();
      peer.patience = 1.0;
    }
    counts = counts && epochs_.progress() - peer.last_counted <= most_epochs_without_worker(job_.epochs);
  }
  return epochs_.end_iteration(tallies_, counts || planted(NodeBug::kCountStandstill));
}

// ---- Waiting for pieces ----

void Deadlines::Silences::add(double seconds) {
  constexpr std::size_t kIterations = 4;
  if (last_.size() == kIterations) last_.erase(last_.begin());
  last_.push_back(seconds);
}

double Deadlines::Silences::usual() const {
  std::vector<double> sorted = last_;
  std::ranges::sort(sorted, std::greater());
  return sorted.empty() ? 0.0 : sorted[std::min<std::size_t>(1, sorted.size() - 1)];
}

std::uint32_t Deadlines::most_misses(Side side) const noexcept {
  if (!job_.has_two_sweeps) return std::ranges::min(options_.most_misses);
  return options_.most_misses.at(std::to_underlying(side));
}

/// Returns the deadlines that a slot has missed once the present sweep is over.
std::uint32_t Deadlines::lag_of(const PieceSlot& slot, std::uint32_t done_in) const noexcept {
  const std::uint32_t sweeps = iteration() + (slot.side == Side::kUsers && side() == Side::kItems ? 0 : 1);
  return sweeps - std::min(sweeps, done_in + 1);
}

bool Deadlines::is_within_bound(const Peer& peer) const {
  return std::ranges::all_of(peer.iterations, [&](const auto& known) {
    const auto& [slot, done_in] = known;
    return lag_of(slot, done_in) - (planted(NodeBug::kLagOneMore) ? std::min(1U, lag_of(slot, done_in)) : 0) <=
           most_misses(slot.side);
  });
}

bool Deadlines::is_unconfirmed(const Peer& peer) const noexcept {
  return options_.sentinel_seconds > 0.0 && &peer != &peers_[job_.rank] &&
         now_ - peer.confirmed >= options_.sentinel_seconds;
}

/// The sentinel skips the steps that would read an absent worker's rows too late. Only `eventual` can skip any step.
bool Deadlines::may_leave_behind(const Peer& peer) const {
  const bool is_guarded = options_.sentinel_seconds > 0.0;
  if (options_.waits_for_all || is_full_iteration() || is_unconfirmed(peer)) return false;
  if (epochs_.is_called() && !planted(NodeBug::kIgnoreCall)) return false;
  // Iterations that do not count would overfit with SGD, whose number of epochs is part of its regularization.
  if (!job_.has_two_sweeps && epochs_.progress() - peer.last_counted > most_epochs_without_worker(job_.epochs))
    return false;
  // A worker that owes only its tally is within any bound, but without the tally the workers count different epochs.
  if (most_misses(Side::kUsers) == 0 && most_misses(Side::kItems) == 0) return false;
  return is_guarded ? std::ranges::min(options_.most_misses) == kAnyMisses : is_within_bound(peer);
}

bool Deadlines::has_quorum(std::uint32_t round) const {
  const auto done = std::ranges::count_if(peers_, [&](const Peer& peer) { return peer.link.is_past({sweep_, round}); });
  if (planted(NodeBug::kNeedNoQuorum)) return done > 0;
  return 2 * static_cast<Rank>(done) >= job_.ranks + (planted(NodeBug::kNeedMajority) ? 1 : 0);
}

/// Rows are taken as they come, so only the last of their rounds waits.
bool Deadlines::is_waited_for(std::uint32_t round) const noexcept {
  return rounds_[round].kind != RoundKind::kRows || round + 1 == rounds_.size() ||
         rounds_[round + 1].kind != RoundKind::kRows;
}

/// Coalescing can put rows behind the piece that opens the sweep which reads them. Their sender is then in a later
/// sweep, so this worker is overtaken and reads nothing.
bool Deadlines::awaits_pieces(std::uint32_t round) {
  if (is_overtaken_ || !is_waited_for(round)) return false;
  if (!waiting_since_) waiting_since_ = now_;
  const double margin = std::max(kLeastMarginSeconds, kMarginOfIteration * last_busy_seconds_);
  if (!has_quorum(round)) return true;
  bool awaits = false;
  for (Peer& peer : peers_) {
    if (peer.is_absent || peer.link.is_past({sweep_, round})) continue;
    const double silence = now_ - std::max(*waiting_since_, peer.last_piece);
    Silences& silences = peer.silences[{side(), round}];
    const double patience = kPatience * silences.usual() + margin;
    if (silence < patience * peer.patience || !may_leave_behind(peer)) {
      awaits = true;
      continue;
    }
    silences.add(silence);
    peer.is_absent = true;
    peer.has_returned = is_whole_ = false;
    // The epochs stand still until its tally counts, so a worker that keeps coming back too late gets more time.
    if (epochs_.progress() - peer.last_counted > most_epochs_without_worker(job_.epochs)) peer.patience *= 2.0;
  }
  return awaits;
}

/// Workers that saw different tallies can disagree on which iteration is the last, and would have to repeat it. The
/// opening round tells each worker what the others think, before it has solved anything. That is too late for a sweep
/// with samples, because the worker may have drawn those of another epoch.
void Deadlines::agree_on_closing() {
  if (completed_ > 0 || side() != Side::kItems || is_overtaken_) return;
  if (std::ranges::contains(rounds_, RoundKind::kSamples, &SweepRound::kind) || !epochs_.follow_closing()) return;
  for (Peer& peer : peers_) peer.is_absent = false;
  is_whole_ = true;
}

std::optional<std::pair<std::uint32_t, std::vector<Piece>>> Deadlines::complete_round() {
  agree_on_closing();
  if (completed_ == sent_ || awaits_pieces(completed_)) return std::nullopt;
  const std::uint32_t round = completed_++;
  for (Peer& peer : peers_) {
    const double silence = std::exchange(peer.silence, 0.0);
    if (waiting_since_ && !peer.is_absent) peer.silences[{side(), round}].add(silence);
  }
  waiting_since_.reset();
  if (round == 0) count_lags();
  observe_peers();
  return std::pair(round, postpone_rows(round, take_pieces(round)));
}

/// The rows that a sweep reads change only in its first round, where they arrive together with their Gram matrix.
std::vector<Piece> Deadlines::take_pieces(std::uint32_t round) {
  const RoundPosition here{sweep_, round};
  const bool is_tally = rounds_[round].kind == RoundKind::kTally;
  if (is_tally) tallies_.resize(job_.ranks);
  std::vector<Piece> taken;
  for (Peer& peer : peers_) {
    peer.link.take([&](const Piece& piece) {
      const bool is_on_time = piece.at.sweep == sweep_ && !peer.is_absent && !is_overtaken_;
      bool takes = piece.at == here;
      if (piece.slot.kind == RoundKind::kRows) {
        takes = round == 0 || piece.slot.side == side() || planted(NodeBug::kInstallWhileReading);
      } else if (piece.at < here && !piece.slot.lasts()) {
        return true;
      } else if (round == 0 && piece.at.sweep != sweep_) {
        takes = (piece.at < here || piece.slot.has_rows()) && !planted(NodeBug::kDropLatePieces);
      }
      if (!takes) return false;
      taken.push_back(piece);
      taken.back().is_current = is_on_time;
      if (is_tally && piece.at == here && !peer.is_absent) tallies_[piece.sender] = piece.tally;
      return true;
    });
  }
  return taken;
}

/// A slow worker that installed rows as they came would send its totals later, and all others wait for these.
std::vector<Piece> Deadlines::postpone_rows(std::uint32_t round, std::vector<Piece> taken) {
  const auto is_due = [](const Piece& piece) { return piece.slot.kind != RoundKind::kRows; };
  const auto rows = std::ranges::stable_partition(taken, is_due);
  postponed_.append_range(rows | std::views::as_rvalue);
  taken.erase(rows.begin(), rows.end());
  const std::size_t bytes = std::ranges::fold_left(postponed_ | std::views::transform(&Piece::bytes), 0UZ, std::plus());
  const bool may_meet = epochs_.is_called() && !planted(NodeBug::kPostponePastBarrier);
  if (round == 0 || may_meet || bytes >= options_.postponed_bytes)
    taken.append_range(std::exchange(postponed_, {}) | std::views::as_rvalue);
  return taken;
}

void Deadlines::count_lags() {
  const auto count = [this](std::uint32_t lag) {
    if (figures_.lags.size() <= lag) figures_.lags.resize(lag + 1);
    ++figures_.lags[lag];
  };
  if (is_overtaken_) return;
  for (const Peer& peer : peers_) {
    for (const auto& [slot, done_in] : peer.iterations) {
      if (slot.has_rows() && slot.side != side()) count(lag_of(slot, done_in));
    }
  }
  for (const auto& [slot, last] : done_) {
    if (slot.kind == RoundKind::kPart) count(lag_of(slot, last.iteration) - 1);
  }
}

}  // namespace concerto
