// Adjusts the trained factors of an implicit model to get the factors that it scores with, without further training.
//
// - The trend gives each item its popularity of recent days, while its direction comes from all data.
// - Recency folds each user in again, with more weight on their latest items.
// - Own counts (how often each user had each item) are stored with the factors, for a model that recommends repeats.
// - Items with few interactions move toward the factors that their features predict (see cold_share.hpp).
#pragma once

#include <optional>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"

#include "load/more_rows.hpp"
#include "machine/engine.hpp"
#include "model/adjustments.hpp"
#include "recommend/adjust/dated_rows.hpp"

namespace concerto {

/// Adjusts an implicit model that has just been trained and already has its cold rows. If `wanted` is given, recency is
/// applied only to the users with interactions in it, and the counts for the recent-popularity baseline are skipped. If
/// a single worker reads its users on demand, `engine` adjusts them when they are read. All workers of a team call
/// this together. Each adjusts its own users, and the items that it holds.
void adjust_model(Model& model, const Config& config, const DatedRows& data, Engine& engine, const Log& log,
                  const std::optional<RowLengths>& wanted = {});

/// Applies the adjustments of `old` to the result of an update: the items in `model`, and the changed `users`. Users
/// without interactions in `added` keep their factors.
void adjust_update(Model& model, const Model& old, const DatedRows& data, const RowLengths& added, ChangedRows& users,
                   const std::shared_ptr<Backend>& backend, ThreadPool& pool);

}  // namespace concerto
