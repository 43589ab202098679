// `concerto train --follow`: keeps a model fresh. README.md describes the design.
#pragma once

#include "app/commands/commands.hpp"

namespace concerto {

/// Follows, or performs the step that `arguments.follow` names. `words` are the program's arguments. Returns the exit
/// status.
[[nodiscard]] int run_follow(const TrainArguments& arguments, const std::vector<std::string>& words, Console& console);

}  // namespace concerto
