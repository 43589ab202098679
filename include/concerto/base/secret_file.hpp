// Small files that hold a key, a password or a certificate's private half.
#pragma once

#include <filesystem>
#include <string>
#include <string_view>

namespace concerto {

/// Makes the file with mode 600, durably. Error{kBadInput} where something has its name: a secret is never replaced.
/// Error{kIo}, after which there is no file.
void write_secret_file(const std::filesystem::path& path, std::string_view content);

/// At most 64 KiB of a file or pipe. Error{kBadInput} where it is missing, or open to all users of the machine.
[[nodiscard]] std::string read_secret_file(const std::filesystem::path& path);

}  // namespace concerto
