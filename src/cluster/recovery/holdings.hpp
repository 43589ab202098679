// Block versions that a worker keeps in host memory in addition to its factor matrices. During training, these are the
// versions needed to survive the loss of a worker. During a recovery, they are all versions that the worker has
// (recovery.hpp).
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/model/factors.hpp"

#include "cluster/recovery/recovery.hpp"
#include "cluster/relaxed/piece.hpp"
#include "train/shards.hpp"
#include "train/trainer.hpp"

namespace concerto {

/// Some blocks, stored one after another in the format in which they are sent. Each row consists of its factors,
/// followed by its bias and its learning rate state if it has them.
struct BlockParcel {
  std::vector<EpochBlock> blocks;
  std::shared_ptr<std::vector<float>> values;

  [[nodiscard]] std::span<std::byte> bytes() const noexcept { return std::as_writable_bytes(std::span(*values)); }
};

/// Returns the blocks of one owner, or of all if it is kNoRank.
[[nodiscard]] std::vector<EpochBlock> blocks_of_owner(const ShardPlan& plan, Side side, Rank owner,
                                                      std::uint32_t epoch);

/// A store of block versions. Not thread-safe. Stored data never changes, so a parcel may be sent while the store is in
/// use.
class Holdings {
 public:
  /// Creates an empty store. Only the block boundaries of `plan` are used.
  Holdings(const ShardPlan& plan, const TrainOptions& options);

  /// Returns the stored blocks in sorted order.
  [[nodiscard]] std::vector<EpochBlock> blocks() const;
  [[nodiscard]] bool has(const EpochBlock& block) const { return held_.contains(block); }
  [[nodiscard]] std::size_t bytes_of(const EpochBlock& block) const { return floats_of(block) * sizeof(float); }

  /// Stores a copy of `blocks` from `table`, and returns the copy. `rates` covers all rows of the matrix. If it is
  /// empty, every rate is 1.
  BlockParcel save(std::vector<EpochBlock> blocks, const FactorTable& table, std::span<const float> rates);
  /// Copies a stored block into its rows of `table`, and into `rates` unless that is empty.
  void load(const EpochBlock& block, FactorTable& table, std::span<float> rates) const;
  /// Returns the factors and biases of a stored block.
  [[nodiscard]] FactorTable copy_of(const EpochBlock& block) const;
  /// If `block` is stored, lets it also stand for its version of `epoch`.
  void relabel(const EpochBlock& block, std::uint32_t epoch);
  /// Lets the newest version of each block stand for that of `epoch`, unless that is stored.
  void relabel_newest(std::uint32_t epoch);

  /// Returns a copy of `blocks`, which must all be stored.
  [[nodiscard]] BlockParcel pack(std::vector<EpochBlock> blocks);
  /// Returns a buffer in which to receive `blocks`. Call `put` to store it once all data has arrived.
  [[nodiscard]] BlockParcel room_for(std::vector<EpochBlock> blocks);
  void put(const BlockParcel& parcel);
  /// Stores `blocks` without copying them. In `message`, they follow `head` bytes, padded to whole floats.
  void adopt(std::span<const EpochBlock> blocks, const Payload& message, std::size_t head);
  /// Appends the rows that `blocks` have in `table` to `message`, and adopts the result, which it returns.
  Payload save_behind(std::vector<std::byte> message, std::span<const EpochBlock> blocks, const FactorTable& table,
                      std::span<const float> rates);

  /// Removes the blocks for which `is_dropped` returns true. The memory of a parcel is freed once none of its blocks is
  /// stored and no `BlockParcel` refers to it.
  void drop(const std::function<bool(const EpochBlock&)>& is_dropped);
  void drop_block(const EpochBlock& block) { held_.erase(block); }
  /// Removes the blocks for which `is_dropped` returns true, but keeps their memory until the next call, to reuse it
  /// for parcels of the same size. Faulting in fresh pages costs more than the copy itself.
  void recycle(const std::function<bool(const EpochBlock&)>& is_dropped);

 private:
  struct Slice {
    const float* first = nullptr;
    /// One of these two owns the values.
    std::shared_ptr<std::vector<float>> values{};
    Payload message{};
  };
  [[nodiscard]] RowRange rows_of(const EpochBlock& block) const;
  [[nodiscard]] std::size_t floats_of(const EpochBlock& block) const;
  [[nodiscard]] std::size_t floats_of(std::span<const EpochBlock> blocks) const;
  void copy_blocks(std::span<const EpochBlock> blocks, const FactorTable& table, std::span<const float> rates,
                   float* to) const;
  /// Stores `blocks`, which lie one after another from `slice` on.
  void hold(std::span<const EpochBlock> blocks, Slice slice);

  std::vector<RowRange> user_blocks_;
  std::vector<RowRange> item_blocks_;
  std::size_t rank_;
  bool has_biases_;
  bool has_rates_;
  std::map<EpochBlock, Slice> held_;
  std::vector<std::shared_ptr<std::vector<float>>> unused_;
};

}  // namespace concerto
