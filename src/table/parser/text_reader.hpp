// Reading a whole text file with all threads of a pool.
#pragma once

#include <filesystem>

#include "base/thread_pool.hpp"
#include "table/parser/entry_sink.hpp"
#include "table/reader.hpp"

namespace concerto::data {

/// Text of any kind that `detect_layout` knows, plain or compressed. Entries go to `sink`; the result has all else.
/// Errors as at `read_ratings`.
[[nodiscard]] RawRatings read_text(const std::filesystem::path& path, const ReadOptions& options, EntrySink& sink,
                                   ThreadPool& pool);

/// See `recognize`.
[[nodiscard]] ReadAs recognize_text(const std::filesystem::path& path, const ReadOptions& options);

}  // namespace concerto::data
