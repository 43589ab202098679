// The context that all steps of an on-disk preparation share. It holds the folder for temporary files, the threads, and
// the plan that divides memory between id tables and batches of interactions.
#pragma once

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <vector>

#include "base/team.hpp"
#include "data/spill/entry_file.hpp"
#include "data/spill/spill.hpp"

namespace concerto::spill {

/// The peak memory per id in bytes. While the ids are collected, each takes 12 bytes. Afterwards it takes 4 bytes each
/// for its sorted position, its row and a temporary copy, and 2 each for its counts in the training and held-out sets.
inline constexpr std::uint64_t kBytesOfId = 16;

/// The number of user and item ids of a file, and the peak memory of the tables that are indexed by them.
struct IdMemory {
  std::uint64_t ids = 0;
  std::uint64_t bytes = 0;
  /// Returns the cost for a worker that holds `own` of `all` ids. Every worker generates the permutation of all rows,
  /// which takes 4 bytes per row.
  [[nodiscard]] static IdMemory for_worker(std::uint64_t own, std::uint64_t all) noexcept {
    return {own, own * kBytesOfId + (all - own) * sizeof(RowIndex)};
  }
  IdMemory operator+(const IdMemory& more) const noexcept { return {ids + more.ids, bytes + more.bytes}; }
};

class Workspace {
 public:
  Workspace(std::filesystem::path folder, SpillOptions options, ThreadPool& pool);

  [[nodiscard]] SpillLocation spill_location() const { return {folder_, options_.key != nullptr}; }
  [[nodiscard]] const SharedKey& key() const noexcept { return options_.key; }
  [[nodiscard]] ThreadPool& pool() const noexcept { return *pool_; }
  [[nodiscard]] const data::Team& team() const noexcept { return team_; }
  /// `partition_team` returns the workers among which the ids of `side` are divided: the whole team for users, and a
  /// team of one for items. `replica_team` returns the workers that hold identical ids: a team of one for users, and
  /// the whole team for items.
  [[nodiscard]] data::Team partition_team(Side side) const { return side == Side::kUsers ? team_ : data::Team(); }
  [[nodiscard]] data::Team replica_team(Side side) const { return side == Side::kUsers ? data::Team() : team_; }
  /// Returns how many bytes of text a thread parses at a time.
  [[nodiscard]] std::size_t chunk_bytes() const noexcept { return chunk_bytes_; }
  /// Returns the number of interactions in a batch, according to the last call of `plan_memory`.
  [[nodiscard]] EntryIndex batch_size() const noexcept { return batch_; }

  /// Returns the number of users and items that one worker holds, according to the last call of `plan_memory`.
  [[nodiscard]] std::uint64_t ids() const noexcept { return tables_.ids; }
  /// Returns the memory budget for the string ids that are sorted together.
  [[nodiscard]] std::uint64_t label_bytes() const noexcept;

  /// Whether optional results of this size may be kept in memory.
  [[nodiscard]] bool fits_in_memory(std::uint64_t bytes) const noexcept { return bytes <= options_.memory_bytes / 4; }

  /// Chooses the batch size from the memory that remains after the id tables, whose size is `tables`. Throws
  /// `IdShortage` if that is too little for `entries` interactions. To get the same batch size, all workers must pass
  /// the largest `tables` of any worker and the total `entries` of all workers.
  void plan_memory(const IdMemory& tables, EntryIndex entries);
  /// Checks that a user with `entries` interactions fits in memory, because a user is never split across batches.
  /// Throws `MemoryShortage` on all workers if the check fails on any of them.
  void require_user_fits(EntryIndex entries) const;
  void throw_if_stopped() const;

  /// Divides `entries` interactions into batches, and calls `visit(begin, end)` for each in order.
  template <class Visit>
  void for_each_batch(EntryIndex entries, const Visit& visit) const {
    for (EntryIndex begin = 0; begin < entries; begin += batch_) {
      throw_if_stopped();
      visit(begin, std::min(entries, begin + batch_));
    }
  }

  /// The sequential step that finishes a batch, or empty if there is none. It returns false to cancel the remaining
  /// batches.
  using OrderedStep = std::function<bool()>;
  /// Processes `count` batches of at most `entries` interactions each, running as many in parallel as threads and
  /// memory allow. `work(batch, pool)` gets a private pool and returns the batch's sequential step. These steps run one
  /// at a time in batch order, and an exception from `work` is rethrown in the same order.
  void run_ordered(std::size_t count, EntryIndex entries,
                   const std::function<OrderedStep(std::size_t, ThreadPool&)>& work,
                   const char* name = "preparing the data") const;
  /// Divides `entries` interactions into batches, and processes them with `run_ordered`, calling `work(begin, end)` for
  /// each.
  void run_batches_ordered(EntryIndex entries, const std::function<OrderedStep(EntryIndex, EntryIndex)>& work,
                           const char* name = "preparing the data") const;

 private:
  [[nodiscard]] std::uint64_t bytes_in_transit() const noexcept;
  [[nodiscard]] std::uint64_t required_bytes(const IdMemory& tables, EntryIndex batch) const noexcept;

  std::filesystem::path folder_;
  SpillOptions options_;
  ThreadPool* pool_;
  data::Team team_;
  /// The largest thread pool size of any worker. Memory is planned for this many threads, and for the smallest memory
  /// limit of any worker.
  unsigned threads_;
  std::size_t chunk_bytes_;
  IdMemory tables_;
  EntryIndex batch_ = 1;
  EntryIndex most_entries_ = 1;  ///< The number of interactions that fit in memory across all concurrent batches.
};

/// Replaces each number of a column from `begin` to `end` with `change(number)`.
template <class Change>
void transform_column(Column<std::uint32_t>& column, EntryIndex begin, EntryIndex end, const Workspace& space,
                      const Change& change) {
  space.run_batches_ordered(end - begin, [&](EntryIndex first, EntryIndex last) {
    std::vector<std::uint32_t> numbers = column.read(begin + first, begin + last);
    for (std::uint32_t& number : numbers) number = change(number);
    column.write(begin + first, numbers);
    return Workspace::OrderedStep();
  });
}

}  // namespace concerto::spill
