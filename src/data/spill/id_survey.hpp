// Estimates how much memory the integer ids of a column will need, using a few kilobytes while the column is read. A
// file with too many ids can then be rejected before memory runs out, with a message that states the required amount.
//
// The distinct ids are counted with HyperLogLog (Flajolet, Fusy, Gandouet and Meunier 2007), whose standard error here
// is 1.6%.
#pragma once

#include <array>
#include <cstdint>
#include <span>

#include "data/spill/workspace.hpp"

namespace concerto::spill {

class IdSurvey {
 public:
  void add(std::span<const std::uint32_t> numbers) noexcept;
  /// Merges in another survey. The result does not depend on the order of merging.
  void add(const IdSurvey& other) noexcept;
  /// Merges in the surveys of the other workers. All workers must call this together.
  void merge_across_team(const data::Team& team) {
    for (const IdSurvey& survey : team.gather(*this)) add(survey);
  }

  /// Returns the estimated memory for the ids on one of `owners` workers that divide the ids among them. The estimate
  /// includes rows for indices that occur in none of the `entries` interactions, and covers at least `declared` rows.
  [[nodiscard]] IdMemory estimate_memory(std::uint64_t declared, EntryIndex entries, bool forces_indices = false,
                                         std::size_t owners = 1) const noexcept;

 private:
  static constexpr unsigned kRegisterBits = 12;
  [[nodiscard]] std::uint64_t distinct() const noexcept;

  /// The HyperLogLog registers. Each holds the largest number of trailing zeros in one of its hashes, plus one.
  std::array<std::uint8_t, std::size_t{1} << kRegisterBits> registers_{};
  std::uint32_t smallest_ = kNoRow;
  std::uint32_t largest_ = 0;
};

}  // namespace concerto::spill
