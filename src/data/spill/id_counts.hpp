// Finds and counts the distinct ids in a column on disk, using only a few bytes of memory per id.
#pragma once

#include <cstdint>
#include <unordered_map>
#include <vector>

#include "data/build/id_ranks.hpp"
#include "data/spill/entry_file.hpp"
#include "data/spill/workspace.hpp"

namespace concerto::spill {

/// A counter for each key. Most counts are small, so an array holds only the low 16 bits, and a hash map holds the
/// rest.
class KeyCounts {
 public:
  explicit KeyCounts(RowIndex keys = 0) : low_(keys) {}

  void add(RowIndex key, EntryIndex count = 1) {
    const EntryIndex sum = low_[key] + count;
    low_[key] = static_cast<std::uint16_t>(sum);
    if (sum != low_[key]) rest_[key] += sum - low_[key];
  }
  [[nodiscard]] EntryIndex operator[](RowIndex key) const {
    const auto rest = rest_.find(key);
    return low_[key] + (rest == rest_.end() ? 0 : rest->second);
  }
  /// Counts the first `entries` ids of `column`. The key of an id is the rank of `id - first`, which `ranks` must
  /// contain.
  void count(const Column<std::uint32_t>& column, EntryIndex entries, const IdRanks& ranks, std::uint32_t first,
             const Workspace& space);
  /// Adds the counts of the other workers. All workers must call this together.
  void merge_across_team(const data::Team& team);
  [[nodiscard]] RowIndex size() const noexcept { return static_cast<RowIndex>(low_.size()); }

 private:
  std::vector<std::uint16_t> low_;
  std::unordered_map<RowIndex, EntryIndex> rest_;
};

/// Returns the distinct ids in the columns of all workers of `team`, in ascending order. Temporarily needs up to 12
/// bytes per id.
[[nodiscard]] std::vector<std::uint32_t> distinct_ids(const Column<std::uint32_t>& column, EntryIndex entries,
                                                      const Workspace& space, const data::Team& team);

}  // namespace concerto::spill
