// Hashes ids. A string that spells an integer gets the hash of that integer (see pair_hash.hpp).
#include "data/pair_hash.hpp"

#include <optional>
#include <span>

#include "base/checksum.hpp"
#include "table/text/ids.hpp"
#include "table/text/parse_number.hpp"

namespace concerto::data {

std::uint64_t hash_of_id(std::string_view text) noexcept {
  std::string scratch;
  text = normalize_id(text, scratch);  // Normalize, because a model from Python keeps the original spelling of its ids.
  const std::optional<std::uint64_t> number = digits_value(text);
  const bool is_plain = text == "0" || !text.starts_with('0');
  if (number && is_plain) return hash_of_id(*number);
  return mix_bits(checksum(std::as_bytes(std::span(text.data(), text.size()))));
}

ColumnHashes::ColumnHashes(const IdColumn& column) : ColumnHashes(column, {}) {
  labels_.reserve(column.labels.size());
  for (const std::string& label : column.labels) labels_.push_back(hash_of_id(label));
}

void ColumnHashes::replace_all(std::span<std::uint64_t> values) const noexcept {
  for (std::uint64_t& value : values)
    value = labels_.empty() ? hash_of_id(value + first_) : ranks_.rank(static_cast<std::uint32_t>(value));
  if (labels_.empty()) return;
  for (std::uint64_t& rank : values) rank = labels_[rank];
}

RowHashes hashes_of_rows(const IdMap& ids, const LocalRows& numbers, const RowLengths* needed, ThreadPool& pool) {
  constexpr std::size_t kGrain = std::size_t{1} << 14;
  RowHashes hashes(numbers.count(ids.size()));
  std::vector<bool> is_needed(ids.size());  // A bitmap fits in the CPU cache, unlike the row lengths.
  for (RowIndex row = 0; row < hashes.size(); ++row) {
    is_needed[numbers.global(row)] = needed == nullptr || (row < needed->rows && needed->count(row) > 0);
  }
  ids.stream([&](RowRange ranks) {
    pool.parallel_for(ranks.size(), kGrain, [&](std::size_t begin, std::size_t end, unsigned /*worker*/) {
      for (auto rank = static_cast<RowIndex>(ranks.begin + begin); rank < ranks.begin + end; ++rank) {
        const RowIndex row = ids.row_order()[rank];
        if (!is_needed[row]) continue;
        const auto number = ids.number_at(rank);
        hashes[numbers.local(row)] = number ? hash_of_id(*number) : hash_of_id(ids.text_at(rank));
      }
    });
  });
  return hashes;
}

}  // namespace concerto::data
