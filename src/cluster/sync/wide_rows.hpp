// The wide rows that a worker takes part in: its own, and those that its interactions name.
//
// A wide row has so many interactions that its owner would need too many mirrors to solve it. Its interactions stay
// with the owners of their other ends, who send sums (train/solvers/tile_solver.hpp). The owner adds them in the order
// of the workers, so the result depends on the placement of the rows and on nothing else. Every worker that takes part
// applies the owner's results itself, and so has the new row without another message.
//
// The rows are kept in a table of their own, ordered by tile, owner and number. A tile's sums are therefore the
// outgoing array of a round as they are, and its results the incoming one.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <vector>

#include "cluster/sync/late_sums.hpp"
#include "cluster/sync/routes.hpp"
#include "cluster/sync/row_codec.hpp"
#include "cluster/sync/sweep_schedule.hpp"
#include "train/row_set.hpp"
#include "train/solvers/tile_solver.hpp"
#include "train/training_run.hpp"

namespace concerto {

class WideRows {
 public:
  /// `chosen` has the rows. The interactions of the home side must still have their original columns.
  WideRows(TrainingRun& run, RowSet chosen);

  /// Tells the owners which rows this worker takes part in. All workers call this together. New rows are also written
  /// to `copies` unless it is null, at the places that `slot_of` returns.
  void connect(const data::Team& team, RowStore* copies, const std::function<RowIndex(RowIndex)>& slot_of);

  [[nodiscard]] std::uint32_t tiles() const noexcept { return static_cast<std::uint32_t>(tiles_.size()); }
  [[nodiscard]] std::uint32_t passes() const noexcept { return passes_; }
  /// Returns the route by which a tile is filled from the owners' matrix, and takes up what has come by it.
  [[nodiscard]] const RowRoute& route(std::uint32_t tile) const { return tiles_[tile].from_owners; }
  void write(std::uint32_t tile, const float* packed);
  /// Returns the rows in the order of `table`.
  [[nodiscard]] const std::shared_ptr<const std::vector<RowIndex>>& rows() const noexcept { return rows_; }
  [[nodiscard]] RowStore& table() noexcept { return table_; }

  /// `own` has this worker's rows of the fixed matrix.
  void begin_sweep(const FixedSide& own);
  [[nodiscard]] RoundShape shape_of(const SweepRound& round) const;
  void compute(const SweepRound& round, std::span<float> outgoing);
  void take_up(const SweepRound& round, std::span<const float> incoming);

  // These are for the relaxed levels.
  [[nodiscard]] double work_of_pass(std::uint32_t tile) const;
  /// Returns whether most rows of a tile can be solved without this worker's sums.
  [[nodiscard]] bool can_do_without_sums(std::uint32_t tile) const;
  void skip_sums(const SweepRound& round, BackendFloats& scratch);
  [[nodiscard]] LateSums& late_sums(std::uint32_t tile) { return tiles_.at(tile).late_sums; }
  /// Computes the own rows of a tile from the results of its last pass.
  void finish_own_rows(const SweepRound& round, BackendFloats& scratch);
  /// Writes the rows of a piece to the table and to the copies.
  [[nodiscard]] bool install(const Piece& piece, const RowCodec& codec);

 private:
  struct Tile {
    RowRange rows;                 ///< In the table.
    std::vector<RowRange> slices;  ///< By owner, counted from the tile's first row.
    RowRoute from_owners;          ///< Its parts are also those of `places`, and of the results.
    RowList places;                ///< For each row that `from_owners` sends, its place in the own slice.
    RowList own;                   ///< The own slice, in the owners' matrix.
    RowList numbers;               ///< The same as `RowPriors::add_to_sums` takes them.
    RowList copies;                ///< The whole tile, in `copies_`.
    LateSums late_sums;
  };
  /// The state of a tile from its first pass to its last.
  struct Turn {
    std::unique_ptr<TileSolver> solver;
    BackendFloats results;
  };

  [[nodiscard]] std::vector<std::uint32_t> tiles_of(std::span<const RowIndex> rows) const;
  [[nodiscard]] RowRange own_slice(const Tile& tile) const;
  void exchange_counts(const data::Team& team);
  void solve_slice(const SweepRound& round, std::span<const float> parts);

  TrainingRun& run_;
  Side side_ = other_side(run_.sharding.home);
  std::uint32_t passes_ = run_.sharding.sums_systems ? 1 : run_.options.cg_steps + 1;
  std::shared_ptr<const std::vector<RowIndex>> rows_;
  RowStore table_;
  RowStore* copies_ = nullptr;
  CompressedMatrix entries_;
  std::unique_ptr<Buffer> ratings_;
  std::unique_ptr<Buffer> counts_;
  TileInputs inputs_;
  std::vector<Tile> tiles_;
  std::vector<Turn> turns_;
  BackendFloats totals_{run_.backend, "exchange buffers"};
};

}  // namespace concerto
