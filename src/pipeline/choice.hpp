// model.auto and model.loss = "auto": trains and scores the candidates of tune/plan.hpp.
#pragma once

#include <stop_token>
#include <string>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"

#include "setup/data/training_features.hpp"
#include "setup/engine.hpp"
#include "tune/plan.hpp"

namespace concerto {

struct ChoiceReport {
  std::string basis;  ///< The metric and the validation set.
  std::vector<tune::Choice> choices;
};

/// Returns a line such as "trend of 7d: 0.1200 (+0.0359, standard error 0.0041), chosen".
[[nodiscard]] std::string describe(const tune::Choice& choice);

/// Puts the chosen settings into `config`. A warm start keeps the loss of its model. Of large data, only a sample of
/// the users takes part. Throws Error{kCancelled} after a stop request.
ChoiceReport choose_settings(Config& config, const Dataset& train, const SharedHeldOut& validation,
                             const TrainingFeatures& features, Engine& engine, const Log& log,
                             const std::stop_token& stop);

}  // namespace concerto
