// Distributed conjugate gradient for a tile of items (see tile_solver.hpp).
//
// An item's system is (sum_k g_k y_k y_k^T + R) x = b. The sum runs over the item's users, and is available only
// through the matrix-vector products that the workers compute. R = base * Gram + penalty * I - s s^T / d is applied by
// the worker that solves the item. Its last term eliminates the bias: s is the sum of the users' vectors, and d is
// their number plus the penalty of the bias. Below, p is the search direction.
//
//   pass      the workers sum          the results are
//   0         the residual at x        the first direction, and a step length of 0
//   1 .. n-1  the product with p       the next direction, and the step length along p
//   n         the curvature along p    the step length, whether the item has interactions, and its bias
#include <algorithm>
#include <functional>
#include <numeric>
#include <vector>

#include "base/system/large_array.hpp"
#include "compute/preconditioner.hpp"
#include "train/solvers/squared/solver.hpp"
#include "train/solvers/tile_solver.hpp"

namespace concerto {
namespace {

double dot_of(std::span<const float> a, std::span<const float> b) {
  return std::transform_reduce(a.begin(), a.end(), b.begin(), 0.0, std::plus{}, std::multiplies<double>{});
}

/// Returns to + a * b. The product is exact in double precision, so the result is bit-identical on all workers, with or
/// without fused multiply-add.
float add_product(float to, float a, float b) {
  return static_cast<float>(static_cast<double>(to) + static_cast<double>(a) * static_cast<double>(b));
}

/// Computes to = from + scale * values. `to` may alias `from`. The compiler vectorizes this loop, but not
/// `std::ranges::transform` over two ranges.
void add_scaled(std::span<const float> from, float scale, std::span<const float> values, std::span<float> to) {
  for (std::size_t c = 0; c < from.size(); ++c) to[c] = add_product(from[c], scale, values[c]);
}

void add_scaled(std::span<float> to, double scale, std::span<const float> values) {
  add_scaled(to, static_cast<float>(scale), values, to);
}

class ConjugateGradientTiles final : public TileSolver {
 public:
  ConjugateGradientTiles(const TileInputs& inputs, const TrainOptions& options)
      : inputs_(&inputs),
        problem_(&inputs.problem),
        rank_(options.rank),
        has_biases_(options.objective.biases),
        last_pass_(options.cg_steps) {}

  [[nodiscard]] std::size_t sum_floats(std::uint32_t pass) const override {
    return product_floats(product_form(pass), rank_, has_biases_);
  }
  [[nodiscard]] std::size_t result_floats(std::uint32_t pass) const override {
    return pass < last_pass_ ? rank_ + 1 : (has_biases_ ? 3 : 2);
  }

  void sum(std::uint32_t pass, RowRange tile, std::span<float> sums) override {
    if (pass == 0) begin_tile(tile);
    inputs_->backend->sum_products(
        {problem_->ratings, problem_->fixed, tile, problem_->objective, product_form(pass), input_vectors(pass)}, sums);
  }

  void skip_sum(std::uint32_t pass, RowRange tile, std::span<float> /*sums*/) override {
    if (pass == 0) begin_tile(tile);
  }

  void solve(std::uint32_t pass, RowRange slice, std::span<const float> totals, std::span<float> results) override {
    if (pass == 0) begin_slice(slice, totals);
    const std::size_t first = slice.begin - tile_.begin;
    const auto vectors = input_vectors(pass).subspan(first * rank_, residuals_.size());
    apply_shared_terms(vectors);
    std::ranges::fill(results, 0.0F);
    for_each_index(*inputs_->backend, slice.size(), [&](std::size_t k) {
      const auto total = totals.subspan(k * sum_floats(pass), sum_floats(pass));
      const auto result = results.subspan(k * result_floats(pass), result_floats(pass));
      if (pass == 0) {
        first_residual(k, total);
      } else if (pass < last_pass_) {
        result.front() = take_step(k, row(vectors, k), total);
      } else {
        last_step(k, row(solutions_, first + k), row(vectors, k), total.front(), result);
      }
    });
    if (pass < last_pass_) write_directions(pass, vectors, results);
  }

  std::span<const float> apply(std::uint32_t pass, std::span<const float> results) override {
    if (pass == last_pass_) return finish_tile(results);
    for_each_index(*inputs_->backend, tile_.size(), [&](std::size_t k) {
      const auto result = results.subspan(k * result_floats(pass), result_floats(pass));
      if (pass > 0) add_scaled(row(solutions_, k), result.front(), row(directions_, k), row(updated_solutions_, k));
      std::ranges::copy(result.subspan(1), row(directions_, k).begin());
    });
    if (pass > 0) solutions_ = updated_solutions_;
    return {};
  }

 private:
  /// The conjugate gradient state of one item in this worker's slice.
  struct ItemSolveState {
    double penalty = 0.0;
    double divisor = 0.0;  ///< d in the formula at the top of this file, or 0 if the item has no interactions.
    double ratings = 0.0;  ///< The sum of the right-hand side weights h_k (see `SystemLayout`).
    double norm = 0.0;     ///< The squared norm of the residual, or 0 once the item takes no more steps.
    double stop_threshold = 0.0;
    std::uint32_t steps = 0;  ///< The maximum number of steps. It becomes 0 if the item stops early.
  };

  [[nodiscard]] ProductForm product_form(std::uint32_t pass) const {
    if (pass == 0) return ProductForm::kResidual;
    return pass < last_pass_ ? ProductForm::kProduct : ProductForm::kCurvature;
  }
  [[nodiscard]] std::span<const float> input_vectors(std::uint32_t pass) const {
    return pass == 0 ? solutions_ : directions_;
  }
  template <class Rows>
  [[nodiscard]] auto row(Rows& rows, std::size_t k) const -> decltype(std::span(rows)) {
    return std::span(rows).subspan(k * rank_, rank_);
  }

  /// Prepares the buffers for a tile. Until the first step, the solutions are read directly from the item factor
  /// matrix, unless its rows are padded.
  void begin_tile(RowRange tile) {
    tile_ = tile;
    for (std::vector<float>* rows : {&directions_, &updated_solutions_}) {
      // Later tiles have about the same size.
      if (rows->empty()) reserve_large(*rows, (std::size_t{tile.size()} + tile.size() / 8) * rank_);
      rows->resize(std::size_t{tile.size()} * rank_);
    }
    const FactorTable& items = inputs_->host_rows();
    const bool is_padded = items.stride() != rank_;
    solutions_ = {is_padded ? updated_solutions_.data() : items.row(tile.begin).data(), updated_solutions_.size()};
    if (!is_padded) return;
    for_each_index(*inputs_->backend, tile.size(), [&](RowIndex k) {
      std::ranges::copy(items.row(tile.begin + k), row(updated_solutions_, k).begin());
    });
  }

  void begin_slice(RowRange slice, std::span<const float> totals) {
    const Objective& objective = problem_->objective;
    items_.assign(slice.size(), {});
    residuals_.resize(items_.size() * rank_);
    user_sums_.resize(has_biases_ ? residuals_.size() : 0);
    for_each_index(*inputs_->backend, items_.size(), [&](std::size_t k) {
      const auto count = static_cast<double>(inputs_->counts[slice.begin + k]);
      items_[k].penalty = objective.penalty(count, inputs_->fixed_rows);
      items_[k].divisor = count > 0.0 ? count + objective.bias_penalty(count) : 0.0;
      items_[k].steps = count > 0.0 ? problem_->variant.steps(count, last_pass_) : 0;
      if (!has_biases_) return;
      const auto total = totals.subspan(k * sum_floats(0), sum_floats(0));
      std::ranges::copy(total.subspan(rank_, rank_), row(user_sums_, k).begin());
      items_[k].ratings = total.back();
    });
    if (std::ranges::equal(problem_->gram, gram_)) return;  // The Gram matrix changes only once per sweep.
    gram_.assign(problem_->gram.begin(), problem_->gram.end());
    base_ = unpack_symmetric<float>(gram_, rank_);
    inverse_ = inverse_preconditioner(base_, rank_, problem_->variant);
    for (float& value : base_) value = static_cast<float>(objective.base_weight() * value);
  }

  /// Stores R v in `products_` for each v in `vectors`. R is defined at the top of this file.
  void apply_shared_terms(std::span<const float> vectors) {
    products_.assign(vectors.size(), 0.0F);
    if (!base_.empty()) inputs_->backend->multiply_vectors(base_, rank_, vectors, products_);
    for_each_index(*inputs_->backend, items_.size(), [&](std::size_t k) {
      add_scaled(row(products_, k), items_[k].penalty, row(vectors, k));
      if (!has_biases_ || items_[k].divisor == 0.0) return;
      const auto sum = row(user_sums_, k);
      add_scaled(row(products_, k), -dot_of(sum, row(vectors, k)) / items_[k].divisor, sum);
    });
  }

  void first_residual(std::size_t k, std::span<const float> total) {
    const ItemSolveState& item = items_[k];
    const auto residual = row(residuals_, k);
    add_scaled(total.first(rank_), -1.0F, row(products_, k), residual);
    if (has_biases_ && item.divisor > 0.0) add_scaled(residual, -item.ratings / item.divisor, row(user_sums_, k));
  }

  /// Updates the residual, and returns the length of the step.
  float take_step(std::size_t k, std::span<const float> direction, std::span<const float> total) {
    ItemSolveState& item = items_[k];
    const auto image = row(products_, k);
    add_scaled(image, 1.0, total);
    const double curvature = dot_of(direction, image);
    if (item.norm == 0.0 || !(curvature > 0.0)) {
      item.steps = 0;
      return 0.0F;
    }
    const auto length = static_cast<float>(item.norm / curvature);
    add_scaled(row(residuals_, k), -length, image);
    return length;
  }

  /// Writes the next conjugate gradient search direction of each item that takes another step.
  void write_directions(std::uint32_t pass, std::span<const float> last, std::span<float> results) {
    if (!inverse_.empty()) inputs_->backend->multiply_vectors(inverse_, rank_, residuals_, products_);
    for_each_index(*inputs_->backend, items_.size(), [&](std::size_t k) {
      ItemSolveState& item = items_[k];
      const double before = std::exchange(item.norm, 0.0);
      if (pass >= item.steps) return;
      const auto preconditioned = row(inverse_.empty() ? residuals_ : products_, k);
      const double norm = dot_of(row(residuals_, k), preconditioned);
      if (pass == 0)
        item.stop_threshold = std::max(kCgNegligible, problem_->cg_tolerance * problem_->cg_tolerance) * norm;
      if (!(norm > item.stop_threshold)) return;
      item.norm = norm;
      const auto direction = results.subspan(k * result_floats(pass) + 1, rank_);
      std::ranges::copy(preconditioned, direction.begin());
      if (pass > 0) add_scaled(direction, norm / before, row(last, k));
    });
  }

  void last_step(std::size_t k, std::span<const float> solution, std::span<const float> direction, float total,
                 std::span<float> result) {
    const ItemSolveState& item = items_[k];
    if (item.divisor == 0.0) return;
    const double curvature = total + dot_of(direction, row(products_, k));
    const double length = item.norm > 0.0 && curvature > 0.0 ? item.norm / curvature : 0.0;
    result[0] = static_cast<float>(length);
    result[1] = 1.0F;
    if (!has_biases_) return;
    const auto sum = row(user_sums_, k);
    result[2] =
        static_cast<float>((item.ratings - dot_of(sum, solution) - length * dot_of(sum, direction)) / item.divisor);
  }

  std::span<const float> finish_tile(std::span<const float> results) {
    const FactorTable& before = inputs_->host_rows();
    const auto momentum = static_cast<float>(problem_->momentum);
    const auto moved_on = [momentum](float value, float old) { return add_product(value, momentum, value - old); };
    const std::size_t floats = rank_ + (has_biases_ ? 1 : 0);
    std::vector<float>& finished = has_biases_ ? with_biases_ : updated_solutions_;
    finished.resize(tile_.size() * floats);
    for_each_index(*inputs_->backend, tile_.size(), [&](RowIndex k) {
      const auto result = results.subspan(k * result_floats(last_pass_));
      const auto out = std::span(finished).subspan(k * floats, floats);
      if (result[1] == 0.0F) return void(std::ranges::fill(out, 0.0F));
      add_scaled(row(solutions_, k), result[0], row(directions_, k), out);
      const auto old = before.row(tile_.begin + k);
      for (std::size_t c = 0; c < old.size(); ++c) out[c] = moved_on(out[c], old[c]);
      if (has_biases_) out.back() = moved_on(result[2], before.bias(tile_.begin + k));
    });
    return finished;
  }

  const TileInputs* inputs_;
  const TileProblem* problem_;
  std::uint32_t rank_;
  bool has_biases_;
  std::uint32_t last_pass_;

  // State of the whole tile, which is the same on all workers.
  RowRange tile_;
  std::span<const float> solutions_;  ///< Points into the item factor matrix or into `updated_solutions_`.
  std::vector<float> updated_solutions_;
  std::vector<float> directions_;
  std::vector<float> with_biases_;  ///< The finished rows, if the model has biases.
  // State of this worker's slice, the items of the tile that it solves.
  std::vector<ItemSolveState> items_;
  std::vector<float> residuals_;
  /// Each item's sum of user vectors (s at the top of this file). Empty without biases.
  std::vector<float> user_sums_;
  std::vector<float> products_;
  // State of the sweep.
  std::vector<float> gram_;
  std::vector<float> base_;     ///< base * Gram, as a full square matrix.
  std::vector<float> inverse_;  ///< The inverse of the preconditioner, or empty if there is none.
};

}  // namespace

std::unique_ptr<TileSolver> make_gradient_tiles(const TileInputs& inputs, const TrainOptions& options) {
  return std::make_unique<ConjugateGradientTiles>(inputs, options);
}

}  // namespace concerto
