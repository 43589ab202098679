// Divides the factor matrices into blocks for replication, and chooses the hot (popular) rows (see asynchronous.hpp).
#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "cluster/async/trainer/asynchronous.hpp"
#include "cluster/async/trainer/block_states.hpp"
#include "compute/quantized_rows.hpp"
#include "compute/row_changes.hpp"
#include "train/shards.hpp"
#include "train/solvers/row_solver.hpp"
#include "train/table_blocks.hpp"

namespace concerto {
namespace {

/// A hot block is limited to a worker's share of the work divided by this number, so that the load can still be
/// balanced. The limit is never below the work of an average ordinary block.
constexpr double kHotBlocksPerWorker = 16.0;
/// This bit is set in a block's placement key if the key is the block's id instead of its first chunk's number. No
/// chunk number has this bit set.
constexpr std::uint64_t kIdKeyBit = std::uint64_t{1} << 31U;

struct BlockRowRanges {
  RowRange stored;  ///< The contiguous rows that the block spans. Empty for a hot block.
  std::vector<RowRange> pieces;
};

double predicted_work(const WorkModel& work, EntryIndex entries, RowIndex rows) {
  return work.per_entry * static_cast<double>(entries) + work.per_row * rows;
}

/// Returns a flag for each row that says whether it is hot. The rows with the most interactions are hot, and ties go to
/// lower row numbers. Each of the contiguous blocks in `homes` keeps at least one row, because a block must not be
/// empty.
std::vector<bool> choose_hot_rows(const RowLengths& lengths, double share, std::span<const RowRange> homes) {
  const auto is_hotter = [&](RowIndex a, RowIndex b) {
    return std::pair(lengths.count(b), a) < std::pair(lengths.count(a), b);
  };
  std::vector<RowIndex> candidates;
  for (const RowRange home : homes) {
    RowIndex coldest = home.begin;
    for (RowIndex r = home.begin; r < home.end; ++r) coldest = std::max(coldest, r, is_hotter);
    for (RowIndex r = home.begin; r < home.end; ++r) {
      if (r != coldest && lengths.count(r) > 0) candidates.push_back(r);
    }
  }
  const auto wanted = static_cast<std::size_t>(std::max(1.0, std::round(share * lengths.rows)));
  const std::size_t count = std::min(wanted, candidates.size());
  std::ranges::nth_element(candidates, candidates.begin() + static_cast<std::ptrdiff_t>(count), is_hotter);
  std::vector<bool> is_hot(lengths.rows);
  for (std::size_t i = 0; i < count; ++i) is_hot[candidates[i]] = true;
  return is_hot;
}

std::vector<BlockRowRanges> cut_hot_blocks(const RowLengths& lengths, const std::vector<bool>& is_hot,
                                           const WorkModel& work, double most_work, RowIndex most_rows) {
  std::vector<BlockRowRanges> blocks;
  EntryIndex entries = 0;  // `entries` and `rows` give the size of the last block.
  RowIndex rows = 0;
  for (RowIndex r = 0; r < lengths.rows; ++r) {
    if (!is_hot[r]) continue;
    entries += lengths.count(r);
    ++rows;
    if (blocks.empty() || rows > most_rows || predicted_work(work, entries, rows) > most_work) {
      blocks.emplace_back();
      entries = lengths.count(r);
      rows = 1;
    }
    add_rows(blocks.back().pieces, {r, r + 1});
  }
  return blocks;
}

/// Divides a matrix into blocks for a job with deadlines, in which each worker needs an equal amount of work in several
/// blocks. A small matrix is not split at chunk boundaries, because the blocks would be either too few, or so short
/// that their messages cost more than their rows.
std::vector<RowRange> split_for_deadlines(const RowLengths& lengths, const WorkModel& work, Rank workers) {
  constexpr RowIndex kBlocksOfWorker = 8;
  constexpr RowIndex kLongBlock = 4096;
  constexpr EntryIndex kFewestEntries = 1000;
  const RowIndex shares = std::clamp<RowIndex>(workers, 4, kBlocksPerTable / kBlocksOfWorker);
  const EntryIndex count =
      shares * std::clamp<EntryIndex>(lengths.entries() / shares / kFewestEntries, 2, kBlocksOfWorker);
  if (lengths.rows / count > kLongBlock) return split_into_blocks(lengths, work).blocks;
  const double total = predicted_work(work, lengths.entries(), lengths.rows);
  std::vector<RowRange> blocks;
  for (RowIndex begin = 0, end = 1; end <= lengths.rows; ++end) {
    const double share = static_cast<double>(blocks.size() + 1) / static_cast<double>(count);
    if (end == lengths.rows || predicted_work(work, lengths.offsets[end], end) >= share * total)
      blocks.push_back({std::exchange(begin, end), end});
  }
  return blocks;
}

std::vector<BlockRowRanges> cut_with_hot_rows(const RowLengths& lengths, const WorkModel& work, double hot_share,
                                              Rank ranks, bool has_deadlines) {
  const std::vector<RowRange> homes =
      has_deadlines ? split_for_deadlines(lengths, work, ranks) : split_into_blocks(lengths, work).blocks;
  std::vector<BlockRowRanges> blocks;
  if (hot_share <= 0.0) {
    for (const RowRange home : homes) blocks.push_back({home, {home}});
    return blocks;
  }
  const std::vector<bool> is_hot = choose_hot_rows(lengths, hot_share, homes);
  const double parts = std::min(kHotBlocksPerWorker * ranks, static_cast<double>(homes.size()));
  // Limit hot blocks to the length of the longest ordinary block, so that they need no larger messages.
  const RowIndex longest = std::ranges::max(homes, {}, &RowRange::size).size();
  blocks =
      cut_hot_blocks(lengths, is_hot, work, predicted_work(work, lengths.entries(), lengths.rows) / parts, longest);
  for (const RowRange home : homes) {
    blocks.push_back({home, {}});
    for (RowIndex r = home.begin; r < home.end; ++r) {
      if (!is_hot[r]) add_rows(blocks.back().pieces, {r, r + 1});
    }
  }
  return blocks;
}

/// Appends a block to the plan. `row` is a template for the blocks of the matrix, with the size of one row in `bytes`
/// and the staleness bound of hot blocks in `max_lag`.
void add_to_plan(BlockPlan& plan, BlockRowRanges cut, ReplicatedBlock row, const RowLengths& lengths,
                 const WorkModel& work) {
  const auto id = static_cast<BlockId>(plan.rows.size());
  plan.rows.push_back(cut.stored);
  plan.scattered.push_back(std::move(cut.pieces));
  ReplicatedBlock& block = plan.blocks.emplace_back(row);
  block.bytes *= plan.row_count(id);
  block.is_hot = cut.stored.size() == 0;
  if (!block.is_hot) block.max_lag.reset();
  const double weight = predicted_work(work, plan.entries(id, lengths), plan.row_count(id));
  const RowIndex chunk = chunk_rows(lengths.rows);
  const bool begins_chunk = !block.is_hot && cut.stored.begin % chunk == 0;
  const std::uint64_t key = begins_chunk ? cut.stored.begin / chunk : kIdKeyBit | id;
  plan.placed.push_back({static_cast<std::uint64_t>(block.table) << 32U | key, weight});
  plan.weights.push_back(std::max<std::uint64_t>(1, static_cast<std::uint64_t>(weight)));
}

}  // namespace

BlockPlan plan_blocks(const RowLengths& by_user, const RowLengths& by_item, const TrainOptions& options, Rank ranks,
                      Precision precision, std::uint32_t steps, const std::array<HotRows, 2>& hot) {
  const bool is_adding = !options.traits().solves_rows;
  CONCERTO_CHECK(precision == Precision::kFp32 || !is_adding, "what is added up is not rounded");
  const WorkModel work = make_row_solver(options)->work_model();
  const std::size_t exact_bytes = state_row_floats(options) * sizeof(float);
  const std::size_t rounded_bytes =
      precision == Precision::kInt8Changes
          ? RowDeltaCodec(options.rank, options.objective, options.nonnegative).row_bytes()
          : QuantizedRows(options.rank, options.objective.biases).row_bytes();
  BlockPlan plan;
  // Receivers infer the precision from a payload's length, so rows are rounded only if that makes them shorter. With
  // one factor, 16-bit rows would be as long as exact ones.
  plan.precision = rounded_bytes < exact_bytes ? precision : Precision::kFp32;
  const auto row_bytes = static_cast<std::uint32_t>(plan.precision == Precision::kFp32 ? exact_bytes : rounded_bytes);
  std::size_t most = 0;  // The largest number of blocks in a matrix that all workers read.
  for (const Side side : {Side::kItems, Side::kUsers}) {
    const bool is_item = side == Side::kItems;
    const RowLengths& lengths = is_item ? by_item : by_user;
    if (lengths.rows == 0) continue;
    const HotRows& wish = hot[static_cast<std::size_t>(side)];
    ReplicatedBlock row{side, row_bytes, is_adding && is_item, is_item || !is_adding};
    row.max_lag = wish.max_lag;
    std::vector<BlockRowRanges> cut =
        cut_with_hot_rows(lengths, work, row.is_read_by_all ? wish.share : 0.0, ranks, has_deadlines(options));
    if (row.is_read_by_all) most = std::max(most, cut.size());
    for (BlockRowRanges& block : cut) add_to_plan(plan, std::move(block), row, lengths, work);
  }
  if (std::ranges::none_of(plan.blocks, &ReplicatedBlock::is_hot)) plan.scattered.clear();
  // With SGD, each worker's sweep covers all item blocks and no others.
  const std::size_t a_rank = is_adding ? most : (most + ranks - 1) / ranks;
  plan.blocks_per_step = static_cast<std::uint32_t>(std::max<std::size_t>(1, a_rank / steps));
  return plan;
}

RowIndex BlockPlan::row_count(BlockId block) const noexcept {
  RowIndex count = 0;
  for (const RowRange piece : pieces(block)) count += piece.size();
  return count;
}

EntryIndex BlockPlan::entries(BlockId block, const RowLengths& lengths) const noexcept {
  EntryIndex count = 0;
  for (const RowRange piece : pieces(block)) count += lengths.offsets[piece.end] - lengths.offsets[piece.begin];
  return count;
}

bool BlockPlan::has_row(BlockId block, RowIndex row) const noexcept {
  const auto all = pieces(block);
  const auto piece = std::ranges::upper_bound(all, row, {}, &RowRange::end);
  return piece != all.end() && piece->begin <= row;
}

BlockId BlockPlan::block_of(Side side, RowIndex row) const noexcept {
  BlockId b = 0;
  while (b < blocks.size() && (blocks[b].table != side || !has_row(b, row))) ++b;
  CONCERTO_CHECK(b < blocks.size(), "a row of the table");
  return b;
}

std::vector<RowRange> BlockPlan::rows_of(std::span<const BlockId> chosen, Side side) const {
  std::vector<RowRange> all;
  for (const BlockId b : chosen) {
    if (blocks[b].table == side) all.insert(all.end(), pieces(b).begin(), pieces(b).end());
  }
  std::ranges::sort(all, {}, &RowRange::begin);
  std::vector<RowRange> ranges;
  for (const RowRange piece : all) add_rows(ranges, piece);
  return ranges;
}

}  // namespace concerto
