// Hashes of ids and of user-item pairs. They depend only on the ids themselves, not on the file, its order or its other
// contents. A pair that is selected by its hash therefore stays selected when the data grows.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "concerto/base/aligned.hpp"
#include "concerto/data/id_map.hpp"

#include "base/random/philox.hpp"
#include "base/thread_pool.hpp"
#include "data/build/id_ranks.hpp"
#include "data/local_rows.hpp"
#include "table/reader.hpp"

namespace concerto::data {

using rng::mix_bits;

/// Hashes an id given as a number or as text. 17 and "17" are the same id, but "017" is a different one.
[[nodiscard]] constexpr std::uint64_t hash_of_id(std::uint64_t number) noexcept {
  return mix_bits(number);
}
[[nodiscard]] std::uint64_t hash_of_id(std::string_view text) noexcept;

[[nodiscard]] constexpr std::uint64_t hash_of_pair(std::uint64_t user, std::uint64_t item) noexcept {
  return mix_bits(user ^ mix_bits(item));
}

/// Maps the values of an id column to the hashes of their ids. Uses 8 bytes per label.
class ColumnHashes {
 public:
  explicit ColumnHashes(const IdColumn& column);
  /// Creates the mapping for a column whose labels are kept elsewhere. `labels` holds the hash of each label in
  /// `ranks`.
  ColumnHashes(const IdColumn& column, std::vector<std::uint64_t> labels, IdRanks ranks = IdRanks::all_below(kNoRow))
      : first_(column.first_index.value_or(0)), labels_(std::move(labels)), ranks_(std::move(ranks)) {}
  [[nodiscard]] std::uint64_t operator()(std::uint32_t value) const noexcept {
    return labels_.empty() ? hash_of_id(value + first_) : labels_[ranks_.rank(value)];
  }
  /// Replaces each of `values` with its hash. This is faster, because many cache misses overlap.
  void replace_all(std::span<std::uint64_t> values) const noexcept;

 private:
  std::uint64_t first_;
  std::vector<std::uint64_t> labels_;
  IdRanks ranks_;
};

using RowHashes = std::vector<std::uint64_t, UninitializedAllocator<std::uint64_t>>;
/// Returns the hash of each local row's id. If `needed` is not null, the hashes of its empty rows are left
/// uninitialized, so they use no physical memory.
[[nodiscard]] RowHashes hashes_of_rows(const IdMap& ids, const LocalRows& numbers, const RowLengths* needed,
                                       ThreadPool& pool);

}  // namespace concerto::data
