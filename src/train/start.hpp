// What training begins with and what ends it, under every level of consistency.
#pragma once

#include <optional>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/data/ratings.hpp"
#include "concerto/model/factors.hpp"

#include "train/trainer.hpp"

namespace concerto {

/// Error{kBadInput} or {kUnsupported} for options that contradict each other, naming the key.
void check_options(const TrainOptions& options);

/// The metric that early stopping watches, alone; none where there is none to watch.
[[nodiscard]] std::vector<Metric> stop_metrics(const TrainOptions& options);

/// The sum of the values of these rows, in the order of entries.
[[nodiscard]] double value_sum(const CompressedRows& ratings, RowRange rows);

/// Start values of one side: the warm start's or drawn ones; zero rows where there is nothing to learn from. With
/// `only`, the table is partial and holds these rows.
[[nodiscard]] FactorTable start_values(const TrainOptions& options, Side side, const RowLengths& lengths,
                                       const std::optional<WarmStart>& warm_start,
                                       const std::optional<std::vector<RowRange>>& only = std::nullopt);

[[nodiscard]] bool all_finite(const FactorTable& table, RowRange rows);
/// What training values are between; {1, 1} where entries have none.
struct ValueRange {
  float low = 1.0F;
  float high = 1.0F;
};

/// Error{kBadInput} where the objective has no meaning for such values.
void require_meaning(const Objective& objective, const ValueRange& values);

/// The highest loss that a model may have which is still learning: far above that of a model of zeros.
[[nodiscard]] double highest_loss(const Objective& objective, const ValueRange& values, EntryIndex entries);

/// "training diverged: ...", naming the epoch, the likely cause and what to change.
[[nodiscard]] Error diverged_error(const TrainOptions& options, const ValueRange& values, std::uint32_t epoch);

/// The number of threads that a run may use on the host.
[[nodiscard]] unsigned threads_of(const TrainOptions& options);

class RowStore;
/// Has a GPU draw the values of start_values() without a warm start, for the rows that a store of zeros holds. A rare
/// value may differ in its last bit.
void start_on_device(Backend& backend, const TrainOptions& options, Side side, const RowLengths& lengths,
                     RowStore& store);
[[nodiscard]] bool can_start_on_device(const TrainOptions& options);

}  // namespace concerto
