// Builds the error message for a command line with an unknown command or option.
#pragma once

#include <string>
#include <vector>

#include <CLI/CLI.hpp>

namespace concerto::cli {

/// Returns a message that names the unknown command or option and may suggest a correction, or an empty string if all
/// are known. This check is separate because CLI11 may report another problem first, such as a missing argument.
[[nodiscard]] std::string explain_unknown_argument(const CLI::App& program, const std::vector<std::string>& words);

}  // namespace concerto::cli
