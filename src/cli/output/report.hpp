// report.json: what a run was asked, what it ran on, what happened and what came out, for programs to read.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "concerto/model/model.hpp"

#include "cluster/metrics/membership_facts.hpp"
#include "cluster/metrics/replication_facts.hpp"
#include "cluster/metrics/snapshot_facts.hpp"
#include "comm/audit/audit_log.hpp"
#include "run/choice.hpp"
#include "run/local_training.hpp"
#include "run/publication.hpp"
#include "train/trainer.hpp"

namespace concerto {

/// Raised when a field changes its meaning or goes away; new fields do not raise it.
inline constexpr int kReportSchemaVersion = 2;

struct MachineFacts {
  std::string cpu;
  unsigned threads = 0;
  std::string instruction_set;
  std::uint64_t memory_bytes = 0;
  std::string backend;
};

struct DataFacts {
  std::uint64_t users = 0;
  std::uint64_t items = 0;
  std::uint64_t train_entries = 0;
  std::uint64_t test_entries = 0;
  std::uint64_t validation_entries = 0;
  std::uint64_t merged_duplicates = 0;
  std::uint64_t below_min_value = 0;
  std::uint64_t of_rare_items = 0;
  double mean = 0.0;
  std::string first_user{};  ///< an id for the example at the end of the summary
  std::uint64_t above_max_value = 0;
  std::uint64_t capped = 0;
};

struct TrainReport {
  StoredConfig config;
  Provenance trained;
  MachineFacts machine;
  DataFacts data;
  std::vector<EpochRecord> epochs;
  std::uint32_t kept_epoch = 0;
  std::optional<double> loss;  ///< of that epoch
  std::string ended;           ///< "epochs", "early" or "stopped"
  bool converged = false;
  std::optional<MetricValues> test;
  std::optional<MetricValues> validation;
  std::optional<MetricValues> popularity;
  std::optional<MetricValues> recent_popularity;
  std::optional<MetricValues> own_most_frequent;
  SelectionReport choices;
  std::optional<MetricValues> item_to_item;  ///< rankings alone
  std::vector<PartMetrics> parts;            ///< of the test set, if it has cold users or items
  std::optional<RefitFacts> refit;
  Publication publication;
  double load_seconds = 0.0;
  double total_seconds = 0.0;
  std::uint64_t peak_rss_bytes = 0;
  std::uint64_t device_bytes = 0;               ///< the most GPU memory that was in use at a time; 0 where no GPU ran
  std::vector<std::uint64_t> device_counts;     ///< in the order of DeviceCount; empty where no GPU ran
  std::optional<ReplicationFacts> replication;  ///< of a run of several ranks
  std::optional<SnapshotFacts> snapshots;       ///< of a run with output.snapshots
  std::optional<MembershipFacts> membership;    ///< of a run of ranks
  std::optional<AuditHead> audit;               ///< of a run with security.audit_log
};

/// Sum over epochs, and the median without the first epoch (of the first alone where there is no other).
[[nodiscard]] double train_seconds(const std::vector<EpochRecord>& epochs);
[[nodiscard]] double seconds_per_epoch(const std::vector<EpochRecord>& epochs);

[[nodiscard]] std::string to_json(const TrainReport& report);

struct EvaluateReport {
  std::string model;
  std::string data;
  std::string exclude;  ///< empty where not given
  std::string history;
  std::string format;
  std::optional<double> min_value;  ///< in force: given, or that of training
  std::string clip;
  std::uint64_t test_entries = 0;
  MetricValues values;
  std::optional<MetricValues> popularity;
  std::optional<MetricValues> recent_popularity;
  std::optional<MetricValues> own_most_frequent;
  std::optional<MetricValues> other_lists;
  std::optional<MetricValues> item_to_item;  ///< rankings alone
  std::vector<PartMetrics> parts;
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
