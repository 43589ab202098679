// The state of an AsynchronousTrainer, and which file does what with it:
//   asynchronous.cpp         states, deltas and steps
//   asynchronous_owning.cpp  the entries of own blocks as these change, and blocks of which no copy is left
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "concerto/train/asynchronous.hpp"

#include "packed_rows.hpp"

namespace concerto {

class AsynchronousTrainer::Impl {
 public:
  Impl(Backend& backend, const Dataset& data, const TrainOptions& options, const std::optional<WarmStart>& warm_start,
       const BlockPlan& plan);

  void resume(TrainingState state);
  void own(std::span<const BlockId> blocks);
  void prepare(const BlockStep& step, const Replicator& replicator);
  void load(const BlockStep& step);
  void run(const BlockStep& step);
  [[nodiscard]] Recovery recover(const BlockStep& step, const TrainingState* snapshot);
  void resume_after(std::uint32_t epochs) noexcept { epochs_before_ = epochs; }
  bool perform(const ReplicaEffect& effect, std::span<const std::byte> payload);
  void copy_row(BlockId block, RowIndex row, std::span<float> to) const;
  [[nodiscard]] std::size_t row_values() const noexcept { return options_.rank + (options_.objective.biases ? 1 : 0); }
  std::span<const std::byte> payload(const ReplicaMessage& message);
  [[nodiscard]] std::uint64_t digest(BlockId block) const;
  [[nodiscard]] std::span<const float> state(BlockId block) const noexcept { return states_[block]; }
  [[nodiscard]] const FactorTable& table(Side side);
  [[nodiscard]] std::span<const float> rates(Side side) const noexcept { return sides_[index(side)].transit.state; }

 private:
  using Floats = std::vector<float>;
  struct TableSide {
    CompressedMatrix entries;  ///< of own rows; with sgd those of own users, by item
    std::unique_ptr<Buffer> ratings;
    std::unique_ptr<Buffer> table;  ///< what steps read
    HostRows transit;               ///< room for what goes between states and backend; not to be used beside run()
    std::vector<EntryIndex> counts;
  };
  /// The entries of own users and one step's items, for sgd.
  struct Grid {
    std::vector<BlockId> blocks;
    CompressedMatrix by_user;
    CompressedMatrix by_item;
    std::unique_ptr<Buffer> buffer;
  };

  [[nodiscard]] static std::size_t index(Side side) noexcept { return static_cast<std::size_t>(side); }
  [[nodiscard]] TableSide& side_of(BlockId block) noexcept { return sides_[index(plan_.blocks[block].table)]; }
  [[nodiscard]] bool is_quantized() const noexcept { return plan_.precision == Precision::kInt16; }
  [[nodiscard]] bool is_sgd() const noexcept { return options_.solver == SolverKind::kSgd; }
  [[nodiscard]] std::size_t floats_of(BlockId block) const noexcept {
    return std::size_t{plan_.rows[block].size()} * (row_values() + (is_sgd() ? 1 : 0));
  }
  void draw(const Dataset& data, Side side, const FactorTable* warm);
  /// To what other ranks will have of it, where rows are quantized. The backend has it exact, and so is stale.
  void round_state(BlockId block);
  /// Rows of a state, and back.
  void gather(BlockId block, const HostRows& from, std::span<float> to) const;
  void scatter(BlockId block, std::span<const float> from, HostRows& to) const;
  /// What steps are to read of the block.
  [[nodiscard]] Floats view(BlockId block, const Replicator& replicator) const;
  /// The rows of `blocks`, ascending, from transit to the backend.
  void write(std::span<const BlockId> blocks);
  /// What the backend has of the blocks' rows, to results_; take_results: from transit, where it has been read to.
  void read_results(std::span<const BlockId> blocks);
  void take_results(std::span<const BlockId> blocks);
  void begin_read(TableSide& side, RowRange rows);
  void solve(const BlockStep& step);
  void descend(const BlockStep& step);

  // asynchronous_owning.cpp
  /// Of those of `blocks`, ascending, that are of that table; neighbours joined.
  [[nodiscard]] std::vector<RowRange> rows_of(std::span<const BlockId> blocks, Side side) const;
  Grid& grid_of(const BlockStep& step);
  void note_owners(const Replicator& replicator);
  void prepare_recovery(const BlockStep& step, const Replicator& replicator);
  void restore(BlockId block, const TableState& from);
  void recompute(Side side, std::span<const BlockId> blocks);
  void fit_users_for_sgd(std::span<const RowRange> users);

  Backend& backend_;
  const Dataset& data_;
  TrainOptions options_;
  const BlockPlan& plan_;
  std::array<TableSide, 2> sides_;
  std::vector<Floats> states_;  ///< by block
  std::vector<Floats> sealed_;  ///< empty: none
  std::vector<Floats> open_;
  /// Of the last step: a result, or with sgd what it has added; there, until it has run, what it reads.
  std::vector<Floats> results_;
  std::vector<std::byte> packed_;        ///< the last payload, where rows are quantized
  std::vector<bool> is_stale_;           ///< the backend has something else than what is to be read
  std::vector<BlockId> loaded_;          ///< whose entries are here, ascending
  std::vector<BlockId> wanted_;          ///< whose entries the next step is to have
  std::vector<SweepClock> held_clocks_;  ///< of the blocks that are being recovered
  std::list<Grid> grids_;
  std::uint32_t epochs_before_ = 0;
};

}  // namespace concerto
