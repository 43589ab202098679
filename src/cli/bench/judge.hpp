// How good the model of a run was over time: from the versions that its ranks logged, after training and outside its
// time.
#pragma once

#include <filesystem>
#include <memory>
#include <optional>
#include <stop_token>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"

#include "cli/bench/outcome.hpp"
#include "train/metrics/metrics.hpp"

namespace concerto::bench {

/// The metric that counts: the first of evaluate.metrics.
[[nodiscard]] Metric metric_of(const Config& config);

/// Judges runs on the same data. Holds the data and a model in memory.
class Judge {
 public:
  /// Reads the data as the runs of `config` do, and throws the errors of load_data. With `by_loss`, curves show the
  /// squared training loss of implicit feedback. Otherwise they show metric_of(config), and a missing test set is
  /// Error{kBadInput}.
  Judge(const Config& config, bool by_loss, const Log& log, const std::stop_token& stop);
  ~Judge();
  Judge(const Judge&) = delete;
  Judge& operator=(const Judge&) = delete;

  /// The curve of the versions in `folder`, which ended as the model in `model`: at most kGridPoints, and with a target
  /// at most kFinePoints more around the moment at which it is reached. Error{kIo, kCorrupt} naming the file. Costs an
  /// evaluation for each point.
  [[nodiscard]] Curve curve(const std::filesystem::path& folder, const std::filesystem::path& model,
                            std::optional<double> target) const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace concerto::bench
