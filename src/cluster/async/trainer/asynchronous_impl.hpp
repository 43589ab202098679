// The private state of `AsynchronousTrainer`. The methods are defined in these files:
//   asynchronous.cpp         applying effects to block states and deltas, and building payloads
//   asynchronous_steps.cpp   running steps, and inspecting the factor matrices between them
//   asynchronous_owning.cpp  loading interactions as ownership changes, and recovering lost blocks
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <limits>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <vector>

#include "cluster/async/trainer/asynchronous.hpp"
#include "cluster/async/trainer/block_states.hpp"
#include "cluster/async/trainer/gram_parts.hpp"
#include "compute/quantized_rows.hpp"
#include "compute/row_changes.hpp"
#include "train/features/row_priors.hpp"
#include "train/solvers/row_solver.hpp"

namespace concerto {

class AsynchronousTrainer::Impl {
 public:
  Impl(Backend& backend, const Dataset& data, const TrainOptions& options, const std::optional<WarmStart>& warm_start,
       const BlockPlan& plan, const std::optional<std::vector<RowRange>>& own_users);

  void resume(TrainingState state);
  void own(std::span<const BlockId> blocks);
  void prepare(const BlockStep& step, const Replicator& replicator, Level level);
  void load(const BlockStep& step);
  void run(const BlockStep& step);
  [[nodiscard]] const GramPart& own_gram_part() const noexcept { return own_part_; }
  [[nodiscard]] GramParts& gram_parts() noexcept { return gram_parts_; }
  [[nodiscard]] Recovery recover(const BlockStep& step, const TrainingState* snapshot);
  void inspect(std::span<const BlockId> blocks, Freshness freshness, bool reads_host_users,
               const std::function<void(const InspectedTables&)>& look);
  void resume_after(std::uint32_t epochs) noexcept { epochs_before_ = epochs; }
  bool perform(const ReplicaEffect& effect, std::span<const std::byte> payload);
  void copy_row(BlockId block, RowIndex row, std::span<float> to) const;
  [[nodiscard]] std::size_t row_values() const noexcept { return quantized_.row_floats(); }
  [[nodiscard]] SharedPayload shared_payload(const ReplicaMessage& message, const Version& held = {});
  std::span<const std::byte> payload(const ReplicaMessage& message);
  [[nodiscard]] std::uint64_t digest(BlockId block) const;
  [[nodiscard]] BlockMove last_move(BlockId block) const noexcept { return blocks_[block].move; }
  [[nodiscard]] std::vector<float> copy_state(BlockId block) const { return states_of(block).read(block); }
  [[nodiscard]] std::vector<float> stored_rows(BlockId block) const;
  [[nodiscard]] const FactorTable& table(Side side);
  [[nodiscard]] TableState release(Side side);

 private:
  using Floats = std::vector<float>;
  struct MatrixData {
    std::unique_ptr<BlockStates> states;
    std::vector<RowRange> loaded;  ///< The rows whose interactions are loaded. With SGD, only users.
    CompressedMatrix entries;
    std::unique_ptr<Buffer> ratings;  ///< `entries` in the backend. With SGD, loaded on demand.
    std::vector<EntryIndex> counts;   ///< The interaction count of every row in the whole dataset, for SGD.
    FactorTable returned_table;       ///< The copy that `table` returns.
    std::shared_ptr<RowPriors> priors;
    std::uint32_t epoch_of_priors = 0;
    std::any ahead;  ///< See FixedSide::epoch_cache.
  };
  /// The per-block data other than the block's state.
  struct Block {
    Floats sealed;  ///< The delta that was sent, or empty if there is none.
    Floats open;
    Floats written;           ///< The rows that an SGD step reads, replaced by its delta once it has run.
    bool is_rounded = false;  ///< True if the state can be sent exactly with 16 bits per value.
    BlockMove move;
    std::span<const std::byte> rounded;  ///< The last step's result as rounded by a GPU. Points into `rounded_`.
    BlockMove rounded_move;
    SharedPayload encoded;  ///< The encoded result of the last step, unless a GPU has rounded it.
    SharedPayload change;   ///< The encoded difference between version `changed_to` and its predecessor.
    Version changed_to;
    /// The loss that this worker's last step on the block computed, or NaN.
    double loss = std::numeric_limits<double>::quiet_NaN();
  };
  /// The interactions between this worker's users and the items of one SGD step.
  struct SgdStepGrid {
    std::vector<BlockId> blocks;
    CompressedMatrix by_user;
    CompressedMatrix by_item;
    std::unique_ptr<Buffer> buffer;
  };
  /// A sweep in progress. `changes` is the fixed matrix's `BlockStates::changes` when the last step was prepared.
  struct ActiveSweep {
    Side fixed = Side::kUsers;
    std::uint64_t changes = 0;
    std::uint32_t epoch = 0;
    std::unique_ptr<RowSweep> sweep;
    /// Rows of the fixed matrix that were subtracted from the sweep's Gram matrix, and must be added back with their
    /// new values.
    std::vector<RowRange> taken_out;
    bool is_current = false;
  };
  /// Caches the last state that was sent, because it is usually sent to many peers in a row.
  struct PayloadCache {
    std::optional<BlockId> block;
    SharedPayload state;
  };

  [[nodiscard]] static std::size_t index(Side side) noexcept { return static_cast<std::size_t>(side); }
  [[nodiscard]] BlockStates& states(Side side) const noexcept { return *sides_[index(side)].states; }
  [[nodiscard]] BlockStates& states_of(BlockId block) const noexcept { return states(plan_.blocks[block].table); }
  [[nodiscard]] bool uses_sgd() const noexcept { return !options_.traits().solves_rows; }
  [[nodiscard]] std::size_t fp32_bytes(BlockId block) const noexcept {
    return plan_.row_count(block) * state_row_floats(options_) * sizeof(float);
  }

  // Defined in asynchronous.cpp.
  void set_initial_state(Side side, TableState state);
  [[nodiscard]] bool is_to_be_rounded(BlockId block, bool is_exact_wanted) const noexcept;
  /// Decodes a payload. Returns an empty vector if its length is wrong.
  [[nodiscard]] Floats unpack(BlockId block, std::span<const std::byte> payload) const;
  /// Rounds the rows that a step has computed to the values that other workers will decode, and keeps the bytes to
  /// send.
  void encode(BlockId block, bool is_of_step);
  /// Makes the result of a step or a recovery the block's state.
  void publish(BlockId block, const Version& version, bool is_in_backend);
  [[nodiscard]] bool install_payload(BlockId block, std::span<const std::byte> payload);
  [[nodiscard]] SharedPayload state_to_send(BlockId block) const;
  void merge(const ReplicaEffect& effect, Floats delta);
  /// Returns what steps should read of the block: its state plus this worker's pending deltas.
  [[nodiscard]] Floats view_with_deltas(BlockId block, const Replicator& replicator) const;
  void read_row(BlockId home, RowIndex row, std::span<float> to) const;

  // Defined in asynchronous_steps.cpp.
  void prepare_solving(const BlockStep& step, const Replicator& replicator);
  void subtract_replaced_rows(const BlockStep& step);
  void plan_gram_part(const BlockStep& step, const Replicator& replicator);
  [[nodiscard]] Floats small_positive_rows(BlockId block) const;
  [[nodiscard]] bool starts_positive() const;
  [[nodiscard]] std::optional<double> loss_of_last_solve(std::span<const BlockId> blocks) const;
  void prepare_sgd_step(const BlockStep& step, const Replicator& replicator);
  [[nodiscard]] std::uint32_t epoch_of(const BlockStep& step) const noexcept {
    return step.is_last ? options_.epochs : epochs_before_ + step.clock - std::min(step.skipped, step.clock - 1);
  }
  [[nodiscard]] RowSweep& get_or_begin_sweep(const BlockStep& step);
  [[nodiscard]] bool are_priors_stale(const BlockStep& step) const;
  void fit_priors(const BlockStep& step);
  void solve(const BlockStep& step);
  void solve_with_losses(const BlockStep& step, RowSweep& sweep, MovedSide moved);
  void solve_and_round(const BlockStep& step, RowSweep& sweep, const MovedSide& moved);
  void run_sgd_step(const BlockStep& step);
  void run_sgd_on_device(const BlockStep& step, const SgdStep& pass);
  [[nodiscard]] std::vector<RowRange> step_row_ranges(const BlockStep& step) const;
  void download(Side side, std::span<const BlockId> blocks);

  // Defined in asynchronous_owning.cpp.
  [[nodiscard]] const Buffer* backend_ratings(Side side);
  void load_additional_blocks(std::span<const BlockId> blocks);
  SgdStepGrid& get_or_build_grid(const BlockStep& step);
  void update_wanted_blocks(const Replicator& replicator);
  void restore(BlockId block, const TableState& from);
  void recompute(Side side, std::span<const BlockId> blocks);

  Backend& backend_;
  /// Held by `inspect`, because handing over SGD users at the same time would also use the GPU.
  std::mutex inspecting_;
  const Dataset& data_;
  TrainOptions options_;
  const BlockPlan& plan_;
  QuantizedRows quantized_;
  RowDeltaCodec changes_{options_.rank, options_.objective, options_.nonnegative};
  std::array<MatrixData, 2> sides_;
  std::vector<Block> blocks_;
  PayloadCache payload_;
  std::unique_ptr<DeviceMemory> rounded_;  ///< Pinned host memory for the rows that a GPU has rounded.
  bool is_strong_ = false;                 ///< True if the last step ran at level strong.
  GramParts gram_parts_{plan_, options_.rank};
  GramPart own_part_;  ///< This worker's part of the Gram matrix. Has no blocks unless the last step adds to it.
  std::uint32_t half_sweep_ = 0;  ///< The half-sweep of the last step.
  PartialGram known_gram_;        ///< The part of the Gram matrix that the next sweep need not compute.
  ActiveSweep active_sweep_;
  bool starts_warm_;
  std::vector<BlockId> loaded_;          ///< The blocks whose interactions are loaded, in ascending order.
  std::vector<BlockId> wanted_;          ///< The blocks whose interactions the next step needs.
  std::vector<SweepClock> held_clocks_;  ///< The clocks of the step's blocks before the step.
  std::list<SgdStepGrid> grids_;
  std::uint32_t epochs_before_ = 0;
};

}  // namespace concerto
