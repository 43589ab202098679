// The report's data on load balancing (leases).
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace concerto {

struct LeaseFacts {
  struct Move {
    double seconds = 0.0;  ///< The time since training began.
    std::uint32_t sweep = 0;
    std::uint64_t blocks = 0;
    std::string reason;
  };
  std::vector<Move> moves;
  std::vector<double> shares;  ///< Each worker's fraction of the work at the end, indexed by rank number.
};

}  // namespace concerto
