// The consistency levels. A level is the number of deadlines in a row that a block or a worker's sum may miss.
#pragma once

#include <cstdint>
#include <limits>

namespace concerto {

enum class Level : std::uint8_t { kStrong, kBounded, kEventual };

inline constexpr std::uint32_t kAnyMisses = std::numeric_limits<std::uint32_t>::max();

/// The level of one factor matrix.
struct TableLevel {
  Level level = Level::kEventual;
  std::uint32_t max_lag = 2;  ///< For kBounded.
  friend bool operator==(const TableLevel&, const TableLevel&) = default;

  [[nodiscard]] constexpr std::uint32_t most_misses() const noexcept {
    if (level == Level::kBounded) return max_lag;
    return level == Level::kStrong ? 0 : kAnyMisses;
  }
};

}  // namespace concerto
