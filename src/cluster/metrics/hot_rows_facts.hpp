// Which rows were hot, and how fresh steps found them.
#pragma once

#include <array>
#include <cstdint>

namespace concerto {

/// In sweeps, over each block that a step of any rank read.
struct LagsSeen {
  std::uint64_t reads = 0;
  std::uint64_t sum = 0;
  std::uint64_t largest = 0;
};

struct HotTableFacts {
  std::uint64_t rows = 0;  ///< 0: the table has none
  std::uint32_t blocks = 0;
  std::uint32_t max_lag = 0;
  double share_of_entries = 0.0;
  LagsSeen hot{};
  LagsSeen others{};
};

/// By Side.
using HotRowsFacts = std::array<HotTableFacts, 2>;

}  // namespace concerto
