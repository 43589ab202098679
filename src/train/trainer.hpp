// Training: epochs of steps over a backend, with a record of each.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "concerto/model/factors.hpp"
#include "concerto/model/objective.hpp"

#include "compute/backend.hpp"
#include "data/dataset.hpp"
#include "train/metrics/metrics.hpp"

namespace concerto {

struct RowFeatures;

enum class SolverKind : std::uint8_t { kAls, kSubspace, kSgd, kSoftmax };

/// What the code around a solver needs to know about it.
struct SolverTraits {
  /// A step computes rows of one matrix from the other matrix, so lost rows can be computed again. Otherwise a step
  /// changes both matrices: users stay with their owner and need replicas, and all workers contribute to the items.
  bool solves_rows = true;
  bool has_row_rates = false;    ///< Each row has an adaptive learning rate, which is part of its state.
  bool sums_over_users = false;  ///< An item can be solved from sums that workers compute over their own users.
};

[[nodiscard]] constexpr SolverTraits traits_of(SolverKind solver) noexcept {
  switch (solver) {
    case SolverKind::kAls:
    case SolverKind::kSoftmax:
      return {.sums_over_users = true};
    case SolverKind::kSgd:
      return {.solves_rows = false, .has_row_rates = true};
    case SolverKind::kSubspace:
      break;
  }
  return {};
}

struct TrainOptions {
  Objective objective;  ///< `mean` is filled in by the trainer for explicit ratings
  std::uint32_t rank = 64;
  std::uint64_t seed = 1;
  double init_stddev = 0.1;
  SolverKind solver = SolverKind::kAls;
  InnerSolver inner = InnerSolver::kCg;
  std::uint32_t cg_steps = 3;
  std::uint32_t slice = 128;
  double momentum = 0.0;
  std::uint32_t epochs = 15;
  double learning_rate = 0.05;
  double decay = 0.0;
  bool nonnegative = false;
  std::uint32_t steps_per_half_sweep = 0;  ///< how often a stop request is looked at; 0: as the backend has it best
  std::vector<Metric> metrics;
  std::uint32_t evaluate_every = 1;
  std::uint32_t stop_after = 0;  ///< needs a validation part
  std::optional<Metric> stop_metric;
  bool clip_to_range = false;
  double value_scale = 1.0;         ///< sgd: as in SgdStep
  std::uint32_t sampled_users = 0;  ///< between epochs rankings of the test part are of about so many; 0: of all
  double cg_tolerance = 0.0;        ///< as in SolveStep
  bool accelerate = false;          ///< als: momentum follows a schedule over the epochs; not with `momentum`
  std::uint32_t threads = 0;        ///< the most that draw first values; 0: one a processor
  bool keeps_empty_rows = false;    ///< rows without interactions keep their initial values until they are first solved
  std::uint32_t negatives = 512;    ///< softmax: the size of the samples in the last epoch
  bool is_warm = false;             ///< softmax: training starts from a model, so the temperature is constant
  bool center = true;               ///< explicit: whether `objective.mean` is the mean rating, or else 0
  /// By side; null: none. ALS regularizes rows towards a linear map of them, and other solvers ignore them.
  std::array<std::shared_ptr<const RowFeatures>, 2> features{};
  double feature_regularization = 2.0;  ///< as in ModelConfig, like the next
  double feature_strength = 0.5;
  /// ALS preconditions conjugate gradient. With `accelerate`, the number of a row's steps follows a schedule too.
  bool preconditions = false;
  /// Once an epoch lowers the loss by less than this share, the next one is the last. With 0, all `epochs` run.
  double tolerance = 0.0;

  [[nodiscard]] constexpr SolverTraits traits() const noexcept { return traits_of(solver); }
};

struct TrainResult {
  FactorTable users;
  FactorTable items;
  double mean = 0.0;
  float lowest_value = 1.0F;  ///< of training; 1 where entries have no values
  float highest_value = 1.0F;
  std::vector<EpochRecord> epochs;
  std::uint32_t kept_epoch = 0;            ///< the epoch whose factors these are
  bool was_stopped = false;                ///< by the user
  bool stopped_early = false;              ///< by stop_after
  std::optional<MetricValues> final_test;  ///< of the kept epoch; of a sample if was_stopped
  std::optional<MetricValues> final_validation;
  std::optional<double> final_loss;  ///< of the kept epoch, if it was measured
  bool converged = false;            ///< The tolerance ended the training.
};

/// Called after each step (share of the epoch done, in [0, 1]) and after each epoch. From the training thread.
struct TrainObserver {
  std::function<void(std::uint32_t epoch, double share)> on_step;
  std::function<void(const EpochRecord&)> on_epoch;
};

/// May an entry have this value? A weight below 0 rewards errors, and then no model is the best one; with a confidence
/// a value below 0 is a dislike.
[[nodiscard]] constexpr bool has_meaning(float value, const Objective& objective) noexcept {
  return !objective.is_implicit() || objective.kind == ObjectiveKind::kImplicitAlpha || value >= 0.0F;
}

struct WarmStart {
  const FactorTable* users = nullptr;  ///< in the rows of the data set (mapped by the caller)
  const FactorTable* items = nullptr;
  /// Takes the place of both tables. It overwrites those of the rows that a table holds which the earlier model knows.
  std::function<void(Side side, FactorTable& table)> read{};
};

/// Trains from initial values or a warm start. A stop request ends training at the next step; the result is then the
/// last complete epoch (Error{kCancelled} if there is none). With early stopping the result is the best epoch. Throws
/// Error on divergence (a factor or the loss is not finite), naming the epoch and what to change; Error{kBadInput}
/// before the first epoch where a part has nothing to measure on.
[[nodiscard]] TrainResult train(Backend& backend, const Dataset& data, const HeldOut* test, const HeldOut* validation,
                                const TrainOptions& options, const std::optional<WarmStart>& warm_start,
                                const TrainObserver& observer, const std::stop_token& stop);

}  // namespace concerto
