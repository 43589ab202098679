// Solves wide rows from the sums of the workers that have their interactions (see wide_rows.hpp).
#include "cluster/sync/wide_rows.hpp"

#include <algorithm>
#include <numeric>
#include <ranges>
#include <utility>

#include "base/system/large_array.hpp"
#include "train/features/row_priors.hpp"

namespace concerto {
namespace {

/// Returns the transpose of the entries in some columns. `place_of` returns a column's row of the result, or kNoRow.
CompressedMatrix transpose_columns(const CompressedRows& entries, RowIndex rows, const auto& place_of) {
  // The places of a batch are found first. The loop that visits them is then short, so its cache misses overlap.
  const auto for_each_kept = [&](const auto& visit) {
    constexpr EntryIndex kBatch = 4096;
    std::vector<RowIndex> places(kBatch);
    RowIndex row = 0;
    for (EntryIndex first = 0; first < entries.entries(); first += kBatch) {
      const EntryIndex end = std::min(entries.entries(), first + kBatch);
      std::ranges::transform(entries.columns.first(end).subspan(first), places.begin(), place_of);
      for (EntryIndex e = first; e < end; ++e) {
        while (entries.offsets[row + 1] <= e) ++row;
        if (places[e - first] != kNoRow) visit(places[e - first], row, e);
      }
    }
  };
  CompressedMatrix result{rows, entries.rows, std::vector<EntryIndex>(std::size_t{rows} + 1), {}, {}};
  for_each_kept([&](RowIndex place, RowIndex, EntryIndex) { ++result.offsets[place + 1]; });
  std::partial_sum(result.offsets.begin(), result.offsets.end(), result.offsets.begin());
  result.columns = large_array<RowIndex>(result.offsets.back());
  result.values = large_array<float>(entries.values.empty() ? 0 : result.offsets.back());
  std::vector<EntryIndex> next = result.offsets;
  for_each_kept([&](RowIndex place, RowIndex row, EntryIndex e) {
    if (!entries.values.empty()) result.values[next[place]] = entries.values[e];
    result.columns[next[place]++] = row;
  });
  return result;
}

}  // namespace

WideRows::WideRows(TrainingRun& run, RowSet chosen) : run_(run), tiles_(run.sharding.wide_tiles) {
  const Rank workers = run.sharding.ranks;
  const TableShards& shards = run.plan.of(side_);
  const std::vector<RowIndex> ascending = chosen.number();
  std::vector<std::uint32_t> groups = tiles_of(ascending);
  std::vector<RowIndex> sizes(tiles_.size() * workers);
  for_each_with_block(shards, ascending, [&](std::size_t block, RowIndex k) {
    groups[k] = groups[k] * workers + shards.owners[block];
    ++sizes[groups[k]];
  });
  std::vector<RowRange> parts = back_to_back(sizes);
  for (std::size_t t = 0; t < tiles_.size(); ++t) {
    tiles_[t].rows = {parts[t * workers].begin, parts[(t + 1) * workers - 1].end};
    tiles_[t].slices = back_to_back(std::span(sizes).subspan(t * workers, workers));
  }
  std::vector<RowIndex> places(ascending.size());
  std::vector<RowIndex> ordered(ascending.size());
  for (std::size_t k = 0; k < ascending.size(); ++k) ordered[places[k] = parts[groups[k]].begin++] = ascending[k];

  table_ =
      RowStore::zeros(run.backend, {static_cast<RowIndex>(ordered.size()), run.options.rank, run.objective.biases});
  entries_ = transpose_columns(run.home().entries, table_.shape().rows,
                               [&](RowIndex row) { return chosen.contains(row) ? places[chosen.index(row)] : kNoRow; });
  ratings_ = run.backend.load_ratings(entries_.view());
  inputs_ = {&run.backend, run.home().shards->rows, [this]() -> const FactorTable& { return table_.factors(); }};
  inputs_.counts.resize(table_.shape().rows);
  const TrainedTable& mine = run.table(side_);
  for (const Tile& tile : tiles_) {
    const RowRange slice = own_slice(tile);
    for (RowIndex k = slice.begin; k < slice.end; ++k) inputs_.counts[k] = mine.count(ordered[k]);
  }
  if (run.device != nullptr) counts_ = run.device->load_counts(inputs_.counts, inputs_.fixed_rows);
  rows_ = std::make_shared<const std::vector<RowIndex>>(std::move(ordered));
  while (turns_.size() < std::min(tiles(), kRoundsInFlight))
    turns_.push_back({run.solver()->make_tile_solver(inputs_, passes_ > 1), {run.backend, "exchange buffers"}});
}

/// Each owner's rows are divided evenly among the tiles. Their order is random, so its wide rows are too. On a CPU, the
/// rows with the most interactions come first, because a pass over many of them shares its reads of the home side.
std::vector<std::uint32_t> WideRows::tiles_of(std::span<const RowIndex> rows) const {
  const TableShards& shards = run_.plan.of(side_);
  std::vector<std::uint64_t> owned(run_.sharding.ranks);
  std::vector<std::uint64_t> before(shards.blocks.size());
  for (std::size_t b = 0; b < shards.blocks.size(); ++b)
    before[b] = std::exchange(owned[shards.owners[b]], owned[shards.owners[b]] + shards.blocks[b].size());
  constexpr RowIndex kOneInDense = 512;
  constexpr RowIndex kSampledRows = 4096;
  const RowLengths lengths = run_.data.lengths(side_);
  const auto is_dense = [&](RowIndex row) {
    return !run_.sharding.is_on_gpus && lengths.count(row) > run_.home().shards->rows / kOneInDense;
  };
  const RowRange sample{0, std::min(shards.rows, kSampledRows)};
  const std::vector<RowIndex> wide = rows_where({&sample, 1}, [&](RowIndex row) { return run_.is_wide(side_, row); });
  constexpr std::uint64_t kWhole = std::uint64_t{1} << 20U;  // Integers give every worker the same tiles.
  const std::uint64_t dense =
      kWhole * static_cast<std::size_t>(std::ranges::count_if(wide, is_dense)) / (wide.size() + 1);
  std::vector<std::uint32_t> tiles(rows.size());
  for_each_with_block(shards, rows, [&](std::size_t b, RowIndex k) {
    const std::uint64_t among_own = before[b] + (rows[k] - shards.blocks[b].begin);
    const auto [first, count] =
        is_dense(rows[k]) ? std::pair(std::uint64_t{0}, dense) : std::pair(dense, kWhole - dense);
    tiles[k] =
        static_cast<std::uint32_t>((first + count * among_own / owned[shards.owners[b]]) * tiles_.size() / kWhole);
  });
  return tiles;
}

RowRange WideRows::own_slice(const Tile& tile) const {
  const RowRange slice = tile.slices[run_.sharding.rank];
  return {tile.rows.begin + slice.begin, tile.rows.begin + slice.end};
}

void WideRows::connect(const data::Team& team, RowStore* copies, const std::function<RowIndex(RowIndex)>& slot_of) {
  copies_ = copies;
  const auto rows_of = [this](const Tile& tile, RowRange slice) {
    return std::vector(rows_->begin() + tile.rows.begin + slice.begin, rows_->begin() + tile.rows.begin + slice.end);
  };
  RowsByPeer wanted(run_.sharding.ranks);
  for (const Tile& tile : tiles_) {
    for (Rank owner = 0; owner < wanted.size(); ++owner) wanted[owner].append_range(rows_of(tile, tile.slices[owner]));
  }
  for (std::vector<RowIndex>& rows : wanted) std::ranges::sort(rows);
  const RowsByPeer asked = exchange_lists(team, wanted);
  std::vector by_tile(tiles_.size(), RowsByPeer(asked.size()));
  for (std::size_t peer = 0; peer < asked.size(); ++peer) {
    const std::vector<std::uint32_t> tile_of = tiles_of(asked[peer]);
    for (std::size_t k = 0; k < tile_of.size(); ++k) by_tile[tile_of[k]][peer].push_back(asked[peer][k]);
  }
  const RowStore& owners = run_.table(side_).store;
  for (std::size_t t = 0; t < tiles_.size(); ++t) {
    Tile& tile = tiles_[t];
    const std::vector<RowIndex> own = rows_of(tile, tile.slices[run_.sharding.rank]);
    RoundShape shape{{}, tile.slices, packed_floats(owners.shape(), false)};
    std::vector<RowIndex> sent = join_lists(by_tile[t], shape.to);
    tile.from_owners = {owners.list(sent), table_.list(list_rows({&tile.rows, 1})), std::move(shape)};
    for (RowIndex& row : sent) row = static_cast<RowIndex>(std::ranges::lower_bound(own, row) - own.begin());
    tile.places = {run_.backend, std::move(sent)};
    tile.own = owners.list(own);
    tile.numbers = {run_.backend, run_.priors(side_).places_of(own)};
    if (copies == nullptr) continue;
    std::vector<RowIndex> slots = rows_of(tile, {0, tile.rows.size()});
    std::ranges::transform(slots, slots.begin(), slot_of);
    tile.copies = copies->list(std::move(slots));
  }
  if (run_.sharding.is_relaxed) exchange_counts(team);
}

/// Tells the owners how many interactions of each row this worker has, in the order of its sums.
void WideRows::exchange_counts(const data::Team& team) {
  RowsByPeer counts(run_.sharding.ranks);
  for (const Tile& tile : tiles_) {
    for (Rank owner = 0; owner < counts.size(); ++owner) {
      for (RowIndex k = tile.rows.begin + tile.slices[owner].begin; k < tile.rows.begin + tile.slices[owner].end; ++k)
        counts[owner].push_back(static_cast<RowIndex>(entries_.offsets[k + 1] - entries_.offsets[k]));
    }
  }
  const RowsByPeer told = exchange_lists(team, counts);
  std::vector<std::span<const RowIndex>> unread(told.begin(), told.end());
  for (Tile& tile : tiles_) {
    tile.late_sums = LateSums(own_slice(tile).size(), passes_ > 1 ? run_.options.rank : 0);
    for (Rank peer = 0; peer < unread.size(); ++peer) {
      const RowRange asked = tile.from_owners.shape.to[peer];
      tile.late_sums.add_worker(tile.places.host_rows().subspan(asked.begin, asked.size()),
                                unread[peer].first(asked.size()));
      unread[peer] = unread[peer].subspan(asked.size());
    }
  }
}

double WideRows::work_of_pass(std::uint32_t tile) const {
  const RowRange rows = tiles_[tile].rows;
  return run_.solver()->work_model().per_entry / passes_ *
         static_cast<double>(entries_.offsets[rows.end] - entries_.offsets[rows.begin]);
}

bool WideRows::can_do_without_sums(std::uint32_t tile) const {
  if (passes_ == 1) return true;
  const RowRange rows = tiles_[tile].rows;
  const RowLengths lengths = run_.lengths(side_);
  const auto solvable = std::ranges::count_if(std::views::iota(rows.begin, rows.end), [&](RowIndex k) {
    const EntryIndex own = entries_.offsets[k + 1] - entries_.offsets[k];
    return lengths.count((*rows_)[k]) >= own + LateSums::kInteractionsPerFactor * run_.options.rank;
  });
  return 4 * static_cast<std::size_t>(solvable) >= 3 * std::size_t{rows.size()};
}

void WideRows::skip_sums(const SweepRound& round, BackendFloats& scratch) {
  const RowRange rows = tiles_[round.block].rows;
  TileSolver& solver = *turns_[round.block % kRoundsInFlight].solver;
  if (rows.size() > 0) solver.skip_sum(round.pass, rows, scratch.resize(rows.size() * solver.sum_floats(round.pass)));
}

void WideRows::finish_own_rows(const SweepRound& round, BackendFloats& scratch) {
  Tile& tile = tiles_[round.block];
  const Turn& turn = turns_[round.block % kRoundsInFlight];
  const RowRange slice = tile.slices[run_.sharding.rank];
  if (slice.size() == 0) return;
  const std::size_t floats = turn.solver->result_floats(round.pass);
  const std::span<float> results = scratch.resize(tile.rows.size() * floats);
  add_in_order(run_.backend, {}, results);
  add_in_order(run_.backend, turn.results.floats(), results.subspan(slice.begin * floats, slice.size() * floats));
  RowStore& owners = run_.table(side_).store;
  std::vector<RowIndex> unsolved = tile.late_sums.unsolved_rows();
  for (RowIndex& row : unsolved) row = tile.own.host_rows()[row];
  const RowList kept(run_.backend, std::move(unsolved));
  const BackendFloats before = owners.read_listed(kept.rows());
  owners.unpack_listed(turn.solver->apply(round.pass, results).data() + slice.begin * owners.row_floats(),
                       tile.own.rows());
  owners.unpack_listed(before.floats().data(), kept.rows());
}

bool WideRows::install(const Piece& piece, const RowCodec& codec) {
  const Tile& tile = tiles_.at(piece.slot.block);
  return codec.install(piece, tile.from_owners, table_, tile.from_owners.received) &&
         (copies_ == nullptr || codec.install(piece, tile.from_owners, *copies_, tile.copies));
}

void WideRows::write(std::uint32_t tile, const float* packed) {
  table_.unpack_listed(packed, route(tile).received.rows());
  if (copies_ != nullptr) copies_->unpack_listed(packed, tiles_[tile].copies.rows());
}

void WideRows::begin_sweep(const FixedSide& own) {
  if (run_.forgets_start(side_)) {
    table_.reset_to_near_zero({0, table_.shape().rows});
    table_.note_changed({0, table_.shape().rows});
  }
  TileProblem& problem = inputs_.problem;
  problem.ratings = ratings_.get();
  problem.counts = counts_.get();
  problem.fixed = own.table;
  problem.moved = &table_.buffer();
  problem.objective = run_.objective;
  problem.inner = run_.options.inner;
  problem.cg_steps = run_.options.cg_steps;
  problem.cg_tolerance = run_.options.cg_tolerance;
  problem.momentum = run_.momentum;
  run_.solver()->begin_tiles(own, run_.epoch, inputs_);
}

RoundShape WideRows::shape_of(const SweepRound& round) const {
  const Tile& tile = tiles_[round.block];
  const TileSolver& solver = *turns_.front().solver;
  const std::vector<RowRange>& asked = tile.from_owners.shape.to;
  if (round.kind == RoundKind::kResults) return {asked, tile.slices, solver.result_floats(round.pass)};
  std::vector<RowIndex> sizes(asked.size());
  std::ranges::transform(asked, sizes.begin(), &RowRange::size);
  return {tile.slices, back_to_back(sizes), solver.sum_floats(round.pass)};
}

void WideRows::compute(const SweepRound& round, std::span<float> outgoing) {
  const Tile& tile = tiles_[round.block];
  const Turn& turn = turns_[round.block % kRoundsInFlight];
  if (tile.rows.size() == 0) return;
  if (round.kind == RoundKind::kResults) {
    return pick_listed(run_.backend, turn.results.floats().data(), tile.places.rows(),
                       turn.solver->result_floats(round.pass), outgoing.data());
  }
  turn.solver->sum(round.pass, tile.rows, outgoing);
  run_.pace(work_of_pass(round.block));
}

void WideRows::take_up(const SweepRound& round, std::span<const float> incoming) {
  const Tile& tile = tiles_[round.block];
  if (tile.rows.size() == 0) return;
  if (round.kind == RoundKind::kPartialSums) return solve_slice(round, incoming);
  const std::span<const float> solved = turns_[round.block % kRoundsInFlight].solver->apply(round.pass, incoming);
  if (round.pass + 1 < passes_) return;
  write(round.block, solved.data());
  RowStore& owners = run_.table(side_).store;
  owners.unpack_listed(solved.data() + tile.slices[run_.sharding.rank].begin * owners.row_floats(), tile.own.rows());
}

void WideRows::solve_slice(const SweepRound& round, std::span<const float> parts) {
  const Tile& tile = tiles_[round.block];
  Turn& turn = turns_[round.block % kRoundsInFlight];
  const RowRange slice = own_slice(tile);
  if (slice.size() == 0) return;
  const std::size_t floats = turn.solver->sum_floats(round.pass);
  const std::span<float> totals = totals_.resize(slice.size() * floats);
  if (tile.places.size() == slice.size()) {  // Every worker has every row.
    add_in_order(run_.backend, parts, totals);
  } else {
    add_in_order(run_.backend, {}, totals);
    for (const RowRange asked : tile.from_owners.shape.to) {
      add_to_listed(run_.backend, parts.data(), tile.places.rows().subspan(asked.begin, asked.size()), floats,
                    totals.data());
      parts = parts.subspan(asked.size() * floats);
    }
  }
  // A prior is one more term of a row's right side, and so of its first residual.
  if (round.pass == 0) {
    run_.priors(side_).add_to_sums(tile.numbers.rows(), totals, floats,
                                   passes_ > 1 ? 0 : SystemLayout{run_.options.rank}.right());
  }
  turn.solver->solve(round.pass, slice, totals,
                     turn.results.resize(slice.size() * turn.solver->result_floats(round.pass)));
}

}  // namespace concerto
