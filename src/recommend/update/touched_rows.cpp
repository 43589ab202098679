// See touched_rows.hpp. The touched rows of a side are gathered into a small matrix, with the new rows first.
#include "recommend/update/touched_rows.hpp"

#include <algorithm>
#include <cmath>
#include <memory>
#include <numeric>
#include <optional>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/compute/backends.hpp"
#include "concerto/data/dataset.hpp"

#include "recommend/cold_rows.hpp"
#include "setup/json_text.hpp"
#include "setup/model/more_rows.hpp"
#include "train/softmax/schedule.hpp"
#include "train/softmax/sweep.hpp"
#include "train/start.hpp"
#include "train/sums/packed_gram.hpp"
#include "train/sums/summed_solve.hpp"

namespace concerto {
namespace {

constexpr std::uint32_t kUpdateCgSteps = 3;
// The constants of the softmax loss were chosen on a validation set of Gowalla.
constexpr std::uint32_t kUpdateNegatives = 512;
constexpr float kUpdateRate = 0.3F;
constexpr std::array kRatesOfNewRows{2.0F, 0.7F};

struct TouchedRows {
  std::vector<RowIndex> rows;
  RowIndex new_rows = 0;
  CompressedMatrix entries;                ///< by place in `rows`
  std::optional<CompressedMatrix> before;  ///< the same without the new interactions, for a model of SGD
};

/// The interactions of some users or items, which may lie beyond the matrix.
CompressedMatrix entries_of(const CompressedRows& by_user, Side side, std::span<const RowIndex> rows,
                            RowIndex columns) {
  CompressedMatrix some{static_cast<RowIndex>(rows.size()), columns, std::vector<EntryIndex>(rows.size() + 1), {}, {}};
  std::vector<RowIndex> places(side == Side::kUsers ? by_user.rows : by_user.column_count, kNoRow);
  for (RowIndex k = 0; k < rows.size(); ++k) {
    if (rows[k] < places.size()) places[rows[k]] = k;
  }
  const auto for_each_entry = [&](const auto& visit) {
    for (RowIndex user = 0; user < by_user.rows; ++user) {
      if (side == Side::kUsers && places[user] == kNoRow) continue;
      for (EntryIndex e = by_user.offsets[user]; e < by_user.offsets[user + 1]; ++e) {
        const RowIndex place = places[side == Side::kUsers ? user : by_user.columns[e]];
        if (place != kNoRow) visit(place, side == Side::kUsers ? by_user.columns[e] : user, e);
      }
    }
  };
  for_each_entry([&](RowIndex place, RowIndex, EntryIndex) { ++some.offsets[place + std::size_t{1}]; });
  std::partial_sum(some.offsets.begin(), some.offsets.end(), some.offsets.begin());
  some.columns.resize(some.offsets.back());
  if (!by_user.values.empty()) some.values.resize(some.offsets.back());
  std::vector<EntryIndex> next = some.offsets;
  for_each_entry([&](RowIndex place, RowIndex column, EntryIndex e) {
    if (!some.values.empty()) some.values[next[place]] = by_user.values[e];
    some.columns[next[place]++] = column;
  });
  return some;
}

TouchedRows touched_rows(const Model& old, const UpdateMatrices& data, Side side) {
  const bool of_users = side == Side::kUsers;
  const CompressedRows& added = data.added;
  std::vector<bool> is_touched(of_users ? added.rows : added.column_count);
  for (RowIndex user = 0; user < added.rows; ++user) {
    for (const RowIndex item : added.row_columns(user)) is_touched[of_users ? user : item] = true;
  }
  TouchedRows touched;
  for (RowIndex row = 0; row < is_touched.size(); ++row) {
    if (is_touched[row]) touched.rows.push_back(row);
  }
  const auto is_new = [&](RowIndex row) { return !is_warm(old, side, row); };
  touched.new_rows =
      static_cast<RowIndex>(std::ranges::stable_partition(touched.rows, is_new).begin() - touched.rows.begin());
  const RowIndex columns = of_users ? added.column_count : added.rows;
  touched.entries = entries_of(data.all, side, touched.rows, columns);
  if (json_text(old.config_json, "/solver/kind") == "sgd")
    touched.before = entries_of(data.before, side, touched.rows, columns);
  return touched;
}

/// One matrix of the model, on the host and in the backend, and its touched rows.
class UpdatedSide {
 public:
  UpdatedSide(Backend& backend, const Objective& objective, Side side, const RowLengths& lengths, TouchedRows touched,
              FactorTable& factors, RowIndex cold_rows)
      : backend_(backend),
        objective_(objective),
        side_(side),
        lengths_(lengths),
        touched_(std::move(touched)),
        factors_(factors),
        counted_rows_(factors.rows() - cold_rows),
        gathered_({touched_.entries.rows, factors.rank(), factors.shape().biases}),
        whole_(backend.create_table(factors.shape())),
        target_(backend.create_table(gathered_.shape())),
        ratings_(backend.load_ratings(touched_.entries.view())) {
    // Zero is a fixed point for new users and new items that have only each other.
    initialize(gathered_, side, 1, 0.01);
    for (RowIndex k = 0; k < gathered_.rows(); ++k) {
      const RowIndex row = touched_.rows[k];
      if (k >= touched_.new_rows) {
        gathered_.copy_rows(factors_, {row, row + 1}, k);
      } else {
        if (objective.nonnegative)
          std::ranges::for_each(gathered_.row(k), [](float& value) { value = std::fabs(value); });
        factors_.copy_rows(gathered_, {k, k + 1}, row);
      }
    }
    backend_.write_rows(*whole_, {0, factors_.rows()}, factors_);
    backend_.write_rows(*target_, {touched_.new_rows, gathered_.rows()}, gathered_);
  }

  [[nodiscard]] RowIndex touched() const noexcept { return gathered_.rows(); }

  /// Computes the new rows from nothing.
  void start(const UpdatedSide& fixed) {
    const RowRange rows{0, touched_.new_rows};
    if (rows.size() == 0) return;
    if (objective_.is_softmax()) {
      step_from_zero(backend_, softmax_step(fixed, *draw(fixed), rows, 0.0F));
    } else {
      solve(fixed, gram_of(fixed).get(), rows, true);
    }
    publish(rows);
  }

  /// Moves the new rows of the softmax loss further, because they began farthest from their places.
  void refine(const UpdatedSide& fixed) {
    const RowRange rows{0, touched_.new_rows};
    if (rows.size() == 0 || !objective_.is_softmax()) return;
    for (const float rate : kRatesOfNewRows) {
      const std::unique_ptr<Buffer> negatives = draw(fixed, 2 * kUpdateNegatives);
      for (int step = 0; step < 3; ++step) backend_.softmax_step(softmax_step(fixed, *negatives, rows, rate));
    }
    publish(rows);
  }

  /// Moves all touched rows.
  void sweep(const UpdatedSide& fixed) {
    const RowRange rows{0, touched()};
    if (objective_.is_softmax()) {
      backend_.softmax_step(softmax_step(fixed, *draw(fixed), rows, kUpdateRate));
    } else {
      const std::unique_ptr<Buffer> gram = gram_of(fixed);
      solve(fixed, gram.get(), {0, touched_.new_rows}, true);
      const RowRange known{touched_.new_rows, rows.end};
      touched_.before ? shift(fixed, known) : solve(fixed, gram.get(), known, false);
    }
    publish(rows);
  }

 private:
  [[nodiscard]] std::unique_ptr<Buffer> gram_of(const UpdatedSide& fixed) const {
    return objective_.needs_gram() ? backend_.gram(*fixed.whole_) : nullptr;
  }

  /// SGD stops short of the least-squares solution, which would overfit. A row therefore moves only as far as the new
  /// interactions move that solution.
  void shift(const UpdatedSide& fixed, RowRange rows) {
    const CompressedMatrix& earlier = touched_.before.value();
    const std::unique_ptr<Buffer> before = backend_.load_ratings(earlier.view());
    FactorTable solved(gathered_.shape());
    for (const float sign : {-1.0F, 1.0F}) {
      solve(fixed, nullptr, rows, true, sign < 0.0F ? before.get() : nullptr);
      backend_.read_rows(*target_, rows, solved);
      for (RowIndex k = rows.begin; k < rows.end; ++k) {
        for (std::uint32_t c = 0; c < solved.rank(); ++c) gathered_.row(k)[c] += sign * solved.row(k)[c];
        if (objective_.biases) gathered_.biases()[k] += sign * solved.bias(k);
      }
    }
    backend_.write_rows(*target_, rows, gathered_);
  }

  void solve(const UpdatedSide& fixed, const Buffer* gram, RowRange rows, bool is_exact,
             const Buffer* other_ratings = nullptr) {
    if (rows.size() == 0) return;
    const bool is_direct = is_exact && factors_.rank() <= kMaxCholeskyRank;
    const SolveStep step{.ratings = other_ratings != nullptr ? other_ratings : ratings_.get(),
                         .fixed = fixed.whole_.get(),
                         .gram = gram,
                         .target = target_.get(),
                         .rows = rows,
                         .objective = objective_,
                         .inner = is_direct ? InnerSolver::kCholesky : InnerSolver::kCg,
                         .cg_steps = is_exact ? 64 : kUpdateCgSteps,
                         .is_of_half_sweep = false};
    const RowRange all{0, fixed.factors_.rows()};
    if (gram == nullptr || fixed.counted_rows_ == all.end) return backend_.solve_rows(step);
    solve_from_sums(backend_, step, touched_.entries.view(), factors_.rank(),
                    PackedGram(backend_, fixed.factors_.shape(), {&all, 1}).of(*fixed.whole_), fixed.counted_rows_);
  }

  [[nodiscard]] std::unique_ptr<Buffer> draw(const UpdatedSide& fixed, std::uint32_t negatives = kUpdateNegatives) {
    const DrawPlan plan = plan_draw(fixed.lengths_, fixed.side_, factors_.rows(), negatives, 1,
                                    2 * draws_++ + static_cast<std::uint64_t>(side_));
    return backend_.draw_negatives(
        plan.draw(*fixed.whole_, fixed.side_, negatives, static_cast<float>(objective_.temperature)));
  }

  [[nodiscard]] SoftmaxStep softmax_step(const UpdatedSide& fixed, const Buffer& negatives, RowRange rows,
                                         float rate) const {
    return {ratings_.get(),
            fixed.whole_.get(),
            &negatives,
            target_.get(),
            rows,
            {side_, static_cast<float>(objective_.temperature), static_cast<float>(objective_.balance),
             static_cast<float>(objective_.popularity), rate}};
  }

  void publish(RowRange rows) {
    backend_.read_rows(*target_, rows, gathered_);
    if (!all_finite(gathered_, rows)) {
      throw Error(ErrorCode::kBadInput, "the updated factors are not finite; check the new values for huge numbers");
    }
    for (RowIndex k = rows.begin; k < rows.end; ++k) {
      const RowIndex row = touched_.rows[k];
      factors_.copy_rows(gathered_, {k, k + 1}, row);
      backend_.write_rows(*whole_, {row, row + 1}, factors_);
    }
  }

  Backend& backend_;
  const Objective& objective_;
  Side side_;
  RowLengths lengths_;
  TouchedRows touched_;
  FactorTable& factors_;
  RowIndex counted_rows_;  ///< those that the penalty of the other side counts
  FactorTable gathered_;
  std::unique_ptr<Buffer> whole_;
  std::unique_ptr<Buffer> target_;
  std::unique_ptr<Buffer> ratings_;
  std::uint64_t draws_ = 0;
};

RowIndex appended_cold_rows(const Model& old, Side side) {
  const SideFeatures& features = old.features_of(side);
  return features.map ? (side == Side::kUsers ? old.users : old.items).rows() - features.trained_rows : 0;
}

/// Cold rows are zero, so that they stay out of Gram matrices.
FactorTable warm_rows_of(const Model& old, Side side, RowIndex rows) {
  FactorTable table = with_more_rows(side == Side::kUsers ? old.users : old.items, rows);
  for (const RowIndex row : old.features_of(side).cold_rows) std::ranges::fill(table.row(row), 0.0F);
  return table;
}

}  // namespace

std::array<RowIndex, 2> compute_touched_rows(const Model& old, const UpdateMatrices& data, ThreadPool& pool,
                                             Model& model) {
  model.users = warm_rows_of(old, Side::kUsers, model.user_ids.size());
  model.items = warm_rows_of(old, Side::kItems, model.item_ids.size());
  if (data.added.entries() == 0) return {};
  const std::unique_ptr<Backend> backend = make_cpu_backend(pool);
  UpdatedSide users(*backend, model.objective, Side::kUsers, data.all, touched_rows(old, data, Side::kUsers),
                    model.users, appended_cold_rows(old, Side::kUsers));
  UpdatedSide items(*backend, model.objective, Side::kItems, data.item_lengths, touched_rows(old, data, Side::kItems),
                    model.items, appended_cold_rows(old, Side::kItems));
  users.start(items);
  items.start(users);
  items.sweep(users);
  users.sweep(items);
  users.refine(items);
  return {users.touched(), items.touched()};
}

}  // namespace concerto
