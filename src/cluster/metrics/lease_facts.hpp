// What leases did in a run, for its report.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace concerto {

struct LeaseFacts {
  struct Move {
    double seconds = 0.0;  ///< since training began
    std::uint32_t sweep = 0;
    std::uint64_t blocks = 0;
    std::string reason;
  };
  std::vector<Move> moves;
  std::vector<double> shares;  ///< by rank: its part of the work at the end
};

}  // namespace concerto
