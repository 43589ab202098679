// A batch of rows in Arrow's layout, with the few column types that the Arrow module produces.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "data/arrow/arrow_abi.hpp"

namespace concerto::data {

/// A view of one column of a batch.
class Cells {
 public:
  enum class Type : std::uint8_t { kInteger, kFloat, kDouble, kMicroseconds, kText };

  /// The same text in every row, as for a partition column or a column that was not read.
  explicit Cells(std::string_view constant = {}) : constant_(constant) {}
  Cells(const arrow::Array& array, std::string_view format);

  [[nodiscard]] Type type() const noexcept { return type_; }
  [[nodiscard]] bool is_null(std::size_t row) const noexcept {
    return validity_ != nullptr && (validity_[(first_ + row) / 8] >> ((first_ + row) % 8) & 1U) == 0;
  }
  [[nodiscard]] bool has_nulls() const noexcept { return validity_ != nullptr; }
  /// T must be the column's type.
  template <class T>
  [[nodiscard]] T number(std::size_t row) const noexcept {
    return static_cast<const T*>(values_)[first_ + row];
  }
  /// For a column of text.
  [[nodiscard]] std::string_view text(std::size_t row) const noexcept {
    if (values_ == nullptr) return constant_;
    const auto begin = number<std::int32_t>(row);
    return {characters_ + begin, static_cast<std::size_t>(number<std::int32_t>(row + 1) - begin)};
  }
  /// The texts of the first `rows` cells, one after the other. A constant is there only once.
  [[nodiscard]] std::string_view all_text(std::size_t rows) const noexcept {
    if (values_ == nullptr) return constant_;
    const auto begin = number<std::int32_t>(0);
    return {characters_ + begin, static_cast<std::size_t>(number<std::int32_t>(rows) - begin)};
  }
  /// The cell as a CSV file would have it, without blanks around it. A null is empty.
  [[nodiscard]] std::string written(std::size_t row) const;

 private:
  Type type_ = Type::kText;
  std::size_t first_ = 0;
  const std::uint8_t* validity_ = nullptr;
  const void* values_ = nullptr;  // or the offsets of the texts
  const char* characters_ = nullptr;
  std::string_view constant_;
};

struct RowBatch {
  std::size_t rows = 0;
  std::vector<Cells> columns;  ///< one for each column of the table
  std::vector<std::shared_ptr<arrow::Array>> memory;
};

using BatchLoader = std::function<RowBatch()>;

}  // namespace concerto::data
