// Going on with the writing of a model whose writer is lost. It may have come to any point, and may be frozen rather
// than dead: then it holds its locks, and will go on from that point when it wakes.
#pragma once

#include <chrono>
#include <filesystem>

#include "concerto/model/model.hpp"
#include "concerto/model/versions.hpp"

namespace concerto {

/// Removes a temporary file or directory, locked or not, so that its maker's rename fails. Error{kIo}.
void revoke_staged(const std::filesystem::path& staged);

/// Likewise what is on its way to the small file `target`. Each living writer has `patience` to end: it may be of
/// another run.
void revoke_staged_for(const std::filesystem::path& target, std::chrono::milliseconds patience);

/// Breaks the locks of this model directory that are held for longer than `patience`, and revokes what their holder
/// was about to put in place. Staged models stay, since they may be other runs': the caller revokes its own.
void fence_model_writers(const ModelTarget& target, std::chrono::milliseconds patience);

/// Does `model` stand at `target` already? Then it is made durable, and current if it is to be. Loads what stands
/// there. Error{kIo}.
[[nodiscard]] bool complete_if_placed(const Model& model, const ModelTarget& target);

/// Whether readers of `target` get this model, for example although an error followed the rename that put it there.
[[nodiscard]] bool is_in_place(const Model& model, const ModelTarget& target);

}  // namespace concerto
