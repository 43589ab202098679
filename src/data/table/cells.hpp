// Typed columns of a batch of rows. Every table that is not text reaches the engine in this form.
#pragma once

#include <cmath>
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
    kNested,  ///< The JSON text of a map or of a list of lists.
    kList,    ///< A run of `elements()`.
  };
  using Memory = std::shared_ptr<const void>;

  /// From here on, not every integer is a double.
  static constexpr double kFirstInexact = 0x1p53;

  /// A column that was not read, whose cells are all empty.
  Cells() = default;
  /// A null is an empty text. `memory` keeps the characters alive.
  Cells(std::vector<std::string_view> texts, Memory memory);

  /// Copies numbers. `validity` is empty, or has a bit for each number that is set unless it is null.
  [[nodiscard]] static Cells copy_of(Type type, std::span<const std::byte> numbers,
                                     std::span<const std::byte> validity);
  /// A list lies between its offset and the next one. See `copy_of` for `validity`.
  [[nodiscard]] static Cells of_lists(Cells elements, std::span<const std::int64_t> offsets,
                                      std::span<const std::byte> validity);
  /// Takes an array of one of the types that the Arrow module produces.
  [[nodiscard]] static Cells of_arrow(const arrow::Array& array, const arrow::Schema& schema, const Memory& memory);
  /// Reads a whole stream of strings in any of Arrow's layouts. Returns nothing if it has another type or fails.
  [[nodiscard]] static std::optional<Cells> of_strings(arrow::Stream& stream);

  /// Gives the same memory another meaning, such as kDay for kMicroseconds or kNested for kText. For lists, it
  /// applies to the elements.
  [[nodiscard]] Cells as(Type type, bool holds_numbers) const;
  /// The cells from the row `first` on.
  [[nodiscard]] Cells from(std::size_t first) const;
  /// The cells at `rows`, which are below `count`, as for the codes of categories. A negative row gives a null. Texts
  /// become the dictionary of the result. Lists cannot be selected.
  [[nodiscard]] Cells select(std::vector<std::int32_t> rows, std::size_t count) const;

  [[nodiscard]] Type type() const noexcept { return type_; }
  [[nodiscard]] bool is_text() const noexcept { return type_ == Type::kText || type_ == Type::kNested; }
  [[nodiscard]] bool is_list() const noexcept { return type_ == Type::kList; }
  [[nodiscard]] bool is_real() const noexcept { return type_ == Type::kFloat || type_ == Type::kDouble; }
  /// Whether the source has numbers here. Integers beyond 64 bits arrive as text.
  [[nodiscard]] bool holds_numbers() const noexcept { return holds_numbers_; }

  /// Only numbers and lists can be null.
  [[nodiscard]] bool is_null(std::size_t row) const noexcept {
    return validity_ != nullptr && (validity_[(first_ + row) / 8] >> ((first_ + row) % 8) & 1U) == 0;
  }
  /// T must be the type in which the column is stored. Texts must not have a dictionary.
  template <class T>
  [[nodiscard]] const T& at(std::size_t row) const noexcept {
    return static_cast<const T*>(values_)[first_ + row];
  }
  [[nodiscard]] double real(std::size_t row) const noexcept {
    return type_ == Type::kFloat ? at<float>(row) : at<double>(row);
  }
  /// Reads an integer, or a floating-point number that stands for exactly one.
  [[nodiscard, gnu::always_inline]] bool read_integer(std::size_t row, std::int64_t& number) const noexcept {
    if (is_null(row)) return false;
    if (type_ == Type::kInteger) {
      number = at<std::int64_t>(row);
      return true;
    }
    if (!is_real() || !(std::fabs(real(row)) < kFirstInexact)) return false;
    number = static_cast<std::int64_t>(real(row));
    return static_cast<double>(number) == real(row);
  }
  [[nodiscard]] std::string_view text(std::size_t row) const noexcept {
    if (codes_ != nullptr) return code(row) < 0 ? std::string_view() : dictionary()[code(row)];
    return values_ == nullptr ? std::string_view() : at<std::string_view>(row);
  }
  /// The texts that `code` refers to. It is empty if the column has its texts by row. Batches may share a dictionary.
  [[nodiscard]] std::span<const std::string_view> dictionary() const noexcept {
    return {static_cast<const std::string_view*>(values_), dictionary_size_};
  }
  /// It is negative for a null.
  [[nodiscard]] std::int32_t code(std::size_t row) const noexcept { return codes_[first_ + row]; }
  /// The elements of all lists, one list after the other.
  [[nodiscard]] const Cells& elements() const noexcept { return *elements_; }
  /// The position of a list in `elements()`. It ends where the next row begins.
  [[nodiscard]] std::size_t offset(std::size_t row) const noexcept { return at<std::int64_t>(row); }
  [[nodiscard]] std::size_t length(std::size_t row) const noexcept { return offset(row + 1) - offset(row); }
  /// The cell as a CSV file would have it, without blanks around it. A null and NaN are empty.
  [[nodiscard]] std::string written(std::size_t row) const;

 private:
  Cells(Type type, const void* numbers, const void* validity, Memory memory);

  [[nodiscard]] Cells with_elements(Cells elements) const;
  [[nodiscard]] std::string written_list(std::size_t row) const;

  Type type_ = Type::kText;
  bool holds_numbers_ = false;
  std::size_t first_ = 0;
  const void* values_ = nullptr;
  const std::uint8_t* validity_ = nullptr;
  const std::int32_t* codes_ = nullptr;
  std::size_t dictionary_size_ = 0;
  std::shared_ptr<const Cells> elements_;
  Memory memory_;
};

struct RowBatch {
  std::size_t rows = 0;
  std::vector<Cells> columns;  ///< One for each column of the table.
};

using BatchLoader = std::function<RowBatch()>;

}  // namespace concerto::data
