// The typed columns of a batch of rows. All tables other than text files reach the engine in this form.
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

#include "table/typed/arrow_abi.hpp"

namespace concerto::data {

/// One column of a batch. Copies share its memory.
class Cells {
 public:
  enum class Type : std::uint8_t {
    kInteger,
    kBoolean,       ///< Stored as a 64-bit integer, as are the next two types.
    kMicroseconds,  ///< A time in microseconds since 1970.
    kDay,           ///< A date without a time of day, in microseconds since 1970.
    kFloat,
    kDouble,
    kText,
    kNested,  ///< The JSON text of a map or of a list of lists.
    kList,    ///< A range of `elements()`.
  };
  using Memory = std::shared_ptr<const void>;

  /// The magnitude from which a double can no longer represent every integer.
  static constexpr double kFirstInexact = 0x1p53;

  /// Creates a column that was not read, whose cells are all empty.
  Cells() = default;
  /// Creates a text column, in which a null is an empty string. `memory` keeps the characters alive.
  Cells(std::vector<std::string_view> texts, Memory memory);

  /// Creates a column from a copy of `numbers`. `validity` is a bitmap whose bits are clear for nulls, or is empty if
  /// there are no nulls.
  [[nodiscard]] static Cells copy_of(Type type, std::span<const std::byte> numbers,
                                     std::span<const std::byte> validity);
  /// Creates a column of lists. List k consists of the elements from `offsets[k]` to `offsets[k + 1]`. See `copy_of`
  /// for `validity`.
  [[nodiscard]] static Cells from_lists(Cells elements, std::span<const std::int64_t> offsets,
                                        std::span<const std::byte> validity);
  /// Wraps an Arrow array without copying its data. It must have one of the types that Concerto's Arrow module
  /// produces.
  [[nodiscard]] static Cells from_arrow(const arrow::Array& array, const arrow::Schema& schema, const Memory& memory);
  /// Reads a whole stream of strings in any of Arrow's string layouts. Returns nullopt if the stream has another type
  /// or fails.
  [[nodiscard]] static std::optional<Cells> from_string_stream(arrow::Stream& stream);

  /// Returns the same data reinterpreted as `type`, such as `kDay` instead of `kMicroseconds`, or `kNested` instead of
  /// `kText`. For lists, it reinterprets the elements.
  [[nodiscard]] Cells reinterpret_as(Type type, bool holds_numbers) const;
  /// Returns a view of the cells from row `first` on.
  [[nodiscard]] Cells slice_from(std::size_t first) const;
  /// Returns the cells at the positions `rows`, which must be less than `count`. A negative position gives a null, as
  /// with the codes of a categorical column. The result for a text column is dictionary-encoded. List columns are not
  /// supported.
  [[nodiscard]] Cells select(std::vector<std::int32_t> rows, std::size_t count) const;

  [[nodiscard]] Type type() const noexcept { return type_; }
  [[nodiscard]] bool is_text() const noexcept { return type_ == Type::kText || type_ == Type::kNested; }
  [[nodiscard]] bool is_list() const noexcept { return type_ == Type::kList; }
  [[nodiscard]] bool is_real() const noexcept { return type_ == Type::kFloat || type_ == Type::kDouble; }
  /// Returns whether the source column is numeric. This can be true for text, because some numbers, such as very large
  /// integers, arrive as text.
  [[nodiscard]] bool holds_numbers() const noexcept { return holds_numbers_; }

  /// Returns whether a cell is null. Always returns false for text, in which a null is an empty string.
  [[nodiscard]] bool is_null(std::size_t row) const noexcept {
    return validity_ != nullptr && (validity_[(first_ + row) / 8] >> ((first_ + row) % 8) & 1U) == 0;
  }
  /// Returns the stored value of a cell. `T` must be the storage type of the column, which must not be
  /// dictionary-encoded.
  template <class T>
  [[nodiscard]] const T& at(std::size_t row) const noexcept {
    return static_cast<const T*>(values_)[first_ + row];
  }
  [[nodiscard]] double real(std::size_t row) const noexcept {
    return type_ == Type::kFloat ? at<float>(row) : at<double>(row);
  }
  /// Reads an integer, or a whole floating-point number of magnitude less than `kFirstInexact`. Returns false for any
  /// other cell.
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
  /// Returns the strings that `code` refers to, or an empty span if the column is not dictionary-encoded. Batches may
  /// share a dictionary.
  [[nodiscard]] std::span<const std::string_view> dictionary() const noexcept {
    return {static_cast<const std::string_view*>(values_), dictionary_size_};
  }
  /// Returns a cell's index in `dictionary()`, which is negative for a null.
  [[nodiscard]] std::int32_t code(std::size_t row) const noexcept { return codes_[first_ + row]; }
  /// Returns the concatenated elements of all lists.
  [[nodiscard]] const Cells& elements() const noexcept { return *elements_; }
  /// Returns the position of a row's list in `elements()`. The list ends where that of the next row begins.
  [[nodiscard]] std::size_t offset(std::size_t row) const noexcept { return at<std::int64_t>(row); }
  [[nodiscard]] std::size_t length(std::size_t row) const noexcept { return offset(row + 1) - offset(row); }
  /// Formats a cell as it would appear in a CSV file, without surrounding blanks. Nulls and NaN give an empty string.
  [[nodiscard]] std::string to_text(std::size_t row) const;

 private:
  Cells(Type type, const void* numbers, const void* validity, Memory memory);

  [[nodiscard]] Cells with_elements(Cells elements) const;
  [[nodiscard]] std::string list_to_text(std::size_t row) const;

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
