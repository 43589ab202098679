// The context that all steps of the builder share: the threads, the team, and the plan that divides memory between id
// tables and batches of interactions.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <limits>
#include <stop_token>
#include <string>
#include <utility>

#include "concerto/base/error.hpp"
#include "concerto/base/ids.hpp"
#include "concerto/base/log.hpp"

#include "base/team.hpp"
#include "base/thread_pool.hpp"

namespace concerto::builder {

/// The peak memory per id in bytes. While the ids are collected, each takes 12 bytes. Afterwards it takes 4 bytes each
/// for its sorted position, its row and a temporary copy, and 2 each for its counts in the training and held-out sets.
inline constexpr std::uint64_t kBytesOfId = 16;
/// The most memory that a worker takes for other workers' rows while the rows are shuffled.
inline constexpr std::uint64_t kBytesOfShuffling = std::uint64_t{16} << 20U;

/// The number of user and item ids of a file, and the peak memory of the tables that are indexed by them.
struct IdMemory {
  std::uint64_t ids = 0;
  std::uint64_t bytes = 0;
  std::uint64_t label_bytes = 0;  ///< The further memory for string ids as long as they are not spilled.
  /// Returns the cost for a worker that holds `own` of `all` ids.
  [[nodiscard]] static IdMemory for_worker(std::uint64_t own, std::uint64_t all) noexcept {
    return {own, own * kBytesOfId + std::min((all - own) * sizeof(RowIndex), kBytesOfShuffling)};
  }
  IdMemory operator+(const IdMemory& more) const noexcept {
    return {ids + more.ids, bytes + more.bytes, label_bytes + more.label_bytes};
  }
};

/// The memory that the builder may use, and where it keeps what exceeds that.
struct Budget {
  static constexpr std::uint64_t kUnlimited = std::numeric_limits<std::uint64_t>::max();

  std::uint64_t memory_bytes = kUnlimited;  ///< The limit, in addition to what the process already uses.
  bool spills_at_once = false;              ///< Whether to use the disk even before the limit is reached.
  std::filesystem::path folder{};           ///< The folder for temporary files.
  bool is_encrypted = false;                ///< Whether the temporary files are encrypted.
  std::stop_token stop{};                   ///< Checked for each batch. A stop request causes Error{kCancelled}.
  Log log{};                                ///< Receives one line if the limit is reached.
  /// The interactions per spilled batch, as far as memory allows, or 0 to choose automatically. It does not affect the
  /// results.
  EntryIndex batch_entries = 0;
};

/// Thrown if data that cannot be spilled exceeds the budget. The message names that data, for example "about 5000 users
/// and items".
class MemoryShortage : public Error {
 public:
  MemoryShortage(std::string what, std::uint64_t needed_bytes, std::uint64_t ids = 0)
      : Error(ErrorCode::kOutOfMemory, std::move(what), "memory"), needed_bytes_(needed_bytes), ids_(ids) {}
  /// Returns the value of `Budget::memory_bytes` that the failed step needs. Later steps may need more.
  [[nodiscard]] std::uint64_t needed_bytes() const noexcept { return needed_bytes_; }
  /// Returns the number of users and items if they are what does not fit, and otherwise 0.
  [[nodiscard]] std::uint64_t ids() const noexcept { return ids_; }

 private:
  std::uint64_t needed_bytes_;
  std::uint64_t ids_;
};

class Workspace {
 public:
  /// All workers of `team` must call this together. `pool` must outlive this object, and this object its columns.
  explicit Workspace(ThreadPool& pool, Budget budget = {}, data::Team team = {});

  [[nodiscard]] const Budget& budget() const noexcept { return budget_; }
  [[nodiscard]] bool is_limited() const noexcept { return budget_.memory_bytes != Budget::kUnlimited; }
  /// Whether the budget has been reached. Until then, columns live in memory, and all interactions are one batch.
  [[nodiscard]] bool is_spilling() const noexcept { return is_spilling_; }
  /// Starts spilling unless `entries` interactions can be built in memory beside `bytes` other bytes.
  void make_room(EntryIndex entries, std::uint64_t bytes) const;
  /// Starts spilling on all workers unless each has room for its `entries` interactions beside the tables of the last
  /// call of `plan_memory`. All workers must call this together.
  void make_room_together(EntryIndex entries) const;

  [[nodiscard]] ThreadPool& pool() const noexcept { return *pool_; }
  [[nodiscard]] const data::Team& team() const noexcept { return team_; }
  /// Returns how many bytes of text a thread parses at a time.
  [[nodiscard]] std::size_t chunk_bytes() const noexcept { return chunk_bytes_; }
  /// Returns the number of interactions in a batch, according to the last call of `plan_memory`.
  [[nodiscard]] EntryIndex batch_size() const noexcept { return is_spilling_ ? batch_ : kWholeBatch; }
  /// Returns the number of interactions that a worker sends at a time.
  [[nodiscard]] EntryIndex message_size() const noexcept { return batch_; }

  /// Returns the number of users and items that one worker holds, according to the last call of `plan_memory`.
  [[nodiscard]] std::uint64_t ids() const noexcept { return tables_.ids; }
  /// Returns the memory budget for the string ids that are sorted together.
  [[nodiscard]] std::uint64_t label_bytes() const noexcept;

  /// Whether optional results of this size may be kept in memory.
  [[nodiscard]] bool fits_in_memory(std::uint64_t bytes) const noexcept { return bytes <= budget_.memory_bytes / 4; }

  /// Decides whether `entries` interactions of this worker fit in memory beside the id tables, whose size is `tables`.
  /// If they do not on some worker, all start spilling, and choose the batch size from the memory that remains. Throws
  /// `MemoryShortage` if that is too little. All workers must call this together, with the largest `tables` of any.
  void plan_memory(const IdMemory& tables, EntryIndex entries);
  /// Checks that a user with `entries` interactions fits in memory, because a user is never split across batches.
  /// Throws `MemoryShortage` on all workers if the check fails on any of them.
  void require_user_fits(EntryIndex entries) const;
  void throw_if_stopped() const;

  /// Divides `entries` interactions into batches, and calls `visit(begin, end)` for each in order.
  template <class Visit>
  void for_each_batch(EntryIndex entries, const Visit& visit) const {
    for (EntryIndex begin = 0; begin < entries; begin += batch_size()) {
      throw_if_stopped();
      visit(begin, std::min(entries, begin + batch_size()));
    }
  }

  /// The sequential step that finishes a batch, or empty if there is none. It returns false to cancel the remaining
  /// batches.
  using OrderedStep = std::function<bool()>;
  /// Processes `count` batches of at most `entries` interactions each, running as many in parallel as threads and
  /// memory allow. `work(batch, pool)` gets a private pool, or the whole one for a sole batch, and returns the batch's
  /// sequential step. These steps run one at a time in batch order, and an exception from `work` is rethrown in the
  /// same order.
  void run_ordered(std::size_t count, EntryIndex entries,
                   const std::function<OrderedStep(std::size_t, ThreadPool&)>& work,
                   const char* name = "preparing the data") const;
  /// Divides `entries` interactions into batches, and processes them with `run_ordered`, calling `work(begin, end,
  /// pool)` for each.
  void run_batches_ordered(EntryIndex entries,
                           const std::function<OrderedStep(EntryIndex, EntryIndex, ThreadPool&)>& work,
                           const char* name = "preparing the data") const;

 private:
  static constexpr EntryIndex kWholeBatch = EntryIndex{1} << 48U;

  void start_spilling() const;
  [[nodiscard]] std::uint64_t bytes_in_transit() const noexcept;
  [[nodiscard]] std::uint64_t required_bytes(const IdMemory& tables, EntryIndex batch) const noexcept;

  Budget budget_;
  ThreadPool* pool_;
  data::Team team_;
  /// The largest thread pool size of any worker. Memory is planned for this many threads, and for the smallest memory
  /// limit of any worker.
  unsigned threads_;
  std::size_t chunk_bytes_;
  IdMemory tables_;
  mutable std::atomic<bool> is_spilling_;  ///< Any step may find that the budget is reached.
  static constexpr EntryIndex kLeastBatch = EntryIndex{1} << 15U;
  EntryIndex batch_ = kLeastBatch;
  EntryIndex most_entries_ = 1;  ///< The number of interactions that fit in memory across all concurrent batches.
};

}  // namespace concerto::builder
