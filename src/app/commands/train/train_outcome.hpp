// What comes of a run of `concerto train`: whether its model is published, and what is said and reported of it.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "concerto/model/model.hpp"

#include "app/commands/train/train_run.hpp"
#include "app/output/report.hpp"
#include "pipeline/publication.hpp"

namespace concerto {

/// Says where the model is, or why not, and removes what an earlier run has left. `writers`: who wrote it, if many.
void tell_of_publication(const std::string& model, const Publication& publication, const Log& log,
                         const std::string& writers = "");

[[nodiscard]] DataFacts data_facts(const Dataset& train, const SharedHeldOut& test, const SharedHeldOut& validation,
                                   const BuildCounts& counts);

[[nodiscard]] int exit_status(Fate fate);

/// Adds the result, and what this process knows of itself.
void complete_report(TrainRun& run, const TrainingOutcome& outcome, TrainReport& report);

/// The model has its place, or has none: writes the report, says what came out, and returns the exit status.
[[nodiscard]] int report_run(TrainRun& run, const TrainingOutcome& outcome, TrainReport& report);

[[nodiscard]] AuditEvent event_of_publication(const OutputConfig& output, const Publication& publication);

/// Writes the report and the page, and notes among the checkpoints that the run has finished. The fate of the model is
/// settled by then, so a failure is only a warning. `confirm` throws if this process may no longer write.
void write_reports(TrainRun& run, const TrainResult& result, const TrainReport& report,
                   const std::function<void()>& confirm);

}  // namespace concerto
