// The metrics of a finished model, whose users may be in memory or be read a batch at a time. The members of a team
// call these functions together, each with the interactions of its own users, and all get the metrics of all users.
#pragma once

#include <memory>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/compute/backend.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/model/model.hpp"
#include "concerto/train/metrics.hpp"

#include "data/owners/own_users.hpp"
#include "recommend/repeats/own_counts.hpp"

namespace concerto {

/// `held_out` and `seen`, which rankings leave out, are in the rows of the model. `clips`: predictions are kept within
/// the range of its training values.
[[nodiscard]] MetricValues measure_model(const Model& model, const HeldOut& held_out, const CompressedRows& seen,
                                         const std::vector<Metric>& metrics, bool clips, Backend& backend,
                                         const data::OwnUsers& own = {});

/// Makes the lists of a model with own counts from lists that know nothing of them.
class CountMerger {
 public:
  using TopK = std::function<TopKResult(const TopKQuery&)>;

  /// The model outlives this.
  CountMerger(const Model& model, const RepeatSettings& settings);
  /// Row 0 of the query is the row `first` of `counts`. `ranking` makes the lists without counts.
  [[nodiscard]] TopKResult best(TopKQuery query, const CompressedRows& counts, RowIndex first,
                                const TopK& ranking) const;
  /// Gives each user the most popular items.
  [[nodiscard]] TopKResult bestsellers(const TopKQuery& query) const;

 private:
  RepeatSettings settings_;
  std::span<const RowIndex> order_;
  ItemPopularity popularity_;
};

/// Adds up the sums of all members, which were made for `metrics` and `whole`.
[[nodiscard]] MetricValues values_of_team(const MetricSums& own, const std::vector<Metric>& metrics,
                                          const HeldOutFacts& whole, const data::Team& team);

/// Warns if ranking metrics leave out most users of the test set, because the model does not know them.
void warn_of_unranked_users(const MetricValues& values, const Log& log);

/// An orientation without entries, for when nothing is left out.
[[nodiscard]] CompressedMatrix nothing_seen(const Model& model);

/// Cuts a held-out set, which must outlive this, into batches of users.
class HeldOutBatches {
 public:
  explicit HeldOutBatches(const HeldOut& held_out);
  /// Returns the entries of these rows, numbered from 0. The last rows also get the entries of unknown users.
  [[nodiscard]] HeldOut of(RowRange rows) const;

 private:
  CompressedRows known_;
  std::vector<UnknownEntry> unknown_;  ///< It is sorted by user.
};

/// Measures a model on users that come a batch at a time.
class BatchMeasures {
 public:
  /// The model and the backend outlive this.
  /// `whole` is the test set, which decides the sample of users.
  BatchMeasures(const Model& model, const std::vector<Metric>& metrics, HeldOutFacts whole, bool clips,
                Backend& backend);
  /// `part` and `seen` have the rows of `users`, which stand for `rows`. Their own counts begin at the row `first` of
  /// `counts`.
  void add(FactorTable users, const HeldOut& part, const CompressedRows& seen, std::vector<RowRange> rows,
           const CompressedRows& counts, RowIndex first = 0);
  [[nodiscard]] MetricValues values(const HeldOutFacts& whole, const data::Team& team) const;

 private:
  std::vector<Metric> metrics_;
  std::unique_ptr<Buffer> items_;
  Scorer scorer_;
  MetricSums sums_;
  std::optional<CountMerger> merger_;
};

}  // namespace concerto
