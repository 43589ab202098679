// model.auto and model.loss = "auto": trains and scores the candidates of tune/plan.hpp.
#pragma once

#include <functional>
#include <stop_token>
#include <string>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"

#include "setup/data/training_data.hpp"
#include "setup/engine.hpp"
#include "tune/plan.hpp"

namespace concerto {

struct ChoiceReport {
  std::string basis;  ///< The metric and the validation set.
  std::vector<tune::Choice> choices;
};

/// The workers of a job that compare the candidates together. Each has the whole sample and all of its factors.
struct ChoiceTeam {
  data::Team team{};
  /// Trains on all members, and gives each the result of one process. If it is empty, each member trains alone.
  std::function<TrainResult(const Dataset&, const TrainOptions&, const std::optional<WarmStart>&)> train{};
  unsigned local_workers = 1;                 ///< They share the memory of this machine.
  const PreparedDirectory* stored = nullptr;  ///< See LoadedData.
  std::span<const VisitEntry> validation_visits{};
};

/// Returns a line such as "trend of 7d: 0.1200 (+0.0359, standard error 0.0041), chosen".
[[nodiscard]] std::string describe(const tune::Choice& choice);

/// Puts the chosen settings into `config`. A warm start keeps the loss of its model. Of large data, only a sample of
/// the users takes part. Throws Error{kCancelled} after a stop request. All `workers` call this together.
ChoiceReport choose_settings(Config& config, const Dataset& train, const SharedHeldOut& validation,
                             const TrainingFeatures& features, Engine& engine, const Log& log,
                             const std::stop_token& stop, const ChoiceTeam& workers = {});

}  // namespace concerto
