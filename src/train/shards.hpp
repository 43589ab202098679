// How the two tables of a run are cut into blocks, who owns each, and in which round of a half-sweep its owner solves
// it: the first and the last rounds are short, since nothing travels during the one and nothing is computed while the
// rows of the other travel. A pure function of the data's row counts, the solver's cost and the number of ranks, that
// every rank computes alike.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <limits>
#include <span>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/data/ratings.hpp"

#include "data/partition.hpp"

namespace concerto {

/// Blocks of a table at most: enough that 64 ranks have 16 each, whatever the number of ranks.
inline constexpr std::size_t kBlocksPerTable = 1024;

struct TableShards {
  RowIndex rows = 0;
  std::vector<RowRange> blocks;  ///< whole chunks, in order, covering all rows
  std::vector<Rank> owners;
  std::vector<std::uint32_t> rounds;
  std::vector<double> work;  ///< predicted, in the solver's units
};

struct ShardPlan {
  Rank ranks = 1;
  std::uint32_t rounds = 16;
  TableShards users;
  TableShards items;
  std::vector<std::uint32_t> moved{};  ///< by lineup: the blocks that it gave to other owners
  [[nodiscard]] const TableShards& of(Side side) const noexcept { return side == Side::kUsers ? users : items; }
};

/// The ranks that own blocks at some time, in order.
using Lineup = std::vector<Rank>;
/// For each worker of a lineup, its share of consecutive blocks. Empty: no such order.
using RangeLeases = std::vector<std::uint32_t>;

/// How the blocks of one matrix are cut and placed.
struct Placement {
  RowLengths lengths;
  WorkModel work;
  /// Whether each of the first workers owns one range of rows, so that large pages can back its whole share.
  bool is_in_ranges = false;
};
/// Returns the plan after changes of members, each of which moves only what it must. Owners are places in the last
/// lineup. `leases` is empty, or has an element for each lineup. It applies to matrices that are in ranges.
[[nodiscard]] ShardPlan plan_shards_after(const Placement& users, const Placement& items,
                                          std::span<const Lineup> lineups, std::uint32_t rounds,
                                          std::span<const RangeLeases> leases = {});

inline constexpr EntryIndex kNoWideRows = std::numeric_limits<EntryIndex>::max();

struct ShardedOptions {
  Rank rank = 0;
  Rank ranks = 1;
  std::uint32_t rounds = 16;       ///< of a sweep over the home side
  std::uint32_t other_rounds = 0;  ///< of a sweep over the other side; 0: `rounds`
  std::uint32_t digest_every = 5;  ///< epochs between comparisons of all copies; 0: never
  /// Since the run was founded; `rank` is a place in the last, which has `ranks`. Empty: ranks are their places.
  std::vector<Lineup> lineups{};
  bool is_elastic = false;  ///< members may change: what that calls for is held
  /// A worker holds only its own rows and mirrors, so the matrices of states and results are partial. SGD partitions
  /// only the home side.
  bool is_partitioned = false;
  /// The owners of this side's rows hold all interactions of these rows.
  Side home = Side::kUsers;
  /// A row of the other side is wide if it has more interactions than this. It is then solved from partial sums.
  EntryIndex wide_above = kNoWideRows;
  /// Whether the sums of a wide row are its whole linear system or gradient, and not products for conjugate gradient.
  bool sums_systems = false;
  std::uint32_t wide_tiles = 1;    ///< The number of parts in which the wide rows are solved.
  std::uint32_t item_batches = 1;  ///< The number of parts in which partitioned items are fetched for metrics.
  bool is_on_gpus = false;         ///< Whether all workers were found to use GPUs, which want rounds of equal size.
  /// If this is not 0, a worker does not keep its mirrors, but fetches them anew in each of so many rounds of a sweep.
  std::uint32_t fetch_rounds = 0;
  std::vector<RangeLeases> leases{};  ///< See plan_shards_after.
  bool sends_changes = false;         ///< Whether mirrors get changes of 8 bits instead of exact rows.
  bool is_leased = false;             ///< Whether blocks move from slow workers to fast ones.
  bool is_relaxed = false;            ///< Whether the rounds have deadlines.
  bool sends_halves = false;          ///< Whether rows then travel in 16 bits, unless they travel as changes.
  std::uint32_t relaxed_rounds =
      1;  ///< The fewest rounds of rows that a sweep then has. A late worker skips whole rounds.

  [[nodiscard]] std::uint32_t rounds_of(Side side) const noexcept {
    if (fetch_rounds > 0) return fetch_rounds;
    const std::uint32_t least = is_relaxed && (side == home || wide_above > 0) ? relaxed_rounds : 1;
    return std::max(least, side == home || other_rounds == 0 ? rounds : other_rounds);
  }
  [[nodiscard]] bool partitions(Side side, bool solves_rows) const noexcept {
    return is_partitioned && (side == home || solves_rows);
  }
  [[nodiscard]] bool has_wide_rows() const noexcept { return wide_above != kNoWideRows; }
  [[nodiscard]] Rank rank_at(Rank place) const { return lineups.empty() ? place : lineups.back()[place]; }
};

/// What an all-gather moves: the buffer that all ranks lay out alike, and its blocks.
struct Exchange {
  std::span<std::byte> buffer;
  std::vector<GatherBlock> blocks;
};

/// Gives each block its round anew. Those that are solved already, by block (empty: none), are in no round. With
/// `is_even`, the first and the last rounds are as long as the others.
void deal_rounds(TableShards& shards, Rank ranks, std::uint32_t rounds, const std::vector<bool>& is_solved = {},
                 bool is_even = false);
/// Returns the index of the block that has `row`.
[[nodiscard]] std::size_t block_of(const TableShards& shards, RowIndex row);

/// The rows that `rank` owns, in order, neighbouring blocks joined; and those of them that it solves in `round`.
[[nodiscard]] std::vector<RowRange> owned_rows(const TableShards& shards, Rank rank);
[[nodiscard]] std::vector<RowRange> rows_of_round(const TableShards& shards, Rank rank, std::uint32_t round);
/// The latter in ranges of at most `most_work` each, or of one block.
[[nodiscard]] std::vector<RowRange> calls_of_round(const TableShards& shards, Rank rank, std::uint32_t round,
                                                   double most_work);

/// The matrix with the entries of these columns alone, in the same rows and columns. Copies 4 or 8 bytes an
/// entry kept.
[[nodiscard]] CompressedMatrix keep_columns(const CompressedRows& matrix, RowRange columns);

/// Exactly `count` ranges that cover the items in order, cut at equal numbers of entries: of whole chunks where there
/// are several to a range, else between rows. A range is empty where one item outweighs it.
[[nodiscard]] std::vector<RowRange> cut_item_parts(const RowLengths& by_item, std::uint32_t count);

/// The largest and the mean work of a rank over these tables.
struct LoadFacts {
  double largest = 0.0;
  double mean = 0.0;
};
[[nodiscard]] LoadFacts load_of(std::initializer_list<const TableShards*> tables, Rank ranks);

}  // namespace concerto
