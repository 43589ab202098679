// Estimates the number of distinct ids and the memory that they need. See id_survey.hpp.
#include "data/spill/id_survey.hpp"

#include <algorithm>
#include <bit>
#include <cmath>

#include "data/build/row_assignment.hpp"
#include "data/pair_hash.hpp"

namespace concerto::spill {

void IdSurvey::add(std::span<const std::uint32_t> numbers) noexcept {
  std::uint32_t smallest = smallest_;
  std::uint32_t largest = largest_;
  for (const std::uint32_t number : numbers) {
    smallest = std::min(smallest, number);
    largest = std::max(largest, number);
  }
  smallest_ = smallest;
  largest_ = largest;
  std::uint32_t last = kNoRow;
  for (const std::uint32_t number : numbers) {
    if (number == last) continue;
    last = number;
    const std::uint64_t hash = data::mix_bits(number);
    const int zeros = std::countr_zero(hash | std::uint64_t{1} << (64 - kRegisterBits));
    std::uint8_t& most = registers_[hash >> (64 - kRegisterBits)];
    most = std::max(most, static_cast<std::uint8_t>(zeros + 1));
  }
}

void IdSurvey::add(const IdSurvey& other) noexcept {
  for (std::size_t k = 0; k < registers_.size(); ++k) registers_[k] = std::max(registers_[k], other.registers_[k]);
  smallest_ = std::min(smallest_, other.smallest_);
  largest_ = std::max(largest_, other.largest_);
}

std::uint64_t IdSurvey::distinct() const noexcept {
  const auto all = static_cast<double>(registers_.size());
  double inverses = 0.0;
  double empty = 0.0;
  for (const std::uint8_t one : registers_) {
    inverses += 1.0 / static_cast<double>(std::int64_t{1} << one);
    empty += one == 0 ? 1.0 : 0.0;
  }
  double ids = 0.7213 * all * all / inverses;
  if (ids <= 2.5 * all && empty > 0.0) ids = all * std::log(all / empty);
  return static_cast<std::uint64_t>(std::ceil(ids));
}

IdMemory IdSurvey::estimate_memory(std::uint64_t declared, EntryIndex entries, bool forces_indices,
                                   std::size_t owners) const noexcept {
  const std::uint64_t seen = distinct();
  const std::uint64_t indices = std::uint64_t{largest_} + 1;
  const bool are_indices = forces_indices ? !is_implausible_row_count(indices, entries)
                                          : smallest_ == 0 && !are_sparse_ids(indices, seen + seen / 10);
  const std::uint64_t rows = std::max({seen, declared, are_indices ? indices : 0});
  return IdMemory::for_worker(rows / owners, rows) + IdMemory{0, IdRanks::most_bytes_of_bits(largest_)};
}

}  // namespace concerto::spill
