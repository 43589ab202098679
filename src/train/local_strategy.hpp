// The training strategies for a single process, which owns all rows and exchanges nothing. If the host has a separate
// copy of a factor matrix, that copy holds the last complete epoch, even while the next one is running.
#pragma once

#include <cstdint>
#include <memory>

#include "train/training_strategy.hpp"

namespace concerto {

class LocalStrategy : public TrainingStrategy {
 public:
  /// Returns the number of steps in a sweep over `side`. `StepId::round` numbers them from 0.
  [[nodiscard]] virtual std::uint32_t steps(Side side) const = 0;
  void end_epoch() override;

 protected:
  explicit LocalStrategy(TrainingRun& run) : run_(run) {}
  TrainingRun& run_;
};

/// Creates the strategy for the run's solver, and loads the interactions in the form that it needs: CSR and CSC, or a
/// single block grid for SGD.
[[nodiscard]] std::unique_ptr<LocalStrategy> make_local_strategy(TrainingRun& run);

}  // namespace concerto
