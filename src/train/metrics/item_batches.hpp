// Metrics if no worker has all items. Either the items visit the users in batches, or a few users visit the items.
#pragma once

#include <functional>

#include "base/team.hpp"
#include "train/metrics/metrics.hpp"

namespace concerto {

/// Calls its argument for disjoint ranges of items, each with a table of these rows in the backend. `biases` has
/// their biases on the host, and may be null if no ratings are measured.
using VisitItems = std::function<void(RowRange rows, const Buffer& table, const FactorTable* biases)>;
using ItemBatches = std::function<void(const VisitItems&)>;

/// Visits all items of a matrix of which each member holds its `own` rows. All members call this together.
void visit_spread_items(Backend& backend, const FactorTable& own, const data::Team& team, const VisitItems& visit);

/// Answers a query, whose candidates are the items of `batches`. It calls `batches` once, even if there are no users.
/// `items` is the number of all items.
[[nodiscard]] TopKResult rank_item_batches(Backend& backend, const TopKQuery& query, RowIndex items,
                                           const ItemBatches& batches);

/// Answers one query of each member, of which each ranks its `own_items` for the users of all. `users` has the rows of
/// `query.rows` in their order. All members call this together.
[[nodiscard]] TopKResult rank_at_owners(Backend& backend, const TopKQuery& query, const FactorTable& users,
                                        RowIndex items, const ItemBatches& own_items, const data::Team& team);

/// Adds the errors of the ratings in `part` to `sums`. `batches` must have all items, and is called once.
void measure_ratings_in_batches(const Scorer& scorer, const HeldOut& part, const ItemBatches& batches,
                                MetricSums& sums);

}  // namespace concerto
