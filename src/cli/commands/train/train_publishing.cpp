// Evaluates and writes the model and the report at the end of a distributed run.
#include "cli/commands/train/train_publishing.hpp"

#include <algorithm>
#include <chrono>
#include <memory>
#include <system_error>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/codec/record.hpp"
#include "base/json.hpp"
#include "base/progress/activity.hpp"
#include "base/progress/long_step.hpp"
#include "base/system/processors.hpp"
#include "cli/commands/train/train_outcome.hpp"
#include "cli/output/train_summary.hpp"
#include "cluster/exchange/critical_path.hpp"
#include "cluster/exchange/gathered_values.hpp"
#include "cluster/metrics/waiting_advice.hpp"
#include "cluster/run/output/joint_measurements.hpp"
#include "cluster/run/output/partitioned_rows.hpp"
#include "cluster/run/sizing/layout.hpp"
#include "cluster/run/sizing/rank_memory.hpp"
#include "config/paths.hpp"
#include "data/pair_sample.hpp"
#include "io/storage/requests.hpp"
#include "io/storage/storage.hpp"
#include "model/metadata.hpp"
#include "model/versions/succession.hpp"
#include "run/fallback_save.hpp"
#include "run/finishing.hpp"
#include "run/trained_model.hpp"

namespace concerto {
namespace {

constexpr auto kVerdictCodec = make_codec<ModelVerdict>([](auto& fields, auto& verdict) {
  const auto plain = [&](auto& value) { fields(value); };
  const auto metrics = [&](auto& measured) {
    fields.each(measured.values, [&](auto& value) { fields(value.first, value.second); });
    fields.each(measured.standard_errors, [&](auto& error) { fields(error.first, error.second); });
    fields(measured.users_evaluated, measured.users_skipped, measured.unknown_entries, measured.unknown_users,
           measured.ranked_one_in);
  };
  auto& publication = verdict.publication;
  auto& target = publication.target;
  fields(verdict.provenance, publication.status, publication.model, target.directory, target.tag,
         target.becomes_current);
  fields.each(publication.conditions,
              [&](auto& condition) { fields(condition.text, condition.value, condition.holds, condition.limit); });
  fields.each(publication.reasons, plain);
  fields.each(publication.previous, metrics);
  fields.each(verdict.test, metrics);
});

/// Returns the coordinator's message that says where the model is. Local paths include the host name, because the
/// message is also logged on other machines.
std::string describe_model_location(const std::string& target, const Publication& publication) {
  const auto placed = [](const std::string& path) {
    return storage::is_remote(path) ? path : machine_name() + ":" + normalized_absolute_path(path).string();
  };
  if (publication.status == PublicationStatus::kRefused && !publication.model.empty()) {
    return fmt::format("the model was saved as {}, but is not the current version: {}", placed(publication.model),
                       fmt::join(publication.reasons, "; "));
  }
  if (publication.status == PublicationStatus::kRefused) {
    return fmt::format("no model was written to {}: {}", placed(target), fmt::join(publication.reasons, "; "));
  }
  if (publication.status == PublicationStatus::kPublished) return "the model is at " + placed(publication.model);
  return "the run did not finish; the last complete epoch is at " + placed(publication.model);
}

/// Creates the parent directories of the outputs. At startup they were checked only on the machine of the initial rank
/// 0, and the coordinator may have changed. Errors are ignored here, because writing the outputs reports them.
void create_output_directories(const OutputConfig& output, const std::string& page) {
  for (const std::string& path : {output.model, output.report, page}) {
    std::error_code ignored;
    if (!path.empty()) std::filesystem::create_directories(storage::folder_beside(path), ignored);
  }
}

}  // namespace

DistributedPublisher::DistributedPublisher(TrainRun& run, const JobEnvironment& job, RankedTraining& training)
    : run_(run), job_(job), training_(training), snapshots_(training.first_inputs().snapshots) {
  report_.load_seconds = training.founder().load_seconds;
}

int DistributedPublisher::publish(const Roster& roster, Communicator& communicator) {
  if (!busy_cores_)
    busy_cores_ = static_cast<double>(std::clock() - clock_at_start_) / CLOCKS_PER_SEC / (training_.seconds() - began_);
  const storage::ExtendedRetryScope patience;
  RankSteps steps(communicator, roster.formed, Purpose::kPublication);
  is_first_ = steps.rank() == 0;
  if (is_first_ && roster.formed > 1) create_output_directories(run_.config.output, run_.page);
  const bool has_new_first = training_.first_of_publishing().members.front().rank != roster.members.front().rank;
  if (has_new_first) {
    is_settled_ = false;
    if (is_first_) training_.confirm();
    steps.work_together([&] {
      if (is_first_) fence_predecessor();
      if (snapshots_ != nullptr) snapshots_->apply_roster(roster);
    });
  }
  build_and_evaluate_model(roster, communicator, steps);
  const ModelWriteHooks writing = make_writing_callbacks(roster, communicator, steps);
  steps.work_as_team([&](const data::Team& team) { finalize_and_judge(team, writing); });
  enter_phase(JobPhase::kPublishing);
  store_model(roster, writing, steps);
  is_settled_ = true;
  // Checkpoints are finished after the model is written, so that a slow or failed checkpoint disk cannot cause the loss
  // of the model.
  if (snapshots_ != nullptr) finish_snapshots(roster, steps);
  if (is_first_ && has_new_first) remove_stale_temporaries(run_.config.output.model, run_.console.log);
  training_.measure_critical_path(steps);
  if (is_first_) {
    const WorkingThread working;
    write_report();
    advice_ = find_wait_advice();
  }
  (void)sum_over_ranks(steps, 0);  // A barrier, so that no worker declares the run done before the report is written.
  return exit_status(verdict_.publication.status);
}

void DistributedPublisher::fence_predecessor() {
  if (!has_verdict_) return;  // Nothing is written until all workers have the verdict.
  constexpr std::chrono::milliseconds kLivingWritersEndWithin{1000};
  const OutputConfig& output = run_.config.output;
  const Publication& publication = verdict_.publication;
  std::ranges::for_each(staged_, revoke_staged);
  if (should_write_model(publication.status, output)) fence_model_writers(publication.target, kLivingWritersEndWithin);
  if (!output.report.empty()) revoke_staged_for(output.report, kLivingWritersEndWithin);
  if (!run_.page.empty()) revoke_staged_for(run_.page, kLivingWritersEndWithin);
  break_survivor_lock(run_.config);
}

void DistributedPublisher::build_and_evaluate_model(const Roster& roster, Communicator& communicator,
                                                    RankSteps& steps) {
  const Side side = training_.partitioned_side();
  if (!std::exchange(has_model_, true)) {
    run_.options = training_.inputs().options;
    model_ = trained_model(training_.result(), run_.options, data().train, run_.recorded_config);
    outcome_.result = training_.result();
    if (training_.is_refitting()) outcome_.mark_as_refit(training_.first_result(), data().train.entries());
    if (training_.is_refitting() && finishing_alters_rows(run_.config, data())) {
      outcome_.result.final_validation.reset();
      if (is_first_)
        run_.console.log.info(
            "there are no final validation metrics, because a job applies recency, trends and cold rows only after the "
            "refit");
    }
    if (training_.is_partitioned())
      held_rows_ = read_rows_on_demand(model_, side, run_.engine.backend(), data().train, run_.options);
  }
  plan_ = training_.trainer().model_plan();
  TableShards& spread = side == Side::kUsers ? plan_.users : plan_.items;
  if (const std::size_t lost = training_.is_partitioned() ? locate_rows(steps, held_rows_, spread) : 0;
      lost > 0 && is_first_) {
    run_.console.log.warn(
        fmt::format("{} of {} blocks of {} were lost after training, and are recomputed from the {} factors and "
                    "the interactions",
                    lost, spread.blocks.size(), side_name(side), side == Side::kUsers ? "item" : "user"));
  }
  model_.trained_pairs =
      sample_pairs_together(steps, data().train, data().pairs, training_.trainer().share(), run_.engine.pool());
  RankSteps counting(communicator, roster.formed, Purpose::kPopularity);
  outcome_.popularity = evaluate_popularity_together(counting, data().train, training_.trainer(), run_.options);
  training_.release_share();
}

/// Finalizes the model and shares the verdict on it among the workers. Nothing is written until all workers have the
/// verdict, so a new coordinator that lacks it can safely decide again.
void DistributedPublisher::finalize_and_judge(const data::Team& team, const ModelWriteHooks& writing) {
  const OutputConfig& output = run_.config.output;
  const Log log = is_first_ ? run_.console.log : Log();
  TrainResult& result = outcome_.result;
  const auto own =
      data::OwnUsers::from_rows(team, owned_rows(plan_.users, static_cast<Rank>(team.index())), plan_.users.rows);
  const bool has_conditions = !output.publish_if.empty();
  add_run_facts(run_, data(), result.kept_epoch, model_,
                is_first_ || has_conditions || data().features.for_side(Side::kUsers));
  adjusted_model_.reset();
  if (finishing_alters_rows(run_.config, data()) || (model_.read_items && has_conditions)) adjusted_model_ = model_;
  Model& model = final_model();
  if (needs_all_items(run_.config, data())) gather_items(model, plan_.items, team);
  outcome_.test.reset();
  finish_model(model, run_, data(), output.keep_seen || has_conditions, &outcome_, run_.engine, log, own);
  if (has_conditions && !outcome_.test && data().test.is_there()) outcome_.test = data().test.read(own);

  ModelVerdict verdict = verdict_;
  if (team.any(is_first_ && !has_verdict_)) {
    Publication publication = judge_model(run_, model, outcome_, writing, run_.engine, log, own);
    verdict = {std::move(publication), result.final_test, json_line(provenance_json(model.trained))};
  }
  outcome_.test.reset();
  const std::string encoded = team.gather(is_first_ ? kVerdictCodec.encode_text(verdict) : "").front();
  verdict_ = kVerdictCodec.decode_or_throw(encoded, "the verdict on the model");
  verdict_.publication.target.keeps_seen = output.keep_seen;
  has_verdict_ = true;
  report_.publication = verdict_.publication;
  report_.trained = model_.trained = model.trained = parse_provenance(Json::parse(verdict_.provenance));
  result.final_test = verdict_.test;
}

ModelWriteHooks DistributedPublisher::make_writing_callbacks(const Roster& roster, Communicator& communicator,
                                                             RankSteps& steps) {
  const auto write = [this, &communicator, formed = roster.formed](const ModelTarget& target) {
    const WritingHooks hooks{[this](const std::filesystem::path& staged) { staged_.push_back(staged); },
                             [this] { training_.confirm(); }};
    written_ = write_model_together(final_model(), target, plan_, communicator, formed, hooks);
  };
  const auto ask_first = [this, &steps](const std::function<std::string()>& ask) {
    std::string answer;
    steps.work_together([&] { answer = is_first_ ? ask() : ""; });
    return steps.text_of_first(answer);
  };
  return {write, ask_first, [](const Error& error) { return dynamic_cast<const SharedError*>(&error) != nullptr; },
          [&steps](const Error& error) { steps.fail_together(error); }};
}

void DistributedPublisher::store_model(const Roster& roster, const ModelWriteHooks& writing, RankSteps& steps) {
  const Publication& publication = verdict_.publication;
  const OutputConfig& output = run_.config.output;
  // Share the message about the model's location before writing the model, so that a failed exchange cannot fail a run
  // whose model is already in place.
  std::string word = steps.text_of_first(is_first_ ? describe_model_location(output.model, publication) : "");
  const bool is_elsewhere = is_first_ && model_address(output.model) != training_.founder().model;
  const bool is_displaced = roster.formed > 1 && sum_over_ranks(steps, is_elsewhere ? 1 : 0) > 0;
  std::string writers;
  std::unique_ptr<SurvivorLock> turn;
  bool is_missing = false;
  steps.work_together([&] {
    if (!is_first_ || !should_write_model(publication.status, output)) return;
    if (steps.ranks() > 1 || roster.formed > 1) turn = try_lock_out_survivors(run_.config);
    is_missing = staged_.empty() || !complete_if_placed(final_model(), publication.target);
  });
  if (sum_over_ranks(steps, is_missing ? 1 : 0) > 0) {
    const LongStep step("writing the model");
    publish_with_fallback(final_model(), publication.target, writing, is_first_ ? run_.console.log : Log());
    writers = fmt::format(", with rows from {} of {} workers", written_.writers, steps.ranks());
    if (!written_.is_seen_here) word += ", in a directory that is not shared with this machine";
  }
  log_model_location(word, writers, is_displaced);
}

/// Logs where the model is. Only the coordinator and the first worker on each machine log anything.
void DistributedPublisher::log_model_location(const std::string& word, const std::string& writers, bool is_displaced) {
  const Log& log = run_.console.log;
  if (is_first_) {
    if (std::exchange(has_logged_location_, true)) return;
    log_publication(run_.config.output.model, verdict_.publication, log, writers);
  }
  if (job_.local_rank != 0 && !is_first_) return;
  if (is_displaced) {
    const char* const judged =
        run_.config.output.publish_if.empty() ? "" : " and output.publish_if was not checked against it";
    log.warn(
        fmt::format("the run finished in a different location than it started in, and its report is written there too: "
                    "{}. Unless the directory is shared, {} is NOT updated{}",
                    word, training_.founder().model, judged));
    return;
  }
  if (job_.local_size == job_.world_size) return;
  // The coordinator has already logged a warning if the model was not published.
  if (verdict_.publication.status == PublicationStatus::kPublished || is_first_) {
    log.info(word);
  } else {
    log.warn(word);
  }
}

void DistributedPublisher::finish_snapshots(const Roster& roster, RankSteps& steps) {
  SnapshotFacts facts;
  steps.work_together([&] { snapshots_->wait(); });
  steps.work_together([&] { facts = snapshots_->finish(); });
  // A coordinator that joined late has counted only part of the run, so report the totals of the longest-serving worker
  // if they are larger. That worker's totals are smaller if only the coordinator writes checkpoints.
  if (const Rank eldest = training_.eldest(roster); eldest != 0) {
    facts.bytes = std::max(facts.bytes, all_gather_values(steps, facts.bytes)[eldest]);
    facts.seconds = std::max(facts.seconds, all_gather_values(steps, facts.seconds)[eldest]);
  }
  report_.snapshots = std::move(facts);
}

void DistributedPublisher::write_report() {
  is_settled_ = false;
  const LoadedData& first = training_.first_inputs().data;
  report_.data = data_facts(first.train, first.test.is_there() ? first.test : first.cold_test,
                            first.validation.is_there() ? first.validation : first.cold_validation, first.counts);
  report_.replication = training_.replication();
  report_.membership = training_.membership();
  training_.meeting_place().audit(publication_audit_event(run_.config.output, verdict_.publication));
  report_.audit = training_.meeting_place().audit_head();
  complete_report(run_, outcome_, report_);
  if (job_.joins) report_.total_seconds = std::max(report_.total_seconds, training_.seconds());
  run_.watch = training_.watch();
  if (run_.watch != nullptr) run_.watch->catch_up(training_.meeting_place().store());
  // The callback confirms that this worker may still write. A coordinator that takes over after that check finds the
  // staged files and revokes them. A failed run gets no new coordinator, so it needs no check.
  write_reports(run_, outcome_.result, report_, [this] {
    if (!training_.has_ended(GroupEnd::Kind::kFailed)) training_.confirm();
  });
  is_settled_ = has_reported_ = true;
}

std::string DistributedPublisher::find_wait_advice() const {
  const ReplicationFacts& facts = training_.replication();
  if (facts.ranks < 2 || facts.seconds < kShortestAdvisedSeconds) return {};
  const WorkerInputs& inputs = training_.inputs();
  monitor::JobWatch watch(job_.job, "");
  watch.catch_up(training_.meeting_place().store());
  Config rounded = inputs.config;
  rounded.replication.precision = "int8";
  const ShardedOptions layout =
      job_layout(rounded, inputs.options, data().train.lengths(Side::kUsers), data().train.lengths(Side::kItems),
                 facts.ranks, inputs.memory != nullptr && inputs.memory->lacks_memory, inputs.gpu_link);
  const Processors processors = processors_of_this_process();
  const double cores =
      std::min<double>(run_.engine.pool().size(), processors.quota.value_or(processors.present) / job_.local_size);
  return waiting_advice(
      inputs.config, watch.with_history([](const monitor::JobHistory& history) { return history.state(); }),
      {.has_network = job_.local_size < facts.ranks || !inputs.config.cluster.channel_reached_at.empty(),
       .is_partitioned = facts.is_partitioned,
       .can_send_changes = !layout.is_partitioned && (layout.only_concludes || facts.collectives != "nccl"),
       .processor_load = busy_cores_.value_or(0.0) / cores});
}

int DistributedPublisher::finish() {
  // Other workers return 0, because the launcher ends the job at the first nonzero status, which could cut off the
  // coordinator's summary.
  if (!is_first_) return 0;
  if (!has_reported_) {
    if (snapshots_ != nullptr) report_.snapshots = snapshots_->finish();
    write_report();
  }
  run_.console.begin_summary();
  print_summary(run_.config, report_, run_.console);
  if (!advice_.empty()) run_.console.log.info(advice_);
  return exit_status(verdict_.publication.status);
}

WorkerResults DistributedPublisher::take_results() {
  WorkerResults achieved;
  if (std::exchange(has_model_, false)) achieved.model = std::move(model_);
  if (has_verdict_) achieved.publication_status = verdict_.publication.status;
  return achieved;
}

}  // namespace concerto
