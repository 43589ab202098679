// The report's data on hot (popular) rows, and on how stale they were when steps read them.
#pragma once

#include <array>
#include <cstdint>

namespace concerto {

/// Statistics of the staleness in sweeps of the blocks that the workers' steps read. They are collected only for a
/// matrix that has hot rows.
struct StalenessStats {
  std::uint64_t reads = 0;
  std::uint64_t sum = 0;
  std::uint64_t largest = 0;
};

struct HotTableFacts {
  std::uint64_t rows = 0;  ///< The number of hot rows in the matrix, which may be 0.
  std::uint32_t blocks = 0;
  std::uint32_t max_lag = 0;
  double share_of_entries = 0.0;
  StalenessStats hot{};
  StalenessStats others{};
};

/// Indexed by `Side`.
using HotRowsFacts = std::array<HotTableFacts, 2>;

}  // namespace concerto
