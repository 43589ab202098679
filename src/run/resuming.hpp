// Decides whether a run continues from the checkpoints of an earlier one.
#pragma once

#include <string>

#include "run/run.hpp"

namespace concerto {

/// Returns whether the newest checkpoint in the folder is of a run that did not finish, or is unreadable.
[[nodiscard]] bool has_unfinished_run(const std::string& checkpoints);

/// Returns the validation set whose digest is in the run's checkpoints. A job omits a set that is evaluated only after
/// training.
[[nodiscard]] const LoadedHeldOut& validation_of_checkpoints(const Run& run);

/// Adopts the settings of the checkpoint that the run resumes from. Only one process calls this, after the data is
/// loaded and before any setting is derived from the data.
///
/// With `resumes_automatically`, it clears `run.resumes` unless the newest intact checkpoint is of an unfinished run
/// with the same data and settings, and then sets `run.spared_checkpoint` if there are checkpoints to replace. It
/// changes no checkpoint, because the run may still be rejected. Throws Error if the checkpoint directory is unreadable
/// or in use by another run.
void inspect_checkpoints(Run& run);

}  // namespace concerto
