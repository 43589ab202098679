// What comes before and after the epochs of one process.
#include "pipeline/local_training.hpp"

#include <utility>

#include "pipeline/trained_model.hpp"
#include "setup/train_options.hpp"
#include "setup/training_memory.hpp"

namespace concerto {

LocalTraining::LocalTraining(const LocalInputs& inputs, Engine& engine, const Log& log)
    : inputs_(inputs), engine_(engine) {
  const auto& [config, options, train, test, validation] = inputs_;
  require_training_memory(config, memory_shape(options, train, engine.pool().size()), engine);
  warm_ = load_warm_start(config.model.warm_start, train, options, log);
  check_warm_start(warm_, test, validation, train, engine.pool(), log);
}

Trained LocalTraining::train(const TrainObserver& observer, const std::stop_token& stop, const DataSource& source,
                             const Config& remembered, Continuity continuity) const {
  const Dataset& data = inputs_.train;
  Trained trained;
  trained.result = concerto::train(engine_.backend(), data, inputs_.test, inputs_.validation, inputs_.options,
                                   start_from(warm_), observer, stop, std::move(continuity));
  trained.model = trained_model(trained.result, inputs_.options, data, remembered);
  add_training_facts(source, data, trained.result.kept_epoch, trained.model);
  trained.model.trained_pairs = sample_pairs(data.by_user(), data.users(), data.items(), engine_.pool());
  return trained;
}

}  // namespace concerto
