// What training ends with, as a model that can be kept.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "concerto/config/config.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/model/model.hpp"
#include "concerto/train/trainer.hpp"

#include "setup/data/training_data.hpp"
#include "setup/provenance.hpp"

namespace concerto {

/// A model whose training values are unknown has the range from minus this number to this number, which clips nothing.
inline constexpr float kUnknownValueBound = 1e30F;

/// Returns those of `keys` that describe the model, as opposed to the files and machines of one run.
[[nodiscard]] std::vector<std::string> model_keys(std::vector<std::string> keys);

/// The text of Model::metrics_json.
[[nodiscard]] std::string settled_metrics(const std::optional<MetricValues>& measured);

/// Moves the tables out of `result`. Id maps are for the caller to add, who may be one of several ranks. Metrics have
/// as many digits as do not depend on how many ranks added them up. `config`: what the model remembers of its settings.
[[nodiscard]] Model trained_model(TrainResult& result, const TrainOptions& options, const Dataset& train,
                                  const Config& config);

/// Adds what is known of the training data: ids, how many entries items have, when and from what it was trained.
void add_training_facts(const DataSource& source, const Dataset& train, std::uint32_t epochs, Model& model);

/// Adds the seen items of a distributed run. The model may refer to `data` afterwards.
void add_seen_items(const SharedData& data, Model& model);

}  // namespace concerto
