// `train --auto-resume`: continues an unfinished run of the same data and settings, and otherwise starts anew.
#pragma once

#include "concerto/data/dataset.hpp"
#include "concerto/data/held_out.hpp"

#include "app/commands/train/train_run.hpp"

namespace concerto {

/// Decides whether to resume. Only one process calls this, after the data is loaded and before any setting is derived
/// from the data. If the checkpoints do not match `run`, it clears `run.resumes` and sets `run.spared_checkpoint`. It
/// changes no file, because the run may still be rejected. Throws Error if the checkpoint directory is unreadable or in
/// use by another run.
void prepare_auto_resume(TrainRun& run, const Dataset& train, const SharedHeldOut& validation);

}  // namespace concerto
