// The bytes of a file, unpacked where they are compressed. Compression is recognized by the first bytes, not by the
// name.
#pragma once

#include <cstdint>
#include <filesystem>
#include <memory>

#include "data/bytes/byte_source.hpp"

namespace concerto::data {

/// Opens a plain file, or one in gzip, Zstandard, bzip2 or xz; several members follow one another as one stream. A name
/// such as ratings.gz over other content is Error{kCorrupt}.
[[nodiscard]] std::unique_ptr<ByteSource> open_file(const std::filesystem::path& path);

/// Opens the bytes [begin, end) of a file that is not compressed.
[[nodiscard]] std::unique_ptr<ByteSource> open_range(const std::filesystem::path& path, std::uint64_t begin,
                                                     std::uint64_t end);

[[nodiscard]] bool is_compressed(const std::filesystem::path& path);

/// "ratings.csv" for "ratings.csv.gz": a name without the ending of a compression that `open_file` knows.
[[nodiscard]] std::filesystem::path without_compression(const std::filesystem::path& name);

}  // namespace concerto::data
