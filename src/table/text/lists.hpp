// Parses lists that programs write into a single field, such as [10, 11], ['a', 'b'], {10,11}, (10, 11), c(10, 11) and
// [10 11].
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "table/text/text_fields.hpp"

namespace concerto::data {

enum class ListKind : std::uint8_t {
  kNone,        ///< The field is not a list.
  kFlat,        ///< Every element is a number or a string.
  kNested,      ///< The list contains lists, objects or key: value pairs.
  kAbbreviated  ///< "..." replaces some elements, or the end is cut off.
};

/// Splits fields into list elements, and reuses its memory from field to field.
class ListSplitter {
 public:
  ListKind split(std::string_view field);
  /// Splits a field of a column that is known to hold lists. Unlike `split`, it also accepts numbers without brackets,
  /// such as "10,11,12", or any texts that are joined by `mark`.
  ListKind split_in_list_column(std::string_view field, char mark = '\0');
  /// Splits a field at `mark`. The elements are trimmed, and empty ones are left out.
  void split_at(std::string_view field, char mark);
  /// Returns the elements of the field that was split last, without quotes. They are valid until the next split,
  /// provided that the field stays alive.
  [[nodiscard]] const Fields& elements() const noexcept { return elements_; }
  /// Returns whether the field that was split last is certainly a list rather than a title in brackets, because each of
  /// its elements is a number, a quoted string or a marker for a missing value.
  [[nodiscard]] bool is_certain() const noexcept { return is_certain_; }

 private:
  bool take_element(std::string_view& rest, std::string_view separators);
  bool take_quoted(std::string_view& rest);
  bool take_all(std::string_view rest, std::string_view separators);

  Fields elements_;
  std::string unquoted_;
  bool is_certain_ = false;
  ListKind kind_ = ListKind::kNone;
};

/// Decodes the escape sequence at the start of `text`, which is an escaped quote, slash or backslash, or a code such as
/// \u00e9 or \xe9. Appends the character to `into`, or the first byte if there is no such sequence. Returns the number
/// of bytes consumed, which is at least the number appended.
std::size_t append_unescaped(std::string_view text, std::string& into);

/// Appends `text` to `into` in double quotes, as an element of a list.
void append_quoted(std::string_view text, std::string& into);

/// Decides from the first lines of a table whether a column holds lists. Titles such as "[REC]" and ids such as
/// "{3F25-04E0}" are not lists.
[[nodiscard]] bool is_list_column(const std::vector<Fields>& lines, unsigned column);

/// Decides from the first lines of a table whether a column holds lists of numbers without brackets, as SQL's
/// GROUP_CONCAT writes them. Their lengths must vary. Spaces count as separators only if the column's `name` suggests a
/// list, as "items" or "history" does, because telephone numbers contain spaces too.
[[nodiscard]] bool is_unbracketed_list_column(const std::vector<Fields>& lines, unsigned column, std::string_view name);

/// Copies `line` to `masked`, with the contents of unquoted lists in square or curly brackets overwritten by letters,
/// so that their commas and spaces do not separate fields. Returns whether there was such a list with several elements.
bool mask_lists(std::string_view line, std::string& masked);

/// Splits a line like `split_fields`, but keeps an unquoted list as one field. Overwrites `scratch`.
QuoteFacts split_around_lists(std::string_view line, Delimiter delimiter, Fields& fields, std::string& scratch);

}  // namespace concerto::data
