// What each solver asks of a backend in a step, and what a row costs it.
#pragma once

#include <cstdint>
#include <memory>

#include "concerto/compute/backend.hpp"
#include "concerto/data/partition.hpp"
#include "concerto/train/trainer.hpp"

#include "train/softmax/sweep.hpp"

namespace concerto {

/// The work of a row under the solver that the options name, for cutting rows into equal shares.
[[nodiscard]] WorkModel work_of(const TrainOptions& options);

/// The momentum that `accelerate` gives an epoch, from 1; none in the first and the last. It needs no guard: the loss
/// is a parabola on the line from a row to its solution, exact or by cg, so a step past it by less than the way there
/// still lowers it.
[[nodiscard]] double accelerating_momentum(const TrainOptions& options, std::uint32_t epoch);

/// The options under which one half-sweep makes rows from nothing but their entries and the other table.
[[nodiscard]] TrainOptions exact_solver(TrainOptions options);

/// What the steps of a half-sweep share: Backend::prepare_fixed(), a Gram matrix, a SoftmaxSweep, or nothing.
[[nodiscard]] std::unique_ptr<Buffer> prepare_sweep(Backend& backend, const TrainOptions& options,
                                                    const FixedSide& fixed, std::uint32_t epoch);
/// A whole matrix of the data, under its global row numbers.
[[nodiscard]] FixedSide whole_side(const Dataset& data, Side side, const Buffer& table);

/// What a half-sweep of als, subspace or softmax reads and writes.
struct HalfSweep {
  const Buffer* ratings = nullptr;  ///< by the rows of `target`
  const Buffer* fixed = nullptr;
  const Buffer* gram = nullptr;  ///< from prepare_sweep()
  Buffer* target = nullptr;
  bool has_one_gram = true;  ///< else each step makes its own
};
[[nodiscard]] SolveStep als_step(const TrainOptions& options, const Objective& objective, const HalfSweep& sweep,
                                 RowRange rows, double momentum);
[[nodiscard]] SoftmaxStep softmax_step(const HalfSweep& sweep, RowRange rows);
/// Solves these rows of the target.
void solve_rows(Backend& backend, const TrainOptions& options, const Objective& objective, const HalfSweep& sweep,
                RowRange rows, double momentum);
/// The same for several ranges. A GPU solves them together, and reports errors in Device::finish().
void queue_rows(Backend& backend, const TrainOptions& options, const Objective& objective, const HalfSweep& sweep,
                std::span<const RowRange> ranges, double momentum);

/// What sgd moves, and by which entries.
struct SgdBuffers {
  const Buffer* grid = nullptr;
  Buffer* users = nullptr;
  Buffer* items = nullptr;
};
/// The pass of an epoch, from 1, over one of the `grids` that the epoch goes through: its rate, and an order that
/// belongs to the epoch and the grid.
[[nodiscard]] SgdStep sgd_step(const TrainOptions& options, const Objective& objective, std::uint32_t epoch,
                               std::uint32_t grid, std::uint32_t grids, const SgdBuffers& buffers);

}  // namespace concerto
