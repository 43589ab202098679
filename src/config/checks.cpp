// Contradictions between keys, each as one sentence that says what to change.
#include "config/checks.hpp"

#include <filesystem>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/model/versions.hpp"

#include "base/addresses.hpp"
#include "config/losses.hpp"
#include "config/parsing/gpu_name.hpp"
#include "io/storage/storage.hpp"

namespace concerto::config {
namespace {

constexpr std::uint32_t kHighestCholeskyRank = 1024;

class Checker {
 public:
  Checker(const Config& config, const Places& places) : config_(config), places_(places) {}

  void data() const {
    const DataConfig& data = config_.data;
    if (given("data.split") && !given("data.split.test") && !data.splits_validation() && !config_.model.automatic) {
      fail("data.split",
           "data.split needs the fraction to hold out, such as data.split.test = 0.1 or --split 0.1, or one in "
           "data.validation");
    }
    if (given("data.test") && given("data.split.test")) excludes("data.test", "data.split");
    if (data.split && !data.split->period.empty() && data.split->by != "time") {
      fail("data.split.by",
           R"(a duration or a date in data.split.test needs data.split.by = "time"; give a fraction instead)");
    }
    if (data.min_value && data.max_value && *data.min_value > *data.max_value) {
      fail("data.max_value", "data.max_value is below data.min_value, so no interactions would be left");
    }
    if (data.ids == "labels" && data.users + data.items > 0) {
      fail("data.ids", R"(data.ids = "labels" contradicts data.users and data.items, which count row numbers)");
    }
    if (config_.data.validation_share > 0.0 && config_.data.split &&
        config_.data.validation_share + config_.data.split->test >= 1.0) {
      fail("data.validation", "data.validation and data.split.test together leave no training data");
    }
  }

  void objective() const {
    if (given("model.alpha") && given("model.unobserved_weight")) excludes("model.alpha", "model.unobserved_weight");
    if (config_.model.objective == "explicit") {
      for (const char* key : {"model.alpha", "model.unobserved_weight", "model.confidence", "model.values"}) {
        if (given(key)) fail(key, fmt::format("{} needs model.objective = \"implicit\"", key));
      }
    } else {
      if (config_.model.biases) fail("model.biases", "model.biases needs model.objective = \"explicit\"");
      if (!config_.model.center) fail("model.center", "model.center = false needs model.objective = \"explicit\"");
      if (!supports(solver_of(config_).kind, "model.objective", "implicit")) {
        fail("solver.kind",
             "solver.kind = \"sgd\" needs model.objective = \"explicit\"; for implicit feedback use \"als\" or "
             "\"subspace\"");
      }
    }
    if (given("model.confidence") && !config_.model.alpha)
      fail("model.confidence", "model.confidence needs model.alpha");
    if (given("model.values") && config_.model.values == "ignore" && config_.model.alpha) {
      fail("model.values",
           "model.values = \"ignore\" contradicts model.alpha, which weights interactions by their values");
    }
    if (given("model.bias_regularization") && !config_.model.biases) {
      fail("model.bias_regularization", "model.bias_regularization needs model.biases = true");
    }
  }

  void times_and_cold_items() const {
    const ModelConfig& model = config_.model;
    for (const std::string key : {"model.half_life", "model.trend", "model.recency", "model.cold_share"}) {
      if (given(key) && model.objective == "explicit" && (key != "model.recency" || model.recency > 0.0))
        fail(key, key + R"( needs model.objective = "implicit")");
    }
    for (const auto& [key, text] : {std::pair("model.half_life", model.half_life),
                                    {"model.trend", model.trend},
                                    {"model.repeat_half_life", model.repeat_half_life}}) {
      if (given(key) && !text.empty()) (void)parse_duration(text, places_.find(key)->second + ": " + key);
    }
    if (model.repeat_weight > 0.0 && (model.objective != "implicit" || !model.repeats))
      fail("model.repeat_weight", R"(model.repeat_weight needs model.objective = "implicit" and model.repeats = true)");
    if (model.repeat_weight > 0.0 && !config_.output.keep_seen)
      fail("output.keep_seen",
           "model.repeat_weight needs output.keep_seen = true, because the counts are stored with the seen items");
    if (model.bestseller_weight > 0.0 && model.repeat_weight == 0.0)
      fail("model.bestseller_weight", "model.bestseller_weight needs a model.repeat_weight above 0");
    if (model.values != "weight" && EventWeights(config_.data.events).shows_some())
      fail("model.values", R"(events with ":show" need implicit feedback with model.values = "weight")");
    if (model.cold_share && !model.calibrate) fail("model.cold_share", "model.cold_share needs model.calibrate = true");
  }

  void loss() const {
    const std::string& name = config_.model.loss;
    if (config_.model.objective == "explicit" &&
        (name == "auto" || !supports(solver_of(config_).kind, "model.objective", "explicit"))) {
      fail("model.loss", fmt::format(R"(model.loss = "{}" needs model.objective = "implicit")", name));
    }
    if (const std::uint32_t least = loss_named(name).min_factors; config_.model.rank < least) {
      fail("model.rank", fmt::format("the {} loss needs a model.rank of at least {}", name, least));
    }
  }

  /// Single values, such as a layout, are rejected where they take effect.
  void support() const {
    const SolverInfo& solver = solver_of(config_);
    for (const SettingSupport& row : kSupportTable) {
      if (row.for_solver(solver.kind) != Support::kNo || !row.value.empty() || !given(row.key) ||
          !is_in_use(row, config_))
        continue;
      const std::string_view loss = std::ranges::find(kSolverTable, Support::kYes, [&row](const SolverInfo& one) {
                                      return row.for_solver(one.kind);
                                    })->loss;
      if (loss != solver.loss && config_.model.loss == "auto") continue;
      if (loss != solver.loss && loss == kLossTable.front().name) {
        fail(row.key,
             fmt::format(R"({0} belongs to the {1} loss; remove it, or set model.loss = "{1}")", row.key, loss));
      }
      fail(row.key, fmt::format("{} needs {}", row.key, solvers_that_support(row)));
    }
  }

  void nonnegative_als() const {
    const SolverConfig& solver = config_.solver;
    const char* const key = "model.nonnegative";
    if (solver.momentum > 0.0 || solver.accelerate) {
      fail(key,
           fmt::format("model.nonnegative cannot be combined with {0}, which can make factors negative; remove {0}",
                       solver.accelerate ? "solver.accelerate" : "solver.momentum"));
    }
    if (config_.model.rank > kHighestCholeskyRank) {
      fail(key, fmt::format("non-negative ALS supports at most {} factors, not {}; lower model.rank",
                            kHighestCholeskyRank, config_.model.rank));
    }
  }

  void solver() const {
    const SolverConfig& solver = config_.solver;
    if (config_.model.nonnegative && solver.kind != "sgd") nonnegative_als();
    if (solver.cg_tolerance > 0.0 && solver.inner == "cholesky") {
      fail("solver.cg_tolerance", R"(solver.cg_tolerance needs solver.kind = "als" and solver.inner = "cg" or "pcg")");
    }
    if (solver.accelerate && solver.momentum > 0.0) {
      fail("solver.accelerate", "solver.accelerate chooses the momentum itself; remove solver.momentum");
    }
    if (solver.kind == "als" && solver.inner != "cg" && config_.model.rank > kHighestCholeskyRank) {
      fail("solver.inner",
           fmt::format("solver.inner = \"{}\" supports at most {} factors, not {}; use solver.inner = \"cg\" "
                       "or solver.kind = \"subspace\"",
                       solver.inner, kHighestCholeskyRank, config_.model.rank));
    }
    if (solver.stop_after > 0 && !given("data.validation")) {
      fail("solver.stop_after", "solver.stop_after needs data.validation, a file or a fraction of the training data");
    }
    if (solver.refit && !given("data.validation")) {
      fail("solver.refit", "solver.refit needs data.validation to find the number of epochs");
    }
    if (given("solver.stop_metric") && solver.stop_after == 0) {
      fail("solver.stop_metric", "solver.stop_metric needs solver.stop_after");
    }
    if (solver.stop_after > 0 && config_.evaluate.every == 0) {
      fail("solver.stop_after",
           "solver.stop_after needs evaluations during training, but evaluate.every = 0 turns them off");
    }
  }

  void need_messages(const std::string& key, bool is_usual) const {
    if (given(key) && !is_usual) fail(key, key + " needs replication.level = \"bounded\" or \"eventual\"");
  }

  void table_level(const std::string& table, const TableReplicationConfig& config) const {
    if (config_.replication.level == "strong") need_messages(table + ".level", config.level == "same");
    const bool is_default = config.max_lag == TableReplicationConfig{}.max_lag;
    if (given(table + ".max_lag") && !is_default && config.level != "bounded") {
      fail(table + ".max_lag", fmt::format("{0}.max_lag needs {0}.level = \"bounded\"", table));
    }
  }

  void precision() const {
    const ReplicationConfig& run = config_.replication;
    const auto reject = [&](bool is_set, std::string_view setting) {
      if (!is_set || run.precision != "int8") return;
      fail("replication.precision",
           fmt::format(R"(replication.precision = "int8" cannot be combined with {}; remove one of them)", setting));
    };
    reject(config_.compute.deterministic, "compute.deterministic = true, which needs exact transfers");
    reject(run.collective == "grams", R"(replication.collective = "grams", which sends exact sums)");
  }

  void replication() const {
    const std::string& level = config_.replication.level;
    const bool is_default = config_.replication.max_lag == ReplicationConfig{}.max_lag;
    if (given("replication.max_lag") && !is_default && level != "bounded") {
      fail("replication.max_lag", "replication.max_lag needs replication.level = \"bounded\"");
    }
    table_level("replication.items", config_.replication.items);
    table_level("replication.users", config_.replication.users);
    const ReplicationConfig& run = config_.replication;
    if (!run.may_relax()) {
      const ReplicationConfig usual;
      need_messages("replication.window_kib", run.window_kib == usual.window_kib);
      need_messages("replication.sample_seconds", run.sample_seconds == usual.sample_seconds);
      need_messages("replication.precision", run.precision != "fp32" || run.placement != "ring");
    }
    if (config_.compute.deterministic && (run.may_relax() || run.placement != "ring")) reject_timing();
  }

  void reject_timing() const {
    const ReplicationConfig& run = config_.replication;
    struct Cause {
      std::string_view key, value, needed;
    };
    const Cause cause = run.control != "fixed"  ? Cause{"replication.control", run.control, "fixed"}
                        : run.level != "strong" ? Cause{"replication.level", run.level, "strong"}
                                                : Cause{"replication.placement", run.placement, "ring"};
    fail(cause.key, fmt::format("{} = \"{}\" depends on timing; compute.deterministic = true needs {}", cause.key,
                                cause.value, cause.needed));
  }

  void cluster() const {
    const std::string& store = config_.cluster.store;
    if (store != "embedded" && !(store.starts_with("etcd://") && addresses::is_store_address(store))) {
      fail("cluster.store",
           fmt::format(R"(cluster.store must be "embedded" or "etcd://HOST:PORT[,HOST:PORT...]", not "{}")", store));
    }
    if (const std::string& at = config_.cluster.channel_reached_at; !at.empty()) {
      if (!addresses::is_store_address("embedded://" + at)) {
        fail("cluster.channel_reached_at", fmt::format("cluster.channel_reached_at must be HOST:PORT, not \"{}\"", at));
      }
    }
    if (const std::string& ports = config_.cluster.ports; !ports.empty()) {
      if (!addresses::parse_ports(ports)) {
        fail(
            "cluster.ports",
            fmt::format(
                R"(cluster.ports must be a range FIRST-LAST of ports from 1 to 65535, such as "29400-29499", not "{}")",
                ports));
      }
      if (config_.cluster.channel_port != 0) {
        fail("cluster.ports",
             "cluster.ports and cluster.channel_port both choose the ports of the workers; set only one of them");
      }
    }
    if (config_.security.certificate.empty() != config_.security.private_key.empty()) {
      const bool has_key = config_.security.certificate.empty();
      fail(has_key ? "security.private_key" : "security.certificate",
           "security.certificate and security.private_key must be set together");
    }
  }

  void output() const {
    if (!config_.output.tag.empty() && !is_version_name(config_.output.tag)) {
      fail("output.tag", fmt::format("output.tag must be {}", kVersionNameRule));
    }
    if (config_.output.model.empty() || config_.output.report.empty()) return;
    const auto model = storage::normalize_path(config_.output.model);
    const auto report = storage::normalize_path(config_.output.report);
    if (model == report) fail("output.report", "output.report and output.model are the same path");
    if (report.parent_path() == model) {
      fail("output.report", "output.report is inside output.model, which training replaces; choose another path");
    }
  }

  void snapshots() const {
    const OutputConfig& output = config_.output;
    if (output.snapshots.empty()) {
      const auto need_folder = [&](const std::string& key, bool is_usual) {
        if (given(key) && !is_usual) fail(key, key + " needs output.checkpoints, the checkpoint directory");
      };
      const OutputConfig usual;
      need_folder("output.checkpoint_every", output.snapshot_every == usual.snapshot_every);
      need_folder("output.checkpoint_keep", output.snapshot_keep == usual.snapshot_keep);
      return;
    }
    const auto lies_in = [&](const std::string& other) {
      const auto normal = [](const std::string& path) {
        std::error_code ignored;
        return (std::filesystem::current_path(ignored) / storage::normalize_path(path) / "")
            .lexically_normal()
            .string();
      };
      return !other.empty() && normal(output.snapshots).starts_with(normal(other));
    };
    if (lies_in(output.model)) {
      fail("output.checkpoints",
           "output.checkpoints is inside output.model, which training replaces; choose another path");
    }
    if (lies_in(output.report))
      fail("output.checkpoints", "output.checkpoints is inside output.report, which is a file");
  }

  /// Held against a step's CPU time, which is that of one thread.
  void emulation() const {
    const EmulationConfig& emulation = config_.emulation;
    if (emulation.pace > 0.0 && config_.compute.threads != 1) {
      fail("emulation.pace",
           "emulation.pace needs compute.threads = 1, because a step is paced by the CPU time of its thread");
    }
    if (emulation.pace > 0.0 && parse_gpu_index(config_.compute.backend)) {
      fail("emulation.pace",
           "emulation.pace needs compute.backend = \"cpu\", because a step on a GPU takes no CPU time");
    }
    if (emulation.slow_ranks > 0 && emulation.pace == 0.0) {
      fail("emulation.slow_ranks", "emulation.slow_ranks needs emulation.pace");
    }
    if (emulation.pause_seconds > 0.0 && emulation.pace == 0.0) {
      fail("emulation.pause_seconds", "emulation.pause_seconds needs emulation.pace");
    }
    if (!emulation.phases.empty() && emulation.pace == 0.0) {
      fail("emulation.phases", "emulation.phases needs emulation.pace");
    }
  }

 private:
  [[nodiscard]] bool given(std::string_view key) const { return places_.contains(key); }

  [[noreturn]] void fail(std::string_view key, const std::string& message) const {
    const auto place = places_.find(key);
    throw Error(ErrorCode::kBadInput, message, place == places_.end() ? std::string(key) : place->second);
  }

  [[noreturn]] void excludes(std::string_view key, std::string_view other) const {
    const std::string& place = places_.find(other)->second;  // empty where there is no file
    fail(key, fmt::format("{} cannot be combined with {}{}; set only one of them", key, other,
                          place.empty() ? place : fmt::format(" ({})", place)));
  }

  const Config& config_;
  const Places& places_;
};

}  // namespace

void check_consistent(const Config& config, const Places& places) {
  const Checker checker(config, places);
  checker.data();
  checker.loss();
  checker.objective();
  checker.times_and_cold_items();
  checker.support();
  checker.solver();
  checker.precision();
  checker.replication();
  checker.cluster();
  checker.output();
  checker.snapshots();
  checker.emulation();
}

void check_complete(const Config& config, std::string_view name) {
  if (config.data.train.empty()) {
    throw Error(ErrorCode::kBadInput, "data.train is required: the file or prepared directory to train on",
                std::string(name));
  }
  if (config.output.model.empty()) {
    throw Error(ErrorCode::kBadInput, "output.model is required: the directory to write the model to",
                std::string(name));
  }
}

}  // namespace concerto::config
