// `train --auto-resume`: continues an unfinished run of the same data and settings, and otherwise starts anew.
#pragma once

#include "concerto/data/dataset.hpp"
#include "concerto/data/held_out.hpp"

#include "app/commands/train/train_run.hpp"

namespace concerto {

/// Called by the first process, when the data is loaded but no setting has been chosen from it. Either the
/// checkpoints fit `run`, or this resets `run.resumes` and sets `run.spared_checkpoint`. It changes no file, because
/// the run may still be rejected. Throws Error if another run uses the directory or it cannot be read.
void prepare_auto_resume(TrainRun& run, const Dataset& train, const SharedHeldOut& validation);

}  // namespace concerto
