// `concerto train --follow`: keeps a model fresh. README.md describes the design.
#pragma once

#include "cli/commands/commands.hpp"

namespace concerto {

/// Runs the follow loop or, in a child process, the single step that `arguments.follow.step` names. `words` are the
/// program's command-line arguments. Returns the exit status.
[[nodiscard]] int run_follow(const TrainArguments& arguments, const std::vector<std::string>& words, Console& console);

}  // namespace concerto
