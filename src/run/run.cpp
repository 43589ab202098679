// The steps of a training run and their order (see run.hpp). A job repeats steps after it has lost a worker, so each
// step skips what all members of the team have already done.
#include "run/run.hpp"

#include <algorithm>
#include <exception>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "base/codec/record.hpp"
#include "base/json.hpp"
#include "base/system/pages.hpp"
#include "io/storage/requests.hpp"
#include "io/storage/storage.hpp"
#include "load/more_rows.hpp"
#include "load/overlaps.hpp"
#include "load/user_items.hpp"
#include "model/metadata.hpp"
#include "run/baselines/item_to_item.hpp"
#include "run/disk_space.hpp"
#include "run/finishing.hpp"
#include "run/resuming.hpp"
#include "run/training_memory.hpp"

namespace concerto {
namespace {

constexpr auto kVerdictCodec = make_codec<ModelVerdict>([](auto& fields, auto& verdict) {
  const auto metrics = [&](auto& measured) {
    for (auto* values : {&measured.values, &measured.standard_errors})
      fields.each(*values, [&](auto& value) { fields(value.first, value.second); });
    fields(measured.users_evaluated, measured.users_skipped, measured.unknown_entries, measured.unknown_users,
           measured.ranked_one_in);
  };
  auto& target = verdict.target;
  fields(verdict.provenance, verdict.status, verdict.model, target.directory, target.tag, target.becomes_current,
         target.keeps_seen);
  fields.each(verdict.conditions,
              [&](auto& condition) { fields(condition.text, condition.value, condition.holds, condition.limit); });
  fields.each(verdict.reasons, [&](auto& reason) { fields(reason); });
  fields.each(verdict.previous, metrics);
  fields.each(verdict.test, metrics);
});

void load_run_data(Run& run, RunDriver& driver, const data::Team& team, const std::stop_token& stop) {
  const bool is_new = !std::exchange(run.data, driver.load(team, stop));
  LoadedData& data = *run.data;
  if (is_new && !run.is_refit()) {
    run.sizes = {data.train.lengths(Side::kUsers).rows, data.train.lengths(Side::kItems).rows, data.train.entries(),
                 data.test.facts().entries(),           data.validation.facts().entries(),     data.counts};
    run.load_seconds = std::chrono::duration<double>(std::chrono::steady_clock::now() - run.begin).count();
  }
  if (is_new) run.prepare_data(data, run.engine, run.is_refit() ? Log() : run.first_log());
  driver.agree_on_data(team);
  if (run.rules.keep_times && !run.joins) {  // Unsuitable timestamps are refused now instead of after training.
    (void)training_times(run.config, data.train, data.stored.get(),
                         data::OwnUsers::divide_evenly(team, data.train.lengths(Side::kUsers).rows));
  }
}

/// Makes the choices of model.auto. The workers may differ in which keys they set explicitly, so all of them use the
/// coordinator's keys. Only the coordinator keeps the result.
void compare_candidates(Run& run, RunDriver& driver, const data::Team& team, const std::stop_token& stop) {
  Config config = run.config;
  const auto fields = [&config](auto& record) {
    for (auto* keys : {&config.named, &config.unnamed}) record.each(*keys, [&record](auto& key) { record(key); });
    record(config.model.warm_start);
  };
  RecordEncoder own;
  fields(own);
  const std::string of_first = team.gather(own.text()).front();
  RecordDecoder first(of_first);
  config.named = config.unnamed = {};
  fields(first);
  run.choices = choose_settings(config, *run.data, run.engine, run.first_log(), stop,
                                {team, driver.train_trial, run.workers_sharing_memory()});
  release_freed_memory();  // The memory check before training must not count the sample.
  if (!run.is_first) return;
  run.config = std::move(config);
  run.is_choice_open = false;
}

/// Gives all workers the same settings. One of them inspects the checkpoints, and sends its settings and the choices of
/// model.auto to the others. After the team has changed, a worker that already has the result passes it on.
void agree_on_settings(Run& run, RunDriver& driver, const data::Team& team, const std::stop_token& stop) {
  const std::vector<int> have_settings = team.gather(run.has_settings ? 1 : 0);
  const auto leader = static_cast<std::size_t>(std::ranges::max_element(have_settings) - have_settings.begin());
  const bool decides = team.index() == leader && !run.has_settings;
  const auto resolve = [&](const Log& log) {
    const Dataset& train = run.data->train;
    run.resolve_defaults_from_data(train, log, run.is_worker ? std::span<const float>() : train.by_user().values);
    run.has_settings = true;
  };
  if (decides) inspect_checkpoints(run);
  if (team.any(decides && run.is_choice_open)) compare_candidates(run, driver, team, stop);
  if (decides) resolve(run.log);
  data::Message decision;
  if (team.index() == leader)
    append_fields(decision, run.shared_settings(), run.resumes, run.spared_checkpoint,
                  kChoicesCodec.encode(run.choices));
  decision = team.gather(decision)[leader];
  if (run.has_settings) return;
  const bool follows = run.resumes || run.is_choice_open;
  std::string settings;
  std::string choices;
  RecordDecoder(decision).read_trusted(settings, run.resumes, run.spared_checkpoint, choices);
  run.choices = kChoicesCodec.decode_or_throw(choices, "choices of model.auto");
  if (follows) run.continue_from(StoredConfig(settings));
  resolve(Log());
}

/// Warns if the warm-start model was trained on the held-out sets.
void check_held_out_sets(const Run& run, const data::Team& team) {
  if (team.any(!run.warm)) return;
  const Log log = run.first_log();
  const LoadedData& data = *run.data;
  const Dataset& train = data.train;
  const data::OwnUsers own = data::OwnUsers::divide_evenly(team, train.lengths(Side::kUsers).rows);
  for (const auto& [name, part] : {std::pair("the test set", &data.test), {"the validation set", &data.validation}}) {
    if (!part->is_there()) continue;
    CompressedMatrix pairs = part->read(own).known;
    if (run.rules.keeps_repeats) pairs = without_pairs(pairs.view(), own_rows(train, own).rows);
    const Overlap shared =
        overlap(run.warm->trained_pairs, pairs.view(), own.numbers, train.users(), train.items(), run.engine.pool());
    warn_of_trained_entries(name, overlap_of_team(shared, team), "the warm-start model", MismatchReporter(log));
  }
}

/// Checks memory and disk space, and loads the warm start. A joining worker gets its factors from the others.
void make_room(Run& run, RunDriver& driver, const data::Team& team) {
  const std::string& model = run.config.output.model;
  if (!run.has_room) {
    driver.require_memory();
    // The workers of a job upload the large files of a remote model directly.
    if (run.publishes && run.is_first && !(run.is_worker && storage::is_remote(model)))
      require_disk_space(predict_model_size(run.data->train, run.options, run.config), disk_of_model(model), run.log);
    if (!run.joins) run.warm = run.load_warm_start_tables(*run.data, run.is_first ? &run.log : nullptr);
    run.has_room = true;
  }
  check_held_out_sets(run, team);
}

void train_model(Run& run, RunDriver& driver) {
  driver.start([&](const data::Team& team, const std::stop_token& stop) {
    load_run_data(run, driver, team, stop);
    agree_on_settings(run, driver, team, stop);
    make_room(run, driver, team);
  });
  driver.train();
  run.model = trained_model(run.outcome.result, run.options, run.data->train, run.recorded_config);
}

/// Frees the data, except for the seen items and the own counts, which point into it.
void release_data(Run& run) {
  Model& model = run.model;
  if (model.seen) {
    SharedRows rows =
        with_more_rows(std::move(run.data->train).share_by_user(), model.user_ids.size(), model.item_ids.size());
    model.seen =
        std::make_shared<const SeenItems>(SeenItems{std::move(rows), model.seen->untrained, model.seen->lines});
  }
  if (const std::span<const float> counts = adjustments_of(model).own_counts.rows.values; !counts.empty()) {
    Adjustments& adjustments = mutable_adjustments(model);
    if (model.seen) adjustments.set_repeat_counts(model.seen->trained, {counts.begin(), counts.end()});
    if (!model.seen) adjustments.own_counts = {};
  }
  run.options.features = {};
  run.warm.reset();
  run.data = nullptr;
}

void finish_and_evaluate(Run& run, RunDriver& driver) {
  const Config& config = run.config;
  const bool keeps_seen =
      !run.publishes || config.output.keep_seen || config.evaluate.item_to_item || !config.output.publish_if.empty();
  driver.work_together([&](const data::OwnUsers& own) { finish_model(run, keeps_seen, /*evaluates=*/true, own); });
  if (!run.is_worker) release_data(run);
}

/// Trains one process again with the validation set in the training set. Returns the error of the refit, if it failed.
std::exception_ptr refit_model(Run& run, RunDriver& driver) {
  const std::uint32_t epochs = run.outcome.result.kept_epoch;
  run.log.info(fmt::format("refitting for {} epochs on the training and validation sets combined", epochs));
  auto setup = std::exchange<TrainingSetup>(run, run.for_refit(epochs));
  Model first_model = std::exchange(run.model, {});
  TrainingOutcome first = std::exchange(run.outcome, {});
  run.has_room = false;
  std::exception_ptr failure;
  try {
    train_model(run, driver);
    const EntryIndex entries = run.data->train.entries();
    finish_and_evaluate(run, driver);
    if (!run.outcome.result.was_stopped) run.outcome.mark_as_refit(first.result, entries);
  } catch (const std::exception&) {
    if (!run.training_stop.stop_requested()) failure = std::current_exception();
  }
  static_cast<TrainingSetup&>(run) = std::move(setup);
  if (run.outcome.refit) return nullptr;
  run.log.warn("the refit did not finish; the model from before the refit is kept");
  run.data = nullptr;
  run.model = std::move(first_model);
  run.outcome = std::move(first);
  run.outcome.result.was_stopped = true;
  return failure;
}

/// Decides whether the model is published, and gives all workers the coordinator's verdict.
void agree_on_verdict(Run& run, RunDriver& driver, const data::OwnUsers& own) {
  ModelVerdict verdict = run.verdict;
  std::optional<MetricValues>& test = run.outcome.result.final_test;
  if (own.team.any(run.is_first && !run.has_verdict)) {
    verdict = {judge_model(run, run.model, run.outcome, driver.writing, run.engine, run.first_log(), own), test,
               json_line(provenance_json(run.model.trained))};
  }
  const std::string of_first = own.team.gather(run.is_first ? kVerdictCodec.encode_text(verdict) : "").front();
  run.verdict = kVerdictCodec.decode_or_throw(of_first, "the verdict on the model");
  run.has_verdict = true;
  run.model.trained = parse_provenance(Json::parse(run.verdict.provenance));
  test = run.verdict.test;
}

void evaluate_item_to_item_baseline(Run& run) {
  const std::optional<HeldOut>& test = run.outcome.test;
  if (!run.config.evaluate.item_to_item || !test || !has_ranking(run.options.metrics)) return;
  const EvaluationTask task{*test, {}, run.model.seen->trained.rows, {}, run.options.metrics};
  run.outcome.baselines.item_to_item =
      evaluate_item_to_item(task, run.model.item_ids.rank_order(), run.budget(), run.engine.pool(), run.log, run.stop);
}

}  // namespace

void run_training(Run& run, RunDriver& driver) {
  train_model(run, driver);
  driver.conclude([&] {
    finish_and_evaluate(run, driver);
    const bool refits = run.config.solver.refit && !run.is_worker && !run.outcome.result.was_stopped;
    const std::exception_ptr refit_failure = refits ? refit_model(run, driver) : nullptr;
    const storage::ExtendedRetryScope patience;
    if (run.publishes) {
      driver.work_together([&](const data::OwnUsers& own) { agree_on_verdict(run, driver, own); });
      driver.publish([&] { publish_with_fallback(run.model, run.verdict.target, driver.writing, run.first_log()); });
    }
    if (refit_failure) std::rethrow_exception(refit_failure);
    evaluate_item_to_item_baseline(run);
    driver.report();
  });
}

std::shared_ptr<LoadedData> RunDriver::load(const data::Team& /*team*/, const std::stop_token& stop) {
  const Run& run = driven_;
  const Log without_warnings([&run](LogLevel level, const std::string& line) {
    if (level == LogLevel::kInfo) run.log.info(line);
  });
  const Log& log = run.is_refit() ? without_warnings : run.log;  // The first load has logged the same warnings.
  return std::make_shared<LoadedData>(
      run.read_data ? run.read_data(log)
                    : load_data(run.config.data, run.rules, run.budget(), run.engine.pool(), log, stop));
}

void RunDriver::require_memory() {
  require_training_memory(driven_.config, driven_.options, driven_.data->train, driven_.data->features, driven_.engine);
}

void RunDriver::train() {
  train_alone(driven_.observe(driven_.options.epochs, driven_.data->train.entries()));
}

void RunDriver::train_alone(const TrainObserver& observer, Continuity continuity) {
  Run& run = driven_;
  const LoadedData& data = *run.data;
  run.outcome.result =
      concerto::train(run.engine.backend(), data.train, data.test.whole.get(), data.validation.whole.get(), run.options,
                      to_warm_start(run.warm), observer, run.training_stop, std::move(continuity));
}

void RunDriver::publish(const std::function<void()>& write) {
  const OutputConfig& output = driven_.config.output;
  if (should_write_model(driven_.verdict.status, output)) write();
  log_publication(output.model, driven_.verdict, driven_.log);
}

}  // namespace concerto
