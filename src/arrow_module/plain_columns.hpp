// Converts Arrow's many types to the few that the engine reads.
#pragma once

#include <memory>

#include <arrow/result.h>
#include <arrow/type_fwd.h>

namespace concerto::arrow_module {

/// int64, float, double, microseconds or string.
[[nodiscard]] std::shared_ptr<arrow::DataType> plain_type(const arrow::DataType& type);

/// `array` has one leaf, which may lie within structs, lists and maps. A list becomes a string such as ["a","b"], and
/// bytes that are not text become hexadecimal digits.
[[nodiscard]] arrow::Result<std::shared_ptr<arrow::Array>> plain_column(const std::shared_ptr<arrow::Array>& array,
                                                                        bool in_seconds = false);

/// For flat lists, which may lie within structs. The result has large lists of a plain type.
[[nodiscard]] arrow::Result<std::shared_ptr<arrow::Array>> list_column(const std::shared_ptr<arrow::Array>& array);

}  // namespace concerto::arrow_module
