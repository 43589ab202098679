// The step of an SGD epoch, which changes both matrices at once.
#pragma once

#include "concerto/train/trainer.hpp"

namespace concerto {

/// What sgd moves, and by which entries.
struct SgdBuffers {
  const Buffer* grid = nullptr;
  Buffer* users = nullptr;
  Buffer* items = nullptr;
};
/// The pass of an epoch, from 1, over one of the `grids` that the epoch goes through: its rate, and an order that
/// belongs to the epoch and the grid.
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
