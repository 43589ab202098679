// Implements model.auto and model.loss = "auto" by training and scoring the candidates of tune/plan.hpp.
#pragma once

#include <functional>
#include <stop_token>
#include <string>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"

#include "load/training_data.hpp"
#include "machine/engine.hpp"
#include "run/tune/plan.hpp"

namespace concerto {

struct SelectionReport {
  std::string basis;  ///< A description of the metric and the validation set.
  std::vector<tune::TriedChange> choices;
};

/// The workers of a job that compare the candidates together. Each holds the whole sample and all of its factors.
struct SelectionWorkers {
  data::Team team{};
  /// Trains on all workers together, and gives each the result that a single process would get. If it is empty, each
  /// worker trains alone.
  std::function<TrainResult(const Dataset&, const TrainOptions&, const std::optional<WarmStart>&)> train{};
  unsigned local_workers = 1;  ///< The number of workers that share this machine's memory.
  /// The prepared directory from which a worker reads timestamps on demand, or null.
  const PreparedDirectory* stored = nullptr;
  std::span<const VisitEntry> validation_visits{};
};

/// Returns a line such as "trend of 7d: 0.1200 (gain +0.0359, standard error 0.0041), chosen".
[[nodiscard]] std::string describe(const tune::TriedChange& choice);

/// Compares the candidates, and writes the chosen settings into `config`. If the loss is to be chosen, a warm start
/// keeps that of its model. On large data, only a sample of the users is used. Throws Error{kCancelled} after a stop
/// request. All `workers` call this together.
SelectionReport choose_settings(Config& config, const Dataset& train, const SharedHeldOut& validation,
                                const TrainingFeatures& features, Engine& engine, const Log& log,
                                const std::stop_token& stop, const SelectionWorkers& workers = {});

}  // namespace concerto
