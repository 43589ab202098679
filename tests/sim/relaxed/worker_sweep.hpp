// What the checks of a relaxed job share: a worker's place in the job, and the way to report a broken promise.
#pragma once

#include <cstdint>
#include <stdexcept>
#include <vector>

#include "cluster/sync/sweep_schedule.hpp"

namespace concerto::sim {

/// The sweep that a worker has begun last.
struct WorkerSweep {
  Rank rank = 0;
  std::uint32_t number = 0;     ///< It counts from 0.
  std::uint32_t iteration = 0;  ///< It counts from 0.
  std::uint32_t epoch = 0;
  Side side = Side::kItems;
  bool is_last = false;
  std::vector<SweepRound> rounds{};

  [[nodiscard]] PieceSlot slot_of(const RunStep& step) const {
    const SweepRound& round = rounds[step.step.round];
    return {side, round.kind, step.order.value().block, round.kind == RoundKind::kWideRows ? 0 : round.pass};
  }
};

inline void promise(bool is_kept, const char* breach) {
  if (!is_kept) throw std::logic_error(breach);
}

}  // namespace concerto::sim
