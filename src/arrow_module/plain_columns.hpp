// Converts Arrow's many types to the few "plain" types that the engine reads.
#pragma once

#include <memory>

#include <arrow/result.h>
#include <arrow/type_fwd.h>

namespace concerto::arrow_module {

/// Returns the plain type for `type`: int64, float, double, a timestamp in microseconds, or string.
[[nodiscard]] std::shared_ptr<arrow::DataType> plain_type(const arrow::DataType& type);

/// Converts `array` to a plain type. It must have a single leaf, which may be nested in structs, lists and maps. A list
/// becomes a string such as ["a","b"], and binary data that is not text becomes hexadecimal digits. If `in_seconds` is
/// set, durations are converted to seconds.
[[nodiscard]] arrow::Result<std::shared_ptr<arrow::Array>> plain_column(const std::shared_ptr<arrow::Array>& array,
                                                                        bool in_seconds = false);

/// Converts a column of flat lists, which may be nested in structs, to large lists of a plain type.
[[nodiscard]] arrow::Result<std::shared_ptr<arrow::Array>> list_column(const std::shared_ptr<arrow::Array>& array);

}  // namespace concerto::arrow_module
