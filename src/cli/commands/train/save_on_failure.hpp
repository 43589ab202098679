// Lets a worker of `concerto train` save the last complete epoch when a distributed run fails.
#pragma once

#include <exception>
#include <memory>
#include <optional>

#include "concerto/model/model.hpp"

#include "cli/commands/train/train_run.hpp"
#include "cluster/recovery/survivors.hpp"
#include "cluster/run/ranked_training.hpp"
#include "run/publication.hpp"

namespace concerto {

/// The results that a worker had when the run failed.
struct WorkerResults {
  /// The trained model. Set if training had finished.
  std::optional<Model> model;
  /// The decision on publishing the model. Set if it had been made.
  std::optional<PublicationStatus> publication_status;
};

/// Takes the lock that surviving workers need to save a model. The coordinator holds it while all workers write the
/// final model, so that no survivor inspects the output path during the commit. Returns null if the lock cannot be
/// taken, in which case the model should be written anyway.
[[nodiscard]] std::unique_ptr<SurvivorLock> try_lock_out_survivors(const Config& config);
/// Removes the lock file of `try_lock_out_survivors`. A new coordinator calls this, so that a lock held by its
/// predecessor blocks no worker.
void break_survivor_lock(const Config& config);

class LastEpochSaver {
 public:
  /// Construct this before training starts. `run` and `training` must outlive this object.
  LastEpochSaver(TrainRun& run, RankedTraining& training);

  /// Saves the last complete epoch as MODEL.partial, unless another surviving worker has done so. An error while
  /// saving is only a warning, because the run ends with `failure` anyway. In some cases nothing is saved, for example
  /// if this worker was expelled or training diverged.
  void save(const std::exception& failure, WorkerResults achieved);

 private:
  void write_under_lock(WorkerResults achieved);
  [[nodiscard]] Model salvaged_model();

  TrainRun& run_;
  RankedTraining& training_;
  std::filesystem::path output_;  ///< The model or version that the run writes if it finishes.
  FileIdentity earlier_output_;
  FileIdentity earlier_partial_;
};

}  // namespace concerto
