// Columns of string ids in memory, plain or in Arrow's layouts. They are numbered in parallel, as those of a file are.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/thread_pool.hpp"
#include "concerto/data/reader.hpp"

#include "data/arrow/arrow_abi.hpp"

namespace concerto::data {

/// Fills the views with the ids from `first` on, or returns false if one of them is no string.
using ReadStrings = std::function<bool(std::size_t first, std::span<std::string_view> ids)>;

/// Reads `count` ids in parts that fit the cache, in the calling thread. Returns nothing if `read` fails. Throws
/// Error{kBadInput} at `where` for an empty id.
[[nodiscard]] std::optional<IdColumn> ids_of_strings(std::size_t count, const ReadStrings& read,
                                                     const std::string& where, ThreadPool& pool);

/// The chunks of an Arrow column of strings, large strings or string views, or of a dictionary of these.
class ArrowStrings {
 public:
  /// Reads the whole stream, or returns nothing if it has another type. Throws Error{kBadInput} if the stream fails.
  [[nodiscard]] static std::optional<ArrowStrings> read(arrow::Stream& stream, const std::string& where);

  /// Throws Error{kBadInput} at `where` for a missing or empty id. Unused strings of a dictionary are left out.
  [[nodiscard]] IdColumn ids(const std::string& where, ThreadPool& pool) const;

 private:
  std::string text_format_;
  char index_format_ = 0;  ///< 0 without a dictionary
  std::vector<std::shared_ptr<arrow::Array>> chunks_;
};

}  // namespace concerto::data
