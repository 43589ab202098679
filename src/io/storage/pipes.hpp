// Lets a command read its inputs from standard input or from pipes. Inputs are read several times and by position, so
// the content of a pipe is first copied to a temporary file without a name.
#pragma once

#include <filesystem>

namespace concerto::storage {

/// Makes `resolve_pipe` copy pipes. A command calls this, because it reads each of its inputs in one version. A program
/// that uses the library might feed the same pipe again, and would get the old copy.
void accept_pipes();

/// Returns whether `path` is "-", which stands for standard input, or is a pipe.
[[nodiscard]] bool is_pipe(const std::filesystem::path& path);

/// Returns the path under which an input can be opened. That is `path` itself, unless it is a pipe and pipes are
/// accepted. The first call for a pipe then reads it to its end. Throws Error{kIo} if it cannot be copied.
[[nodiscard]] std::filesystem::path resolve_pipe(const std::filesystem::path& path);

}  // namespace concerto::storage
