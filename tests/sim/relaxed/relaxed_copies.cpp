// Makes, installs and checks versions of rows (see relaxed_copies.hpp).
#include "sim/relaxed/relaxed_copies.hpp"

#include <algorithm>
#include <cstring>
#include <memory>

namespace concerto::sim {

RelaxedCopies::RelaxedCopies(const RelaxedPlot& plot)
    : plot_(plot), copies_(plot.node.ranks), arrived_(plot.node.ranks) {
  std::map<Block, Contents> initial;
  for (const Side side : {Side::kItems, Side::kUsers}) {
    for (const SweepRound& round : plot.rounds(0, 1, side)) {
      const PieceSlot slot{plot.rotation ? Side::kItems : side, round.kind, round.block};
      for (Rank owner = 0; owner < plot.node.ranks && slot.has_rows(); ++owner)
        initial[{plot.rotation ? kNoRank : owner, slot}] = {};
    }
  }
  std::ranges::fill(copies_, initial);
}

Payload RelaxedCopies::pack(const Contents& contents) const {
  auto bytes = std::make_shared<std::vector<std::byte>>(std::max(sizeof contents, plot_.piece_bytes));
  std::memcpy(bytes->data(), &contents, sizeof contents);
  return bytes;
}

RelaxedCopies::Contents RelaxedCopies::unpack(const Piece& piece) {
  Contents contents;
  promise(piece.bytes() >= sizeof contents, "a piece without contents is installed");
  std::memcpy(static_cast<void*>(&contents), piece.payload->data(), sizeof contents);
  return contents;
}

// ---- Steps ----

std::vector<Piece> RelaxedCopies::run_step(const WorkerSweep& sweep, const RunStep& step, double now, bool is_on_time) {
  const SweepRound& round = sweep.rounds[step.step.round];
  if (round.kind == RoundKind::kPart) return train_part(sweep, step, is_on_time);
  const bool solves =
      round.kind != RoundKind::kTotals && round.kind != RoundKind::kSamples && round.kind != RoundKind::kTally;
  if (solves && step.order.value().skips) return {};
  if (solves) check_rows_read(sweep, is_on_time);
  if (round.work > 0.0) check_drift(sweep, now);
  if (sweep.slot_of(step).has_rows()) return solve_rows(sweep, step);
  std::vector<Piece> pieces(plot_.node.ranks, Piece{pack({})});
  return pieces;
}

std::vector<Piece> RelaxedCopies::solve_rows(const WorkerSweep& sweep, const RunStep& step) {
  const PieceSlot slot = sweep.slot_of(step);
  Contents& own = copies_[sweep.rank].at({sweep.rank, slot});
  own = {.version = sweep.number + 1, .base = own.version};
  const Payload payload = pack(own);
  std::vector<Piece> pieces;
  for (const bool is_absent : step.order.value().absent) {
    const bool is_change = plot_.sends_changes && slot.kind == RoundKind::kRows && !is_absent;
    pieces.push_back({payload, is_change ? RowEncoding::kChanges : RowEncoding::kExact});
  }
  return pieces;
}

/// A part goes to its next holder, or to all in the last stratum and while any worker is absent.
std::vector<Piece> RelaxedCopies::train_part(const WorkerSweep& sweep, const RunStep& step, bool is_on_time) {
  const StepOrder& order = step.order.value();
  const Rotation& rotation = plot_.rotation.value();
  const std::uint32_t turn = step.step.round - 1;
  Contents& part = copies_[sweep.rank].at({kNoRank, sweep.slot_of(step)});
  promise(!is_on_time || part.updates == sweep.iteration * rotation.ranks + rotation.stratum(turn),
          "nothing was late, but a part lacks updates that it has under strong");
  if (!order.skips) part = {.version = order.version, .updates = part.updates + 1};
  const bool goes_to_all = turn >= rotation.passes() || std::ranges::contains(order.absent, true);
  std::vector<Piece> pieces(rotation.ranks);
  for (Rank peer = 0; peer < rotation.ranks; ++peer) {
    if (peer != sweep.rank && (goes_to_all || peer == rotation.next(sweep.rank)))
      pieces[peer] = {pack(part), RowEncoding::kExact, part.version};
  }
  return pieces;
}

/// Under strong, a sweep reads the rows of the sweep before, whose version is its own number.
void RelaxedCopies::check_rows_read(const WorkerSweep& sweep, bool is_on_time) const {
  for (const auto& [block, copy] : copies_[sweep.rank]) {
    const Side side = block.second.side;
    if (side == sweep.side) continue;
    promise(!is_on_time || copy.version == sweep.number,
            "nothing was late, but a step reads other rows than under strong");
    const std::uint64_t lag = (sweep.number - std::min<std::uint64_t>(copy.version, sweep.number)) / 2;
    promise(lag <= plot_.most_misses(side), "a step reads rows that are staler than their level allows");
  }
}

void RelaxedCopies::check_drift(const WorkerSweep& sweep, double now) const {
  const double limit = plot_.deadlines().sentinel_seconds;
  if (limit == 0.0) return;
  for (const auto& [block, times] : made_at_) {
    if (block.second.side == sweep.side) continue;
    const auto first_missing = times.upper_bound(copies_[sweep.rank].at(block).version);
    promise(first_missing == times.end() || now - first_missing->second <= limit,
            "a step reads a copy that has differed from its owner's rows for longer than the sentinel allows");
  }
}

void RelaxedCopies::step_finished(const WorkerSweep& sweep, const RunStep& step, double now) {
  const PieceSlot slot = sweep.slot_of(step);
  if (slot.has_rows() && !plot_.rotation && !step.order.value().skips)
    made_at_[{sweep.rank, slot}][sweep.number + 1] = now;
}

// ---- Pieces ----

void RelaxedCopies::piece_arrived(Rank from, Rank to, const Piece& piece) {
  if (piece.payload && piece.slot.has_rows() && !plot_.rotation)
    arrived_[to][{from, piece.slot}] = unpack(piece).version;
}

void RelaxedCopies::install(const WorkerSweep& sweep, const InstallRows& install) {
  const RoundPosition here{sweep.number, install.step.round};
  for (const Piece& piece : install.pieces.value()) {
    promise(piece.slot.lasts() || piece.at == here, "a piece that belongs to one round is installed in another");
    if (piece.slot.has_rows() && piece.sender != sweep.rank) install_rows(sweep, here.round, piece);
  }
  if (here.round > 0) return;
  for (const auto& [block, version] : arrived_[sweep.rank]) {
    promise(block.second.side == sweep.side || copies_[sweep.rank].at(block).version == version,
            "a sweep opens without rows that have arrived");
  }
}

void RelaxedCopies::install_rows(const WorkerSweep& sweep, std::uint32_t round, const Piece& piece) {
  const Contents contents = unpack(piece);
  if (plot_.rotation) {
    Contents& part = copies_[sweep.rank].at({kNoRank, piece.slot});
    if (piece.version >= part.version) part = contents;
    return;
  }
  Contents& copy = copies_[sweep.rank].at({piece.sender, piece.slot});
  promise(round == 0 || piece.slot.side == sweep.side, "the rows that a sweep reads change during it");
  promise(contents.version > copy.version, "a copy returns to an older version");
  promise(piece.encoding != RowEncoding::kChanges || contents.base == copy.version,
          "a change is applied to another base");
  copy = contents;
}

void RelaxedCopies::check_all_equal() const {
  for (const auto& own : copies_) {
    for (const auto& [block, copy] : own)
      promise(copy.version == copies_.front().at(block).version, "the copies of some rows differ at a barrier");
  }
}

}  // namespace concerto::sim
