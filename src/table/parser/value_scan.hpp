// Finds out whether the values of a file vary, without keeping its lines.
#pragma once

#include <filesystem>
#include <limits>
#include <span>

#include "table/reader.hpp"

namespace concerto::data {

/// Collects values, and tells whether they say more than that an interaction has happened or not.
class ValueVariety {
 public:
  void add(std::span<const float> values) noexcept;
  /// Returns false if all values are equal, or all are 0 or 1, as true and false are.
  [[nodiscard]] bool varies() const noexcept { return lowest_ < highest_ && !are_flags_; }

 private:
  float lowest_ = std::numeric_limits<float>::max();
  float highest_ = std::numeric_limits<float>::lowest();
  bool are_flags_ = true;
};

/// Reads a table only until `ValueVariety::varies` holds, which for ratings is in its first lines. Throws the errors
/// of `read_ratings`.
[[nodiscard]] bool has_varying_values(const std::filesystem::path& path, ReadOptions options, unsigned threads);

}  // namespace concerto::data
