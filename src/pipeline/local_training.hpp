// Training by one process, from built data to a model that can be kept: for `concerto train` and for the library.
//
//   LocalTraining training({config, options, data.train, test, validation}, engine, log);
//   const Trained trained = training.train(observer, stop, source, config);
#pragma once

#include <optional>
#include <stop_token>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/model/model.hpp"
#include "concerto/train/state.hpp"
#include "concerto/train/trainer.hpp"

#include "setup/engine.hpp"
#include "setup/model/model_files.hpp"
#include "setup/provenance.hpp"

namespace concerto {

struct LocalInputs {
  const Config& config;  ///< with what follows from the data (setup/fitted_settings.hpp)
  const TrainOptions& options;
  const Dataset& train;
  const HeldOut* test = nullptr;
  const HeldOut* validation = nullptr;
};

/// A model, and how it came to be.
struct Trained {
  TrainResult result;  ///< its tables are in the model
  Model model;
};

class LocalTraining {
 public:
  /// Refuses what does not fit in memory, and reads the model that `config` starts from. What is given outlives this.
  /// The errors of require_training_memory and load_warm_start.
  LocalTraining(const LocalInputs& inputs, Engine& engine, const Log& log);

  /// `source` and `remembered` are what the model says it was trained from and with. The errors of train() in
  /// concerto/train/trainer.hpp.
  [[nodiscard]] Trained train(const TrainObserver& observer, const std::stop_token& stop, const DataSource& source,
                              const Config& remembered, Continuity continuity = {}) const;

 private:
  LocalInputs inputs_;
  Engine& engine_;
  std::optional<WarmTables> warm_;
};

}  // namespace concerto
