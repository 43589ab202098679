// The last complete epoch of a failed run (see train_keeping.hpp).
#include "app/commands/train_keeping.hpp"

#include <chrono>
#include <filesystem>
#include <string>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/model/versions.hpp"
#include "concerto/train/salvage.hpp"

#include "results/trained_model.hpp"
#include "setup/paths.hpp"

namespace concerto {
namespace {

std::unique_ptr<SurvivorsTurn> take_survivors_turn(const Config& config) {
  return std::make_unique<SurvivorsTurn>(partial_path(config.output.model).string() + ".lock",
                                         std::chrono::milliseconds(config.cluster.operation_limit_ms));
}

}  // namespace

std::unique_ptr<SurvivorsTurn> hold_off_survivors(const Config& config) {
  try {
    return take_survivors_turn(config);
  } catch (const Error&) {
    return nullptr;
  }
}

LastEpochKeeper::LastEpochKeeper(const TrainRun& run, const Dataset& data, RankedTraining& training)
    : run_(run),
      data_(data),
      training_(training),
      places_({run.config.output.model, partial_path(run.config.output.model)}) {}

void LastEpochKeeper::keep(const std::exception& failure, RankAchievement achieved) {
  const Log& log = run_.console.log;
  // A model that all together could not write, or must not, is not written by one.
  const bool is_settled =
      achieved.fate && (!is_written(*achieved.fate, run_.config.output) || !training_.has_lost_touch());
  if (is_settled || discredits_training(failure.what()) || training_.kept_epoch() == 0) {
    run_.signals.leaves("this rank keeps nothing");
    if (training_.kept_epoch() == 0) log.info("this rank has no complete epoch to keep");
    return;
  }
  if (!achieved.model) training_.leave();
  try {
    write_in_turn(std::move(achieved));
  } catch (const std::exception& error) {
    run_.signals.leaves("this rank keeps nothing");
    log.warn(fmt::format("this rank could not keep epoch {}: {}", training_.kept_epoch(), error.what()));
  }
}

void LastEpochKeeper::write_in_turn(RankAchievement achieved) {
  const Log& log = run_.console.log;
  const OutputConfig& output = run_.config.output;
  const std::filesystem::path partial = partial_path(output.model);
  const auto turn = take_survivors_turn(run_.config);
  clear_abandoned(output.model, log);
  // Rank 0 may have put the judged model in its place, which bears no mark.
  if (const auto kept = places_.newcomer(achieved.fate ? "" : training_.mark())) {
    log.info(fmt::format("what the run has trained is in {} already", kept->string()));
    return;
  }
  // The launcher knows these words (supervisor.cpp), so --quiet must not hide them.
  log.warn(fmt::format("the run cannot go on; this rank begins to write epoch {}, within the launcher's --grace",
                       training_.kept_epoch()));
  Model model = achieved.model ? std::move(*achieved.model) : salvaged_model();
  add_training_facts(run_.source, data_, training_.kept_epoch(), model);
  mark_as_salvaged(model, training_.mark());
  const bool is_unjudged = !output.publish_if.empty() && achieved.fate != Fate::kPublished;
  std::string beside;
  if (is_unjudged) beside = ", since output.publish_if has not judged it";
  if (is_model(output.model)) beside = fmt::format("; {} is as it was", output.model);
  ModelTarget target = is_unjudged ? ModelTarget(partial) : unfinished_target(output);
  if (achieved.fate == Fate::kRefused) {
    target = {output.model, free_version_name(output.model, output.tag + ".partial"), false};
    beside = ", and is not current: output.publish_if has refused it";
  }
  if (!output.snapshots.empty()) beside += "; --resume goes on from the newest snapshot";
  save_model(model, target);
  log.warn(fmt::format("the run has failed: epoch {}, the {} one, is kept in {}{}", training_.kept_epoch(),
                       run_.options.stop_after > 0 ? "best" : "last complete", target.reference().string(), beside));
}

Model LastEpochKeeper::salvaged_model() {
  Salvage salvage = training_.salvage();
  if (salvage.remade_users > 0) {
    run_.console.log.info(
        fmt::format("{} users, which only other ranks had, are solved anew from the items and their entries",
                    salvage.remade_users));
  }
  return trained_model(salvage.result, run_.options, data_, run_.kept);
}

}  // namespace concerto
