// The rounds of the mirroring way at the relaxed levels, where any piece can be late or missing.
#include <algorithm>
#include <cmath>
#include <functional>

#include "base/check.hpp"
#include "base/random/rng.hpp"
#include "cluster/sync/mirroring_way.hpp"

namespace concerto {

void MirroringWay::weigh_rounds() {
  const WorkModel model = run_.solver()->work_model();
  const TrainedTable& mine = run_.table(side_);
  for (SweepRound& round : rounds_) {
    if (round.kind == RoundKind::kPartialSums && wide_.value().can_do_without_sums(round.block))
      round.work = wide_.value().work_of_pass(round.block);
    if (round.kind != RoundKind::kRows) continue;
    std::size_t rows = 0;
    for (const RowRange own : mine.local(own_rows_of(side_, round.block))) {
      rows += own.size();
      round.work +=
          model.per_entry * static_cast<double>(mine.entries.offsets[own.end] - mine.entries.offsets[own.begin]);
    }
    rows -= has_wide_rows(side_) ? dealt(side_).wide[round.block].size() : 0;
    round.work += model.per_row * static_cast<double>(rows);
  }
}

/// A recovery can leave replicas different, so the first iteration sends whole rows. Only narrow rows travel as
/// changes.
RowEncoding MirroringWay::encoding_of(const StepId& step, const StepOrder& order) const {
  const ShardedOptions& sharding = run_.sharding;
  const bool has_base = !order.is_first || step.epoch == 1 || run_.has_mirrors();
  if (sharding.sends_changes && rounds_[step.round].kind == RoundKind::kRows && has_base) return changes_in(step.epoch);
  return sharding.sends_changes || sharding.sends_halves ? RowEncoding::kInt16 : RowEncoding::kExact;
}

/// Items start at zero. If skipped ones stayed there, a group of users and items without other interactions would be
/// zero for ever.
void MirroringWay::draw_small_items(const RowList& rows) {
  constexpr double kFractionOfUsual = 0.05;
  const double largest = kFractionOfUsual / run_.options.init_stddev / std::sqrt(run_.options.rank);
  RowStore& items = run_.items.store;
  std::vector<float> values;
  for (const RowIndex row : rows.host_rows()) {
    Random random(run_.options.seed, row);
    for (std::size_t k = 0; k < items.row_floats(); ++k)
      values.push_back(static_cast<float>(largest * random.uniform()));
  }
  items.unpack_listed(scratch_.view_of_host(values).data(), rows.rows());
}

/// The first change of a row has no direction that is worth following, so it gets no momentum. A move of blocks after
/// the first epoch mixes such rows with the others.
std::vector<Piece> MirroringWay::make_rows(const StepId& step, const StepOrder& order) {
  const RowRoute& route = route_of(side_, order.block);
  const auto publish = [&](const std::function<void()>& solve) {
    return codec_.publish(run_.table(side_).store, route, encoding_of(step, order), order.absent, solve);
  };
  if (order.skips && order.is_first && side_ == Side::kItems)
    return publish([&] { draw_small_items(route.distinct_sent(run_.backend).rows); });
  if (order.skips) return {};
  const double momentum = run_.momentum;
  if (order.is_first && step.epoch == 2 && run_.sharding.is_leased) run_.momentum /= 2;
  if (order.is_untrained) run_.momentum = 0.0;
  std::vector<Piece> pieces = publish([&] { solve_rows(step); });
  run_.momentum = momentum;
  return pieces;
}

std::vector<Piece> MirroringWay::make_pieces(const StepId& step, const StepOrder& order) {
  SweepRound& round = rounds_[step.round];
  round.block = order.block;
  const RowEncoding encoding = encoding_of(step, order);
  if (round.kind == RoundKind::kTotals) return compute_pieces(step);
  if (round.kind == RoundKind::kSamples)
    return codec_.publish(run_.other(side_).store, to_pool_, encoding, order.absent, {});
  begin_solving();
  if (round.kind == RoundKind::kRows) return make_rows(step, order);
  if (order.skips) {
    if (round.kind == RoundKind::kPartialSums) wide_.value().skip_sums(round, scratch_);
    return {};
  }
  RowStore& owners = run_.table(side_).store;
  if (round.kind != RoundKind::kWideRows) return compute_pieces(step);
  WideRows& wide = wide_.value();
  std::vector<Piece> pieces = codec_.publish(owners, wide.route(round.block), encoding, order.absent,
                                             [&] { wide.finish_own_rows(round, scratch_); });
  for (const RowRange rows : round.block + 1 == wide.tiles() ? run_.table(side_).own : std::vector<RowRange>())
    run_.note_solved(side_, rows);
  return pieces;
}

void MirroringWay::take_pieces(const StepId& step, std::span<const Piece> pieces) {
  for (const Piece& piece : pieces) {
    const PieceSlot& slot = piece.slot;
    if (slot.has_rows()) take_rows(piece);
    if (slot.kind == RoundKind::kPartialSums && slot.pass == 0) wide_.value().late_sums(slot.block).keep(piece);
    // A worker that counts another epoch has drawn another sample.
    if (slot.kind == RoundKind::kSamples && piece.epoch == step.epoch)
      codec_.install(piece, to_pool_, pool(), to_pool_.received);
    if (slot.kind != RoundKind::kTotals) continue;
    dealt(slot.side).totals.resize(run_.sharding.ranks);
    dealt(slot.side).totals[piece.sender] = piece.payload;
  }
  const SweepRound& round = rounds_[step.round];
  if (round.kind == RoundKind::kTotals) take_totals();
  if (round.kind == RoundKind::kPartialSums || round.kind == RoundKind::kResults) take_pass(round, pieces);
}

void MirroringWay::take_rows(const Piece& piece) {
  const bool is_wide = piece.slot.kind == RoundKind::kWideRows;
  const RowRoute& route = is_wide ? wide_.value().route(piece.slot.block) : route_of(piece.slot.side, piece.slot.block);
  RowStore& copies = is_wide ? wide_.value().table() : copies_of(piece.slot.side);
  const RowRange part = route.shape.from[piece.sender];
  const auto read = [&] {
    return copy_to_host(run_.backend,
                        copies.read_listed(route.received.rows().subspan(part.begin, part.size())).floats());
  };
  install_and_measure(piece, read, [&] {
    const bool fits =
        is_wide ? wide_.value().install(piece, codec_) : codec_.install(piece, route, copies, route.received);
    CONCERTO_CHECK(fits, "a piece of rows has the wrong size");
  });
}

void MirroringWay::take_totals() {
  if (!uses_owners_parts() || gram_floats() == 0) return;
  std::vector<float> sum(gram_floats());
  for (const Payload& part : dealt(side_).totals)
    std::ranges::transform(sum, floats_of(part), sum.begin(), std::plus());
  copy_from_host(run_.backend, sum, totals_.resize(sum.size()));
}

/// Missing results are zeros. The rows of their owner arrive whole, whenever they are solved.
void MirroringWay::take_pass(const SweepRound& round, std::span<const Piece> pieces) {
  WideRows& wide = wide_.value();
  const RoundShape shape = wide.shape_of(round);
  std::vector<Payload> current(run_.sharding.ranks);
  for (const Piece& piece : pieces) {
    if (piece.is_current && piece.slot.kind == round.kind) current[piece.sender] = piece.payload;
  }
  std::vector<float> incoming;
  if (round.kind == RoundKind::kPartialSums) {
    incoming = wide.late_sums(round.block).complete(round.pass, current, shape.width);
  } else {
    incoming.reserve(shape.from.back().end * shape.width);
    for (Rank owner = 0; owner < current.size(); ++owner) {
      incoming.append_range(floats_of(current[owner]));
      incoming.resize(shape.from[owner].end * shape.width);
    }
  }
  wide.take_up(round, scratch_.view_of_host(incoming));
}

}  // namespace concerto
