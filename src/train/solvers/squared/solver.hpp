// The solver of the squared losses, for which each row is the solution of a linear system (model/objective.hpp).
#pragma once

#include "train/solvers/row_solver.hpp"

namespace concerto {

class SquaredSolver final : public RowSolver {
 public:
  explicit SquaredSolver(TrainOptions options) : options_(std::move(options)) {}

  void constrain(Side side, bool is_warm, std::span<float> row) const override;
  [[nodiscard]] std::unique_ptr<RowSweep> begin_sweep(Backend& backend, const FixedSide& fixed,
                                                      std::uint32_t epoch) const override;
  [[nodiscard]] FoldIn fold_in(Backend& backend, const FixedItems& items) const override;
  [[nodiscard]] Explanation explain(const FixedItems& items, const CompressedRows& history, std::span<const float> user,
                                    RowIndex item, ThreadPool& pool) const override;
  [[nodiscard]] std::unique_ptr<TileSolver> make_tile_solver(const TileInputs& inputs,
                                                             bool sums_products) const override;
  void begin_tiles(const FixedSide& own, std::uint32_t epoch, TileInputs& inputs) const override;
  [[nodiscard]] double scheduled_momentum(std::uint32_t epoch, Side side) const override;
  [[nodiscard]] bool starts_positive() const override;
  void apply_trend(float trend, float count, std::span<float> item) const override;
  [[nodiscard]] WorkModel work_model() const override;
  [[nodiscard]] std::string advice_on_quality() const override;
  [[nodiscard]] MemoryShape::Solver kernel() const override;
  [[nodiscard]] bool can_tile_users() const override { return true; }
  [[nodiscard]] UpdatePlan update_plan() const override { return {.epochs = 2}; }
  [[nodiscard]] Objective objective_of_epoch(std::uint32_t /*epoch*/) const override { return options_.objective; }
  [[nodiscard]] std::size_t sum_floats_per_item() const override {
    return SystemLayout{options_.rank, options_.objective.biases}.floats();
  }

 private:
  /// Returns the objective, with the non-negativity constraint added if it is only set in the options, as it is for
  /// SGD. The constraint is not added if the rank exceeds `kMaxCholeskyRank`.
  [[nodiscard]] Objective constrained_objective() const;
  [[nodiscard]] CgVariant cg_variant_for_epoch(std::uint32_t epoch, RowIndex fixed_rows) const;

  TrainOptions options_;
};

/// Returns a solver that needs one pass per tile, in which the workers sum the items' linear systems.
[[nodiscard]] std::unique_ptr<TileSolver> make_system_tiles(const TileInputs& inputs, const TrainOptions& options);
/// Returns a conjugate gradient solver that needs `cg_steps` + 1 passes per tile, in which the workers sum
/// matrix-vector products.
[[nodiscard]] std::unique_ptr<TileSolver> make_gradient_tiles(const TileInputs& inputs, const TrainOptions& options);

}  // namespace concerto
