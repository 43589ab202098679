// The bytes of one rank of an asynchronous training (asynchronous.hpp): what its node's steps and effects do, over
// a backend that holds both tables and the entries of the rank's own rows.
//
// For each block there is its *state*, as the replicator's version says, and deltas on top of it, sealed and open;
// steps read their sum. States lie in the tables that steps work on, of which a GPU has a copy. A state is kept apart
// only while a step is changing its rows, or if it came for a table that is being read: until the next step.
//
//   als, subspace: a step solves blocks that this rank owns against the other table. The result becomes the state.
//   sgd: a step is a pass over the entries that own users have of the items' blocks. What it has changed of the items
//   is the delta, adaptive rates included: they are sums of squares, so that those of many writers add up like factors.
//   An owner merges a delta whole if it was computed without at most one other's, else one over the number of those.
//
// prepare() and perform() are for the node's thread, load(), run(), recover() and inspect() for any one other; nothing
// runs between run()'s end and the effects of its results.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <limits>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "cluster/async/protocol/asynchronous.hpp"
#include "compute/backend.hpp"
#include "data/dataset.hpp"
#include "train/state.hpp"
#include "train/trainer.hpp"

namespace concerto {

/// How factors travel. What a step under strong has made is exact, except with kInt8Changes.
enum class Precision : std::uint8_t {
  kFp32,
  kInt16,  ///< rounded when they are published (compute/quantized_rows.hpp); not with sgd, which adds up what travels
  kInt16AfterStart,  ///< likewise, but the initial values are exact: for a run that begins under strong
  kInt8Changes,      ///< A worker that has the previous version gets the change, and any other gets exact rows.
};

/// The rows of a table with most entries, to be taken out of their *home* blocks into blocks of their own.
struct HotRows {
  double share = 0.0;         ///< of the table's rows; 0: none
  std::uint32_t max_lag = 0;  ///< in sweeps
};

/// How a run's tables are cut for replication; the same on all ranks.
struct BlockPlan {
  /// By block: items' first, then users'. They cover each table in order, as it is stored: a hot row is in its home
  /// block's range, and hot blocks, the first of their table, have an empty one.
  std::vector<RowRange> rows;
  std::vector<ReplicatedBlock> blocks;
  std::vector<PlacedBlock> placed;
  std::vector<std::uint64_t> weights;  ///< predicted work, at least 1
  std::uint32_t blocks_per_step = 1;
  Precision precision = Precision::kFp32;
  std::vector<std::vector<RowRange>> scattered{};  ///< by block, where there are hot rows: see pieces()
  /// A block that is longer in fp32 is rounded also under strong.
  std::size_t most_payload_bytes = std::numeric_limits<std::size_t>::max();

  /// The rows that the block's state consists of, ascending; at least one.
  [[nodiscard]] std::span<const RowRange> pieces(BlockId block) const noexcept {
    return scattered.empty() ? std::span(rows).subspan(block, 1) : std::span(scattered[block]);
  }
  [[nodiscard]] RowIndex row_count(BlockId block) const noexcept;
  /// `lengths`: of the block's table.
  [[nodiscard]] EntryIndex entries(BlockId block, const RowLengths& lengths) const noexcept;
  [[nodiscard]] bool has_row(BlockId block, RowIndex row) const noexcept;
  /// Whose pieces have the row. O(blocks).
  [[nodiscard]] BlockId block_of(Side side, RowIndex row) const noexcept;
  /// The pieces of those of `chosen` that are of that table, ascending, neighbours joined.
  [[nodiscard]] std::vector<RowRange> rows_of(std::span<const BlockId> chosen, Side side) const;
};

/// Blocks of equal predicted work, as many that each of `ranks` has about `steps` steps of them in a
/// half-sweep. `hot`: by Side; it has no effect on the users of sgd, which only their owner reads.
[[nodiscard]] BlockPlan plan_blocks(const RowLengths& by_user, const RowLengths& by_item, const TrainOptions& options,
                                    Rank ranks, Precision precision, std::uint32_t steps = 16,
                                    const std::array<HotRows, 2>& hot = {});

/// What a new version did to a block, in the Frobenius norm over factors and biases.
struct BlockMove {
  double distance = 0.0;  ///< from the state before
  double norm = 0.0;      ///< of the new state
};

/// What a rank has between two steps; arrays are by Side.
struct InspectedTables {
  Backend& backend;
  std::array<const Buffer*, 2> tables{};
  std::array<const FactorTable*, 2> host{};       ///< the same rows in host memory
  std::array<std::span<const float>, 2> rates{};  ///< adaptive rates, with sgd
  /// Entries of at least the blocks that were asked for; other rows may be empty. With sgd there are none by item.
  std::array<CompressedRows, 2> entries{};
  std::array<const Buffer*, 2> ratings{};  ///< the same in the backend
  /// Returns what side features add to the penalty of these rows.
  std::function<double(Side, const std::vector<RowRange>&)> penalty_of_priors{};
  /// The loss of the blocks that were asked for, if their last steps have found it (SolveStep::losses).
  std::optional<double> swept_loss{};
};

/// Which states of the table that the last step read are inspected.
enum class Freshness : std::uint8_t { kAsLastRead, kNewest };

/// Of the blocks of a step that is_recovery.
struct Recovery {
  std::vector<SweepClock> clocks;  ///< of which sweep each now is
  std::uint32_t restored = 0;      ///< how many are the snapshot's
};

/// Bytes that stay valid and unchanged while `owner` is held.
struct SharedPayload {
  std::span<const std::byte> bytes;
  std::shared_ptr<const void> owner;
};

class AsynchronousTrainer {
 public:
  /// `objective` in the options has the mean filled in. `data` outlives the trainer.
  /// With `own_users`, the user matrix is partial. It begins with these rows, and grows by the blocks that arrive.
  AsynchronousTrainer(Backend& backend, const Dataset& data, const TrainOptions& options,
                      const std::optional<WarmStart>& warm_start, const BlockPlan& plan,
                      const std::optional<std::vector<RowRange>>& own_users = std::nullopt);
  ~AsynchronousTrainer();

  /// Before all else: blocks begin as in `state`, and sweep 1 is the epoch after its last.
  void resume(TrainingState state);
  /// Likewise, for a rank that gets its blocks from others.
  void resume_after(std::uint32_t epochs) noexcept;

  /// The entries of these blocks, and no others, are kept from here on: those that this rank owns. Reads those that
  /// are missing. Error{kCorrupt} where they are damaged.
  void own(std::span<const BlockId> blocks);

  /// What has changed since the last step becomes what the next one reads. `level`: that the step is under.
  void prepare(const BlockStep& step, const Replicator& replicator, Level level = Level::kBounded);
  /// Between prepare() and run(), where blocks may have changed hands: reads the entries that are missing, as own().
  void load(const BlockStep& step);
  void run(const BlockStep& step);
  /// After run(), returns this worker's part of a Gram matrix if the step has completed one, and otherwise no bytes.
  /// Give it to every worker, this one included, ahead of the step's blocks. It only saves work, so it may be lost.
  [[nodiscard]] std::vector<std::byte> gram_part(const BlockStep& step) const;
  /// Returns false if the bytes are not such a part.
  [[nodiscard]] bool take_gram_part(Rank from, std::span<const std::byte> part);
  /// In place of load() and run(), for a step that is_recovery: takes the blocks from `snapshot` unless that is null or
  /// older than what is held, else solves them against the other table. Items of sgd then stay as they were drawn.
  [[nodiscard]] Recovery recover(const BlockStep& step, const TrainingState* snapshot);
  /// After a step's effects and before the next prepare(): lets `look` read the tables, which stand still meanwhile;
  /// perform() may go on. Entries of `blocks` are read if they are missing. With sgd items are without own deltas.
  /// Unless `reads_host_users` is set, the users of a GPU are current only in its own memory.
  void inspect(std::span<const BlockId> blocks, Freshness freshness, bool reads_host_users,
               const std::function<void(const InspectedTables&)>& look);
  /// Any effect but kSend and those that only report. `payload`: of the message that is being received. False: it has
  /// the wrong length.
  [[nodiscard]] bool perform(const ReplicaEffect& effect, std::span<const std::byte> payload);
  /// What goes with a put, state or delta as it is now. Valid until the next call of this rank's.
  [[nodiscard]] std::span<const std::byte> payload(const ReplicaMessage& message);
  /// The same for a queue. The messages that carry one state to several peers share its bytes.
  /// If the receiver has acknowledged the version `held`, a change to it may be sent instead.
  [[nodiscard]] SharedPayload shared_payload(const ReplicaMessage& message, const Version& held = {});
  [[nodiscard]] std::uint64_t digest(BlockId block) const;
  /// Of the last kReplace or merge of a block that all read.
  [[nodiscard]] BlockMove last_move(BlockId block) const noexcept;
  /// A row of the table as the state of its block has it, also while a step runs: factors, then the bias where there
  /// are biases. `to` has row_values(). `block` may be a hot row's home.
  void copy_row(BlockId block, RowIndex row, std::span<float> to) const;
  [[nodiscard]] std::size_t row_values() const noexcept;

  /// A block's state, rows without padding: factors, bias if there are any, adaptive rate with sgd.
  [[nodiscard]] std::vector<float> copy_state(BlockId block) const;
  /// Likewise of the block's range in BlockPlan::rows, with the hot rows in it as they are held here.
  [[nodiscard]] std::vector<float> stored_rows(BlockId block) const;
  /// A copy of the states, while no step runs, valid until the next. With sgd users that nobody gave to this rank are
  /// as at the start.
  [[nodiscard]] const FactorTable& table(Side side);
  /// Gives the states away, with the adaptive rates of sgd, and frees all entries. What was not published is dropped.
  /// Only the other side may be asked for afterwards.
  [[nodiscard]] TableState release(Side side);

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace concerto
