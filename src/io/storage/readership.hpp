// Keeps the files that a command writes no more readable than the files that it reads. A command has one purpose, so
// all its outputs derive from all its inputs. A program that uses the library may work on unrelated data, so there each
// model carries its own `Readership`.
#pragma once

#include <filesystem>

#include "concerto/base/file.hpp"

namespace concerto::storage {

/// Makes `note_source` restrict the files that this process creates from then on.
void derive_outputs_from_sources();

/// Notes that this process reads data with this readership, and returns it.
Readership note_source(const Readership& source);

/// Opens a file for writing like open(2) with O_CREAT. If the file is new, it is no more readable than the sources.
[[nodiscard]] int create_file(const std::filesystem::path& path, int flags);

/// Creates a directory like mkdir(2), no more readable than the sources. Returns false if that fails.
[[nodiscard]] bool create_directory(const std::filesystem::path& path);

}  // namespace concerto::storage
