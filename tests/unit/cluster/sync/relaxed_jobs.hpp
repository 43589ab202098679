// Whole jobs at the relaxed levels, in which a worker is silent, slow or lost, and the checks of their results.
#pragma once

#include <algorithm>
#include <chrono>
#include <cmath>
#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <string>
#include <thread>
#include <utility>

#include <gtest/gtest.h>

#include "elastic_ranks.hpp"
#include "job_cases.hpp"
#include "train/solvers/row_solver.hpp"

namespace concerto::test {

inline DialSetting both_sides_at(Level level, std::uint32_t max_lag = 0) {
  return {{TableLevel{level, max_lag}, TableLevel{level, max_lag}}};
}

/// Returns the case of "Sgd" or of one of `row_solvers`. Only its last epoch is evaluated, so the others need no
/// barrier.
inline ElasticCase relaxed_case(const std::string& solver, const ShardedOptions& layout, std::uint32_t epochs,
                                const SkewedData& data = skewed_data()) {
  TrainOptions options = row_solvers(data).at(solver == "Sgd" ? "Ratings" : solver);
  if (solver == "Sgd") options.solver = SolverKind::kSgd;
  options.epochs = epochs;
  options.evaluate_every = 0;
  options.metrics.resize(1);
  ElasticCase c{&data.of(options.objective), &data.test, options, layout};
  c.levels = both_sides_at(Level::kEventual);
  return c;
}

inline TrainResult at_level_strong(ElasticCase c, Rank workers) {
  c.levels = kStrongSetting;
  return undisturbed(c, workers);
}

/// Returns the number of sweeps in so many iterations.
inline std::uint32_t sweeps_of(const ElasticCase& c, std::uint32_t iterations) {
  return c.options.traits().solves_rows ? 2 * iterations : iterations;
}

/// Expects that `result` has all epochs, that it reports the loss and the metrics of its factors, and that the loss
/// exceeds that of `strong` by at most a share of `tolerance`.
inline void expect_near_strong(const ElasticCase& c, const TrainResult& result, const TrainResult& strong,
                               const HeldOut& test, double tolerance) {
  EXPECT_EQ(result.kept_epoch, c.options.epochs);
  const WholeModel model(*c.data, result);
  const double loss = model.loss(c.options.objective);
  const double expected = WholeModel(*c.data, strong).loss(c.options.objective);
  EXPECT_LE((loss - expected) / std::fabs(expected), tolerance);
  if (c.options.features[0] == nullptr && c.options.solver != SolverKind::kSoftmax) {
    EXPECT_NEAR(result.final_loss.value() / loss, 1.0, 1e-4);
  }
  model.expect_true_metrics(test, c.options.metrics, result.final_test);
}

/// Makes the last worker silent from the first iteration in which it may be left behind, until worker 0 has completed
/// three more. SGD waits sooner, so there it is only one.
class SilentWorker {
 public:
  SilentWorker(ElasticRanks& ranks, const ElasticCase& c) {
    const std::uint32_t from = sweeps_of(c, std::max(1U, make_row_solver(c.options)->full_sweep_epochs()));
    const std::uint32_t until = from + sweeps_of(c, c.options.traits().solves_rows ? 3 : 1);
    ranks[0].on_message = [this](const PeerMessage& message) {
      const std::scoped_lock lock(mutex_);
      furthest_ = std::max(furthest_, message.status.sweep);
      changed_.notify_all();
    };
    ranks[ranks.ranks().back()].on_message = [this, from, until](const PeerMessage& message) {
      if (!message.piece || message.piece->at.sweep < from || std::exchange(has_begun_, true)) return;
      std::unique_lock lock(mutex_);
      was_left_behind_ = changed_.wait_for(lock, std::chrono::seconds(20), [&] { return furthest_ >= until; });
    };
  }
  /// Returns whether the others have gone on without it. Call this after the training.
  [[nodiscard]] bool was_left_behind() const { return was_left_behind_; }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::uint32_t furthest_ = 0;
  bool has_begun_ = false;
  bool was_left_behind_ = false;
};

/// Cuts the victim off when it is about to post its piece number `piece` from the beginning of `sweep`.
inline RosterFate cut_in_sweep(Rank victim, std::uint32_t sweep, std::uint32_t piece) {
  return {.victim = victim, .is_cut_at_message = [sweep, piece](const PeerMessage& message) mutable {
            return message.piece && message.status.sweep >= sweep && piece-- == 0;
          }};
}

/// Expects the factors of `strong` from a job whose `max_lag` is 0, although a worker pauses before one tally.
inline void expect_strong_without_lag(ElasticCase c, Rank workers) {
  c.levels = both_sides_at(Level::kBounded, 0);
  ElasticRanks ranks(c, workers);
  ranks[workers - 1].on_message = [has_paused = false](const PeerMessage& message) mutable {
    const bool is_due = message.piece && message.piece->slot.kind == RoundKind::kTally && message.piece->epoch == 3;
    if (is_due && !std::exchange(has_paused, true)) std::this_thread::sleep_for(std::chrono::milliseconds(60));
  };
  const TrainResult result = to_the_end(ranks);
  const TrainResult strong = at_level_strong(c, workers);
  EXPECT_EQ(result.kept_epoch, strong.kept_epoch);
  // The workers' parts of a Gram matrix may be added in another order.
  EXPECT_LE(largest_difference(result.users, strong.users, {0, strong.users.rows()}), 1e-4F);
  EXPECT_LE(largest_difference(result.items, strong.items, {0, strong.items.rows()}), 1e-4F);
}

}  // namespace concerto::test
