// Replays a run's versions and measures them, by the code that measures models.
#include "cli/bench/judge.hpp"

#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/model/model.hpp"

#include "load/reading_rules.hpp"
#include "load/training_data.hpp"
#include "machine/engine.hpp"
#include "model/version_log.hpp"

namespace concerto::bench {
namespace {

/// Everything measures here alike, whatever trained: on the host, by all its processors.
ComputeConfig host_compute(const Config& config) {
  ComputeConfig compute = config.compute;
  compute.backend = "cpu";
  compute.threads = 0;
  return compute;
}

}  // namespace

Metric metric_of(const Config& config) {
  return parse_metric(config.evaluate.metrics.front());
}

class Judge::Impl {
 public:
  Impl(const Config& config, bool by_loss, const Log& log, const std::stop_token& stop)
      : metrics_{metric_of(config)},
        by_loss_(by_loss),
        clips_(config.evaluate.clip == "range"),
        engine_(host_compute(config), log),
        data_(load_data(with_data_defaults(config).data, reading_rules(config.model),
                        {config.compute.memory_limit_bytes}, engine_.pool(), log, stop)) {
    if (by_loss) return;
    if (!data_.test.is_there()) {
      throw Error(ErrorCode::kBadInput,
                  "a benchmark needs data.test or data.split, because its runs are evaluated on a test set",
                  "data.test");
    }
    require_measurable(data_.test.facts(), metrics_, "the test set");
  }

  [[nodiscard]] Curve curve(const std::filesystem::path& folder, const std::filesystem::path& model_path,
                            std::optional<double> target) {
    const Model model = load_model(model_path);
    const bool smaller_is_better = by_loss_ || !metrics_.front().higher_is_better();
    VersionHistory history(folder);
    const std::vector<double> times = history.times();
    if (history.users().rows() != data_.train.users().size() || history.items().rows() != data_.train.items().size()) {
      throw Error(ErrorCode::kCorrupt, "the recorded factors do not match the size of the training data",
                  folder.string());
    }
    Curve coarse = measure(std::move(history), grid(times, kGridPoints), model);
    if (!target) return coarse;
    const std::vector<double> between = finer_grid(coarse, times, *target, smaller_is_better, kFinePoints);
    if (between.empty()) return coarse;
    return merged(coarse, measure(VersionHistory(folder), between, model));
  }

 private:
  [[nodiscard]] double loss(const Buffer& users, const Buffer& items, const Objective& objective) {
    Backend& backend = engine_.backend();
    const auto by_user = backend.load_ratings(data_.train.by_user());
    const auto by_item = backend.load_ratings(data_.train.by_item());
    const RowRange all_users{0, data_.train.users().size()};
    return backend.entry_loss(*by_user, all_users, users, items, objective) +
           objective.base_weight() * backend.inner_product(*backend.gram(users), *backend.gram(items)) +
           backend.penalty(*by_user, all_users, users, objective) +
           backend.penalty(*by_item, {0, data_.train.items().size()}, items, objective);
  }

  [[nodiscard]] Curve measure(VersionHistory history, const std::vector<double>& moments, const Model& model) {
    Backend& backend = engine_.backend();
    const auto users = backend.create_table(history.users().shape());
    const auto items = backend.create_table(history.items().shape());
    Scorer scorer;
    scorer.backend = &backend;
    scorer.users = users.get();
    scorer.items = items.get();
    scorer.mean = model.objective.mean;
    if (clips_) {
      scorer.low = model.lowest_value;
      scorer.high = model.highest_value;
    }
    scorer.item_order = data_.train.items().rank_order();
    Curve curve;
    for (const double moment : moments) {
      history.advance(moment);
      backend.write_rows(*users, {0, history.users().rows()}, history.users());
      backend.write_rows(*items, {0, history.items().rows()}, history.items());
      scorer.host_users = &history.users();
      scorer.host_items = &history.items();
      const double value =
          by_loss_ ? loss(*users, *items, model.objective)
                   : evaluate(scorer, *data_.test.whole, data_.train.by_user(), metrics_).at(metrics_.front().name);
      curve.push_back({moment, value});
    }
    return curve;
  }

  std::vector<Metric> metrics_;
  bool by_loss_;
  bool clips_;
  Engine engine_;
  LoadedData data_;
};

Judge::Judge(const Config& config, bool by_loss, const Log& log, const std::stop_token& stop)
    : impl_(std::make_unique<Impl>(config, by_loss, log, stop)) {}
Judge::~Judge() = default;

Curve Judge::curve(const std::filesystem::path& folder, const std::filesystem::path& model,
                   std::optional<double> target) const {
  return impl_->curve(folder, model, target);
}

}  // namespace concerto::bench
