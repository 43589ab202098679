// Ids as text files write them: which spellings are one id.
#pragma once

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/data/reader.hpp"

namespace concerto::data {

/// Looks at eight characters at a time.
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

/// The whole number in "15", "15.0" or "-3.00", without its decimals: programs that hold numbers as decimals write ids
/// so. Empty where the text is no such number.
[[nodiscard]] std::string_view whole_number(std::string_view text) noexcept;

/// True for a number in scientific notation, such as "1e+05", "9.78014E+12" or "1.5E7". "1e5" may be part of a hash.
[[nodiscard]] bool has_exponent(std::string_view text) noexcept;

/// The integer that a number in scientific notation stands for, if no digits were lost in writing it: R's "1e+05",
/// NumPy's "1.700000000000000000e+01" and Java's "1.2345678E7". Spreadsheets and printf round to six digits or fewer.
[[nodiscard]] std::optional<std::uint64_t> exact_integer(std::string_view text) noexcept;

/// What an id is told from others by: Unicode's composed form (NFC), plain spaces for no-break and other odd ones and
/// for line breaks, none at its ends, and nothing that cannot be seen. ASCII comes back as it is, without spaces at its
/// ends; another result is in `scratch`.
[[nodiscard]] std::string_view tidy_id(std::string_view text, std::string& scratch);

[[nodiscard]] bool has_control_character(std::string_view text) noexcept;

/// Returns the length of the first character in bytes, or 0 if it is not valid UTF-8 or a terminal would not show it.
[[nodiscard]] std::size_t visible_length(std::string_view text) noexcept;

/// True for a text such as "9.78014E+12", which is what a spreadsheet leaves of a long number.
[[nodiscard]] bool is_cut_number(std::string_view text) noexcept;

/// Returns an id as the integer that it stands for, or an empty string.
[[nodiscard]] std::string integer_text(std::string_view id);

/// Returns the number that an id such as "17", "017" or "17.0" stands for, if it fits.
[[nodiscard]] std::optional<std::uint64_t> number_of_id(std::string_view text);

/// A quick test that holds for nearly all ids: neither `tidy_id` nor `integer_text` would change this one.
[[nodiscard]] bool is_own_key(std::string_view id) noexcept;

using FindLabel = std::function<std::optional<RowIndex>(std::string_view)>;
/// Looks up an id among labels: first as it is written, and then in its other spellings.
[[nodiscard]] std::optional<RowIndex> find_spelling(std::string_view written, const FindLabel& find_label);

/// Gives the label with the value k the text `names[k]`, and sorts the labels. Equal names become one label.
void rename_labels(IdColumn& column, std::vector<std::string> names);

/// Makes "15.0" and "15" one id, "15", in a column of text; and "15.0" is "15" if all of its ids are whole numbers. The
/// same applies to "1e+05" and "100000".
void fold_whole_numbers(IdColumn& column);

}  // namespace concerto::data
