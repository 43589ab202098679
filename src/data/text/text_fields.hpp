// Splits lines into fields, and formats fields and locations for messages. This splitter is slow but handles every
// case, and the fast parser must agree with it.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/error.hpp"

namespace concerto::data {

/// The field separator. kSpace is any run of spaces and tabs. With kTab, kSpace and kDoubleColon, quotes are ordinary
/// characters. With all others, they may enclose a field.
enum class Delimiter : std::uint8_t { kTab, kSemicolon, kComma, kDoubleColon, kPipe, kSpace, kQuotedTab, kQuotedSpace };

using Fields = std::vector<std::string_view>;

/// Returns the field in `column`, or an empty string if the line is too short.
[[nodiscard]] inline std::string_view cell_at(const Fields& line, std::size_t column) noexcept {
  return column < line.size() ? line[column] : std::string_view();
}

/// Removes spaces and tabs at both ends.
[[nodiscard]] std::string_view trimmed(std::string_view text);

/// Returns the characters of a delimiter, such as "," or "::". A single space stands for any run of spaces and tabs.
[[nodiscard]] std::string_view delimiter_text(Delimiter delimiter) noexcept;

/// Returns whether quotes may enclose a field with this delimiter, and are then removed.
[[nodiscard]] bool has_quotes(Delimiter delimiter) noexcept;

/// Describes the quotes in a line that need further handling.
struct QuoteFacts {
  bool is_open = false;      ///< Whether a field's opening quote is not closed, so it may continue on the next line.
  bool has_escapes = false;  ///< Whether a quoted field contains escaped quotes.
};

/// Splits a line, given without its newline, into `fields`. Removes a final carriage return, the blanks around fields
/// and, if `has_quotes(delimiter)`, enclosing quotes. A blank line has no fields.
QuoteFacts split_fields(std::string_view line, Delimiter delimiter, Fields& fields);

/// Replaces `""` and `\"` by `"` in the quoted fields of `line`. The changed fields point into `scratch`.
void unescape_quotes(std::string_view line, Fields& fields, std::string& scratch);

/// Returns the position of the newline that ends the first line of `text`, skipping line breaks in quoted fields.
/// Returns npos if there is none, or if more text is needed to decide. `is_whole` says that no more text follows. A
/// quoted field with line breaks may be at most 1 MiB long.
[[nodiscard]] std::size_t quoted_line_end(std::string_view text, Delimiter delimiter, bool is_whole);

/// Quotes `text` for a message. Escapes unprintable characters, and truncates it after 40 characters.
[[nodiscard]] std::string quote(std::string_view text);

/// Formats a count with its noun, such as "1 field" or "2 fields".
[[nodiscard]] std::string counted(std::uint64_t count, std::string_view noun);

/// Formats a location as "FILE:LINE: field N", or as "FILE:LINE" if `field` is 0.
[[nodiscard]] std::string place(const std::string& file, std::uint64_t line, std::uint64_t field);

/// Prepares a name or a field for a log line. Replaces control characters by '?', and truncates it after 60 bytes.
[[nodiscard]] std::string on_one_line(std::string text);

}  // namespace concerto::data
