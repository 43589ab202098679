// What one rank can make alone of a training that cannot go on (ShardedTrainer::salvage).
#pragma once

#include <string_view>

#include "concerto/base/ids.hpp"
#include "concerto/train/trainer.hpp"

namespace concerto {

struct Salvage {
  TrainResult result;         ///< with metrics only where they are of these very factors
  RowIndex remade_users = 0;  ///< that only other ranks had, and that were solved from the items and the data
  // Where users are partitioned, `result.users` is partial, and the remade users are still to be solved.
};

/// These words begin the messages of two errors. Only older programs search for them; new code tests Error::reason().
inline constexpr std::string_view kTrainingDiverged = "training diverged";
inline constexpr std::string_view kCopiesDiffer = "copies differ";

[[nodiscard]] constexpr bool discredits_training(std::string_view failure) noexcept {
  return failure.find(kTrainingDiverged) != std::string_view::npos ||
         failure.find(kCopiesDiffer) != std::string_view::npos;
}

}  // namespace concerto
