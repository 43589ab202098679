// Reading a whole text file with all threads of a pool.
#pragma once

#include <filesystem>

#include "concerto/base/thread_pool.hpp"
#include "concerto/data/reader.hpp"

#include "data/parser/entry_sink.hpp"

namespace concerto::data {

/// Text of any kind that `detect_layout` knows, plain or compressed. Entries go to `sink`; the result has all else.
/// Errors as at `read_ratings`.
[[nodiscard]] RawRatings read_text(const std::filesystem::path& path, const ReadOptions& options, EntrySink& sink,
                                   ThreadPool& pool);

/// See `recognize`.
[[nodiscard]] ReadAs recognize_text(const std::filesystem::path& path, const ReadOptions& options);

}  // namespace concerto::data
