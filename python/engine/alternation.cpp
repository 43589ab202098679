// Half-sweeps by the cpu backend.
#include "alternation.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

#include "concerto/base/error.hpp"
#include "concerto/compute/backends.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/train/fold_in.hpp"

#include "interpreter.hpp"

namespace concerto::python {
namespace {

/// Signals are looked at so often. Threads wait for each other at the end of a step, so there are no more.
constexpr double kStepsPerSecond = 5.0;

Objective objective_of(const Settings& settings) {
  Objective objective;
  objective.kind = ObjectiveKind::kImplicitAlpha;
  objective.confidence = Confidence::kProduct;
  objective.alpha = settings.alpha;
  objective.regularization = settings.regularization;
  objective.regularization_exponent = 0.0;
  return objective;
}

/// Ends the computation where Ctrl-C was pressed, or Python ends.
void look_at_signals() {
  if (end_of_python().stop_requested()) throw Error(ErrorCode::kCancelled, "the Python interpreter is shutting down");
  const nb::gil_scoped_acquire lock;
  if (PyErr_CheckSignals() != 0) throw nb::python_error();
}

double square_sum(const FactorTable& table) {
  double sum = 0.0;
  for (RowIndex row = 0; row < table.rows(); ++row) {
    for (const float value : table.row(row)) sum += static_cast<double>(value) * value;
  }
  return sum;
}

}  // namespace

Alternation::Alternation(SparseRows by_user, const FactorArray& users, const FactorArray& items,
                         const Settings& settings)
    : settings_(settings),
      matrix_(std::move(by_user)),
      pool_(std::make_unique<ThreadPool>(settings.threads)),
      backend_(make_cpu_backend(*pool_)),
      by_item_(transpose(matrix_.view(), *pool_)),
      rank_(static_cast<std::uint32_t>(users.shape(1))) {
  const auto upload = [&](const FactorArray& rows) {
    const FactorTable table = table_of(rows);
    auto buffer = backend_->create_table(table.shape());
    backend_->write_rows(*buffer, {0, table.rows()}, table);
    return buffer;
  };
  users_ = upload(users);
  items_ = upload(items);
  user_ratings_ = backend_->load_ratings(matrix_.view());
  item_ratings_ = backend_->load_ratings(by_item_.view());
}

void Alternation::solve(const Buffer& ratings, const Buffer& fixed, Buffer& target, RowIndex rows) {
  const auto gram = backend_->gram(fixed);
  SolveStep step;
  step.ratings = &ratings;
  step.fixed = &fixed;
  step.gram = gram.get();
  step.target = &target;
  step.objective = objective_of(settings_);
  step.inner = settings_.cg_steps == 0 ? InnerSolver::kCholesky : InnerSolver::kCg;
  step.cg_steps = settings_.cg_steps;
  const auto start = std::chrono::steady_clock::now();
  const RowIndex size = rows / steps_ + 1;
  for (RowIndex begin = 0; begin < rows; begin += size) {
    step.rows = {begin, std::min(rows, begin + size)};
    backend_->solve_rows(step);
    look_at_signals();
  }
  const double seconds = std::chrono::duration<double>(std::chrono::steady_clock::now() - start).count();
  steps_ = static_cast<RowIndex>(std::clamp(seconds * kStepsPerSecond, 1.0, 65'536.0));
}

void Alternation::sweep() {
  solve(*user_ratings_, *items_, *users_, matrix_.view().rows);
  solve(*item_ratings_, *users_, *items_, by_item_.rows);
}

double Alternation::loss() {
  const CompressedRows entries = matrix_.view();
  const Objective objective = objective_of(settings_);
  double sum = backend_->entry_loss(*user_ratings_, {0, entries.rows}, *users_, *items_, objective);
  sum += backend_->inner_product(*backend_->gram(*users_), *backend_->gram(*items_));
  double confidences = static_cast<double>(entries.rows) * by_item_.rows - static_cast<double>(entries.entries());
  for (EntryIndex e = 0; e < entries.entries(); ++e) confidences += objective.observed_confidence(entries.value(e));
  FactorTable users({entries.rows, rank_, false});
  FactorTable items({by_item_.rows, rank_, false});
  backend_->read_rows(*users_, {0, users.rows()}, users);
  backend_->read_rows(*items_, {0, items.rows()}, items);
  sum += settings_.regularization * (square_sum(users) + square_sum(items));
  return sum / confidences;
}

Output<float, 2> Alternation::read(const Buffer& table, RowIndex rows) const {
  FactorTable host({rows, rank_, false});
  backend_->read_rows(table, {0, rows}, host);
  return array_of(host);
}

Output<float, 2> Alternation::users() const {
  return read(*users_, matrix_.view().rows);
}
Output<float, 2> Alternation::items() const {
  return read(*items_, by_item_.rows);
}

Output<float, 2> solve_rows(const SparseRows& rows, const FactorArray& fixed, const Settings& settings) {
  ThreadPool pool(rows.view().rows == 1 ? 1 : settings.threads);
  const auto backend = make_cpu_backend(pool);
  return array_of(fold_in_users(*backend, table_of(fixed), rows.view(), objective_of(settings)));
}

}  // namespace concerto::python
