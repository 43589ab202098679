// `train --auto-resume`: continues an unfinished run of the same data and settings, and otherwise starts anew.
#pragma once

#include "concerto/data/dataset.hpp"
#include "concerto/data/held_out.hpp"

#include "app/commands/train/train_run.hpp"

namespace concerto {

/// Decides whether to resume. Only one process calls this, after the data is loaded and before any setting is derived
/// from the data. It clears `run.resumes` if there is no matching checkpoint of an unfinished run, and then sets
/// `run.spared_checkpoint` if there are checkpoints to replace. It changes no checkpoint, because the run may still be
/// rejected. Throws Error if the checkpoint directory is unreadable or in use by another run.
void prepare_auto_resume(TrainRun& run, const Dataset& train, const SharedHeldOut& validation);

}  // namespace concerto
