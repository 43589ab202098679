// Applies the trend, recency and own counts to a trained model (see adjust.hpp).
#include "recommend/adjust/adjust.hpp"

#include <utility>

#include "compute/backends.hpp"
#include "compute/row_copies.hpp"
#include "data/times/timeline.hpp"
#include "load/fitted_settings.hpp"
#include "load/provenance.hpp"
#include "recommend/adjust/cold_share.hpp"
#include "recommend/cold_rows.hpp"
#include "recommend/team_fold_in.hpp"
#include "train/spread_rows.hpp"

namespace concerto {
namespace {

/// Folds in the users of a model with recency weights. It copies the parts of the model that it needs.
class RecencyFoldIn {
 public:
  RecencyFoldIn(const Model& model, DatedRows data, const RowLengths& wanted, std::shared_ptr<Backend> backend,
                ThreadPool& pool)
      : data_(std::move(data)),
        wanted_(wanted),
        exponent_(adjustments_of(model).recency),
        backend_(std::move(backend)),
        sampler_(make_cpu_backend(pool)) {
    model_.objective = model.objective;
    model_.config = model.config;
    model_.trained.version = model.trained.version;
    model_.items = trained_items(model);
    model_.item_ids = model.item_ids;
    model_.features = model.features;
  }

  /// Recomputes all wanted users of this worker in `table`. All workers call this together.
  void compute_own(FactorTable& table) {
    fold_in_together(model_, data_.by_user.rows, data_.own.team, *sampler_, [&](RowRange local, const FoldIn& solve) {
      solve_ = solve;
      for (const RowRange rows : batches_within(data_.own.to_global_rows(local), table.shape()))
        compute(rows, table, 0);
      solve_ = nullptr;
    });
  }

  /// Recomputes the wanted users among `rows`, and writes them to `table`, whose row 0 is the user `first`.
  void compute(RowRange rows, FactorTable& table, RowIndex first) {
    std::vector<RowIndex> users;
    for (RowIndex user = rows.begin; user < rows.end; ++user) {
      const RowIndex local = data_.own.numbers.local(user);
      if (local != kNoRow && wanted_.count(local) > 0 && data_.by_user.rows.count(local) > 0) users.push_back(user);
    }
    if (users.empty()) return;
    const FactorTable solved = solve_users(users);
    for (RowIndex k = 0; k < solved.rows(); ++k) table.copy_rows(solved, {k, k + 1}, users[k] - first);
  }

  /// Returns the factors of `users`, each of which must have interactions.
  [[nodiscard]] FactorTable solve_users(std::span<const RowIndex> users) {
    if (!solve_) {
      FixedItems items = fixed_items(model_);
      items.loaded = &loaded_;
      solve_ = make_row_solver(fold_in_options_of(model_))->fold_in(*sampler_, items);
    }
    const CompressedRows& all = data_.by_user.rows;
    std::vector<double> seconds;
    std::vector<RowIndex> rows;
    for (const RowIndex user : users) {
      const RowIndex row = rows.emplace_back(data_.own.numbers.local(user));
      std::ranges::copy(std::span(*data_.seconds).subspan(all.offsets[row], all.count(row)),
                        std::back_inserter(seconds));
    }
    CompressedMatrix histories = gather_rows(all, rows);
    data::weigh_by_recency(histories, seconds, exponent_);
    const std::optional<FactorTable> priors = stored_priors(model_, Side::kUsers, users);
    return solve_(*backend_, histories.view(), priors ? &*priors : nullptr);
  }

 private:
  Model model_;
  DatedRows data_;
  RowLengths wanted_;
  double exponent_;
  std::shared_ptr<Backend> backend_;
  /// The softmax negatives are sampled on the CPU, so that they match those of every later fold-in.
  std::unique_ptr<Backend> sampler_;
  LoadedItems loaded_;
  FoldIn solve_;
};

void apply_recency(Model& model, const DatedRows& data, const RowLengths& wanted, Engine& engine) {
  if (adjustments_of(model).recency == 0.0) return;
  const data::OwnUsers& own = data.own;
  const RowIndex items = model.items.rows();
  const bool is_spread = model.items.is_partial();
  const MemoryShape shape{
      .items = is_spread ? std::min(items, rows_of_fetch(model.items.shape(), own.team.size())) : items,
      .rank = model.items.rank()};
  const auto users = std::make_shared<RecencyFoldIn>(
      model, data, wanted, engine.solving_backend(shape, model.objective, "recency"), engine.pool());
  RowReader& trained = mutable_adjustments(model).trained_users;
  if (!model.read_users && own.owns_all_users()) {
    trained = make_row_reader(std::exchange(model.users, FactorTable(model.users)));
    return users->compute_own(model.users);
  }
  FactorTable before = std::exchange(model.users, FactorTable::partial(model.users.shape()));
  trained = model.read_users ? model.read_users : make_row_reader(std::move(before));
  // A single worker that saves a failed job lacks the memory for all users, and reads them only once.
  if (own.team.size() == 1 && !is_spread) {
    model.read_users = [users, trained](RowRange rows) {
      FactorTable batch = trained(rows);
      users->compute(rows, batch, rows.begin);
      return batch;
    };
    return;
  }
  FactorTable adjusted = with_read_rows(model.users, own.numbers.ranges(), trained);
  users->compute_own(adjusted);
  model.read_users = make_row_reader(std::move(adjusted));
}

void store_recent_counts(Model& model, const DatedRows& data) {
  mutable_adjustments(model).recent = data::recent_counts(data.by_user.rows, *data.seconds, data.end.seconds, data.own);
}

/// Applies the trend if the model has one, and stores the timestamps if the model uses them.
void apply_times_to_items(Model& model, const DatedRows& data, double least_weight = 0.0) {
  Adjustments& adjustments = mutable_adjustments(model);
  if (adjustments.uses_times()) adjustments.seconds = data.seconds;
  if (adjustments.trend_half_life == 0.0) return;
  adjustments.trend = data::trend_counts(data.by_user.rows, *data.seconds, data.end.seconds,
                                         adjustments.trend_half_life, data.own.team, least_weight);
  adjustments.trained_items = std::make_shared<const FactorTable>(model.items);
  const std::unique_ptr<RowSolver> solver = make_row_solver(train_options_of(model));
  for (const RowIndex item : list_rows(model.items.held())) {
    if (model.item_counts[item] == 0 || !is_warm(model, Side::kItems, item)) continue;
    solver->apply_trend(adjustments.trend[item], static_cast<float>(model.item_counts[item]), model.items.row(item));
  }
}

void count_own_items(Adjustments& adjustments, const ModelConfig& config, const DatedRows& data) {
  RepeatSettings& repeats = adjustments.repeats = {config.repeat_weight, 0.0, config.bestseller_weight};
  if (repeats.weight > 0.0 && !config.repeat_half_life.empty())
    repeats.half_life = parse_duration(config.repeat_half_life, "model.repeat_half_life");
  const data::RepeatCountRule days{data.end.seconds, repeats.half_life};
  adjustments.set_repeat_counts(data.by_user, days.counts(data.by_user.rows, *data.seconds, *data.earlier));
}

}  // namespace

void adjust_model(Model& model, const Config& config, const DatedRows& data, Engine& engine, const Log& log,
                  const std::optional<RowLengths>& wanted) {
  if (!model.objective.is_implicit()) return;
  if (data.seconds) {
    Adjustments& adjustments = mutable_adjustments(model);
    adjustments.recency = config.model.recency;
    if (!config.model.trend.empty()) adjustments.trend_half_life = parse_duration(config.model.trend, "model.trend");
    if (data.earlier) count_own_items(adjustments, config.model, data);
    record_history_end(model.trained, data.end);
    apply_recency(model, data, wanted.value_or(data.by_user.rows), engine);
    if (!wanted) store_recent_counts(model, data);
    apply_times_to_items(model, data);
  }
  calibrate_cold_items(model, config, data, log);
  blend_rare_items(model);
}

void adjust_update(Model& model, const Model& old, const DatedRows& data, const RowLengths& added, ChangedRows& users,
                   const std::shared_ptr<Backend>& backend, ThreadPool& pool) {
  model.adjustments = old.adjustments;
  Adjustments& adjustments = mutable_adjustments(model);
  adjustments.trained_items = nullptr;
  adjustments.recent.clear();
  if (adjustments.recency > 0.0) {
    const RowReader& read = adjustments.trained_users ? adjustments.trained_users : old.read_users;
    adjustments.trained_users = old.read_users
                                    ? with_changed_rows(read, old.users.rows(), users)
                                    : make_row_reader(with_changed_rows(trained_users(old), added.rows, users));
    users.rows.clear();
    for (RowIndex user = 0; user < added.rows; ++user) {
      if (added.count(user) > 0) users.rows.push_back(user);
    }
    if (!users.rows.empty()) users.factors = RecencyFoldIn(model, data, added, backend, pool).solve_users(users.rows);
  }
  // After a pause in the log, a few new interactions must not determine the trend alone.
  const double usual_weight =
      static_cast<double>(data.end.last_week) * std::min(adjustments.trend_half_life / data::kWeekInSeconds, 1.0);
  if (data.seconds) {
    store_recent_counts(model, data);
    apply_times_to_items(model, data, usual_weight / 10.0);
  }
  blend_rare_items(model);
}

}  // namespace concerto
