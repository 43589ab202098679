// Options that several commands have, and the commands that cli_access.cpp declares.
#pragma once

#include <cstdint>
#include <limits>

#include <CLI/CLI.hpp>

#include "app/commands/access.hpp"

namespace concerto::cli {

inline constexpr std::uint64_t kMost32 = std::numeric_limits<std::uint32_t>::max();

/// Digits alone: CLI11 wraps a negative number around and prints limits of types.
[[nodiscard]] CLI::Validator whole(std::uint64_t lowest, std::uint64_t highest);
/// How text files are laid out, where that is not found by itself.
void add_layout(CLI::App& command, const char* format_option, DataConfig& files);
void add_threads(CLI::App& command, ComputeConfig& compute);
void add_min_count(CLI::App& command, std::uint32_t& count);

void add_job(CLI::App& program, JobArguments& arguments);
void add_serve(CLI::App& program, ServeArguments& arguments);
void add_token(CLI::App& program, TokenArguments& arguments);
void add_audit(CLI::App& program, AuditArguments& arguments);
void add_key(CLI::App& program, KeyArguments& arguments);

}  // namespace concerto::cli
