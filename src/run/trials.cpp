// Trains and scores trial models (see trials.hpp).
#include "run/trials.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "config/train_options.hpp"
#include "model/losses.hpp"
#include "recommend/adjust/adjust.hpp"
#include "run/evaluation/cold_evaluation.hpp"
#include "run/evaluation/measuring.hpp"
#include "run/feature_fitting.hpp"
#include "run/finishing.hpp"
#include "run/training_memory.hpp"
#include "train/spread_rows.hpp"

namespace concerto {

bool can_continue_trials(const TrainOptions& options) {
  return options.traits().solves_rows && !loss_of(options.objective).is_annealed;
}

std::shared_ptr<const Model> TrialRunner::train(const Config& config, TrainOptions options,
                                                const TrainingFeatures& features, const Model* start) const {
  set_feature_priors(features, options);
  options.is_warm = start != nullptr;
  const data::OwnUsers& own = trained.own;
  const std::vector<RowRange> own_users = own.rows(data.lengths(Side::kUsers).rows);
  FactorTable users;
  if (options.is_warm)
    users =
        start->items.is_partial() ? with_read_rows(start->users, own_users, start->read_users) : trained_users(*start);
  const auto warm = options.is_warm ? std::optional(WarmStart{&users, &start->items}) : std::nullopt;
  // Each worker runs SGD alone, because distributed SGD visits the ratings in a different order than one process does.
  const bool is_joint = train_together && own.team.size() > 1 && options.traits().solves_rows;
  if (!is_joint) require_training_memory(config, options, data, features, engine);
  TrainResult result = is_joint ? train_together(config, data, features, options, warm)
                                : concerto::train(engine.backend(), data, nullptr, nullptr, options, warm, {}, stop);
  if (result.users.is_partial()) result.users = redistribute_rows(own.team, result.users, own_users);
  const auto model = std::make_shared<Model>(trained_model(result, options, data, config));
  add_training_facts({}, data, options.epochs, *model);
  if (scores_few_users)
    model->read_users = make_row_reader(std::exchange(model->users, FactorTable::partial(model->users.shape())));
  return model;
}

TrialScore TrialRunner::score(const Model& base, const Config& config, const TrainingFeatures& features) const {
  if (trained.own.team.any(stop.stop_requested()))
    throw Error(ErrorCode::kCancelled, "stopped while choosing the settings; nothing was saved");
  const bool clips = config.evaluate.clip == "range";
  if (!scores_few_users && !finishing_alters_rows(config, features))
    return measure(base, validation, trained.by_user.rows, clips);
  Model model = base;
  add_features(model, features, data, train_options(config), engine.pool(),
               model.items.is_partial() ? trained.own : data::OwnUsers());
  const HeldOut held_out = with_cold_entries(validation, model, trained.own);
  DatedRows seen = trained;
  seen.by_user = with_more_rows(seen.by_user, held_out.known.rows, model.item_ids.size());
  adjust_model(model, config, seen, engine, Log(),
               scores_few_users ? std::optional<RowLengths>(held_out.known.view()) : std::nullopt);
  return measure(model, held_out, seen.by_user.rows, clips);
}

TrialScore TrialRunner::measure(const Model& model, const HeldOut& held_out, const CompressedRows& seen,
                                bool clips) const {
  const data::OwnUsers& own = trained.own;
  if (!scores_few_users) require_measurable(held_out.facts(), {metric}, "the validation set");
  if (has_only_cold_pairs) {
    const std::vector<PartMetrics> parts =
        evaluate_parts(model, {held_out, {}, seen, {}, {metric}, clips}, engine.backend(), engine.pool());
    if (parts.empty())
      throw Error(ErrorCode::kBadInput, "none of its interactions has a known user and item; add their features",
                  "the validation set");
    const PartMetrics& largest = *std::ranges::max_element(parts, {}, &PartMetrics::interactions);
    return {largest.model.at(metric.name), {}, largest.without_features.value().at(metric.name)};
  }
  TrialScore mean;
  MetricValues known;
  if (own.team.any(held_out.entries() > 0)) {
    known = measure_model(model, held_out, seen, {metric}, clips, engine.backend(), own);
    mean.value = known.at(metric.name);
    if (!known.by_user.empty()) mean.by_user = std::move(known.by_user.front().second);
  }
  if (const auto new_users = evaluate_visits(model, visits, {metric}, engine, own.team)) {
    const MetricValues& more = new_users->model;
    const auto users = static_cast<double>(std::max<std::uint64_t>(known.users_evaluated + more.users_evaluated, 1));
    mean.value += (more.at(metric.name) - mean.value) * static_cast<double>(more.users_evaluated) / users;
    if (!more.by_user.empty()) std::ranges::copy(more.by_user.front().second, std::back_inserter(mean.by_user));
  }
  return mean;
}

}  // namespace concerto
