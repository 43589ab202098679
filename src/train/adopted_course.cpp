// Lets `Training` take over the epoch history and the best epoch of an asynchronous run (see adopted_course.hpp).
#include "train/adopted_course.hpp"

#include <cstddef>
#include <utility>

#include "base/check.hpp"
#include "train/lost_rows.hpp"
#include "train/training.hpp"

namespace concerto {

std::vector<float> run_of_rows(const FactorTable& table, RowRange range) {
  std::vector<float> run(range.size() * packed_floats(table.shape(), false));
  pack_rows(table, {}, range, run.data());
  return run;
}

std::vector<RowRange> put_runs(const EpochFactors::Rows& runs, FactorTable& table) {
  const std::size_t width = packed_floats(table.shape(), false);
  std::vector<RowRange> written;
  for (const auto& [first, run] : runs) {
    CONCERTO_CHECK(run.size() % width == 0 && first + run.size() / width <= table.rows(), "rows of another table");
    written.push_back({first, static_cast<RowIndex>(first + run.size() / width)});
    unpack_rows(run.data(), written.back(), table, {});
  }
  return written;
}

EpochFactors take_best(TrainingState& state) {
  const auto take = [](TableState& table, EpochFactors::Rows& runs) {
    const FactorTable earlier = std::exchange(table.best, {});
    const FactorTable& best = earlier.rows() > 0 ? earlier : table.factors;
    for (const RowRange rows : best.held()) runs[rows.begin] = run_of_rows(best, rows);
  };
  EpochFactors best;
  take(state.users, best.users);
  take(state.items, best.items);
  best.is_settled = !state.course.is_unsettled;
  return best;
}

/// Stores the asynchronous run's best epoch in `kept_`, so that it becomes the result. The matrices on the host and in
/// the backend still hold the last epoch.
void Training::keep_adopted_best(AdoptedCourse& adopted) {
  kept_ = {};
  kept_.epoch = adopted.best_epoch;
  kept_.score = adopted.best_score;
  kept_.is_mixed = !adopted.best.is_settled && run_.options.traits().solves_rows;
  kept_.is_copied = true;
  kept_.users = run_.blank_table(Side::kUsers);
  kept_.items = run_.blank_table(Side::kItems);
  put_runs(adopted.best.items, kept_.items);
  std::vector<RowRange> there;
  for (const RowRange rows : put_runs(adopted.best.users, kept_.users)) add_rows(there, rows);
  adopted.best = {};
  const std::vector<RowRange> lacking =
      rows_without(run_.sharding.is_partitioned ? run_.users.own : std::vector{run_.users.all_rows()}, there);
  if (!lacking.empty()) {
    for (const RowRange rows : lacking) kept_.users.hold(rows);
    const RowStore items(run_.backend, kept_.items);
    RowPriors priors(
        run_.data, Side::kUsers, run_.options, [this]() -> const FactorTable& { return kept_.users; }, lacking);
    priors.fit();
    recomputed_users_ = LostRowSolver(run_.backend, run_.data, run_.settled_options(), Side::kUsers, items, priors)
                            .solve(lacking, kept_.users);
  }
  for (const Side side : {Side::kUsers, Side::kItems}) {
    run_.table(side).kept_clocks = run_.table(side).clocks_of(kept_.factors(side), kept_.epoch);
  }
  has_backend_kept_ = false;
}

bool Training::apply_adopted_history(std::uint32_t epoch) {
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
  run_.users.is_finite = run_.items.is_finite = true;  // The factors of the best epoch were finite.
  if (was_stopped_ || measures_.is_state_wanted()) publish_state();
  return false;
}

}  // namespace concerto
