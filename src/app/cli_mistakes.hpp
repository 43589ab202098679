// Explains a command line that names a command or an option that does not exist.
#pragma once

#include <string>
#include <vector>

#include <CLI/CLI.hpp>

namespace concerto::cli {

/// Returns a message with the unknown word and what it may have meant, or an empty string if all words are known. CLI11
/// itself may report another problem first, such as a missing argument.
[[nodiscard]] std::string unknown_word(const CLI::App& program, const std::vector<std::string>& words);

}  // namespace concerto::cli
