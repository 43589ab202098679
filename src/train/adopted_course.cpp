// How a training takes up the epochs of an asynchronous one, and the best of them (see adopted_course.hpp).
#include "concerto/train/adopted_course.hpp"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "concerto/base/check.hpp"

#include "train/lone_users.hpp"
#include "train/training.hpp"

namespace concerto {

std::vector<float> run_of_rows(const FactorTable& table, RowRange range) {
  std::vector<float> run;
  run.reserve(std::size_t{range.size()} * (table.rank() + 1));
  for (RowIndex r = range.begin; r < range.end; ++r) {
    run.insert(run.end(), table.row(r).begin(), table.row(r).end());
    if (table.shape().biases) run.push_back(table.bias(r));
  }
  return run;
}

std::vector<RowRange> put_runs(const EpochFactors::Rows& runs, FactorTable& table) {
  const std::size_t width = table.rank() + (table.shape().biases ? 1 : 0);
  std::vector<RowRange> written;
  for (const auto& [first, run] : runs) {
    CONCERTO_CHECK(run.size() % width == 0 && first + run.size() / width <= table.rows(), "rows of another table");
    RowIndex r = first;
    for (std::size_t at = 0; at < run.size(); at += width, ++r) {
      std::copy_n(&run[at], table.rank(), table.row(r).begin());
      if (table.shape().biases) table.biases()[r] = run[at + table.rank()];
    }
    written.push_back({first, r});
  }
  return written;
}

EpochFactors take_best(TrainingState& state) {
  const auto take = [](TableState& table) {
    const FactorTable earlier = std::exchange(table.best, {});
    return run_of_rows(earlier.rows() > 0 ? earlier : table.factors, {0, table.factors.rows()});
  };
  EpochFactors best;
  best.users[0] = take(state.users);
  best.items[0] = take(state.items);
  best.is_settled = !state.course.is_unsettled;
  return best;
}

/// The host's tables stay those of the last epoch, and so do the backend's.
void Training::keep_adopted_best(AdoptedCourse& adopted) {
  kept_ = {};
  kept_.epoch = adopted.best_epoch;
  kept_.score = adopted.best_score;
  kept_.is_mixed = !adopted.best.is_settled && run_.options.solver != SolverKind::kSgd;
  set_kept_aside();  // for now the last epoch, while the best is put together
  put_runs(adopted.best.items, run_.items.host.factors);
  std::vector<RowRange> there = put_runs(adopted.best.users, run_.users.host.factors);
  adopted.best = {};
  there.push_back({run_.plan.users.rows, run_.plan.users.rows});
  std::vector<RowRange> lacking;
  RowIndex end = 0;
  for (const RowRange rows : there) {
    if (end < rows.begin) lacking.push_back({end, rows.begin});
    end = std::max(end, rows.end);
  }
  const auto write_tables = [&] {
    for (const Side side : {Side::kUsers, Side::kItems}) {
      const std::vector<float> rates = run_.rates(side);
      run_.table(side).write(run_.backend, run_.table(side).all_rows());
      run_.table(side).write_rates(run_.backend, rates);
    }
  };
  if (!lacking.empty()) {
    write_tables();
    remade_users_ = remake_users(run_, lacking);
  }
  set_kept_aside();
  if (!lacking.empty()) write_tables();
  for (TrainedTable* table : {&run_.users, &run_.items}) table->kept_clocks.assign(table->clocks.size(), kept_.epoch);
  has_backend_kept_ = false;
}

bool Training::take_adopted_course(std::uint32_t epoch) {
  AdoptedCourse adopted = std::exchange(adopted_, std::nullopt).value_or(AdoptedCourse{});
  if (adopted.diverged_in > 0) throw diverged_error(run_.options, values_, adopted.diverged_in);
  course_.epochs = std::move(adopted.epochs);
  if (adopted.best_epoch > 0) keep_adopted_best(adopted);
  if (adopted.best_epoch == 0 || (!adopted.stopped_early && adopted.best_epoch < epoch)) {
    CONCERTO_CHECK(course_.epochs.size() >= epoch, "every epoch has a record");
    record_.seconds = course_.epochs[epoch - 1].seconds;
    course_.epochs.resize(epoch - 1);
    return true;
  }
  record_ = course_.epochs.back();
  course_.epoch = record_.epoch;
  stopped_early_ = adopted.stopped_early;
  was_stopped_ = !stopped_early_;
  phase_ = Phase::kOver;
  run_.users.is_finite = run_.items.is_finite = true;  // the best epoch was
  if (was_stopped_ || measures_.is_state_wanted()) show_state();
  return false;
}

}  // namespace concerto
