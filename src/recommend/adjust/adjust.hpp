// Turns the trained rows of an implicit model into the factors that give its scores, without further training.
//
// - The trend gives each item the popularity of recent days, while its direction comes from all data.
// - Recency folds each user in again, with more weight on their latest items.
// - Own counts stay beside the factors, for the lists of a model that recommends repeats.
// - Items with few interactions move towards the factors of their features (cold_share.hpp).
#pragma once

#include <optional>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"

#include "model/adjustments.hpp"
#include "recommend/adjust/dated_rows.hpp"
#include "setup/engine.hpp"
#include "setup/model/more_rows.hpp"

namespace concerto {

/// Adjusts a model that has just been trained, and has its cold rows. If `wanted` is given, only the users with
/// entries in it are adjusted, and the baseline of recent popularity is left out. If the model reads its users on
/// demand, they are adjusted then, by `engine`. The members of a team call this together. Each adjusts its own users
/// and all items.
void adjust_model(Model& model, const Config& config, const DatedRows& data, Engine& engine, const Log& log,
                  const std::optional<RowLengths>& wanted = {});

/// Adjusts the updated trained rows as those of `old` were: the items in `model`, and the changed `users`. Users
/// without entries in `added` keep their factors.
void adjust_update(Model& model, const Model& old, const DatedRows& data, const RowLengths& added, ChangedRows& users,
                   const std::shared_ptr<Backend>& backend, ThreadPool& pool);

}  // namespace concerto
