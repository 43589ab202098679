// Produces the epoch records (loss and metrics) of an asynchronous run, and handles early stopping and divergence. No
// barrier is needed. Each worker measures its own users after finishing a sweep. The coordinator combines the
// measurements that have arrived into records (epoch_ledger.hpp), and sends these to all workers.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "cluster/async/driver/run_service.hpp"
#include "cluster/async/epochs/best_epoch.hpp"
#include "cluster/metrics/asynchronous_epochs.hpp"
#include "train/adopted_course.hpp"

namespace concerto {

/// The inputs that measuring needs in addition to a `ServiceSetup`.
struct EpochInputs {
  SharedHeldOut test;
  SharedHeldOut validation;
  std::string data_facts;  ///< Information about the training data, as encoded by `ShardedTrainer::encode_progress`.
  /// The factors of the best epoch so far, if a run with early stopping is resumed. The service moves them out.
  std::shared_ptr<EpochFactors> best;
  /// If false, measuring starts at the first level change. Must be equal on all workers.
  bool measures_from_start = false;
  bool is_newcomer = false;
};

/// Returns true if the configuration asks for per-epoch metrics, early stopping, level control or leased placement. A
/// convergence tolerance also needs measurements, but the caller must check for that.
[[nodiscard]] bool measures_from_start(const Config& config);

class EpochService : public RunService {
 public:
  /// Reports that this worker has finished a sweep. If the run computes no loss or metrics per epoch, the sweep is
  /// recorded as an epoch.
  virtual void sweep_finished(SweepClock sweep, double seconds) = 0;
  /// Returns the loss of the last epoch that has one, or nullopt if no epoch has.
  [[nodiscard]] virtual std::optional<double> last_loss() const = 0;

  /// Creates the missing records before epoch `last`, and makes all members agree on the records and the best epoch. If
  /// the run was measured, all members must call this after training, and again if a worker is lost. Nothing is
  /// exchanged if no epoch is evaluated. Throws Error{kIo} as `RankSteps` does.
  [[nodiscard]] virtual AdoptedCourse finalize_history(RankSteps& steps, std::uint32_t last,
                                                       std::optional<OwnUsers> own) = 0;
  /// Returns the epoch records and the best epoch as far as this worker knows them, without communicating. Call this
  /// instead of `finalize_history` if the run has failed.
  [[nodiscard]] virtual AdoptedCourse local_history() const = 0;
};

/// Creates the service. `history` must outlive it. `on_epoch` may be empty, and receives each new record once, in
/// order. In a measured run it does not receive the record of the final epoch, which is part of the result.
[[nodiscard]] std::unique_ptr<EpochService> make_epoch_service(const ServiceSetup& setup, const EpochInputs& inputs,
                                                               EpochHistory& history,
                                                               std::function<void(const EpochRecord&)> on_epoch);

}  // namespace concerto
