// Reads and writes small files that contain a secret, such as a key, a password or a certificate's private key.
#pragma once

#include <filesystem>
#include <string>
#include <string_view>

namespace concerto {

/// Creates the file with mode 600 and syncs it to disk. Throws Error{kBadInput} if the path exists, so a secret is
/// never overwritten. Throws Error{kIo} if writing fails, and removes the incomplete file.
void write_secret_file(const std::filesystem::path& path, std::string_view content);

/// Reads at most 64 KiB from a file or pipe. Throws Error{kBadInput} if it cannot be read, or if it is a regular file
/// that all users of the machine can access.
[[nodiscard]] std::string read_secret_file(const std::filesystem::path& path);

}  // namespace concerto
