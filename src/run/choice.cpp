// Plans, trains and scores the candidates of model.auto and model.loss = "auto" (see choice.hpp).
#include "run/choice.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "config/losses.hpp"
#include "config/train_options.hpp"
#include "data/partition.hpp"
#include "data/times/timeline.hpp"
#include "load/fitted_settings.hpp"
#include "model/manifest.hpp"
#include "run/choice_data.hpp"
#include "run/evaluation/evaluation.hpp"
#include "run/feature_fitting.hpp"

namespace concerto {
namespace {

bool is_chosen_by_auto(const Config& config, std::string_view key) {
  return config.model.automatic && std::ranges::count(config.named, key) == 0;
}

std::vector<std::string> usable_losses(const Config& config, const Dataset& sample, const Log& log) {
  if (config.model.loss != "auto") {
    const auto is_set = [&config](const SettingSupport& row) {
      const bool is_of_one_loss = std::ranges::count(config::keys_unsupported_by(kLossTable.back().name), row.key) > 0;
      return is_of_one_loss && !is_chosen_by_auto(config, row.key) && config::is_in_use(row, config);
    };
    if (config.model.objective == "explicit" || !is_chosen_by_auto(config, "model.loss") ||
        std::ranges::any_of(kSupportTable, is_set))
      return {config.model.loss};
  }
  const auto can_train = [&config](std::string_view loss) {
    return !config.model.nonnegative || supports(solver_named(loss, config.solver.kind).kind, "model.nonnegative");
  };
  if (const std::string& start = config.model.warm_start; !start.empty()) {
    const std::string_view loss = loss_named(load_manifest(start).config->model.loss).name;
    if (!can_train(loss))
      throw Error(ErrorCode::kBadInput,
                  fmt::format("the {} loss of the warm-start model does not support this setting; remove it", loss),
                  "model.nonnegative");
    log.info(fmt::format("the {} loss of the warm-start model is used", loss));
    return {std::string(loss)};
  }
  const bool has_dislikes = std::ranges::any_of(sample.by_user().values, [](float value) { return value < 0.0F; });
  std::vector<std::string> losses;
  for (const LossInfo& loss : kLossTable) {
    if (has_dislikes && !loss.accepts_dislikes) {
      log.info(fmt::format("the {} loss does not support negative values", loss.name));
    } else if (!can_train(loss.name) || config.model.rank < loss.min_factors) {
      log.info(fmt::format("the {} loss does not support {}", loss.name,
                           can_train(loss.name) ? "so few factors" : "non-negative factors"));
    } else {
      losses.emplace_back(loss.name);
    }
  }
  return losses;
}

double time_span_in_days(std::span<const double> seconds) {
  return (data::HourlyCounts(seconds).end().seconds - data::latest_fraction_start(seconds, 0.99)) / data::kDayInSeconds;
}

/// Returns a trend half-life that suits an interaction log of this many `days`, followed by a longer and a shorter one.
/// Returns none if the log is too short.
std::vector<std::string> trends_to_try(double days, const Log& log) {
  if (days > 28.0) return {"7d", "28d", "2d"};
  if (days > 4.0) return {"1d", "4d", "6h"};
  if (days > 0.5) return {"3h", "12h", "1h"};
  log.warn(
      "no trend is tried, because the timestamps span less than half a day; if they are not seconds, write them as "
      "dates");
  return {};
}

/// If the model recommends repeats, adds to `plan` the settings that weight how often a user had each item.
void plan_own_counts(const Config& config, const ModelSelectionData& data, tune::Plan& plan, const Log& log) {
  if (!config.model.automatic || !config.model.repeats || config.model.objective != "implicit") return;
  plan.tries_repeat_weight = is_chosen_by_auto(config, "model.repeat_weight");
  if (plan.tries_repeat_weight && (!data.seconds || !config.output.keep_seen)) {
    log.warn(fmt::format(
        "the users' own counts are not tried, because they need {}",
        data.seconds ? "output.keep_seen = true" : "timestamps, and a split by time that leaves 30 users to score"));
    plan.tries_repeat_weight = false;
  }
  plan.tries_bestsellers = is_chosen_by_auto(config, "model.bestseller_weight");
  if (!data.seconds || !is_chosen_by_auto(config, "model.repeat_half_life")) return;
  plan.repeat_half_lives = {"120d", "480d", "30d", "7d"};
  if (time_span_in_days(*data.seconds) <= 28.0) plan.repeat_half_lives = {"7d", "30d", "1d"};
}

/// Returns the metric by which candidates are compared. For implicit feedback, model.auto uses NDCG unless the user
/// sets a metric, because NDCG is less noisy than recall.
Metric selection_metric(const Config& config) {
  std::vector<Metric> metrics = train_options(config).metrics;
  if (config.model.objective == "implicit") {
    if (is_chosen_by_auto(config, "evaluate.metrics")) metrics = {parse_metric("ndcg@20")};
    metrics = ranking_metrics(metrics);
  }
  Metric metric = metrics.empty() ? parse_metric("recall@20") : metrics.front();
  metric.includes_seen = config.model.repeats;
  metric.includes_shown = EventWeights(config.data.events).shows_some();
  metric.keeps_users = true;
  return metric;
}

/// Assigns the chunks of users to the workers round-robin. Only the first users are evaluated, so contiguous shares
/// would be unbalanced.
data::OwnUsers round_robin_users(const data::Team& team, RowIndex users) {
  std::vector<RowRange> rows;
  for (std::size_t chunk = team.index(); chunk < chunk_count(users); chunk += team.size())
    add_rows(rows, chunk_range(users, static_cast<RowIndex>(chunk)));
  return data::OwnUsers::from_rows(team, std::move(rows), users);
}

DatedRows own_training_rows(const ModelSelectionData& data, const data::OwnUsers& own, bool counts_days) {
  DatedRows part{own_rows(data.train, own), data.seconds, own};
  if (!data.seconds) return part;
  part.end = data::HourlyCounts(*data.seconds).end();
  const RowLengths lengths = data.train.lengths(Side::kUsers);
  std::vector<double> seconds;
  std::vector<data::EarlierTime> earlier;
  for (const RowRange rows : own.rows(lengths.rows)) {
    const EntryIndex begin = lengths.offsets[rows.begin];
    const EntryIndex end = lengths.offsets[rows.end];
    for (auto one = std::ranges::lower_bound(data.earlier, begin, {}, &data::EarlierTime::entry);
         one != data.earlier.end() && one->entry < end; ++one)
      earlier.push_back({seconds.size() + one->entry - begin, one->seconds});
    if (!own.owns_all_users()) seconds.insert(seconds.end(), data.seconds->data() + begin, data.seconds->data() + end);
  }
  if (!own.owns_all_users()) part.seconds = std::make_shared<const std::vector<double>>(std::move(seconds));
  if (counts_days) part.earlier = std::make_shared<const std::vector<data::EarlierTime>>(std::move(earlier));
  return part;
}

/// Scores a candidate. It reuses the model of `best` if only the adjustments differ. Solvers that solve linear systems
/// adapt to a new penalty within a few epochs, so they start from that model's factors if only the penalty differs.
tune::EvaluatedCandidate score_candidate(const TrialRunner& trials, const TrainingFeatures& features,
                                         const DataShape& shape, const Log& log, const tune::Candidate& candidate,
                                         const tune::EvaluatedCandidate* best) try {
  Config config = fit_to_data(candidate.for_data(shape), shape);
  config.output = {};
  config.model.warm_start.clear();  // The warm-start model may have seen the validation set.
  const auto training_of = [](const tune::Candidate& one) {
    return std::tie(one.config.model.loss, one.config.model.feature_strength);
  };
  std::shared_ptr<const Model> model =
      best != nullptr && training_of(best->candidate) == training_of(candidate) ? best->base_model : nullptr;
  if (!model || best->candidate.regularization != candidate.regularization) {
    TrainOptions options = trial_options(config);
    if (!can_continue_trials(options)) model = nullptr;
    if (model) options.epochs = (options.epochs + 2) / 3;
    model = trials.train(config, options, features, model.get());
  }
  TrialScore score = trials.score(*model, config, candidate.has_cold_items ? features : TrainingFeatures());
  return {candidate, score.value, std::move(score.by_user), model};
} catch (const Error& error) {
  if (error.reason() != ErrorReason::kDiverged) throw;
  log.warn(error.what());
  return {candidate};
}

tune::Plan make_selection_plan(const Config& config, const ModelSelectionData& data, const TrainingFeatures& features,
                               const Log& log) {
  tune::Plan plan{usable_losses(config, data.train, log)};
  const bool is_ordered = data.seconds && config.model.objective == "implicit";
  if (is_ordered && is_chosen_by_auto(config, "model.trend"))
    plan.trends = trends_to_try(time_span_in_days(*data.seconds), log);
  plan.tries_recency = is_ordered && is_chosen_by_auto(config, "model.recency");
  plan.tries_features = !features.empty() && is_chosen_by_auto(config, "model.feature_strength") &&
                        takes_priors(solver_named(plan.losses.front(), config.solver.kind).kind);
  plan.tries_regularization = config.model.automatic;
  plan.tries_cold_items = is_ordered && features.for_side(Side::kItems) && config.model.calibrate &&
                          is_chosen_by_auto(config, "model.cold_share") && !config.data.has_validation();
  plan_own_counts(config, data, plan, log);
  plan.higher_is_better = selection_metric(config).higher_is_better();
  // Without model.auto, only the loss is chosen, and the better one wins even by a tiny margin.
  if (!config.model.automatic) plan.min_standard_errors = 0.0;
  return plan;
}

}  // namespace

std::string describe(const tune::TriedChange& choice) {
  std::string line = fmt::format("{}: {:.4f}", choice.name, choice.score);
  if (choice.is_chosen && choice.gain == 0.0) return line;
  return fmt::format("{} (gain {:+.4f}, standard error {:.4f}), {}", line, choice.gain, choice.standard_error,
                     choice.is_chosen ? "chosen" : "not chosen");
}

SelectionReport choose_settings(Config& config, const LoadedData& loaded, Engine& engine, const Log& log,
                                const std::stop_token& stop, const SelectionWorkers& workers) {
  constexpr EntryIndex kFewestForErrors = 30;
  const bool is_automatic = config.model.automatic;
  // Use half of a configured limit, regardless of the memory already in use, so that one process and a job take the
  // same sample.
  const std::uint64_t limit = config.compute.memory_limit_bytes;
  const std::uint64_t room = workers.team.min(limit > 0 ? limit / 2 : memory_left({.ranks = workers.local_workers}));
  const ModelSelectionData data = make_selection_data(config, loaded, room, engine.pool(), log);
  const EntryIndex held_out = data.validation.entries() + static_cast<EntryIndex>(std::ranges::count(
                                                              data.visits, VisitEntry::kHeldOut, &VisitEntry::place));
  const tune::Plan plan = make_selection_plan(config, data, loaded.features, log);
  if (const bool is_small = held_out < (is_automatic ? kFewestForErrors : 1);
      is_small || (!is_automatic && plan.losses.size() == 1)) {
    if (is_small)
      log.info(fmt::format("there are too few interactions to compare, so the {} loss is used", plan.losses.front()));
    config = with_loss(config, plan.losses.front());
    return {};
  }
  SelectionReport report{
      fmt::format("{} on {} interactions {}", selection_metric(config).name, held_out, data.description), {}};
  log.info(fmt::format("comparing {} by {}", is_automatic ? "settings" : "the two losses", report.basis));
  const data::OwnUsers own = round_robin_users(workers.team, data.train.lengths(Side::kUsers).rows);
  const TrialRunner trials{
      .data = data.train,
      .trained = own_training_rows(data, own, config.model.repeats),
      .validation = {local_rows(data.validation.known.view(), own.rows(data.validation.known.rows)), {}},
      .metric = selection_metric(config),
      .engine = engine,
      .stop = stop,
      .scores_few_users = true,
      .visits = data.visits,
      .train_together = workers.train};
  const TrainingFeatures features =
      is_automatic ? features_of_sample(loaded.features, loaded.train, data.train, engine.pool()) : TrainingFeatures();
  const auto score = std::bind_front(score_candidate, std::cref(trials), std::cref(features),
                                     measure_data_shape(data.train, config.model, data.train.by_user().values), log);
  const auto tell = [&](const tune::TriedChange& choice) { log.info(describe(report.choices.emplace_back(choice))); };
  config = tune::select_greedily(with_warm_start_shape(config), plan, score, tell)
               .for_data(measure_data_shape(loaded.train, config.model));
  if (!is_automatic) log.info(fmt::format("the other loss is no better, so the {} loss is used", config.model.loss));
  return report;
}

}  // namespace concerto
