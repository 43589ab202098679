// Numbers that stand for ids and for pairs of a user and an item. They depend on how ids are written and on nothing
// else: not on the file, its order, or what else is in it. So what is drawn by them stays drawn when data grows.
#pragma once

#include <cstdint>
#include <string_view>
#include <utility>
#include <vector>

#include "concerto/base/aligned.hpp"
#include "concerto/base/thread_pool.hpp"
#include "concerto/data/id_map.hpp"
#include "concerto/data/local_rows.hpp"
#include "concerto/data/reader.hpp"

#include "base/random/philox.hpp"

namespace concerto::data {

using rng::mix_bits;

/// Of an id that is a number, and of any id as text: 17 and "17" are one id, "017" is another.
[[nodiscard]] constexpr std::uint64_t hash_of_id(std::uint64_t number) noexcept {
  return mix_bits(number);
}
[[nodiscard]] std::uint64_t hash_of_id(std::string_view text) noexcept;

[[nodiscard]] constexpr std::uint64_t hash_of_pair(std::uint64_t user, std::uint64_t item) noexcept {
  return mix_bits(user ^ mix_bits(item));
}

/// Of the values of a column, which outlives this. 8 bytes a label.
class ColumnHashes {
 public:
  explicit ColumnHashes(const IdColumn& column);
  /// For a column whose labels are kept elsewhere. `labels` has the hash of each.
  ColumnHashes(const IdColumn& column, std::vector<std::uint64_t> labels)
      : first_(column.first_index.value_or(0)), labels_(std::move(labels)) {}
  [[nodiscard]] std::uint64_t operator()(std::uint32_t value) const noexcept {
    return labels_.empty() ? hash_of_id(value + first_) : labels_[value];
  }

 private:
  std::uint64_t first_;
  std::vector<std::uint64_t> labels_;
};

using RowHashes = std::vector<std::uint64_t, UninitializedAllocator<std::uint64_t>>;
/// The hash of each local row's id. If `needed` is not null, its empty rows get none, and take no memory.
[[nodiscard]] RowHashes hashes_of_rows(const IdMap& ids, const LocalRows& numbers, const RowLengths* needed,
                                       ThreadPool& pool);

}  // namespace concerto::data
