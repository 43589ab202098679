// Normalizes the spellings of ids. Nearly all ids are ASCII, which is scanned eight characters at a time.
#include "table/text/ids.hpp"

#include <cstdlib>
#include <memory>
#include <numeric>
#include <utility>

#include <utf8proc.h>

#include "table/text/parse_number.hpp"

namespace concerto::data {
namespace {

/// Returns whether a character is replaced by a plain space. This includes the line breaks and tabs in quoted fields.
bool is_special_space(utf8proc_int32_t code) noexcept {
  return code == '\t' || code == '\n' || code == '\r' || code == 0xa0 || code == 0x1680 ||
         (code >= 0x2000 && code <= 0x200a) || code == 0x202f || code == 0x205f || code == 0x3000;
}

/// Returns whether a character is an invisible mark that comes with copied text, such as a zero-width space, a byte
/// order mark or a direction mark. Joiners are not included, because they affect how text looks.
bool is_invisible(utf8proc_int32_t code) noexcept {
  return code == 0x200b || code == 0x200e || code == 0x200f || (code >= 0x202a && code <= 0x202e) || code == 0x2060 ||
         code == 0xfeff;
}

/// Returns whether a character is known to need no Unicode composition if all its neighbors also pass this test. This
/// covers most of Latin, Cyrillic, kana, Han and Hangul.
bool is_composed(utf8proc_int32_t code) noexcept {
  return code < 0x300 || (code >= 0x400 && code <= 0x482) || (code >= 0x48a && code <= 0x52f) ||
         (code >= 0x3041 && code <= 0x3096) || (code >= 0x30a1 && code <= 0x30fa) ||
         (code >= 0x4e00 && code <= 0x9fff) || (code >= 0xac00 && code <= 0xd7a3);
}

std::string_view without_spaces_around(std::string_view text) noexcept {
  const std::size_t first = text.find_first_not_of(' ');
  if (first == std::string_view::npos) return {};
  return text.substr(first, text.find_last_not_of(' ') - first + 1);
}

void compose(std::string& text) {
  utf8proc_uint8_t* composed = nullptr;
  const auto* const bytes = reinterpret_cast<const utf8proc_uint8_t*>(text.data());
  // NOLINTNEXTLINE(clang-analyzer-optin.core.EnumCastOutOfRange): the options of utf8proc are flags
  const auto options = static_cast<utf8proc_option_t>(UTF8PROC_STABLE | UTF8PROC_COMPOSE);
  const auto size = utf8proc_map(bytes, static_cast<utf8proc_ssize_t>(text.size()), &composed, options);
  const std::unique_ptr<utf8proc_uint8_t, decltype(&std::free)> owner(composed, &std::free);
  if (size >= 0) text.assign(reinterpret_cast<const char*>(composed), static_cast<std::size_t>(size));
}

/// The parts of a number such as "1.25e+07".
struct Scientific {
  char first = '0';
  std::string_view decimals;
  std::size_t exponent = 0;
  bool is_from_java = false;  // Java's style, as in "1.25E7".
  bool is_upper_case = false;
};

std::optional<Scientific> parse_scientific(std::string_view text) noexcept {
  if (text.size() < 5 || (text[1] != '.' && (text[1] | 0x20) != 'e') || !is_digits(text.substr(0, 1))) {
    return std::nullopt;
  }
  const std::size_t mark = text.find_first_of("eE");
  if (mark == std::string_view::npos) return std::nullopt;
  const std::string_view decimals = mark > 1 ? text.substr(2, mark - 2) : std::string_view();
  std::string_view exponent = text.substr(mark + 1);
  const bool has_sign = exponent.starts_with('+');
  if (has_sign) exponent.remove_prefix(1);
  if ((mark > 1 && !is_digits(decimals)) || !is_digits(exponent) || exponent.size() > 2) return std::nullopt;
  const bool is_upper_case = text[mark] == 'E';
  const std::uint64_t power = digits_value(exponent).value_or(0);
  constexpr std::uint64_t kFirstOfJava = 7;
  if (has_sign ? exponent.size() < 2 : mark == 1 || !is_upper_case || power < kFirstOfJava) return std::nullopt;
  return Scientific{text[0], decimals, power, !has_sign, is_upper_case};
}

}  // namespace

bool has_exponent(std::string_view text) noexcept {
  return parse_scientific(text).has_value();
}

std::optional<std::uint64_t> exact_integer(std::string_view text) noexcept {
  constexpr std::size_t kLargestExact = 14;  // A double holds every integer of 15 digits.
  constexpr std::size_t kLargestOfR = 9;
  const std::optional<Scientific> number = parse_scientific(text);
  if (!number || number->exponent > kLargestExact) return std::nullopt;
  const std::string_view decimals = number->decimals;
  if (decimals.find_first_not_of('0', number->exponent) != std::string_view::npos) return std::nullopt;
  // R chooses this notation only if it is shorter than the integer, and never writes trailing zeros.
  const bool is_from_r = !number->is_upper_case && text.size() <= number->exponent && !decimals.ends_with('0') &&
                         (number->exponent <= kLargestOfR || decimals.empty());
  if (decimals.size() < number->exponent && !is_from_r && !number->is_from_java) return std::nullopt;
  auto value = static_cast<std::uint64_t>(number->first - '0');
  for (std::size_t digit = 0; digit < number->exponent; ++digit) {
    value = 10 * value + (digit < decimals.size() ? static_cast<std::uint64_t>(decimals[digit] - '0') : 0);
  }
  return value;
}

std::string_view whole_number(std::string_view text) noexcept {
  // A decimal zero is written with an exponent from seven places on.
  if (text.starts_with("0E-") && is_digits(text.substr(3)) && (text.size() > 4 || text[3] >= '7'))
    return text.substr(0, 1);
  std::string_view digits = text;
  if (digits.starts_with('-')) digits.remove_prefix(1);
  const std::size_t point = std::min(digits.find('.'), digits.size());
  const std::string_view decimals = digits.substr(point);
  if (!is_digits(digits.substr(0, point)) || decimals.size() == 1) return {};
  if (decimals.find_first_not_of('0', 1) != std::string_view::npos) return {};
  return text.substr(0, text.size() - decimals.size());
}

bool has_control_character(std::string_view text) noexcept {
  return !is_printable_ascii(text) && std::ranges::any_of(text, [](char character) {
    const auto code = static_cast<unsigned char>(character);
    return code < 0x20 || code == 0x7f;
  });
}

std::size_t visible_length(std::string_view text) noexcept {
  utf8proc_int32_t code = 0;
  const auto length = utf8proc_iterate(reinterpret_cast<const utf8proc_uint8_t*>(text.data()), std::ssize(text), &code);
  const bool is_visible = length > 0 && (code == ' ' || utf8proc_category(code) < UTF8PROC_CATEGORY_ZS);
  return is_visible ? static_cast<std::size_t>(length) : 0;
}

std::string_view normalize_id(std::string_view text, std::string& scratch) {
  if (is_printable_ascii(text)) return without_spaces_around(text);
  const auto* const bytes = reinterpret_cast<const utf8proc_uint8_t*>(text.data());
  const auto size = static_cast<utf8proc_ssize_t>(text.size());
  bool is_as_written = true;
  bool is_known_composed = true;
  scratch.clear();
  for (utf8proc_ssize_t at = 0; at < size;) {
    utf8proc_int32_t code = 0;
    const utf8proc_ssize_t length = utf8proc_iterate(bytes + at, size - at, &code);
    if (length <= 0) return text;  // The text is not valid UTF-8.
    if (is_special_space(code)) {
      if (code != '\n' || !scratch.ends_with(' ')) scratch += ' ';  // A Windows line end (CR LF) becomes one space.
      is_as_written = false;
    } else if (is_invisible(code)) {
      is_as_written = false;
    } else {
      scratch.append(text, static_cast<std::size_t>(at), static_cast<std::size_t>(length));
      is_known_composed = is_known_composed && is_composed(code);
    }
    at += length;
  }
  if (!is_known_composed) compose(scratch);
  return without_spaces_around(is_as_written && is_known_composed ? text : std::string_view(scratch));
}

bool is_rounded_number(std::string_view text) noexcept {
  const std::optional<Scientific> number = parse_scientific(text);
  return number && !number->is_from_java && !exact_integer(text);
}

std::string integer_text(std::string_view id) {
  if (const auto number = exact_integer(id)) return std::to_string(*number);
  return std::string(whole_number(id));
}

std::optional<std::uint64_t> number_of_id(std::string_view text) {
  std::string scratch;
  text = normalize_id(text, scratch);
  if (const auto exact = exact_integer(text)) return exact;
  const std::string_view whole = whole_number(text);
  return whole.empty() || whole.starts_with('-') ? std::nullopt : digits_value(whole);
}

bool is_normalized_id(std::string_view id) noexcept {
  if (!is_printable_ascii(id) || id.starts_with(' ') || id.ends_with(' ')) return false;
  const std::string_view whole = whole_number(id);
  return whole.empty() ? !has_exponent(id) : whole.size() == id.size();
}

std::optional<RowIndex> find_spelling(std::string_view written, const FindLabel& find_label) {
  if (const auto row = find_label(written)) return row;
  std::string scratch;
  const std::string_view id = normalize_id(written, scratch);
  if (const auto row = find_label(id)) return row;
  if (const auto exact = exact_integer(id)) return find_label(std::to_string(*exact));
  const std::string_view whole = whole_number(id);
  if (!whole.empty() && whole.size() < id.size()) return find_label(whole);
  return is_digits(id) ? find_label(std::string(id) + ".0") : std::nullopt;
}

void rename_labels(IdColumn& column, std::vector<std::string> names) {
  std::vector<std::uint32_t> order(names.size());
  std::iota(order.begin(), order.end(), 0U);
  if (!std::ranges::is_sorted(names))
    std::ranges::sort(order, {}, [&](std::uint32_t place) -> const std::string& { return names[place]; });
  std::vector<std::uint32_t> new_place(names.size());
  column.labels.clear();
  for (const std::uint32_t place : order) {
    if (column.labels.empty() || column.labels.back() != names[place]) column.labels.push_back(std::move(names[place]));
    new_place[place] = static_cast<std::uint32_t>(column.labels.size() - 1);
  }
  for (std::uint32_t& value : column.values) value = new_place[value];
}

void fold_whole_numbers(IdColumn& column) {
  const bool are_all_whole =
      std::ranges::none_of(column.labels, [](const std::string& label) { return integer_text(label).empty(); });
  std::vector<std::string> folded = column.labels;
  for (std::string& label : folded) {
    std::string whole = integer_text(label);
    if (!whole.empty() && (are_all_whole || std::ranges::binary_search(column.labels, whole))) label = std::move(whole);
  }
  rename_labels(column, std::move(folded));
}

}  // namespace concerto::data
