// Opens files as byte sources, and decompresses them if necessary. Compression is detected from the first bytes, not
// from the file name.
#pragma once

#include <cstdint>
#include <filesystem>
#include <memory>

#include "table/bytes/byte_source.hpp"

namespace concerto::data {

/// Opens an uncompressed, gzip, Zstandard, bzip2 or xz file. Concatenated members are read as one stream. Throws
/// Error{kCorrupt} if the file has an extension such as .gz but is not compressed.
[[nodiscard]] std::unique_ptr<ByteSource> open_file(const std::filesystem::path& path);

/// Opens the bytes [begin, end) of a file that is not compressed.
[[nodiscard]] std::unique_ptr<ByteSource> open_range(const std::filesystem::path& path, std::uint64_t begin,
                                                     std::uint64_t end);

[[nodiscard]] bool is_compressed(const std::filesystem::path& path);

/// Removes a compression extension that `open_file` knows. For example, "ratings.csv.gz" becomes "ratings.csv".
[[nodiscard]] std::filesystem::path strip_compression_extension(const std::filesystem::path& name);

}  // namespace concerto::data
