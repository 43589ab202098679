// See touched_rows.hpp. The touched rows of a side are gathered into a small matrix, with the new rows first.
#include "recommend/update/touched_rows.hpp"

#include <algorithm>
#include <memory>
#include <numeric>
#include <optional>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/compute/backends.hpp"

#include "recommend/cold_rows.hpp"
#include "recommend/update/stored_features.hpp"
#include "setup/model/fitted_settings.hpp"
#include "setup/model/more_rows.hpp"
#include "train/solvers/row_solver.hpp"
#include "train/start.hpp"

namespace concerto {
namespace {

struct TouchedRows {
  std::vector<RowIndex> rows;
  RowIndex new_rows = 0;
  std::vector<RowIndex> followers;         ///< Those of `rows` that move only during the update (see UpdatePlan).
  CompressedMatrix entries;                ///< by place in `rows`
  std::optional<CompressedMatrix> before;  ///< the same without the new interactions, if the rows are shifted
  std::optional<FactorTable> priors;
  bool stopped_early = false;  ///< Training did not move the rows all the way to their solutions.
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

TouchedRows touched_rows(const Model& old, const UpdateMatrices& data, Side side, SolverKind solver,
                         EntryIndex rare_entries) {
  const bool of_users = side == Side::kUsers;
  const CompressedRows& added = data.added;
  std::vector<bool> is_touched(of_users ? added.rows : added.column_count);
  for (RowIndex user = 0; user < added.rows; ++user) {
    for (const RowIndex item : added.row_columns(user)) is_touched[of_users ? user : item] = true;
  }
  TouchedRows touched;
  for (RowIndex user = 0; rare_entries > 0 && user < added.rows; ++user) {
    if (added.count(user) == 0) continue;
    for (const RowIndex item : data.all.row_columns(user)) {
      if (is_touched[item] || data.item_lengths.count(item) > rare_entries || !is_warm(old, side, item)) continue;
      is_touched[touched.followers.emplace_back(item)] = true;
    }
  }
  for (RowIndex row = 0; row < is_touched.size(); ++row) {
    if (is_touched[row]) touched.rows.push_back(row);
  }
  const auto is_new = [&](RowIndex row) { return !is_warm(old, side, row); };
  touched.new_rows =
      static_cast<RowIndex>(std::ranges::stable_partition(touched.rows, is_new).begin() - touched.rows.begin());
  const RowIndex columns = of_users ? added.column_count : added.rows;
  touched.entries = entries_of(data.all, side, touched.rows, columns);
  touched.priors = stored_priors(old, side, touched.rows);
  touched.stopped_early = !traits_of(solver).solves_rows;
  if (touched.stopped_early || lacks_priors(old, side))
    touched.before = entries_of(data.before, side, touched.rows, columns);
  return touched;
}

/// One matrix of the model, on the host and in the backend, and its touched rows.
class UpdatedSide {
 public:
  UpdatedSide(Backend& backend, const RowSolver& solver, Side side, const RowLengths& lengths, TouchedRows touched,
              FactorTable& factors, RowIndex cold_rows)
      : backend_(backend),
        solver_(solver),
        side_(side),
        lengths_(lengths),
        touched_(std::move(touched)),
        factors_(factors),
        cold_rows_(cold_rows),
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
        solver.constrain(side, false, gathered_.row(k));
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
    solve(*begin(fixed, 1), rows, Effort::kFromScratch);
    publish(rows);
  }

  /// Moves all touched rows. The new ones began farthest from their places, so the last epoch solves them again.
  void sweep(const UpdatedSide& fixed, std::uint32_t epoch, bool is_last) {
    const std::unique_ptr<RowSweep> sweep = begin(fixed, epoch);
    solve(*sweep, {0, touched_.new_rows}, is_last ? Effort::kFromScratch : Effort::kRefine);
    const RowRange known{touched_.new_rows, touched()};
    touched_.before ? shift(*sweep, known, touched_.before->view()) : solve(*sweep, known, Effort::kRefine);
    publish({0, touched()});
  }

 private:
  [[nodiscard]] std::unique_ptr<RowSweep> begin(const UpdatedSide& fixed, std::uint32_t epoch) const {
    return solver_.begin(backend_, {fixed.whole_.get(), fixed.side_, fixed.lengths_, factors_.rows(), fixed.cold_rows_},
                         epoch);
  }

  void solve(RowSweep& sweep, RowRange rows, Effort effort, const Buffer& ratings, const CompressedRows& entries) {
    MovedSide moved{target_.get(), &ratings, entries, touched_.priors ? &*touched_.priors : nullptr};
    moved.effort = effort;
    if (rows.size() > 0) sweep.solve(moved, {&rows, 1});
  }
  void solve(RowSweep& sweep, RowRange rows, Effort effort) {
    solve(sweep, rows, effort, *ratings_, touched_.entries.view());
  }

  /// Moves each row only as far as the new interactions move its exact solution. This keeps what that solution lacks:
  /// the early stop by which SGD avoids overfitting, or a prior that the model has not stored.
  void shift(RowSweep& sweep, RowRange rows, const CompressedRows& before) {
    FactorTable solved(gathered_.shape());
    const auto add_solution = [&](float sign, const CompressedRows& entries) {
      solve(sweep, rows, Effort::kFromScratch, *backend_.load_ratings(entries), entries);
      backend_.read_rows(*target_, rows, solved);
      for (RowIndex k = rows.begin; k < rows.end; ++k) {
        for (std::uint32_t c = 0; c < solved.rank(); ++c) gathered_.row(k)[c] += sign * solved.row(k)[c];
        if (solved.shape().biases) gathered_.biases()[k] += sign * solved.bias(k);
      }
    };
    add_solution(-1.0F, before);
    // What SGD had not yet learned must not persist as a row's interactions grow. The exponent was chosen on
    // validation sets of MovieLens.
    for (RowIndex k = rows.begin; touched_.stopped_early && k < rows.end; ++k) {
      const float earlier = static_cast<float>(before.count(k)) / static_cast<float>(touched_.entries.view().count(k));
      for (float& value : gathered_.row(k)) value *= earlier * earlier;
      if (solved.shape().biases) gathered_.biases()[k] *= earlier * earlier;
    }
    add_solution(1.0F, touched_.entries.view());
    for (RowIndex k = rows.begin; k < rows.end; ++k) solver_.constrain(side_, true, gathered_.row(k));
    backend_.write_rows(*target_, rows, gathered_);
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
  const RowSolver& solver_;
  Side side_;
  RowLengths lengths_;
  TouchedRows touched_;
  FactorTable& factors_;
  RowIndex cold_rows_;
  FactorTable gathered_;
  std::unique_ptr<Buffer> whole_;
  std::unique_ptr<Buffer> target_;
  std::unique_ptr<Buffer> ratings_;
};

}  // namespace

std::array<RowIndex, 2> compute_touched_rows(const Model& old, const UpdateMatrices& data, ThreadPool& pool,
                                             Model& model) {
  model.users = with_more_rows(old.users, model.user_ids.size());
  model.items = with_more_rows(old.items, model.item_ids.size());
  const RowIndex cold_users = hide_cold_rows(old, Side::kUsers, model.users);
  const RowIndex cold_items = hide_cold_rows(old, Side::kItems, model.items);
  if (data.added.entries() == 0) return {};
  const std::unique_ptr<Backend> backend = make_cpu_backend(pool);
  TrainOptions options = options_of(old);
  options.is_warm = true;
  options.seed = data.all.entries();  // Successive updates draw different samples.
  const UpdatePlan plan = make_row_solver(options)->update_plan();
  TouchedRows of_users = touched_rows(old, data, Side::kUsers, options.solver, 0);
  TouchedRows of_items = touched_rows(old, data, Side::kItems, options.solver, plan.rare_item_entries);
  const std::vector<RowIndex> followers = std::move(of_items.followers);
  options.epochs = of_users.before || of_items.before ? 1 : plan.epochs;  // A shift must be applied only once.
  const std::unique_ptr<RowSolver> solver = make_row_solver(options);
  UpdatedSide users(*backend, *solver, Side::kUsers, data.all, std::move(of_users), model.users, cold_users);
  UpdatedSide items(*backend, *solver, Side::kItems, data.item_lengths, std::move(of_items), model.items, cold_items);
  users.start(items);
  items.start(users);
  for (std::uint32_t epoch = 1; epoch <= options.epochs; ++epoch) {
    items.sweep(users, epoch, epoch == options.epochs);
    users.sweep(items, epoch, epoch == options.epochs);
  }
  for (const RowIndex item : followers) model.items.copy_rows(old.items, {item, item + 1}, item);
  return {users.touched(), items.touched() - static_cast<RowIndex>(followers.size())};
}

}  // namespace concerto
