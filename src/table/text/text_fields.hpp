// Lines taken apart into fields, and the words of messages about them. The complete and slow way: it defines what the
// fast parser must agree with.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/error.hpp"

namespace concerto::data {

/// What stands between fields. kSpace is any run of spaces and tabs. Quotes around fields are part of them between
/// double colons, and between tabs and spaces unless the delimiter is a quoted one.
enum class Delimiter : std::uint8_t { kTab, kSemicolon, kComma, kDoubleColon, kPipe, kSpace, kQuotedTab, kQuotedSpace };

using Fields = std::vector<std::string_view>;

/// A line that is too short has empty cells.
[[nodiscard]] inline std::string_view cell_at(const Fields& line, std::size_t column) noexcept {
  return column < line.size() ? line[column] : std::string_view();
}

/// Removes spaces and tabs at both ends.
[[nodiscard]] std::string_view trimmed(std::string_view text);

/// Removes the carriage return of a Windows line ending.
[[nodiscard]] std::string_view without_return(std::string_view line);

inline constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";
[[nodiscard]] std::string_view without_byte_order_mark(std::string_view text);

/// Removes the first line from `text`, and returns it without its newline.
std::string_view take_first_line(std::string_view& text);

[[nodiscard]] bool has_digit(std::string_view text);

/// Returns `text` with its ASCII letters in lower case.
[[nodiscard]] std::string in_lower_case(std::string_view text);

/// Returns whether `text` starts with `prefix`, which must be in lower case.
[[nodiscard]] bool starts_with_ignoring_case(std::string_view text, std::string_view prefix);

/// The characters of a delimiter: ",", "::"; " " for any run of spaces and tabs.
[[nodiscard]] std::string_view delimiter_text(Delimiter delimiter) noexcept;

/// Are quotes around a field no part of it?
[[nodiscard]] bool has_quotes(Delimiter delimiter) noexcept;

/// What quotes do in a line, beyond enclosing fields.
struct QuoteFacts {
  bool is_open = false;      ///< one that begins a field is not closed: the field may go on in the next line
  bool has_escapes = false;  ///< some stand for a quote within a field
};

/// The fields of a line without its newline; a carriage return at its end, spaces around fields and quotes that
/// are no part of them are taken off. A line of nothing but white space has no fields.
QuoteFacts split_fields(std::string_view line, Delimiter delimiter, Fields& fields);

/// `""` and `\"` within quoted fields of `line` become `"`. `scratch` holds the changed fields.
void unescape_quotes(std::string_view line, Fields& fields, std::string& scratch);

/// Where the first line of `text` ends, if line breaks in quoted fields are text: the place of its newline. npos if
/// there is none, or if more text must tell; `is_whole`: there is no more. A quoted field with line breaks is at
/// most 1 MiB long.
[[nodiscard]] std::size_t quoted_line_end(std::string_view text, Delimiter delimiter, bool is_whole);

/// `text` between quotes for a message: printable, at most 40 characters.
[[nodiscard]] std::string quote(std::string_view text);

/// "1 field", "2 fields".
[[nodiscard]] std::string counted(std::uint64_t count, std::string_view noun);

/// "FILE:LINE: field N"; `field` 0 leaves the field out.
[[nodiscard]] std::string place(const std::string& file, std::uint64_t line, std::uint64_t field);

/// A name or a field as a log line can hold it.
[[nodiscard]] std::string on_one_line(std::string text);

}  // namespace concerto::data
