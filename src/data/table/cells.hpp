// Typed columns of a batch of rows. Every table that is not text reaches the engine in this form.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "data/table/arrow_abi.hpp"

namespace concerto::data {

/// One column of a batch. Copies share its memory.
class Cells {
 public:
  enum class Type : std::uint8_t {
    kInteger,
    kBoolean,       ///< Like the next two, it is stored as a 64-bit integer.
    kMicroseconds,  ///< A time since 1970.
    kDay,           ///< The same for a date without a time of day.
    kFloat,
    kDouble,
    kText,
    kList,    ///< A text such as ["a","b"], or an object.
    kVector,  ///< A text that consists of the bytes of floats.
  };
  using Memory = std::shared_ptr<const void>;

  /// A column that was not read, whose cells are all empty.
  Cells() = default;
  /// A null is an empty text. `memory` keeps the characters alive.
  Cells(std::vector<std::string_view> texts, Memory memory);

  /// Copies numbers. `validity` is empty, or has a bit for each number that is set unless it is null.
  [[nodiscard]] static Cells copy_of(Type type, std::span<const std::byte> numbers,
                                     std::span<const std::byte> validity);
  /// Takes an array of one of the types that the Arrow module produces.
  [[nodiscard]] static Cells of_arrow(const arrow::Array& array, std::string_view format, Memory memory);
  /// Reads a whole stream of strings in any of Arrow's layouts. Returns nothing if it has another type or fails.
  [[nodiscard]] static std::optional<Cells> of_strings(arrow::Stream& stream);

  /// Gives the same memory another meaning, such as kDay for kMicroseconds or kList for kText.
  [[nodiscard]] Cells as(Type type, bool holds_numbers) const;
  /// The cells from the row `first` on.
  [[nodiscard]] Cells from(std::size_t first) const;
  /// The texts at `rows`, as for the codes of categories. A negative row gives a null.
  [[nodiscard]] Cells select(std::span<const std::int64_t> rows) const;

  [[nodiscard]] Type type() const noexcept { return type_; }
  [[nodiscard]] bool is_text() const noexcept { return type_ >= Type::kText; }
  [[nodiscard]] bool is_real() const noexcept { return type_ == Type::kFloat || type_ == Type::kDouble; }
  /// Whether the source has numbers here. Large integers and the elements of lists still arrive as text.
  [[nodiscard]] bool holds_numbers() const noexcept { return holds_numbers_; }

  /// Only numbers can be null.
  [[nodiscard]] bool is_null(std::size_t row) const noexcept {
    return validity_ != nullptr && (validity_[(first_ + row) / 8] >> ((first_ + row) % 8) & 1U) == 0;
  }
  /// T must be the type in which the column is stored.
  template <class T>
  [[nodiscard]] const T& at(std::size_t row) const noexcept {
    return static_cast<const T*>(values_)[first_ + row];
  }
  [[nodiscard]] double real(std::size_t row) const noexcept {
    return type_ == Type::kFloat ? at<float>(row) : at<double>(row);
  }
  [[nodiscard]] std::string_view text(std::size_t row) const noexcept {
    return values_ == nullptr ? std::string_view() : at<std::string_view>(row);
  }
  /// The cell as a CSV file would have it, without blanks around it. A null and NaN are empty.
  [[nodiscard]] std::string written(std::size_t row) const;

 private:
  Cells(Type type, const void* numbers, const void* validity, Memory memory);

  Type type_ = Type::kText;
  bool holds_numbers_ = false;
  std::size_t first_ = 0;
  const void* values_ = nullptr;
  const std::uint8_t* validity_ = nullptr;
  Memory memory_;
};

struct RowBatch {
  std::size_t rows = 0;
  std::vector<Cells> columns;  ///< One for each column of the table.
};

using BatchLoader = std::function<RowBatch()>;

}  // namespace concerto::data
