// The solver of the softmax loss, which moves rows by gradient steps against sampled negatives (compute/softmax.hpp).
#pragma once

#include "train/solvers/row_solver.hpp"

namespace concerto {

class SoftmaxSolver final : public RowSolver {
 public:
  explicit SoftmaxSolver(TrainOptions options) : options_(std::move(options)) {}

  void constrain(Side side, bool is_warm, std::span<float> row) const override;
  [[nodiscard]] std::unique_ptr<RowSweep> begin_sweep(Backend& backend, const FixedSide& fixed,
                                                      std::uint32_t epoch) const override;
  [[nodiscard]] FoldIn fold_in(Backend& backend, const FixedItems& items) const override;
  [[nodiscard]] Explanation explain(const FixedItems& items, const CompressedRows& history, std::span<const float> user,
                                    RowIndex item, ThreadPool& pool) const override;
  [[nodiscard]] std::unique_ptr<TileSolver> make_tile_solver(const TileInputs& inputs,
                                                             bool sums_products) const override;
  [[nodiscard]] SampledRows sampled_rows(const FixedSide& fixed, std::uint32_t epoch) const override;
  [[nodiscard]] RowIndex most_sampled_rows(RowIndex fixed_rows) const override;
  void sum_entries(Backend& backend, const SumStep& step, const CompressedRows& entries,
                   std::span<float> sums) const override;
  void apply_trend(float trend, float count, std::span<float> item) const override;
  [[nodiscard]] WorkModel work_model() const override;
  [[nodiscard]] std::string advice_on_quality() const override;
  void begin_tiles(const FixedSide& own, std::uint32_t epoch, TileInputs& inputs) const override;
  [[nodiscard]] Objective objective_of_epoch(std::uint32_t epoch) const override;
  [[nodiscard]] Collapse detect_collapse(const FactorTable& items, const data::Team& team) const override;
  /// The first two epochs establish the users' normalizers and the coarse structure.
  [[nodiscard]] std::uint32_t full_sweep_epochs() const override { return 2; }
  /// Returns false, because a user's step is not a sum over its items.
  [[nodiscard]] bool can_tile_users() const override { return false; }
  [[nodiscard]] UpdatePlan update_plan() const override { return {.epochs = 12, .rare_item_entries = 3}; }
  [[nodiscard]] MemoryShape::Solver kernel() const override { return MemoryShape::Solver::kSoftmax; }
  [[nodiscard]] std::size_t sum_floats_per_item() const override { return softmax_sum_floats(options_.rank); }

 private:
  TrainOptions options_;
};

}  // namespace concerto
