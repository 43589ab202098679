// Normalizes ids from text files, and defines which spellings count as the same id.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "table/reader.hpp"

namespace concerto::data {

/// Returns whether all characters are printable ASCII. Checks eight characters at a time.
[[nodiscard, gnu::always_inline]] inline bool is_printable_ascii(std::string_view text) noexcept {
  constexpr std::uint64_t kOnes = 0x0101010101010101U;
  // Adding 1 to DEL, and subtracting a space from a control character, sets the highest bit of its byte.
  const auto marks_at = [text](std::size_t at, std::size_t bytes) {
    std::uint64_t word = kOnes * 'a';
    std::memcpy(&word, text.data() + at, bytes);
    return word | (word + kOnes) | (word - kOnes * ' ');
  };
  const std::size_t size = text.size();
  if (size < 4) return std::ranges::all_of(text, [](char letter) { return letter >= ' ' && letter <= '~'; });
  std::uint64_t marks = size < 8 ? marks_at(0, 4) | marks_at(size - 4, 4) : marks_at(0, 8) | marks_at(size - 8, 8);
  for (std::size_t at = 8; at + 8 < size; at += 8) marks |= marks_at(at, 8);
  return (marks & (kOnes * 0x80U)) == 0;
}

/// Returns the integer part of a whole number such as "15", "15.0" or "-3.00", or an empty string for any other text.
/// Programs that store ids as floating-point numbers or decimals write them in this way, and a decimal zero as "0E-10".
[[nodiscard]] std::string_view whole_number(std::string_view text) noexcept;

/// Returns whether `text` is an unsigned number in scientific notation with a non-negative exponent, such as "1e+05",
/// "9.78014E+12" or "1.5E7". "1e5" does not count, because it may be part of a hash.
[[nodiscard]] bool has_exponent(std::string_view text) noexcept;

/// Returns the integer that a number in scientific notation stands for, if it has at most 15 digits and none were lost
/// in writing it. This holds for R's "1e+05", NumPy's "1.700000000000000000e+01" and Java's "1.2345678E7". Spreadsheets
/// and printf, in contrast, round to six digits or fewer.
[[nodiscard]] std::optional<std::uint64_t> exact_integer(std::string_view text) noexcept;

/// Returns the normalized form in which ids are compared. Applies Unicode composition (NFC), replaces line breaks and
/// special spaces with plain spaces, removes invisible characters, and trims spaces. The result points into `text` or
/// `scratch`. Printable ASCII is only trimmed.
[[nodiscard]] std::string_view normalize_id(std::string_view text, std::string& scratch);

[[nodiscard]] bool has_control_character(std::string_view text) noexcept;

/// Returns the length of the first character in bytes, or 0 if it is not valid UTF-8 or a terminal would not show it.
[[nodiscard]] std::size_t visible_length(std::string_view text) noexcept;

/// Returns whether `text` is a rounded number such as "9.78014E+12", which is how a spreadsheet mangles a long id.
[[nodiscard]] bool is_rounded_number(std::string_view text) noexcept;

/// Returns the plain integer spelling of an id such as "15.0" or "1e+05", or an empty string if neither `whole_number`
/// nor `exact_integer` accepts it.
[[nodiscard]] std::string integer_text(std::string_view id);

/// Returns the number that an id such as "17", "017" or "17.0" stands for, or nullopt if it is not an unsigned 64-bit
/// integer.
[[nodiscard]] std::optional<std::uint64_t> number_of_id(std::string_view text);

/// Returns true only if neither `normalize_id` nor `integer_text` would respell `id`. This is a quick test that nearly
/// all ids pass.
[[nodiscard]] bool is_normalized_id(std::string_view id) noexcept;

using FindLabel = std::function<std::optional<RowIndex>(std::string_view)>;
/// Looks up an id with `find_label`, first as it is written and then in its other spellings.
[[nodiscard]] std::optional<RowIndex> find_spelling(std::string_view written, const FindLabel& find_label);

/// Renames label k of `column` to `names[k]`, sorts the labels and renumbers the values. Equal names are merged into
/// one label.
void rename_labels(IdColumn& column, std::vector<std::string> names);

/// Merges different spellings of whole numbers in a column of string ids. "15.0" becomes "15" if the column also
/// contains "15", or if all its ids are whole numbers. Spellings such as "1e+05" are treated likewise.
void fold_whole_numbers(IdColumn& column);

}  // namespace concerto::data
