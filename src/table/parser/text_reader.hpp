// Reads the interactions of a table with all threads of a pool.
#pragma once

#include <filesystem>

#include "base/thread_pool.hpp"
#include "table/parser/entry_sink.hpp"
#include "table/reader.hpp"

namespace concerto::data {

/// Reads any table that `open_table` opens. The interactions go to `sink`, and the result has everything else. Throws
/// like `read_ratings`.
[[nodiscard]] RawRatings read_text(const std::filesystem::path& path, const ReadOptions& options, EntrySink& sink,
                                   ThreadPool& pool);

/// See `recognize`.
[[nodiscard]] ReadAs recognize_text(const std::filesystem::path& path, const ReadOptions& options);

}  // namespace concerto::data
