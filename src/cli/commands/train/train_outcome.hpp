// Reports the outcome of `concerto train`: the log messages, the report, the HTML page and the exit status.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "cli/commands/train/train_run.hpp"
#include "cli/output/report.hpp"
#include "run/publication.hpp"

namespace concerto {

/// Logs where the model was written, or why it was rejected. If the model was published, removes a MODEL.partial left
/// by an earlier run. `writers` is appended to the message, to say how many workers wrote the model.
void log_publication(const std::string& model, const Publication& publication, const Log& log,
                     const std::string& writers = "");

[[nodiscard]] DataFacts data_facts(const Dataset& train, const SharedHeldOut& test, const SharedHeldOut& validation,
                                   const BuildCounts& counts);

[[nodiscard]] int exit_status(PublicationStatus fate);

/// Adds the training results, the configuration, and this process's hardware and resource usage to `report`.
void complete_report(TrainRun& run, const TrainingOutcome& outcome, TrainReport& report);

[[nodiscard]] AuditEvent publication_audit_event(const OutputConfig& output, const Publication& publication);

/// Writes the report and the HTML page, and records in the checkpoint directory that the run has finished, unless it
/// was stopped. A failure is only a warning, because the model has already been written or rejected. `confirm` must
/// throw if this process is no longer allowed to write.
void write_reports(TrainRun& run, const TrainResult& result, const TrainReport& report,
                   const std::function<void()>& confirm);

}  // namespace concerto
