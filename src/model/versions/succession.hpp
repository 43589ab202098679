// Takes over the writing of a model from a writer that was lost. That writer may have stopped at any point. It may also
// be suspended rather than dead, in which case it still holds its locks and will continue when it wakes up.
#pragma once

#include <chrono>
#include <filesystem>

#include "concerto/model/model.hpp"
#include "concerto/model/versions.hpp"

namespace concerto {

/// Removes a temporary file or directory even if it is locked, so that its creator fails to rename it into place.
/// Throws Error{kIo} on failure.
void revoke_staged(const std::filesystem::path& staged);

/// Calls `revoke_staged` for every temporary that is being written to replace `target`, such as a small file. Each live
/// writer first gets `patience` to finish, because it may belong to another run.
void revoke_staged_for(const std::filesystem::path& target, std::chrono::milliseconds patience);

/// Breaks the locks of this model directory that stay held for longer than `patience`, and removes the temporaries that
/// their holder was about to rename into place. Staged models are kept, because they may belong to other runs. The
/// caller must call `revoke_staged` for those of its own run.
void fence_model_writers(const ModelTarget& target, std::chrono::milliseconds patience);

/// Returns true if `model` is already stored at `target`. In that case, makes it durable, and makes it the current
/// version if `target` asks for that. The check reads the stored model. Throws Error{kIo} on failure.
[[nodiscard]] bool complete_if_placed(const Model& model, const ModelTarget& target);

/// Returns true if readers of `target` get this model. This can hold after a failed write, if the error came after the
/// rename.
[[nodiscard]] bool is_in_place(const Model& model, const ModelTarget& target);

}  // namespace concerto
