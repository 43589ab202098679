// How the two tables of a run are cut into blocks, who owns each, and in which round of a half-sweep its owner solves
// it: the first and the last rounds are short, since nothing travels during the one and nothing is computed while the
// rows of the other travel. A pure function of the data's row counts, the solver's cost and the number of ranks, that
// every rank computes alike.
#pragma once

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <span>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/data/ratings.hpp"

#include "data/partition.hpp"
#include "train/collective.hpp"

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
/// The plan after changes of members, each of which moves only what it must. Owners are places in the last lineup.
[[nodiscard]] ShardPlan plan_shards_after(const RowLengths& by_user, const RowLengths& by_item, const WorkModel& work,
                                          std::span<const Lineup> lineups, std::uint32_t rounds);
/// For each worker of a lineup, the number of consecutive blocks of users that it is given. Empty: no such order.
using RangeLeases = std::vector<std::uint32_t>;
/// The same, but each of the first workers owns one range of users. Large pages then back its whole share. `leases` is
/// empty, or has an element for each lineup.
[[nodiscard]] ShardPlan plan_ranges_after(const RowLengths& by_user, const RowLengths& by_item, const WorkModel& work,
                                          std::span<const Lineup> lineups, std::uint32_t rounds,
                                          std::span<const RangeLeases> leases = {});

struct ShardedOptions {
  Rank rank = 0;
  Rank ranks = 1;
  std::uint32_t rounds = 16;
  std::uint32_t digest_every = 5;                ///< epochs between comparisons of all copies; 0: never
  Collective collective = Collective::kFactors;  ///< of als: what choose_collective() says
  /// Since the run was founded; `rank` is a place in the last, which has `ranks`. Empty: ranks are their places.
  std::vector<Lineup> lineups{};
  bool is_elastic = false;  ///< members may change: what that calls for is held
  /// Epochs are trained elsewhere: there are no tables until adopt(), tie() or suspend(), and nothing that only steps
  /// need.
  bool only_concludes = false;
  /// A worker holds only its own users at all times, so the user matrices of states and results are partial. Needs a
  /// solver or a collective with which users stay apart.
  bool is_partitioned = false;
  std::uint32_t item_tiles = 0;       ///< what item_tiles() says; 0: `rounds`
  std::vector<RangeLeases> leases{};  ///< See plan_ranges_after.
  /// The items are partitioned instead of the users. The trainer then works on the transposed matrix: what its plan,
  /// steps and holdings call users are the model's items. Data, states, metrics and results keep the model's sides.
  bool is_transposed = false;
  bool sends_changes = false;  ///< Whether the alternating schedule sends changes of 8 bits instead of exact rows.

  /// Converts a side of the trainer to that of the model, or back.
  [[nodiscard]] Side model_side(Side side) const noexcept { return is_transposed ? other_side(side) : side; }
  /// The side of the model that is partitioned, if any is.
  [[nodiscard]] Side partitioned_side() const noexcept { return model_side(Side::kUsers); }

  [[nodiscard]] Rank rank_at(Rank place) const { return lineups.empty() ? place : lineups.back()[place]; }
};

/// What an all-gather moves: the buffer that all ranks lay out alike, and its blocks.
struct Exchange {
  std::span<std::byte> buffer;
  std::vector<GatherBlock> blocks;
};

/// Gives each block its round anew. Those that are solved already, by block (empty: none), are in no round.
void deal_rounds(TableShards& shards, Rank ranks, std::uint32_t rounds, const std::vector<bool>& is_solved = {});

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
