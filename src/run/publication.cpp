// Checks a trained model against the conditions of output.publish_if, and manages MODEL.partial (see publication.hpp).
#include "run/publication.hpp"

#include <algorithm>
#include <cmath>
#include <system_error>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"
#include "concerto/model/model.hpp"

#include "config/parsing/condition.hpp"
#include "io/storage/remote_directory.hpp"
#include "io/storage/replacing.hpp"
#include "io/storage/requests.hpp"
#include "io/storage/storage.hpp"
#include "load/fitted_settings.hpp"
#include "load/overlaps.hpp"
#include "load/user_items.hpp"
#include "model/losses.hpp"
#include "model/manifest.hpp"
#include "model/versions/succession.hpp"
#include "run/evaluation/evaluation.hpp"
#include "train/solvers/row_solver.hpp"

namespace concerto {
namespace {

namespace fs = std::filesystem;

/// The results of a run on which the decision to publish is based.
struct PublicationInputs {
  /// If the test set has hardly any known users, the metrics of its new users are used instead.
  explicit PublicationInputs(const TrainingOutcome& of_run) : outcome(of_run) {
    const auto visits = std::ranges::find(outcome.parts, kNewUsersPart, &PartMetrics::name);
    if (visits == outcome.parts.end()) return;
    // In a log of anonymous visits, the few known users are those whose visit happened to span the time cutoff.
    constexpr std::uint64_t kEnoughUsers = 100;
    const std::uint64_t known = test ? test->users_evaluated : 0;
    if (known >= kEnoughUsers || (known > 0 && visits->model.users_evaluated < 10 * known)) return;
    is_of_new_users = true;
    test = visits->model;
    baselines.popularity = baselines.own_most_frequent = visits->popularity;
    baselines.recent_popularity = visits->recent_popularity;
  }

  const TrainingOutcome& outcome;
  std::optional<MetricValues> test = outcome.result.final_test;
  Baselines baselines = outcome.baselines;
  bool is_of_new_users = false;
};

std::string advice_for_rising_loss(const TrainOptions& options) {
  if (options.solver == SolverKind::kSgd)
    return fmt::format("lower solver.learning_rate ({:g})", options.learning_rate);
  if (options.momentum > 0.0) return fmt::format("lower solver.momentum ({:g})", options.momentum);
  return fmt::format("raise model.regularization ({:g})", options.objective.regularization);
}

/// Returns the signs that training went wrong, each as a sentence that names a setting to change. They are a loss that
/// rose, and a popularity baseline that wins on the first metric by more than `errors` standard errors.
std::vector<std::string> find_training_problems(const PublicationInputs& facts, const TrainOptions& options,
                                                double errors = 0.0) {
  constexpr double kMoreThanNoise = 0.01;
  std::vector<std::string> doubts;
  const std::vector<EpochRecord>& epochs = facts.outcome.last_epochs();
  const TrainResult& result = facts.outcome.result;
  const auto first = std::ranges::find_if(epochs, [](const EpochRecord& one) { return one.loss.has_value(); });
  const std::optional<double> kept = result.final_loss;
  if (kept && first != epochs.end() && !loss_of(options.objective).is_annealed &&
      *kept > *first->loss + kMoreThanNoise * std::fabs(*first->loss)) {
    doubts.push_back(fmt::format("the loss rose from {:.6g} in epoch {} to {:.6g} in epoch {}; {}", *first->loss,
                                 first->epoch, *kept, result.kept_epoch, advice_for_rising_loss(options)));
  }
  if (!facts.test || facts.test->values.empty()) return doubts;
  const auto& [name, value] = facts.test->values.front();
  const std::optional<double> simple =
      facts.baselines.popularity ? facts.baselines.popularity->find(name) : std::nullopt;
  if (!simple) return doubts;
  const auto error_of = [&name = name](const MetricValues& values) {
    const auto found = std::ranges::find(values.standard_errors, name, &std::pair<std::string, double>::first);
    return found != values.standard_errors.end() ? found->second : 0.0;
  };
  const double lead = parse_metric(name).higher_is_better() ? *simple - value : value - *simple;
  if (lead > errors * std::hypot(error_of(*facts.test), error_of(facts.baselines.popularity.value()))) {
    doubts.push_back(fmt::format(
        "the popularity baseline has a better {} than the model ({:.4f} vs. {:.4f}); {}, or run `concerto tune`", name,
        *simple, value, make_row_solver(options)->advice_on_quality()));
  }
  return doubts;
}

/// The model that is currently at the output path.
struct PreviousModel {
  bool exists = false;
  Provenance trained;  ///< Empty unless a condition needs the previous model's size.
  Comparison comparison;
  std::string caveats;  ///< The caveats of the comparison, each preceded by "; ".
};

PreviousModel inspect_previous_model(const fs::path& path, const std::vector<Condition>& conditions,
                                     const PublicationInputs& facts, const CompareWithPrevious& compare,
                                     const Log& log) {
  const auto asks_for = [&](bool size) {
    return std::ranges::any_of(conditions, [size](const Condition& one) {
      return one.reference == Condition::Reference::kPrevious && one.is_of_size() == size;
    });
  };
  PreviousModel previous;
  previous.exists = is_model(path);
  if (!previous.exists) return previous;
  const Log noting([&](LogLevel level, const std::string& line) {
    if (level == LogLevel::kWarning) previous.caveats += "; " + line;
    level == LogLevel::kWarning ? log.warn(line) : log.info(line);
  });
  try {
    if (asks_for(true)) previous.trained = load_manifest(path).trained;
    if (asks_for(false) && facts.is_of_new_users) {
      noting.warn(fmt::format("the previous model {} is not measured, because the conditions apply to new users",
                              path.string()));
      previous.comparison.is_waived = true;
    } else if (asks_for(false)) {
      previous.comparison = compare(noting);
    }
  } catch (const Error& error) {
    noting.warn(std::string("cannot read the previous model: ") + error.what());
    previous.comparison.is_waived = error.code() == ErrorCode::kCorrupt;
  }
  if (previous.comparison.is_waived && asks_for(false))
    noting.warn("the better popularity baseline takes the place of the previous model in the conditions");
  return previous;
}

JudgedCondition evaluate_size_condition(const Condition& condition, const Provenance& trained,
                                        const PreviousModel& previous) {
  const auto size_of = [&name = condition.metric](const Provenance& model) -> std::optional<double> {
    return name == "users" ? model.users : name == "items" ? model.items : model.entries;
  };
  JudgedCondition judged{condition.text, size_of(trained).value_or(0.0), std::nullopt, true};
  if (condition.reference == Condition::Reference::kPrevious) {
    const std::optional<double> size = size_of(previous.trained);
    if (!size) return judged;  // There is no previous model, or it does not record its size.
    judged.limit = condition.limit(*size);
  } else {
    judged.limit = condition.limit(0.0);
  }
  judged.holds = condition.holds(judged.value, *judged.limit);
  return judged;
}

JudgedCondition evaluate_metric_condition(const Condition& condition, const PublicationInputs& facts,
                                          const PreviousModel& previous) {
  const auto value_of = [&](const std::optional<MetricValues>& values) {
    return values ? values->find(condition.metric) : std::nullopt;
  };
  JudgedCondition judged{condition.text, value_of(facts.test).value_or(std::nan("")), std::nullopt, true};
  const bool is_of_previous = condition.reference == Condition::Reference::kPrevious;
  std::optional<double> reference =
      value_of(is_of_previous                                                   ? previous.comparison.previous
               : condition.reference == Condition::Reference::kRecentPopularity ? facts.baselines.recent_popularity
               : condition.reference == Condition::Reference::kOwnMostFrequent  ? facts.baselines.own_most_frequent
                                                                                : facts.baselines.popularity);
  if (is_of_previous && previous.comparison.is_waived)  // Recent popularity exists only for ranking metrics.
    reference = std::max(value_of(facts.baselines.popularity), value_of(facts.baselines.recent_popularity));
  if (is_of_previous && !reference) {
    judged.holds = !previous.exists;
    return judged;
  }
  if (is_of_previous) judged.value = value_of(previous.comparison.current).value_or(judged.value);
  judged.limit = condition.limit(reference.value_or(std::nan("")));
  judged.holds = condition.holds(judged.value, *judged.limit);
  return judged;
}

/// Returns a sentence that explains why a condition rejects the model.
std::string rejection_reason(const JudgedCondition& judged, const Condition& condition, const PreviousModel& previous) {
  const std::string caveats = condition.reference == Condition::Reference::kPrevious ? previous.caveats : "";
  if (!judged.limit) {
    return fmt::format("{} cannot be evaluated for the previous model{}", judged.text, caveats);
  }
  const auto number = [&](double value) { return fmt::format("{:.{}f}", value, condition.is_of_size() ? 0 : 4); };
  const std::optional<MetricValues>& now = previous.comparison.current;
  const bool omits_new_users =
      condition.reference == Condition::Reference::kPrevious && now && now->find(condition.metric);
  return fmt::format("{} is not satisfied: {} is {}{}, and the threshold is {}{}", judged.text, condition.metric,
                     number(judged.value), omits_new_users ? " for the users that both models know" : "",
                     number(*judged.limit), condition.is_of_size() ? "" : caveats);
}

bool has_vanished(const FactorTable& items, double vanishing) {
  for (const RowRange held : items.held()) {
    const std::span values(items.data() + held.begin * items.stride(), held.size() * items.stride());
    if (std::ranges::any_of(values, [vanishing](float value) { return std::fabs(value) > vanishing; })) return false;
  }
  return true;
}

/// All members of `team` call this together.
void warn_of_model_problems(const Model& model, const TrainingOutcome& outcome, const data::Team& team,
                            const Log& log) {
  if (const std::optional<MetricValues>& test = outcome.result.final_test) {
    warn_of_unranked_users(*test, log);
    if (!outcome.result.was_stopped) warn_of_recent_popularity(model, *test, outcome.baselines.recent_popularity, log);
  }
  const Collapse collapse = make_row_solver(train_options_of(model))->detect_collapse(model.items, team);
  if (collapse.degree != Collapse::Degree::kNone) log.warn("training has begun to collapse: " + collapse.advice);
  constexpr RowIndex kMoreThanAnExample = 20;
  const Objective& objective = model.objective;
  if (!objective.is_implicit() || objective.regularization == 0.0) return;
  // Factors below this magnitude count as zero, because training converges before collapsing factors reach exactly
  // zero. A large weight of the unobserved pairs makes sound factors small too.
  const double vanishing = 3e-3 / std::max(1.0, objective.unobserved_weight);
  if (team.any(!has_vanished(model.items, vanishing)) || model.user_ids.used() < kMoreThanAnExample) return;
  log.warn(fmt::format("all item factors are nearly zero, so the scores mean little; lower model.regularization ({:g})",
                       objective.regularization));
}

/// Measures the model and its baseline again, if the test set has pairs that the model was trained on. Ranking metrics
/// leave these out anyway.
void leave_out_trained_pairs(const TrainOptions& options, const Model& model, TrainingOutcome& outcome, Engine& engine,
                             const Log& log, const data::OwnUsers& own) {
  HeldOut& test = *outcome.test;
  const CompressedRows& trained = model.seen->trained.rows;
  const EntryIndex count = own.team.sum(count_common(test.known.view(), trained));
  if (count == 0) return;
  log.info(fmt::format("output.publish_if is checked without the {} test interactions that were trained on", count));
  test.known = without_pairs(test.known.view(), trained);
  outcome.result.final_test =
      measure_model(model, test, trained, options.metrics, options.clip_to_range, engine.backend(), own);
  outcome.baselines.popularity =
      popularity_baseline(test, trained, trained, model.item_ids.rank_order(), options.metrics, own);
}

Publication judge_model_in_team(const TrainingSetup& setup, const Model& model, TrainingOutcome& outcome,
                                Engine& engine, const Log& log, const data::OwnUsers& own) {
  const OutputConfig& output = setup.config.output;
  const TrainOptions& options = setup.options;
  const data::Team& team = own.team;
  const bool is_first = team.index() == 0;  // The other workers may have no access to the model's path.
  if (!output.publish_if.empty() && !outcome.result.was_stopped && outcome.test && !wants_repeats(setup.config) &&
      has_rating_metric(options.metrics))
    leave_out_trained_pairs(options, model, outcome, engine, log, own);
  const auto compare = [&](const Log& noting) {
    Comparison comparison;
    if (!outcome.test) return comparison;
    const CompressedRows& seen = model.seen->trained.rows;
    const bool clips = options.clip_to_range;
    const ComparisonInputs run{seen, *outcome.test, options.metrics, clips, engine.backend(), engine.pool(), own};
    team.run_together([&] { comparison = compare_with_previous(output.model, model, run, noting); });
    return comparison;
  };
  warn_of_model_problems(model, outcome, team, log);
  if (!is_first) {
    while (team.any(false)) {  // Each round, the first worker signals whether it needs a comparison.
      try {
        (void)compare(Log());
      } catch (const Error&) {  // NOLINT(bugprone-empty-catch): The first member has the same error, and reports it.
      }
    }
    return {};
  }
  const auto ask_to_compare = [&](const Log& noting) {
    (void)team.any(true);
    return compare(noting);
  };
  Publication publication = decide_publication(output, outcome, model.trained, options, ask_to_compare, log);
  (void)team.any(false);
  return publication;
}

/// Returns a fallback path next to `model` or in the temporary directory, or an empty string if there is none.
std::string fallback_model_path(const std::filesystem::path& model, bool is_beside) {
  try {
    if (!is_beside) return storage::create_recovery_folder(std::filesystem::temp_directory_path() / "model").string();
    return storage::is_remote(model) ? "" : storage::unused_unpublished_path(model).string();
  } catch (const std::exception&) {
    return {};
  }
}

/// Tries the fallback locations in turn. Returns the path where the model was saved, or an empty string.
std::string save_to_fallback(const Model& model, const ModelTarget& target, const ModelWriteHooks& writing) {
  for (const bool is_beside : {true, false}) {
    std::string place = writing.run_on_first_worker([&] { return fallback_model_path(target.directory, is_beside); });
    if (place.empty()) continue;
    ModelTarget other(place);
    other.keeps_seen = target.keeps_seen;
    try {
      writing.write(model, other);
      return place;
    } catch (const Error& error) {
      if (!writing.is_shared(error)) throw;
      std::error_code not_empty;
      std::filesystem::remove(place, not_empty);
    }
  }
  return {};
}

}  // namespace

bool should_write_model(PublicationStatus fate, const OutputConfig& output) {
  return fate != PublicationStatus::kRefused || !output.tag.empty();
}

Publication decide_publication(const OutputConfig& output, const TrainingOutcome& outcome, const Provenance& trained,
                               const TrainOptions& options, const CompareWithPrevious& compare, const Log& log) {
  const PublicationInputs facts(outcome);
  const bool was_stopped = outcome.result.was_stopped;
  Publication publication;
  if (was_stopped) publication.status = PublicationStatus::kPartial;
  publication.target =
      was_stopped ? ModelTarget(partial_path(output.model)) : ModelTarget(output.model, output.tag, true);
  publication.target.keeps_seen = output.keep_seen;
  publication.model = publication.target.reference();
  const std::vector<std::string> doubts = find_training_problems(facts, options);
  if (output.publish_if.empty() || was_stopped) {
    for (const std::string& doubt : doubts) log.warn(doubt);
    return publication;
  }
  std::vector<Condition> conditions;
  conditions.reserve(output.publish_if.size());
  for (const std::string& text : output.publish_if) conditions.push_back(parse_condition(text));
  PreviousModel previous = inspect_previous_model(output.model, conditions, facts, compare, log);
  constexpr double kErrorsOfNoise = 1.64;
  publication.reasons = find_training_problems(facts, options, kErrorsOfNoise);
  for (const std::string& doubt : doubts) {
    if (std::ranges::count(publication.reasons, doubt) == 0) log.warn(doubt);
  }
  for (const Condition& condition : conditions) {
    const JudgedCondition& judged = publication.conditions.emplace_back(
        condition.is_of_size() ? evaluate_size_condition(condition, trained, previous)
                               : evaluate_metric_condition(condition, facts, previous));
    if (const auto& now = previous.comparison.current; now && now->find(condition.metric) == judged.value)
      log.info(fmt::format("{} is {:.4f} on the part of the test set that the previous model was measured on",
                           condition.metric, judged.value));
    if (!judged.holds) publication.reasons.push_back(rejection_reason(judged, condition, previous));
  }
  publication.previous = std::move(previous.comparison.previous);
  if (publication.reasons.empty()) return publication;
  publication.status = PublicationStatus::kRefused;
  publication.target.becomes_current = false;
  if (!should_write_model(publication.status, output)) publication.model.clear();
  return publication;
}

void warn_of_problems(const Model& model, const TrainingOutcome& outcome, const TrainOptions& options, const Log& log) {
  warn_of_model_problems(model, outcome, {}, log);
  for (const std::string& doubt : find_training_problems(PublicationInputs(outcome), options)) log.warn(doubt);
}

Publication judge_model(const TrainingSetup& setup, const Model& model, TrainingOutcome& outcome,
                        const ModelWriteHooks& writing, Engine& engine, const Log& log, const data::OwnUsers& own) try {
  const storage::ExtendedRetryScope patience;
  Publication publication;
  own.team.run_together([&] { publication = judge_model_in_team(setup, model, outcome, engine, log, own); });
  return publication;
} catch (const Error& error) {
  const OutputConfig& output = setup.config.output;
  if (!storage::is_remote(output.model) || !storage::is_remote(error.where())) throw;
  ModelTarget kept(writing.run_on_first_worker([&] { return storage::create_recovery_folder(output.model).string(); }));
  kept.keeps_seen = output.keep_seen;
  writing.write(model, kept);
  throw Error(error.code(),
              error.message() + "; the new model was not checked, and is kept in " + kept.directory.string(),
              error.where())
      .because(ErrorReason::kOutputKept);
}

void publish_with_fallback(const Model& model, const ModelTarget& target, const ModelWriteHooks& writing,
                           const Log& log) {
  try {
    writing.write(model, target);
  } catch (const Error& error) {
    if (!writing.is_shared(error)) throw;
    // In an object store, the error itself says if the model was saved but not made current.
    const bool is_remote = storage::is_remote(target.directory);
    if (!writing.run_on_first_worker([&] { return !is_remote && is_in_place(model, target) ? "yes" : ""; }).empty())
      return log.warn(fmt::format("the new model is in place, but may not survive a power failure: {}", error.what()));
    if (!writing.run_on_first_worker([&] { return error.reason() == ErrorReason::kOutputKept ? "yes" : ""; }).empty())
      throw;
    const std::string place = save_to_fallback(model, target, writing);
    if (place.empty()) throw;
    const Error kept(error.code(), fmt::format("{}; the new model is kept in {}", error.message(), place),
                     error.where());
    writing.fail(kept.because(error.reason() == ErrorReason::kOther ? ErrorReason::kOutputKept : error.reason()));
  }
}

void log_publication(const std::string& model, const Publication& publication, const Log& log,
                     const std::string& writers) {
  if (publication.status == PublicationStatus::kRefused) {
    log.warn(rejection_message(model, publication));
    return;
  }
  log.info(fmt::format("the model is written to {}{}", publication.model.string(), writers));
  if (publication.status == PublicationStatus::kPublished) {
    remove_partial(model, log);
  } else {
    log.warn(fmt::format("the run did not finish; {} is unchanged, and the last complete epoch is in {}", model,
                         publication.model.string()));
  }
}

std::string rejection_message(const std::string& model, const Publication& publication) {
  if (!publication.target.tag.empty()) {
    return fmt::format("{} was saved but not made current: {}", publication.model.string(),
                       fmt::join(publication.reasons, "; "));
  }
  return fmt::format("{} was not {}: {}", model, is_model(model) ? "replaced" : "written",
                     fmt::join(publication.reasons, "; "));
}

fs::path partial_path(const fs::path& model) {
  return storage::normalize_path(model) += ".partial";
}

void remove_partial(const fs::path& model, const Log& log) {
  const fs::path partial = partial_path(model);
  try {
    if (!is_model(partial)) return;
    check_model_target(partial);
    storage::remove_directory(partial);
  } catch (const Error&) {
    return;  // Leave it alone, because it may hold files that are not ours.
  }
  log.info(fmt::format("removed {}, left over from an earlier run", partial.string()));
}

}  // namespace concerto
