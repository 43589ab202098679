// report.json: what a run was asked, what it ran on, what happened and what came out, for programs to read.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "cluster/drivers/program_run.hpp"

namespace concerto {

/// Raised when a field changes its meaning or goes away; new fields do not raise it.
inline constexpr int kReportSchemaVersion = 3;

/// Sum over epochs, and the median without the first epoch (of the first alone where there is no other).
[[nodiscard]] double train_seconds(const std::vector<EpochRecord>& epochs);
[[nodiscard]] double seconds_per_epoch(const std::vector<EpochRecord>& epochs);

[[nodiscard]] std::string to_json(const ProgramRun& run);

struct EvaluateReport : EvaluationResult {
  std::string model;
  std::string data;
  std::string exclude;  ///< empty where not given
  std::string history;
  std::string format;
  std::optional<double> min_value;  ///< in force: given, or that of training
  std::string clip;
  std::uint64_t test_entries = 0;
  std::uint64_t folded_in_users = 0;
  double total_seconds = 0.0;
};
[[nodiscard]] std::string to_json(const EvaluateReport& report);

/// The level of a job that runs.
struct JobDial {
  LevelControlFacts facts;  ///< without costs and effects
  DialSetting setting;
  bool is_held = false;     ///< by an operator
  std::uint32_t sweep = 0;  ///< of the rank that is furthest
};
/// One object in one line, with changes as a report has them.
[[nodiscard]] std::string job_dial_json(const JobDial& dial);

}  // namespace concerto
