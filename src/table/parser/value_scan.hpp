// Finds out whether the values of a file vary, without keeping its lines.
#pragma once

#include <filesystem>
#include <limits>
#include <span>
#include <vector>

#include "table/reader.hpp"

namespace concerto::data {

/// Collects values, and tells whether they say more than that an interaction has happened or not.
class ValueVariety {
 public:
  void add(std::span<const float> values);
  /// Returns false if all values are equal, or all are 0 or 1, as true and false are. NaN stands for a value that is
  /// missing or unreadable. If all are, they count as varying, so that reading them reports the problem.
  [[nodiscard]] bool varies() const noexcept {
    return first_.empty() ? has_unreadable_ : lowest_ < highest_ && !are_flags_;
  }

  [[nodiscard]] bool is_empty() const noexcept { return first_.empty(); }
  /// Returns whether the first values are positive integers with many ones or a long tail, as numbers of plays are.
  [[nodiscard]] bool look_like_counts() const;
  /// Returns whether more values would change no answer.
  [[nodiscard]] bool is_settled() const noexcept { return varies() && first_.size() == kFirstValues; }

 private:
  static constexpr std::size_t kFirstValues = 2000;

  std::vector<float> first_;
  float lowest_ = std::numeric_limits<float>::max();
  float highest_ = std::numeric_limits<float>::lowest();
  bool are_flags_ = true;
  bool has_unreadable_ = false;
};

/// Reads a table only until the result is settled, which for ratings is in its first lines. Throws the errors
/// of `read_ratings`.
[[nodiscard]] ValueVariety scan_values(const std::filesystem::path& path, ReadOptions options, unsigned threads);

}  // namespace concerto::data
