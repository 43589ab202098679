// The interface of a training strategy, which runs the steps of an epoch. It covers what differs between solvers, and
// between a single process and a distributed job.
#pragma once

#include <functional>
#include <span>

#include "concerto/base/ids.hpp"

#include "train/metrics/metrics.hpp"
#include "train/training_run.hpp"

namespace concerto {

class TrainingStrategy {
 public:
  explicit TrainingStrategy(TrainingRun& run) : run_(run) {}
  virtual ~TrainingStrategy() = default;

  virtual void begin_sweep(Side side) = 0;
  virtual void run_step(const StepId& step) = 0;
  /// Finishes the epoch's steps. When it returns, the strategy must have called `TrainingRun::note_solved` for all of
  /// this worker's rows, either here or during the steps.
  virtual void end_epoch() = 0;
  /// Solves this worker's users once more, without momentum. The results are on the host when this returns.
  virtual void solve_final_users() = 0;

  // The other functions concern rows that a worker has only as mirrors, or not at all. All workers call them together,
  // except for `copy_mirrors`.
  /// If it `is_needed`, calls `visit` until it has had all own rows of `loss_side()`, each with a matrix that their
  /// columns refer to.
  using VisitRows = std::function<void(std::span<const RowRange> rows, const Buffer& columns)>;
  virtual void visit_interactions(bool is_needed, const VisitRows& visit) {
    if (is_needed) visit(run_.home().own, run_.other(run_.sharding.home).store.buffer());
  }
  /// Adds the metrics of this worker's users to `sums`. `scorer` has everything but the items.
  virtual void measure_metrics(Scorer scorer, MeasuredPart& part, RowIndex one_in, MetricSums& sums) {
    if (!run_.are_own_finite()) return;  // The run ends here.
    scorer.resident = part.resident.load(run_.backend, *part.own, run_.users.ratings.get());
    score_with(run_.items.store, *part.own, scorer);
    sums.measure(scorer, *part.own, run_.users.entries, one_in);
  }
  /// With mirrors, returns the Gram matrix of all items that the last sweep over the users has summed. It is in the
  /// backend's memory, and only this worker need call this.
  [[nodiscard]] virtual std::span<const float> item_gram() const { return {}; }
  /// Declares that the owners' rows were replaced, so that the mirrors must be filled again.
  virtual void forget_mirrors() {}
  /// Throws Error{kCorrupt} on all workers if a mirror differs from its owner's row.
  virtual void compare_mirrors(std::uint32_t /*epoch*/) {}
  /// Returns a copy of this worker's mirrors of the side that is not the home side, if it is small or `is_needed`.
  [[nodiscard]] virtual MirrorCopy copy_mirrors(bool /*is_needed*/) { return {}; }

 protected:
  void score_with(const RowStore& items, const HeldOut& part, Scorer& scorer) const {
    scorer.items = &items.buffer();
    if (scorer.resident != nullptr || part.unknown.empty()) return;
    scorer.host_users = &run_.users.store.with_current_biases();  // Only their biases are read.
    scorer.host_items = &items.with_current_biases();
  }

  TrainingRun& run_;
};

}  // namespace concerto
