// Computes the metrics of a finished model, whose user factors may be in memory or be read in batches. If a function
// takes a team or `OwnUsers`, the workers call it together, each with the interactions of its own users, and all get
// the metrics of all users. If the model's items are partial, they visit the users in batches.
#pragma once

#include <memory>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/model/model.hpp"

#include "compute/backend.hpp"
#include "data/own_users.hpp"
#include "recommend/own_counts.hpp"
#include "train/metrics/metrics.hpp"

namespace concerto {

/// Evaluates `model` on `held_out`. Rankings exclude the pairs in `seen`. Both use the model's row numbers. With
/// `clips`, predictions are clamped to the range of the training values. If `held_out` is `part_of` a larger set, the
/// users are sampled as in that set.
[[nodiscard]] MetricValues measure_model(const Model& model, const HeldOut& held_out, const CompressedRows& seen,
                                         const std::vector<Metric>& metrics, bool clips, Backend& backend,
                                         const data::OwnUsers& own = {},
                                         const std::optional<HeldOutFacts>& part_of = {});

/// Merges each user's own item counts into their top-N lists, for a model that recommends repeats.
class CountMerger {
 public:
  using TopK = std::function<TopKResult(const TopKQuery&)>;

  /// The model must outlive this object.
  CountMerger(const Model& model, const RepeatSettings& settings);
  /// Returns the merged lists. Row 0 of the query corresponds to row `first` of `counts`. `ranking` computes the lists
  /// without counts.
  [[nodiscard]] TopKResult merged_top_k(TopKQuery query, const CompressedRows& counts, RowIndex first,
                                        const TopK& ranking) const;
  /// Returns the most popular items for each user, without those that the query excludes.
  [[nodiscard]] TopKResult bestsellers(const TopKQuery& query) const;

 private:
  RepeatSettings settings_;
  std::span<const RowIndex> order_;
  ItemPopularity popularity_;
};

/// Adds up the metric sums of all workers, and returns the metrics. `own` must have been created for `metrics` and
/// `whole`.
[[nodiscard]] MetricValues reduce_metric_values(const MetricSums& own, const std::vector<Metric>& metrics,
                                                const HeldOutFacts& whole, const data::Team& team);

/// Warns if ranking metrics leave out most users of the test set, because the model does not know them.
void warn_of_unranked_users(const MetricValues& values, const Log& log);

/// Returns an empty matrix of the model's users by its items, for rankings that exclude nothing.
[[nodiscard]] CompressedMatrix empty_seen_matrix(const Model& model);

/// Splits a held-out set into batches of users. The set must outlive this object.
class HeldOutBatches {
 public:
  explicit HeldOutBatches(const HeldOut& held_out);
  /// Returns the interactions of `rows`, with the users renumbered from 0. The last batch also gets the interactions of
  /// unknown users.
  [[nodiscard]] HeldOut batch(RowRange rows) const;

 private:
  CompressedRows known_;
  std::vector<UnknownEntry> unknown_;  ///< Sorted by user.
};

/// Evaluates a model on users that are supplied in batches.
class BatchEvaluator {
 public:
  /// The model and the backend must outlive this object. `whole` describes the whole test set, and determines which
  /// users are sampled.
  BatchEvaluator(const Model& model, const std::vector<Metric>& metrics, HeldOutFacts whole, bool clips,
                 Backend& backend, data::Team team);
  /// Evaluates a batch. `users`, `part` and `seen` have one row per user of the batch, and `rows` gives these users'
  /// global row numbers. Their own item counts begin at row `first` of `counts`. If the items are
  /// partial, all members call this equally often. The other arguments are ignored if `part` has no interactions.
  void add(FactorTable users, const HeldOut& part, const CompressedRows& seen, std::vector<RowRange> rows,
           const CompressedRows& counts, RowIndex first = 0);
  [[nodiscard]] MetricValues values(const HeldOutFacts& whole) const;

 private:
  std::vector<Metric> metrics_;
  data::Team team_;
  const FactorTable* items_;
  std::unique_ptr<Buffer> loaded_items_;  ///< Null if the items are partial.
  Scorer scorer_;
  MetricSums sums_;
  std::optional<CountMerger> merger_;
};

}  // namespace concerto
