// The state of an AsynchronousTrainer, and which file does what with it:
//   asynchronous.cpp         states and deltas: effects and payloads
//   asynchronous_steps.cpp   steps, and looks at the tables between them
//   asynchronous_owning.cpp  the entries of own blocks as these change, and blocks of which no copy is left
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

#include "concerto/train/asynchronous.hpp"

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
  [[nodiscard]] const GramPart& own_part() const noexcept { return own_part_; }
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
  [[nodiscard]] std::span<const float> state(BlockId block);
  [[nodiscard]] std::vector<float> stored_rows(BlockId block) const;
  [[nodiscard]] const FactorTable& table(Side side);
  [[nodiscard]] TableState release(Side side);

 private:
  using Floats = std::vector<float>;
  struct TableSide {
    std::unique_ptr<BlockStates> states;
    std::vector<RowRange> loaded;  ///< whose entries are here; with sgd no items
    CompressedMatrix entries;
    std::unique_ptr<Buffer> ratings;  ///< of them, once they are asked for
    std::vector<EntryIndex> counts;   ///< of whole rows, for sgd
    FactorTable shown;                ///< by table()
    std::shared_ptr<RowPriors> priors;
    std::uint32_t epoch_of_priors = 0;
    std::any ahead;  ///< See FixedSide::ahead.
  };
  /// What a block has beside its state.
  struct Block {
    Floats sealed;  ///< empty: none
    Floats open;
    Floats written;           ///< what a step of sgd has added; until it has run, what it reads
    bool is_rounded = false;  ///< the state can travel in 16 bits a value
    BlockMove move;
    std::span<const std::byte> rounded;  ///< what a GPU has made of it in the last step, in `rounded_`
    BlockMove rounded_move;
    Floats shown;           ///< by state()
    SharedPayload encoded;  ///< The result of the last step as it will travel, unless a GPU has rounded it.
    SharedPayload change;   ///< It leads from the version before `changed_to` to that one.
    Version changed_to;
    double loss = std::numeric_limits<double>::quiet_NaN();  ///< as its last step here has found it
  };
  /// The entries of own users and one step's items, for sgd.
  struct Grid {
    std::vector<BlockId> blocks;
    CompressedMatrix by_user;
    CompressedMatrix by_item;
    std::unique_ptr<Buffer> buffer;
  };
  /// A sweep that began when its fixed table had changed so many times.
  struct BegunSweep {
    Side fixed = Side::kUsers;
    std::uint64_t changes = 0;
    std::uint32_t epoch = 0;
    std::unique_ptr<RowSweep> sweep;
    std::vector<RowRange> taken_out;  ///< The sweep has given up these fixed rows, and needs their new values.
    bool is_current = false;
  };
  /// The last state that was sent: it goes to many peers in a row.
  struct Payload {
    std::optional<BlockId> block;
    SharedPayload state;
  };

  [[nodiscard]] static std::size_t index(Side side) noexcept { return static_cast<std::size_t>(side); }
  [[nodiscard]] static Side across(Side side) noexcept { return side == Side::kUsers ? Side::kItems : Side::kUsers; }
  [[nodiscard]] BlockStates& states(Side side) const noexcept { return *sides_[index(side)].states; }
  [[nodiscard]] BlockStates& states_of(BlockId block) const noexcept { return states(plan_.blocks[block].table); }
  [[nodiscard]] bool descends() const noexcept { return !options_.traits().solves_rows; }
  [[nodiscard]] std::size_t exact_bytes(BlockId block) const noexcept {
    return plan_.row_count(block) * state_row_floats(options_) * sizeof(float);
  }

  // asynchronous.cpp
  void begin_with(Side side, TableState state);
  [[nodiscard]] bool is_to_be_rounded(BlockId block, bool is_exact_wanted) const noexcept;
  /// Empty where the length is wrong.
  [[nodiscard]] Floats unpack(BlockId block, std::span<const std::byte> payload) const;
  /// Rounds the lent rows to what the others will decode, and keeps the bytes to send.
  void encode(BlockId block, bool is_of_step);
  /// What the step has made of the block becomes its state.
  void publish(BlockId block, const Version& version, bool is_in_backend);
  [[nodiscard]] bool install(BlockId block, std::span<const std::byte> payload);
  [[nodiscard]] SharedPayload state_to_send(BlockId block) const;
  void merge(const ReplicaEffect& effect, Floats delta);
  /// What steps are to read of the block.
  [[nodiscard]] Floats view(BlockId block, const Replicator& replicator) const;
  void read_row(BlockId home, RowIndex row, std::span<float> to) const;

  // asynchronous_steps.cpp
  void prepare_solving(const BlockStep& step, const Replicator& replicator);
  void take_out_replaced_rows(const BlockStep& step);
  void plan_gram_part(const BlockStep& step, const Replicator& replicator);
  [[nodiscard]] Floats faint_rows(BlockId block) const;
  [[nodiscard]] bool starts_positive() const;
  [[nodiscard]] std::optional<double> swept_loss(std::span<const BlockId> blocks) const;
  void prepare_descent(const BlockStep& step, const Replicator& replicator);
  [[nodiscard]] std::uint32_t epoch_of(const BlockStep& step) const noexcept {
    return step.is_last ? options_.epochs : epochs_before_ + step.clock - std::min(step.skipped, step.clock - 1);
  }
  [[nodiscard]] RowSweep& sweep_of(const BlockStep& step);
  [[nodiscard]] bool are_priors_stale(const BlockStep& step) const;
  void fit_priors(const BlockStep& step);
  void solve(const BlockStep& step);
  void solve_with_losses(const BlockStep& step, RowSweep& sweep, MovedSide moved);
  void solve_and_round(const BlockStep& step, RowSweep& sweep, const MovedSide& moved);
  void descend(const BlockStep& step);
  void descend_on_device(const BlockStep& step, const SgdStep& pass);
  [[nodiscard]] std::vector<RowRange> pieces_of(const BlockStep& step) const;
  void download(Side side, std::span<const BlockId> blocks);

  // asynchronous_owning.cpp
  [[nodiscard]] const Buffer* ratings_of(Side side);
  void own_also(std::span<const BlockId> blocks);
  Grid& grid_of(const BlockStep& step);
  void note_owners(const Replicator& replicator);
  void restore(BlockId block, const TableState& from);
  void recompute(Side side, std::span<const BlockId> blocks);

  Backend& backend_;
  std::mutex inspecting_;  ///< sgd's users may be handed over meanwhile, for which a GPU must be free
  const Dataset& data_;
  TrainOptions options_;
  const BlockPlan& plan_;
  QuantizedRows quantized_;
  RowChanges changes_{options_.rank, options_.objective, options_.nonnegative};
  std::array<TableSide, 2> sides_;
  std::vector<Block> blocks_;
  Payload payload_;
  std::unique_ptr<DeviceMemory> rounded_;  ///< in pinned host memory
  bool is_strong_ = false;                 ///< the last step
  GramParts gram_parts_{plan_, options_.rank};
  GramPart own_part_;             ///< It has no blocks unless the last step adds to it.
  std::uint32_t half_sweep_ = 0;  ///< of the last step
  KnownGram known_gram_;          ///< for the next sweep
  BegunSweep begun_;
  bool starts_warm_;
  std::vector<BlockId> loaded_;          ///< whose entries are here, ascending
  std::vector<BlockId> wanted_;          ///< whose entries the next step is to have
  std::vector<SweepClock> held_clocks_;  ///< of the blocks of the step, before it
  std::list<Grid> grids_;
  std::uint32_t epochs_before_ = 0;
};

}  // namespace concerto
