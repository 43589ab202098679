// The metrics of a finished model, whose users may be in memory or be read a batch at a time.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/compute/backend.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/model/model.hpp"
#include "concerto/train/metrics.hpp"

#include "setup/ranker.hpp"

namespace concerto {

/// `held_out` and `seen`, which rankings leave out, are in the rows of the model. `clips`: predictions are kept within
/// the range of its training values.
[[nodiscard]] MetricValues measure_model(const Model& model, const HeldOut& held_out, const CompressedRows& seen,
                                         const std::vector<Metric>& metrics, bool clips, const Ranker& ranker);

/// Warns if ranking metrics leave out most users of the test set, because the model does not know them.
void warn_of_unranked_users(const MetricValues& values, const Log& log);

/// An orientation without entries, for when nothing is left out.
[[nodiscard]] CompressedMatrix nothing_seen(const Model& model);

/// What a run trained on and measures with; it outlives what is made of it.
struct MeasuredRun {
  /// Returns the training set of whole chunks of users, in rows from 0.
  std::function<SharedRows(RowRange)> trained;
  const SharedHeldOut& test;
  const std::vector<Metric>& metrics;
  bool clips;
  Ranker ranker;
  ThreadPool& pool;

  /// The test set of whole chunks of users, in rows from 0. The last ones also get the entries of unknown users.
  [[nodiscard]] HeldOut test_of(RowRange users) const;
};

/// The model of the run on its whole test part.
[[nodiscard]] MetricValues measure_run(const Model& model, const MeasuredRun& run);
/// The batches in which a model is measured: one if it is in memory.
[[nodiscard]] std::vector<RowRange> measured_batches(const Model& model);

/// Measures a model on users that come a batch at a time.
class BatchMeasures {
 public:
  /// The model and the backend outlive this.
  /// `whole` is the test set, which decides the sample of users.
  BatchMeasures(const Model& model, const std::vector<Metric>& metrics, HeldOutFacts whole, bool clips,
                const Ranker& ranker);
  /// `part` and `seen` have the rows of `users`.
  void add(FactorTable users, const HeldOut& part, const CompressedRows& seen, RowIndex first_user);
  [[nodiscard]] MetricValues values(const HeldOutFacts& whole) const { return sums_.values(whole); }

 private:
  std::unique_ptr<Buffer> items_;
  Scorer scorer_;
  MetricSums sums_;
  Ranker::TopK shared_top_k_;
};

}  // namespace concerto
