// Reports as JSON.
#include "cli/output/report.hpp"

#include <algorithm>
#include <cmath>
#include <numeric>

#include <fmt/format.h>

#include "base/gpu/device_counters.hpp"
#include "base/json.hpp"
#include "cluster/metrics/level_names.hpp"
#include "cluster/metrics/propagation_delay.hpp"
#include "compute/backends.hpp"
#include "machine/machine.hpp"
#include "model/metadata.hpp"

namespace concerto {
namespace {

/// Paths and ids may hold any bytes; a report is UTF-8.
constexpr auto kReplaceInvalid = Json::error_handler_t::replace;

Json optional_json(const std::optional<double>& value) {
  return value ? Json(*value) : Json(nullptr);
}

Json measured_json(const std::optional<MetricValues>& measured) {
  return measured ? metrics_json(measured->values) : Json::object();
}

/// Adds the baselines that were measured, and popularity in any case.
void add_baselines(const Baselines& baselines, Json& json) {
  json["popularity"] = measured_json(baselines.popularity);
  if (baselines.recent_popularity) json["recent_popularity"] = measured_json(baselines.recent_popularity);
  if (baselines.own_most_frequent) json["own_most_frequent"] = measured_json(baselines.own_most_frequent);
  if (baselines.other_lists) json["other_lists"] = measured_json(baselines.other_lists);
  if (baselines.item_to_item) json["item_to_item"] = measured_json(baselines.item_to_item);
}

Json counts_json(const MetricValues& values) {
  return {{"users_evaluated", values.users_evaluated},
          {"users_skipped", values.users_skipped},
          {"ranked_one_in", values.ranked_one_in},
          {"unknown_users", values.unknown_users},
          {"unknown_entries", values.unknown_entries}};
}

Json parts_json(const std::vector<PartMetrics>& parts) {
  Json json = Json::object();
  for (const PartMetrics& part : parts) {
    Json& one = json[part.name];
    one = {{"interactions", part.interactions},
           {"metrics", metrics_json(part.model.values)},
           {"evaluated", counts_json(part.model)}};
    for (const auto& [name, member] : kPartBaselines) {
      if (const auto& baseline = part.*member) one[name] = metrics_json(baseline->values);
    }
  }
  return json;
}

Json epochs_json(const std::vector<EpochRecord>& epochs) {
  Json json = Json::array();
  for (const EpochRecord& record : epochs) {
    json.push_back({{"epoch", record.epoch},
                    {"seconds", record.seconds},
                    {"eval_seconds", record.eval_seconds},
                    {"loss", optional_json(record.loss)},
                    {"metrics", metrics_json(record.test)},
                    {"ranked_one_in", record.ranked_one_in},
                    {"validation", metrics_json(record.validation)}});
  }
  return json;
}

Json machine_json(Engine& engine) {
  const std::string_view backend = engine.backend().name();
  const auto sets = cpu_instruction_sets();
  std::string instruction_set = backend == "cuda" ? "cuda" : "scalar";
  if (backend == "cpu" && !sets.empty()) instruction_set = sets.front();
  return {{"cpu", cpu_model()},
          {"threads", engine.pool().size()},
          {"instruction_set", instruction_set},
          {"memory_bytes", physical_memory_bytes()},
          {"backend", engine.backend().description()},
          {"concerto_version", CONCERTO_VERSION}};
}

Json data_json(const DataFacts& data, double mean) {
  return {{"users", data.users},
          {"items", data.items},
          {"train_entries", data.train_entries},
          {"test_entries", data.test_entries},
          {"validation_entries", data.validation_entries},
          {"merged_duplicates", data.counts.merged_duplicates},
          {"below_min_value", data.counts.below_min_value},
          {"above_max_value", data.counts.above_max_value},
          {"capped_outliers", data.counts.capped},
          {"of_rare_items", data.counts.of_rare_items},
          {"mean", mean}};
}

Json condition_json(const JudgedCondition& condition) {
  const auto number = [](double value) { return std::isfinite(value) ? Json(value) : Json(nullptr); };
  return {{"condition", condition.text},
          {"value", number(condition.value)},
          {"limit", condition.limit ? number(*condition.limit) : Json(nullptr)},
          {"holds", condition.holds}};
}

/// What became of the model, and what it was held against.
void add_publication(const Publication& publication, Json& json) {
  json["published"] = publication.status == PublicationStatus::kPublished;
  json["model"] = publication.model.empty() ? Json(nullptr) : Json(publication.model.string());
  if (!publication.target.tag.empty()) json["tag"] = publication.target.tag;
  if (publication.previous) json["previous"] = metrics_json(publication.previous->values);
  if (publication.conditions.empty()) return;
  json["conditions"] = Json::array();
  for (const JudgedCondition& condition : publication.conditions) {
    json["conditions"].push_back(condition_json(condition));
  }
  json["reasons"] = publication.reasons;
}

Json final_json(const ProgramRun& run) {
  const TrainResult& result = run.outcome.result;
  const double per_epoch = seconds_per_epoch(result.epochs);
  Json json = {{"metrics", measured_json(result.final_test)}, {"validation", measured_json(result.final_validation)}};
  add_baselines(run.outcome.baselines, json);
  if (!run.outcome.parts.empty()) json["parts"] = parts_json(run.outcome.parts);
  if (result.final_test) {
    json["standard_errors"] = metrics_json(result.final_test->standard_errors);
    json["evaluated"] = counts_json(*result.final_test);
  }
  const std::uint64_t device_bytes = run.engine.backend().peak_device_bytes();
  json.update({{"loss", optional_json(result.final_loss)},
               {"kept_epoch", result.kept_epoch},
               {"ended", result.was_stopped ? "stopped" : (result.stopped_early ? "early" : "epochs")},
               {"converged", result.converged},
               {"train_seconds", train_seconds(result.epochs)},
               {"seconds_per_epoch", per_epoch},
               {"load_seconds", run.load_seconds},
               {"total_seconds", run.total_seconds},
               {"updates_per_second", per_epoch > 0.0 ? static_cast<double>(run.sizes.train_entries) / per_epoch : 0.0},
               {"peak_rss_bytes", peak_resident_bytes()},
               {"device_bytes", device_bytes},
               {"device_counts", nullptr}});
  for (std::size_t k = 0; device_bytes > 0 && k < kDeviceCountNames.size(); ++k)
    json["device_counts"][std::string(kDeviceCountNames[k])] = std::uint64_t{device_counts()[k]};
  add_publication(run.verdict, json);
  return json;
}

Json snapshot_facts_json(const SnapshotFacts& facts) {
  const auto named = [](const std::string& name) { return name.empty() ? Json(nullptr) : Json(name); };
  return {{"finished", facts.finished},
          {"failed", facts.failed},
          {"bytes", facts.bytes},
          {"seconds", facts.seconds},
          {"newest", named(facts.newest)},
          {"resumed_from", named(facts.resumed_from)},
          {"resumed_epoch", facts.resumed_epoch}};
}

Json common_replication_json(const ReplicationFacts& facts) {
  return {{"level", facts.level},
          {"ranks", facts.ranks},
          {"layout", facts.is_partitioned ? "partitioned" : "replicated"},
          {"partitioned_side", facts.is_partitioned ? side_name(facts.partitioned_side) : "none"},
          {"predicted_peak_bytes", facts.predicted_peak_bytes},
          {"schedule", facts.schedule},
          {"rounds", facts.rounds},
          {"collectives", facts.collectives},
          {"collective", facts.collective},
          {"encrypted", facts.links_in_the_clear.empty()},  // what stays in a machine needs no encryption
          {"links_in_the_clear", facts.links_in_the_clear},
          {"largest_load", facts.largest_load},
          {"least_bytes_per_epoch", facts.least_bytes_per_epoch},
          {"bytes_sent", facts.bytes_sent},
          {"bytes_sent_at_end", facts.bytes_sent_at_end},
          {"seconds", facts.seconds},
          {"compute_seconds", facts.compute_seconds},
          {"waiting_share", facts.seconds > 0.0 ? 1.0 - facts.compute_seconds / facts.seconds : 0.0}};
}

/// "max" and "at_most": the share of reads with a lag of at most 0, 1, 2, ...
Json lag_json(const std::vector<std::uint64_t>& lags) {
  return {{"histogram", lags}, {"max", lags.empty() ? 0 : lags.size() - 1}, {"at_most", shares_at_most(lags)}};
}

void add_consistency(const ConsistencyMetrics& metrics, Json& json) {
  json["lag"] = lag_json(metrics.lags);
  json["blocked_seconds"] = metrics.blocked_seconds;
  json["compute_seconds_of_ranks"] = metrics.compute_seconds;
  json["bytes_by_kind"] = Json::object();
  for (const auto& [kind, bytes] : metrics.bytes_by_kind) json["bytes_by_kind"][kind] = bytes;
  json["visibility_ms"] = {{"p50", optional_json(metrics.propagation_p50_ms)},
                           {"p99", optional_json(metrics.propagation_p99_ms)},
                           {"samples", metrics.propagation_samples}};
  json["consistency_index"] = Json::array();
  for (const auto& [seconds, index] : metrics.consistency_index) {
    json["consistency_index"].push_back(Json::array({seconds, index}));
  }
}

/// "error": the largest of the ranks'; above 0.05 the run says nothing of time.
Json pacing_json(const PacingFacts& pacing) {
  const auto largest = std::ranges::max_element(pacing.errors);
  return {{"error", largest == pacing.errors.end() ? 0.0 : *largest},
          {"errors", pacing.errors},
          {"held_seconds", pacing.held_seconds}};
}

Json dial_effect_json(const LevelChangeFacts& facts) {
  const auto figure = [](const std::optional<SweepSpeed>& speed, double SweepSpeed::*field) {
    return speed ? Json((*speed).*field) : Json();
  };
  return {{"epoch_seconds_before", figure(facts.before, &SweepSpeed::epoch_seconds)},
          {"epoch_seconds_after", figure(facts.after, &SweepSpeed::epoch_seconds)},
          {"blocked_share_before", figure(facts.before, &SweepSpeed::blocked_share)},
          {"blocked_share_after", figure(facts.after, &SweepSpeed::blocked_share)}};
}

Json table_setting_json(const DialSetting& setting, Side table) {
  const auto side = static_cast<std::size_t>(table);
  const auto [level, max_lag] = setting.levels[side];
  Json json = {{"level", level_to_string(level)}, {"max_lag", nullptr}};
  if (level != Level::kEventual) json["max_lag"] = level == Level::kBounded ? max_lag : 0;
  return json;
}

Json dial_change_json(const DialSetting& from, const DialChange& change) {
  const DialWish& wish = change.wish;
  const bool is_operators = wish.cause == DialCause::kOperator || !wish.request.empty();
  return {{"seconds", change.seconds},
          {"sweep", change.epoch},
          {"by", is_operators ? "operator" : "auto"},
          {"reason", wish.reason},
          {"from", describe(from)},
          {"to", describe(wish.setting)},
          {"items", table_setting_json(wish.setting, Side::kItems)},
          {"users", table_setting_json(wish.setting, Side::kUsers)}};
}

void add_dial(const LevelControlFacts& facts, Json& replication) {
  Json final_level = replication["level"];
  Json changes = Json::array();
  for (const LevelChangeFacts& one : facts.changes) {
    Json& json = changes.emplace_back(dial_change_json(one.from, one.change));
    json["cost_seconds"] = one.cost_seconds;
    json["effect"] = dial_effect_json(one);
    final_level = level_setting_name(one.change.wish.setting);
  }
  replication["control"] = facts.control;
  replication["placement"] = facts.placement;
  replication["final_level"] = std::move(final_level);
  replication["changes"] = std::move(changes);
}

Json sentinel_json(const SentinelFacts& facts) {
  auto synchronizations = Json::array();
  for (const SentinelFacts::ForcedSynchronization& forced : facts.synchronizations) {
    synchronizations.push_back({{"seconds", forced.seconds},
                                {"reason", fmt::format("late rows had drifted by {:.3g}", forced.drift)},
                                {"mended_ms", forced.duration_ms < 0.0 ? Json() : Json(forced.duration_ms)}});
  }
  return {{"enforced", facts.is_enforced},
          {"max_drift", facts.max_drift},
          {"within_ms", facts.within_ms},
          {"measured", {{"longest_ms", facts.longest_ms}, {"peak_drift", facts.peak_drift}}},
          {"stopped_seconds", facts.stopped_seconds},
          {"synchronization_count", facts.synchronization_count},
          {"synchronizations", synchronizations}};
}

Json leases_json(const LeaseFacts& facts) {
  auto moves = Json::array();
  for (const LeaseFacts::Move& move : facts.moves) {
    moves.push_back(
        {{"seconds", move.seconds}, {"sweep", move.sweep}, {"blocks", move.blocks}, {"reason", move.reason}});
  }
  return {{"moves", moves}, {"shares", facts.shares}};
}

Json critical_path_json(const CriticalPath& path) {
  const auto by_phase = [](const CriticalPath::ByPhase& seconds) {
    Json json = {{"seconds", std::reduce(seconds.begin(), seconds.end())}};
    for (std::size_t phase = 0; phase < seconds.size(); ++phase) json[kJobPhaseNames.at(phase)] = seconds.at(phase);
    return json;
  };
  Json json = by_phase(path.seconds);
  for (const CriticalPath::ByPhase& worker : path.workers) json["workers"].push_back(by_phase(worker));
  return json;
}

Json replication_json(const ReplicationFacts& facts) {
  Json json = common_replication_json(facts);
  if (facts.pacing) json["pacing"] = pacing_json(*facts.pacing);
  if (facts.consistency) add_consistency(*facts.consistency, json);
  add_dial(facts.level_control, json);
  json["sentinel"] = sentinel_json(facts.sentinel);
  if (facts.leases) json["leases"] = leases_json(*facts.leases);
  if (facts.critical_path) json["critical_path"] = critical_path_json(*facts.critical_path);
  return json;
}

Json membership_change_json(const MembershipChange& change) {
  const bool is_of_rank = change.rank != kNoRank;
  const Resumption resumed = change.resumption.value_or(Resumption{});
  Json json = {{"epoch", change.epoch},
               {"change", change.change},
               {"rank", is_of_rank ? Json(change.rank) : Json(nullptr)},
               {"incarnation", is_of_rank ? Json(change.incarnation) : Json(nullptr)},
               {"ranks", change.ranks},
               {"evidence", change.evidence},
               {"detected_seconds", optional_json(change.detected_seconds)},
               {"resumed_seconds", change.resumption ? Json(resumed.seconds) : Json(nullptr)},
               {"blocks", resumed.blocks},
               {"blocks_moved", resumed.moved}};
  if (!change.snapshot.empty()) json["snapshot"] = change.snapshot;
  return json;
}

Json membership_json(const MembershipFacts& facts) {
  Json json = {{"ranks_lost", facts.ranks_lost},
               {"ranks_joined", facts.ranks_joined},
               {"ranks_left", facts.ranks_left},
               {"rollbacks", facts.rollbacks},
               {"blocks_recomputed", facts.blocks_recomputed},
               {"blocks_restored", facts.blocks_restored},
               {"members", facts.members},
               {"changes", Json::array()}};
  for (const MembershipChange& change : facts.changes) json["changes"].push_back(membership_change_json(change));
  return json;
}

std::string text_of(const Json& json) {
  return json.dump(2, ' ', false, kReplaceInvalid) + "\n";
}

}  // namespace

double train_seconds(const std::vector<EpochRecord>& epochs) {
  double sum = 0.0;
  for (const EpochRecord& record : epochs) sum += record.seconds;
  return sum;
}

double seconds_per_epoch(const std::vector<EpochRecord>& epochs) {
  std::vector<double> seconds;
  seconds.reserve(epochs.size());
  for (const EpochRecord& record : epochs) seconds.push_back(record.seconds);
  if (seconds.size() > 1) seconds.erase(seconds.begin());
  if (seconds.empty()) return 0.0;
  std::sort(seconds.begin(), seconds.end());
  const std::size_t middle = seconds.size() / 2;
  return seconds.size() % 2 == 1 ? seconds[middle] : 0.5 * (seconds[middle - 1] + seconds[middle]);
}

std::string to_json(const ProgramRun& run) {
  const TrainingOutcome& outcome = run.outcome;
  Config shown = run.recorded_config;  // The report is not encrypted, and a key command may contain a secret.
  if (shown.security.at_rest_key.starts_with("command:")) shown.security.at_rest_key = "command:...";
  Json json = {{"schema_version", kReportSchemaVersion},
               {"command", "train"},
               {"config", Json::parse(config_to_json(shown))},
               {"machine", machine_json(run.engine)},
               {"data", data_json(run.sizes, outcome.result.mean)},
               {"epochs", epochs_json(outcome.result.epochs)}};
  if (outcome.refit)
    json["refit"] = {{"train_entries", outcome.refit->train_entries}, {"epochs", epochs_json(outcome.refit->epochs)}};
  json["final"] = final_json(run);
  for (const tune::TriedChange& choice : run.choices.choices) {
    json["choices"].push_back({{"name", choice.name},
                               {"score", choice.score},
                               {"gain", choice.gain},
                               {"standard_error", choice.standard_error},
                               {"chosen", choice.is_chosen},
                               {"text", describe(choice)}});
  }
  if (!run.verdict.provenance.empty()) json["trained"] = Json::parse(run.verdict.provenance);
  if (run.replication) json["replication"] = replication_json(*run.replication);
  if (run.membership) json["membership"] = membership_json(*run.membership);
  if (run.snapshots) json["snapshots"] = snapshot_facts_json(*run.snapshots);
  if (run.audit) json["audit"] = Json::parse(encode_audit_head(*run.audit));
  return text_of(json);
}

std::string to_json(const EvaluateReport& report) {
  Json json;
  json["schema_version"] = kReportSchemaVersion;
  json["command"] = "evaluate";
  json["model"] = report.model;
  json["data"] = {{"file", report.data}, {"test_entries", report.test_entries}};
  json["options"] = {{"exclude", report.exclude},
                     {"history", report.history},
                     {"format", report.format},
                     {"min_value", report.min_value ? Json(*report.min_value) : Json(nullptr)},
                     {"clip", report.clip}};
  json["final"] = {{"metrics", metrics_json(report.values.values)},
                   {"evaluated", counts_json(report.values)},
                   {"folded_in_users", report.folded_in_users},
                   {"total_seconds", report.total_seconds}};
  if (!report.parts.empty()) json["final"]["parts"] = parts_json(report.parts);
  json["final"]["standard_errors"] = metrics_json(report.values.standard_errors);
  add_baselines(report.baselines, json["final"]);
  return text_of(json);
}

std::string job_dial_json(const JobDial& dial) {
  const DialSetting& setting = dial.setting;
  Json json = {{"level", level_setting_name(setting)},
               {"control", dial.facts.control},
               {"placement", dial.facts.placement},
               {"set_by_operator", dial.is_held},
               {"sweep", dial.sweep},
               {"items", table_setting_json(setting, Side::kItems)},
               {"users", table_setting_json(setting, Side::kUsers)},
               {"changes", Json::array()}};
  for (const LevelChangeFacts& one : dial.facts.changes)
    json["changes"].push_back(dial_change_json(one.from, one.change));
  return json.dump(-1, ' ', false, kReplaceInvalid);
}

}  // namespace concerto
