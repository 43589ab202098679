// A run of `concerto train` by this process as one rank of several.
#include <cstdint>
#include <exception>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/model/model.hpp"

#include "app/commands/train_checks.hpp"
#include "app/commands/train_keeping.hpp"
#include "app/commands/train_outcome.hpp"
#include "app/commands/train_run.hpp"
#include "results/trained_model.hpp"
#include "runtime/cluster/job_store.hpp"
#include "runtime/rank_memory.hpp"
#include "runtime/ranked_training.hpp"
#include "runtime/run_snapshots.hpp"
#include "runtime/survivors.hpp"
#include "setup/disk_space.hpp"
#include "setup/file_layout.hpp"
#include "setup/machine.hpp"
#include "setup/model_files.hpp"
#include "setup/paths.hpp"
#include "setup/training_data.hpp"

namespace concerto {
namespace {

/// True of a user's signal and of that of a launcher which ends a failed run: a rank cannot tell them apart.
constexpr const char* kLeavesEpochOfAll = "the last epoch that all ranks complete, if any, is kept";

/// What rank 0 has to say of the model to other machines, where its paths may mean nothing.
std::string whereabouts(const std::string& target, const Publication& publication) {
  const auto placed = [](const std::string& path) { return machine_name() + ":" + absolute_place(path).string(); };
  if (publication.fate == Fate::kRefused && !publication.model.empty()) {
    return fmt::format("the model is kept as {}, and is not current: {}", placed(publication.model),
                       fmt::join(publication.reasons, "; "));
  }
  if (publication.fate == Fate::kRefused) {
    return fmt::format("nothing is written to {}: {}", placed(target), fmt::join(publication.reasons, "; "));
  }
  if (publication.fate == Fate::kPublished) return "the model is at " + placed(publication.model);
  return "the old model is left; the last complete epoch is at " + placed(publication.model);
}

/// All ranks write the model unless it is refused, and the first of each machine says where. `publication` is known to
/// rank 0 alone, `fate` to all.
void publish_together(const TrainRun& run, const JobEnvironment& job, RankedTraining& training, const Model& model,
                      const Publication& publication, Fate fate) {
  const Log& log = run.console.log;
  const std::string& target = run.config.output.model;
  // Before the writing, so that no exchange can fail a run whose model is in its place.
  std::string word = training.word_of_first(job.rank == 0 ? whereabouts(target, publication) : "");
  std::string writers;
  if (is_written(fate, run.config.output)) {
    std::unique_ptr<SurvivorsTurn> turn;
    training.work_together([&] {
      if (job.rank == 0 && job.world_size > 1) turn = hold_off_survivors(run.config);
    });
    const WritingFacts written = training.write_model(model, publication.target);
    writers = fmt::format(", its rows by {} of {} ranks", written.writers, job.world_size);
    if (!written.is_seen_here) word += ", in a folder that this machine does not share";
  }
  if (job.rank == 0) tell_of_publication(target, publication, log, writers);
  if (job.local_rank != 0 || job.local_size == job.world_size) return;
  if (fate == Fate::kPublished || job.rank == 0) {  // which has warned already
    log.info(word);
  } else {
    log.warn(word);
  }
}

/// All that ranks do together once they have met. `achieved` follows it, for the case that it throws.
TrainResult train_and_publish(TrainRun& run, const JobEnvironment& job, const SharedData& data,
                              RankedTraining& training, TrainReport& report, RankAchievement& achieved) {
  const Log& log = run.console.log;
  const bool is_first = job.rank == 0;
  TrainResult result;
  {
    Progress progress(run.console, run.options.epochs, data.train.entries());
    result = training.train(run.observer(progress, is_first, kLeavesEpochOfAll), run.signals.token(),
                            report.replication.emplace());
  }
  Model* made = nullptr;
  training.work_together(
      [&] { made = &achieved.model.emplace(trained_model(result, run.options, data.train, run.kept)); });
  Model& model = *made;
  model.trained_pairs = training.sample_pairs(run.engine.pool());
  report.popularity = training.popularity();
  const bool was_terminated = training.is_any(result.was_stopped && run.signals.was_terminated());
  const auto fate = static_cast<Fate>(training.decision_of_first([&] {
    add_training_facts(run.source, data.train, result.kept_epoch, model);
    std::optional<MeasuredRun> measured;
    if (data.test.is_there()) {
      measured.emplace(MeasuredRun{data.train, data.test, run.options.metrics, run.options.clip_to_range,
                                   run.engine.backend(), run.engine.pool()});
    }
    report.publication = judge(run, model, result.epochs, result, report.popularity, measured, was_terminated, log);
    return static_cast<std::uint8_t>(report.publication.fate);
  }));
  achieved.fate = fate;
  publish_together(run, job, training, model, report.publication, fate);
  report.trained_json = model.trained_json;
  return result;
}

/// After the model, which a slow or lost disk of snapshots must not cost.
void await_snapshots(RunSnapshots& snapshots, RankedTraining& training, const Log& log) {
  try {
    training.work_together([&] { snapshots.wait(); });
  } catch (const std::exception& failure) {
    log.warn(fmt::format("the last snapshot may be missing: {}", failure.what()));
  }
}

}  // namespace

int train_as_rank(TrainRun& run, const JobEnvironment& job) {
  const Log& log = run.console.log;
  const bool is_first = job.rank == 0;
  run.signals.cuts_short("stopped before the ranks had met; nothing is kept");
  const SharedData data = load_shared_data(run.config.data, run.rules, run.budget(job.local_size), run.engine.pool(),
                                           log, run.signals.token());
  run.kept.data = remembered_reading(run.kept.data, data.format, data.read_as);
  TrainReport report;
  report.load_seconds = run.seconds();
  run.settle(data.train, is_first ? log : Log{});
  const Config& config = run.config;
  require_test_part(config, data.test.is_there());
  require_rank_memory(config, run.options, data.train, run.engine, job.world_size, job.local_size);
  if (is_first) require_disk(predict_model_size(data.train, run.options), disk_of_model(config.output.model), log);
  const std::optional<WarmTables> warm =
      load_warm_start(config.model.warm_start, data.train, run.options, is_first ? log : Log{});
  if (is_first && warm) {
    const std::vector<RowRange> all = {{0, data.train.lengths(Side::kUsers).rows}};
    const auto part = [&](const SharedHeldOut& shared) {
      return shared.is_there() ? std::optional(shared.of_users(all, false)) : std::nullopt;
    };
    const std::optional<HeldOut> test = part(data.test);
    const std::optional<HeldOut> validation = part(data.validation);
    check_warm_start(warm, test ? &*test : nullptr, validation ? &*validation : nullptr, data.train, run.engine.pool(),
                     log);
  }
  const std::optional<WarmStart> warm_start = start_from(warm);
  std::optional<RunSnapshots> snapshots;
  if (!config.output.snapshots.empty()) snapshots.emplace(config, run.options, run.resumes, run.engine.pool(), log);
  JobStore meeting_place(job, config);
  RankedTraining training(job, meeting_place,
                          {config, data, run.options, warm_start, snapshots ? &*snapshots : nullptr},
                          run.engine.backend(), log);
  run.signals.cuts_short(nullptr);
  run.signals.leaves(kLeavesEpochOfAll);
  report.load_seconds += training.load_seconds();
  LastEpochKeeper keeper(run, data.train, training);
  RankAchievement achieved;
  TrainResult result;
  try {
    result = train_and_publish(run, job, data, training, report, achieved);
  } catch (const std::exception& failure) {
    if (job.world_size > 1) keeper.keep(failure, std::move(achieved));
    throw;
  }
  if (snapshots) await_snapshots(*snapshots, training, log);
  if (!is_first)
    return 0;  // the launcher ends a run at the first rank that fails, and the first one has still to report
  if (snapshots) report.snapshots = snapshots->finish();
  report.data = data_facts(data.train, data.test, data.validation, data.counts);
  return report_run(run, result, report);
}

}  // namespace concerto
