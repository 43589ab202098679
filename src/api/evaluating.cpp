// Evaluates a `Recommender` on interactions in memory or in files, for the library and for `concerto evaluate`.
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "api/entries.hpp"
#include "api/recommender_state.hpp"
#include "config/train_options.hpp"
#include "load/model_files.hpp"
#include "load/user_items.hpp"
#include "recommend/histories.hpp"
#include "run/baselines/item_to_item.hpp"
#include "run/evaluation/list_evaluation.hpp"

namespace concerto {
namespace {

/// Returns `raw` with the model's row numbers, filtered and merged as in training.
HeldOut to_model_rows(const Model& model, const RawRatings& raw, ThreadPool& pool, bool names_unknown = false) {
  DataSpec rules = entry_rules(model, std::nullopt);
  rules.names_unknown = names_unknown;
  rules.is_implicit = model.objective.is_implicit();
  if (raw.values.empty()) rules.accept_all_values();
  return build_held_out(raw, model.user_ids, model.item_ids, rules, pool);
}

std::vector<Metric> metrics_to_evaluate(const Model& model, const EvaluateOptions& options) {
  std::vector<Metric> metrics = parse_metrics(options.metrics, model.objective.is_implicit());
  for (Metric& metric : metrics) metric.keeps_users = options.per_user;
  return metrics;
}

Evaluation to_evaluation(EvaluationResult evaluated) {
  auto& [values, baselines, parts] = evaluated;
  return {std::move(values),
          std::move(baselines.popularity),
          std::move(baselines.item_to_item),
          std::move(parts),
          std::move(baselines.recent_popularity),
          std::move(baselines.other_lists),
          std::move(baselines.own_most_frequent)};
}

}  // namespace

CompressedMatrix Recommender::State::given_pairs(const EvaluateOptions& options) {
  const Ratings::Entries& given = *options.trained->entries_;
  if (given.empty()) return empty_seen_matrix(model());
  ThreadPool& pool = engine.pool();
  const bool takes_all = options.include_seen.has_value();
  HeldOut pairs;
  if (given.unread) {
    FileRules rules = takes_all ? of_pairs(*given.unread) : *given.unread;
    rules.building.by_time = false;
    pairs =
        load_with_id_maps(given.origin.file, model().user_ids, model().item_ids, rules, PreparedPart::kTraining, pool);
  } else {
    pairs = takes_all ? map_pairs_to_rows(given.copy_all(), model().user_ids, model().item_ids, pool)
                      : to_model_rows(model(), given.copy_all(), pool);
  }
  const std::string name = given.name_or("the training set");
  const MismatchReporter fit(options.log, is_strict);
  takes_all ? log_known_fraction(name, pairs, "the model", fit)
            : check_training_set(name, pairs, model(), metrics_to_evaluate(model(), options), pool, fit);
  return std::move(pairs.known);
}

Recommender::State::FullEvaluation Recommender::State::evaluate(const Ratings& held_out, const EvaluateOptions& options,
                                                                const std::function<CompressedMatrix()>& item_content) {
  const std::vector<Metric> metrics = metrics_to_evaluate(model(), options);
  if (options.item_to_item) require_ranking(metrics, "item_to_item");
  std::optional<CompressedRows> training_set;
  CompressedMatrix pairs;
  const bool has_pairs = options.trained != nullptr && !options.trained->entries_->empty();
  if ((options.trained == nullptr || options.include_seen) && model().seen) {
    training_set = model().seen->trained.rows;
  } else if (options.trained == nullptr && has_ranking(metrics) &&
             !options.include_seen.value_or(recommends_repeats(model()))) {
    throw Error(ErrorCode::kBadInput,
                "the model does not contain its training data, because it was saved without keep_seen; pass the "
                "training interactions, which a command takes as --exclude",
                "exclude");
  } else if (has_pairs && !options.include_seen) {
    pairs = given_pairs(options);
    training_set = pairs.view();
  }
  if (options.item_to_item && !training_set && !has_pairs) {
    throw Error(ErrorCode::kBadInput,
                "the item-to-item baseline is built from the training set, so that must be excluded (--exclude)",
                "item_to_item");
  }
  if (held_out.entries_->empty()) throw Error(ErrorCode::kBadInput, "there are no interactions", "held_out");
  const Ratings* const history = options.recommend.history;
  if (history == nullptr) return evaluate_rows(held_out, options, item_content, training_set, nullptr);
  if (options.include_seen == false)
    throw Error(ErrorCode::kBadInput, "cannot be false with a history; leave it unset", "include_seen");
  const FoldedUsers folded = fold_in_histories(*history, true, options.log);
  options.log.info(fmt::format("folded in {} new users", folded.ids.size()));
  if (folded.ids.size() == 0) return evaluate_rows(held_out, options, item_content, training_set, nullptr);

  Model copy = model();
  load_all_users(copy);
  State extended(compute);
  extended.set_model(with_users(std::move(copy), folded));
  extended.catalog.value().copy_item_rules(catalog.value());
  extended.is_strict = is_strict;
  if (training_set) {
    pairs = with_seen(*training_set, model().user_ids, extended.model(), folded);
    training_set = pairs.view();
  }
  FullEvaluation evaluation = extended.evaluate_rows(held_out, options, item_content, training_set, &model());
  evaluation.folded_in_users = folded.ids.size();
  return evaluation;
}

Recommender::State::FullEvaluation Recommender::State::evaluate_rows(
    const Ratings& held_out, const EvaluateOptions& options, const std::function<CompressedMatrix()>& item_content,
    std::optional<CompressedRows> trained, const Model* stored) {
  ThreadPool& pool = engine.pool();
  const Ratings::Entries& entries = *held_out.entries_;
  const std::string name = entries.name_or("the test set");
  const std::string& file = entries.origin.file;
  const std::vector<Metric> metrics = metrics_to_evaluate(model(), options);
  std::optional<CompressedMatrix> given;  // It may have pairs of the users who were folded in.
  if (options.trained != nullptr && options.include_seen) given = given_pairs(options);

  std::optional<RawRatings> lines;
  std::optional<FileRules> rules = entries.unread;
  if (rules) {
    rules->building.is_implicit = rules->building.wants_times =
        model().objective.is_implicit();  // They order the visits of new users.
    rules->building.names_unknown = options.other_lists != nullptr;
  } else {
    lines = entries.copy_all();
    if (lines->values.empty() && has_rating_metric(metrics) && !model().objective.is_implicit())
      throw Error(ErrorCode::kBadInput, "rmse and mae need ratings, but the data has no values", name);
    if (entries.has_test_set(pool)) rules = file_rules(model(), {}, {}, std::nullopt, options.log);
  }
  const HeldOut test =
      rules ? load_with_id_maps(file, model().user_ids, model().item_ids, *rules, PreparedPart::kTest, pool)
            : to_model_rows(model(), lines.value(), pool, options.other_lists != nullptr);

  std::string trained_name = "the training set";
  if (options.trained != nullptr && options.trained->entries_->unread)
    trained_name = "--exclude " + options.trained->entries_->origin.file;
  if (stored != nullptr) trained_name += " or " + options.recommend.history->entries_->name_or("the history");
  EvaluationTask task{test,         name,  trained, trained_name, metrics, options.clip, options.item_to_item,
                      item_content, stored};
  set_exclusions(task, model(), options.include_seen, given ? &*given : nullptr);
  if (!lines && (task.excluded || task.metrics.front().includes_seen) && !Dataset::is_prepared(file) &&
      !is_large_text(file, model().user_ids, rules.value())) {
    rules.value().log = {};  // The first read has logged how the file is parsed.
    lines = read_entries(file, rules.value(), pool);
  }
  if (lines) task.lines = &*lines;
  const RawRatings lists = options.other_lists != nullptr ? options.other_lists->entries_->copy_all() : RawRatings();
  if (options.other_lists != nullptr) task.other_lists = &lists;
  QueryWithInputs question;
  translate_options(options.recommend, options.log, question);
  apply_list_options(task, factors.value(), question.query, question.inputs, options.recommend.overlap, pool,
                     options.log);
  return {evaluate_model(model(), task, engine, MismatchReporter(options.log, is_strict)), test.entries(), 0,
          model().user_ids};
}

Evaluation Recommender::evaluate_with(const Ratings& held_out, const EvaluateOptions& options) const {
  const std::scoped_lock lock(state_->lock);
  const State::FullEvaluation full = state_->evaluate(held_out, options);
  Evaluation evaluation = to_evaluation(static_cast<const EvaluationResult&>(full));
  if (full.folded_in_users == 0) return evaluation;
  for (const RowIndex user : evaluation.model.users) evaluation.user_ids.push_back(full.users.text(user));
  return evaluation;
}

std::vector<std::pair<std::string, double>> Recommender::evaluate(const Ratings& held_out, const Ratings& trained,
                                                                  const std::vector<std::string>& metrics) const {
  return evaluate_with(held_out, {.metrics = metrics, .trained = &trained}).model.values;
}

std::vector<std::pair<std::string, double>> Recommender::evaluate(const Ratings& held_out,
                                                                  const std::vector<std::string>& metrics) const {
  return evaluate_with(held_out, {.metrics = metrics}).model.values;
}

Evaluation Recommender::test_evaluation() const {
  Evaluation evaluation;
  if (const std::optional<State::Run>& run = state_->run) {
    const TrainingOutcome& outcome = run->outcome;
    evaluation = to_evaluation({outcome.result.final_test.value_or(MetricValues()), outcome.baselines, outcome.parts});
  }
  evaluation.model.values = metrics();
  return evaluation;
}

std::vector<std::pair<std::string, double>> Recommender::metrics() const {
  return model().metrics;
}

}  // namespace concerto
