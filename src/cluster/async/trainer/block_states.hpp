// Stores the states of a worker's blocks directly in the two factor matrices that steps work on, so that there is only
// one copy of each. If the backend keeps the matrices elsewhere, there is also a host copy.
//
// A state is kept "apart", in a separate buffer, in two cases: while its rows are "lent" to a step that changes them,
// and if it arrived while the matrix was "frozen" for a reader. A block has at most one such state, and a newer one
// replaces it.
//
// With a GPU, the state of a user block may instead be "packed". It then stays in its wire format, the GPU expands it,
// and the host's rows are filled only by `decode`.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <span>
#include <vector>

#include "cluster/async/trainer/asynchronous.hpp"
#include "compute/quantized_rows.hpp"
#include "train/row_store.hpp"

namespace concerto {

/// Returns the number of floats per row of a state: the factors, the bias if biases are used, and the adaptive learning
/// rate with SGD.
[[nodiscard]] constexpr std::size_t state_row_floats(const TrainOptions& options) noexcept {
  return packed_floats({0, options.rank, options.objective.biases}, options.traits().has_row_rates);
}

/// The block states of one factor matrix. Thread-safe, except for `release`, `store` and the methods that use the
/// backend, which serves only one thread at a time. These are `upload`, `finish_upload` and `commit_lent_from_device`.
class BlockStates {
 public:
  using Floats = std::vector<float>;
  using Bytes = std::vector<std::byte, UninitializedAllocator<std::byte>>;
  /// Immutable, so that the send queues of all peers can share the bytes. May be null.
  using SharedBytes = std::shared_ptr<const Bytes>;

  /// The matrix has no rows until `assign` is called. The backend and the plan must outlive this object.
  BlockStates(Backend& backend, const BlockPlan& plan, Side side, RowIndex rows, const TrainOptions& options);

  /// Sets the whole matrix. Call this before any step. If `state` has no learning rates, the current ones are kept.
  void assign(TableState state);
  /// Moves the matrix out, and leaves this object empty. Call `apply_pending_states` first.
  [[nodiscard]] TableState release();

  [[nodiscard]] Floats read(BlockId block) const;
  /// Copies one row, which must belong to the block. Includes its learning rate if `to` has room for it.
  void read_row(BlockId block, RowIndex row, std::span<float> to) const;
  void write(BlockId block, Floats state);
  /// Sets a block's state from exact floats or from the format of `QuantizedRows`. `is_in_backend` means that the state
  /// is the result that a step has left in the lent rows on a GPU.
  void write_packed(BlockId block, std::span<const std::byte> state, bool is_in_backend);
  /// Lets `decode` modify the block's state. The callback gets equal numbers of encoded and stored rows. Works in place
  /// in the matrix if possible.
  void decode_into(BlockId block, std::span<const std::byte> encoded,
                   const std::function<void(std::span<const std::byte>, std::span<float>)>& decode);
  /// Returns the packed state, or null if the state is not packed.
  [[nodiscard]] SharedBytes read_packed(BlockId block) const;
  /// Decodes into host memory those of `blocks` that are stored in wire format (packed), unless a step is changing
  /// their rows.
  void decode(std::span<const BlockId> blocks);

  /// Lends the block's rows to a step, which may change them. The rows hold the state, or the result of earlier steps
  /// if they are still lent and the state has not changed since.
  void lend(BlockId block);
  /// Lends the block's rows to a step, and fills them with `view`.
  void lend(BlockId block, const Floats& view);
  /// Overwrites the rows of a block that `lend` has handed to a step.
  void overwrite_lent_rows(BlockId block, const Floats& rows);
  /// Returns the host's copy of the rows of a block that `lend` has handed to a step.
  [[nodiscard]] Floats lent_rows(BlockId block) const;
  /// Makes the rows that a step has changed since `lend` the block's state, and ends the loan.
  void commit_lent(BlockId block);
  /// Makes the rows that a step has changed on the GPU the block's state, stored in wire format, and ends the loan that
  /// `lend` began.
  void commit_lent_from_device(BlockId block);
  /// Ends the loan that `lend` began, and discards the step's changes to the rows.
  void discard_lent(BlockId block);
  [[nodiscard]] std::vector<BlockId> lent_blocks() const;

  /// Freezes or unfreezes the matrix, and returns the previous setting. States that arrive while it is frozen are
  /// buffered.
  bool set_frozen(bool is_frozen);
  /// Copies all separately buffered states into the matrix, except for blocks that are lent to a step. The matrix must
  /// not be read meanwhile.
  void apply_pending_states();
  /// Returns the blocks whose rows `apply_pending_states` would change.
  [[nodiscard]] std::vector<BlockId> pending_blocks() const;
  /// Uploads those of the blocks whose rows are out of date in the backend.
  void upload(std::span<const BlockId> blocks);
  /// These two split `upload`, so that the compute thread does the copying. `plan_upload` chooses the states.
  /// `finish_upload` holds the lock while it reads rows of the matrix, because they may be neither frozen nor lent to a
  /// step.
  void plan_upload(std::span<const BlockId> blocks);
  void finish_upload();
  /// Records that a step has changed the rows of these blocks on a GPU without a call of `lend`.
  void note_overwritten(std::span<const BlockId> blocks);

  [[nodiscard]] std::span<const BlockId> blocks() const noexcept { return ids_; }
  [[nodiscard]] RowStore& store() noexcept { return store_; }
  /// Returns a counter that increases whenever rows may have changed.
  [[nodiscard]] std::uint64_t change_count() const;

 private:
  struct Block {
    Floats apart;  ///< The state while it is buffered outside the matrix. Empty if it is in the matrix or in `packed`.
    SharedBytes packed;
    bool is_decoded = false;  ///< True if the host's rows equal `packed`.
    bool is_pending = false;  ///< True if `packed` takes effect only at the next `apply_pending_states`.
    bool is_lent = false;
    bool is_superseded = false;  ///< True if a new state has arrived since the block was lent.
    bool needs_upload = true;
  };
  [[nodiscard]] Floats gather(BlockId block) const;
  void scatter(BlockId block, const Floats& from);
  void fill_rows(BlockId block, const Floats& from);
  [[nodiscard]] bool is_full_precision(BlockId block, std::span<const std::byte> packed) const {
    return packed.size() == plan_.row_count(block) * row_floats_ * sizeof(float);
  }
  [[nodiscard]] std::vector<RowRun> row_runs(BlockId block) const;
  void store_packed(BlockId block, SharedBytes state, bool is_in_backend);
  [[nodiscard]] Floats expand(BlockId block, std::span<const std::byte> packed) const;
  void expand_rows(std::span<const std::byte> packed, std::span<float> rows) const;
  void decode_locked(BlockId block);
  void apply_pending_packed(Block& mine);
  void upload_packed(const std::map<BlockId, SharedBytes>& blocks);

  const BlockPlan& plan_;
  Side side_;
  Device* device_;
  QuantizedRows quantized_;
  RowStore store_;
  std::size_t row_floats_;
  std::vector<BlockId> ids_;

  mutable std::mutex mutex_;
  std::vector<Block> blocks_;  ///< Indexed by block id.
  bool is_frozen_ = false;
  std::map<BlockId, SharedBytes> planned_;  ///< The planned uploads. Null means uploading the host's rows.
  std::uint64_t changes_ = 0;
};

}  // namespace concerto
