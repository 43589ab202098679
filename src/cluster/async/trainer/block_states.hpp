// Where the states of a rank's blocks lie: in the two tables that steps work on, so that there is one copy of each. A
// backend that has its tables elsewhere gets a host copy beside them.
//
// A state is kept *apart* while its rows are *lent* to a step, which changes them, or because it came while its table
// was *frozen* for a reader. There is at most one such state a block: a newer one takes its place.
//
// With a GPU, the state of a block of users may instead be *packed*: it stays in the buffer in which it travels,
// the GPU expands it, and the host's rows are filled only by decode().
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <span>
#include <vector>

#include "concerto/train/asynchronous.hpp"

#include "compute/quantized_rows.hpp"
#include "train/row_store.hpp"

namespace concerto {

/// Floats of a row in a state: factors, the bias if there are any, the adaptive rate with sgd.
[[nodiscard]] constexpr std::size_t state_row_floats(const TrainOptions& options) noexcept {
  return packed_floats({0, options.rank, options.objective.biases}, options.traits().has_row_rates);
}

/// Of one table. From any thread; upload() uses the backend, which serves one at a time.
class BlockStates {
 public:
  using Floats = std::vector<float>;
  using Bytes = std::vector<std::byte, UninitializedAllocator<std::byte>>;
  /// Never changed, so that the queues of all peers can share it. Null stands for none.
  using SharedBytes = std::shared_ptr<const Bytes>;

  /// Without rows until assign(). Backend and plan outlive this.
  BlockStates(Backend& backend, const BlockPlan& plan, Side side, RowIndex rows, const TrainOptions& options);

  /// Before any step. Rates that are not given stay as they are.
  void assign(TableState state);
  /// The table, after settle(). Nothing is left here.
  [[nodiscard]] TableState release();

  [[nodiscard]] Floats read(BlockId block) const;
  /// A row of the block's pieces, with its rate if `to` has room for it.
  void read_row(BlockId block, RowIndex row, std::span<float> to) const;
  void write(BlockId block, Floats state);
  /// A state as exact floats, or in the form of QuantizedRows. `is_in_backend`: it is what a step has left in the lent
  /// rows of a GPU.
  void write_packed(BlockId block, std::span<const std::byte> state, bool is_in_backend);
  /// Lets `decode` change the state, given equal numbers of encoded and stored rows. It works in the table if it can.
  void decode_into(BlockId block, std::span<const std::byte> encoded,
                   const std::function<void(std::span<const std::byte>, std::span<float>)>& decode);
  /// Null unless the state is packed.
  [[nodiscard]] SharedBytes read_packed(BlockId block) const;
  /// Fills the host's rows of those of the blocks that are packed and not lent.
  void decode(std::span<const BlockId> blocks);

  /// The block's rows are the state, or what earlier steps have made of that same state, and may be changed.
  void lend(BlockId block);
  /// Likewise, but the rows are `view`.
  void lend(BlockId block, const Floats& view);
  /// Overwrites the rows that are lent.
  void change_lent(BlockId block, const Floats& rows);
  /// What the host has in the rows that are lent.
  [[nodiscard]] Floats lent_rows(BlockId block) const;
  /// They become the state.
  void accept(BlockId block);
  /// The same for the rows in a GPU, which become a packed state.
  void accept_from_device(BlockId block);
  /// They count for nothing.
  void take_back(BlockId block);
  [[nodiscard]] std::vector<BlockId> lent() const;

  /// Returns whether it was.
  bool set_frozen(bool is_frozen);
  /// Puts all states that are apart into their rows, but for those that are lent. While nobody reads the table.
  void settle();
  /// Returns the blocks whose rows settle() would change.
  [[nodiscard]] std::vector<BlockId> unsettled() const;
  /// The backend gets what it lacks of these blocks' rows.
  void upload(std::span<const BlockId> blocks);
  /// The same in two parts, so that the thread of the step does the copying. The first part chooses the states. The
  /// second holds the lock while it reads rows of the table, because they may be neither frozen nor lent.
  void plan_upload(std::span<const BlockId> blocks);
  void finish_upload();
  /// A step has changed the rows of these blocks in a GPU, without lending them.
  void note_overwritten(std::span<const BlockId> blocks);

  [[nodiscard]] std::span<const BlockId> blocks() const noexcept { return ids_; }
  [[nodiscard]] RowStore& store() noexcept { return store_; }
  /// Rises whenever rows may have changed.
  [[nodiscard]] std::uint64_t changes() const;

 private:
  struct Block {
    Floats apart;  ///< empty: the state is in its rows, or packed
    SharedBytes packed;
    bool is_decoded = false;  ///< the host's rows equal `packed`
    bool is_pending = false;  ///< `packed` waits for settle(), as a state that is apart does
    bool is_lent = false;
    bool is_superseded = false;  ///< another state has come since it was lent
    bool needs_upload = true;
  };
  [[nodiscard]] Floats gather(BlockId block) const;
  void scatter(BlockId block, const Floats& from);
  void fill_rows(BlockId block, const Floats& from);
  [[nodiscard]] bool is_exact(BlockId block, std::span<const std::byte> packed) const {
    return packed.size() == plan_.row_count(block) * row_floats_ * sizeof(float);
  }
  [[nodiscard]] std::vector<RowRun> runs_of(BlockId block) const;
  void keep_packed(BlockId block, SharedBytes state, bool is_in_backend);
  [[nodiscard]] Floats expand(BlockId block, std::span<const std::byte> packed) const;
  void expand_rows(std::span<const std::byte> packed, std::span<float> rows) const;
  void decode_locked(BlockId block);
  void settle_packed(Block& mine);
  void upload_packed(const std::map<BlockId, SharedBytes>& blocks);

  const BlockPlan& plan_;
  Side side_;
  Device* device_;
  QuantizedRows quantized_;
  RowStore store_;
  std::size_t row_floats_;
  std::vector<BlockId> ids_;

  mutable std::mutex mutex_;
  std::vector<Block> blocks_;  ///< by id
  bool is_frozen_ = false;
  std::map<BlockId, SharedBytes> planned_;  ///< Null stands for the rows of the host.
  std::uint64_t changes_ = 0;
};

}  // namespace concerto
