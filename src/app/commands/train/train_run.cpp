// Settings and progress of a run, whoever trains.
#include "app/commands/train/train_run.hpp"

#include <string>
#include <utility>

#include "setup/model/fitted_settings.hpp"
#include "setup/train_options.hpp"

namespace concerto {

void TrainRun::settle(const Dataset& train, const Log& log, std::span<const float> values) {
  config = fit_settings(std::move(config), train, values);
  kept.model = config.model;
  kept.solver = config.solver;
  options = train_options(config);
  const std::string chosen = describe_unnamed(config);
  if (!chosen.empty()) log.info("hyperparameters chosen from the data: " + chosen);
}

TrainObserver TrainRun::observer(Progress& progress, const char* leaves) {
  TrainObserver shown = progress.observer();
  shown.on_epoch = [&wishes = signals, show = shown.on_epoch, leaves](const EpochRecord& record) {
    wishes.leaves(leaves);
    show(record);
  };
  return shown;
}

}  // namespace concerto
