// How much memory the numeric ids of a column will take, estimated in a few kilobytes while it is read. A file with too
// many is refused before memory runs out, and with the figure that would do.
// Source: HyperLogLog (Flajolet, Fusy, Gandouet and Meunier 2007); the standard error is 1.6 %.
#pragma once

#include <array>
#include <cstdint>
#include <span>

#include "data/spill/workspace.hpp"

namespace concerto::spill {

class IdSurvey {
 public:
  void add(std::span<const std::uint32_t> numbers) noexcept;
  /// In whatever order, the result is the same.
  void add(const IdSurvey& other) noexcept;
  /// Adds the surveys of the other members.
  void add_up(const data::Team& team) {
    for (const IdSurvey& survey : team.gather(*this)) add(survey);
  }

  /// With the rows of indices that none of the `entries` has, up to a `declared` count if that is not 0. The result is
  /// for one of so many `owners`, who divide the ids among them.
  [[nodiscard]] IdTables tables(std::uint64_t declared, EntryIndex entries, bool forces_indices = false,
                                std::size_t owners = 1) const noexcept;

 private:
  static constexpr unsigned kRegisterBits = 12;
  [[nodiscard]] std::uint64_t distinct() const noexcept;

  /// The most trailing zeros of a hash, plus one.
  std::array<std::uint8_t, std::size_t{1} << kRegisterBits> registers_{};
  std::uint32_t smallest_ = kNoRow;
  std::uint32_t largest_ = 0;
};

}  // namespace concerto::spill
