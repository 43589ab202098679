// Builds the step of an SGD epoch, which updates both factor matrices at once.
#pragma once

#include "train/trainer.hpp"

namespace concerto {

/// The grid of ratings that an SGD step reads, and the factor matrices that it updates.
struct SgdBuffers {
  const Buffer* grid = nullptr;
  Buffer* users = nullptr;
  Buffer* items = nullptr;
};
/// Returns the step for one of the `grids` rating grids that an epoch processes. `epoch` counts from 1, and sets the
/// learning rate. The order of the updates depends on both the epoch and the grid.
[[nodiscard]] inline SgdStep sgd_step(const TrainOptions& options, const Objective& objective, std::uint32_t epoch,
                                      std::uint32_t grid, std::uint32_t grids, const SgdBuffers& buffers) {
  SgdStep step;
  step.grid = buffers.grid;
  step.users = buffers.users;
  step.items = buffers.items;
  step.objective = objective;
  step.epoch = (epoch - 1) * grids + grid;
  step.rate = options.learning_rate / (1.0 + options.decay * (epoch - 1));
  step.nonnegative = options.nonnegative;
  step.seed = options.seed;
  step.value_scale = options.value_scale;
  return step;
}

}  // namespace concerto
