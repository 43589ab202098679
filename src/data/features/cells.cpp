// Parses and splits the cells of a feature file (see cells.hpp).
#include "data/features/cells.hpp"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "data/features/feature_table.hpp"
#include "table/bytes/encoding.hpp"
#include "table/text/ids.hpp"
#include "table/text/times.hpp"
#include "table/text/values.hpp"

namespace concerto {
namespace {

std::string_view without_unit(std::string_view cell) {
  for (const std::string_view sign :
       {"$", "\u20ac", "\u00a3", "\u00a5", "\u20b9", "%", "USD", "EUR", "GBP", "CHF", " ", "\u00a0"}) {
    if (cell.starts_with(sign)) cell.remove_prefix(sign.size());
    if (cell.ends_with(sign)) cell.remove_suffix(sign.size());
  }
  return cell;
}

/// Removes the thousands separators from numbers such as "1,299.00", "1.299,00" and "1 299".
std::string without_grouping(std::string_view number) {
  const std::size_t first = number.find_first_of(",.' ");
  if (first == 0 || first > (number.starts_with('-') ? 4U : 3U) || number.starts_with('0')) return std::string(number);
  std::string plain(number.substr(0, first));
  std::size_t at = first;
  for (; at + 4 <= number.size() && number[at] == number[first] && data::is_digits(number.substr(at + 1, 3)); at += 4)
    plain += number.substr(at + 1, 3);
  if (at == number.size()) return plain;
  const bool has_decimals = at > first && number[at] != number[first] && (number[at] == '.' || number[at] == ',');
  return has_decimals ? plain + '.' + std::string(number.substr(at + 1)) : std::string(number);
}

std::optional<float> finite_number(std::string_view text) {
  const data::ParsedFloat parsed = data::parse_value(text, data::DecimalMark::kEither);
  return parsed.kind == data::NumberKind::kFinite ? std::optional(parsed.value) : std::nullopt;
}

}  // namespace

std::optional<float> parse_cell_number(std::string_view cell) {
  constexpr std::size_t kLongest = 40;
  if (const std::optional<float> number = finite_number(cell); number || cell.size() > kLongest) return number;
  if (const std::optional<std::int64_t> date =
          cell.size() > 4 && data::is_digits(cell.substr(0, 4)) ? data::parse_date(cell) : std::nullopt)
    return static_cast<float>(static_cast<double>(*date) / (86'400.0 * data::kTicksPerSecond));
  if (const std::optional<float> number = finite_number(without_unit(cell))) return number;
  if (const std::optional<float> number = finite_number(without_grouping(without_unit(cell)))) return number;
  // A single letter is not read as a boolean, because "F" may mean female.
  const std::optional<bool> flag = cell.size() > 1 ? data::parse_boolean(cell) : std::nullopt;
  return flag ? std::optional(*flag ? 1.0F : 0.0F) : std::nullopt;
}

std::string pack_vector_cell(const data::Cells& lists, std::size_t row) {
  if (lists.is_null(row) || lists.length(row) == 0) return {};
  const data::Cells elements = lists.elements().slice_from(lists.offset(row));
  std::string cell(1 + lists.length(row) * sizeof(float), '\xff');
  for (std::size_t k = 0; k < lists.length(row); ++k) {
    const float value = elements.is_null(k) ? std::nanf("") : static_cast<float>(elements.real(k));
    std::memcpy(&cell[1 + k * sizeof(float)], &value, sizeof(float));
  }
  return cell;
}

std::vector<float> unpack_vector_cell(std::string_view cell) {
  std::vector<float> values((cell.size() - 1) / sizeof(float));
  std::memcpy(values.data(), &cell[1], values.size() * sizeof(float));
  return values;
}

std::string_view category_token(std::string_view cell, std::string& scratch) {
  const std::string_view token = feature_token(cell, scratch);
  if (is_missing_feature(token)) return {};
  return scratch = data::in_lower_case(token);
}

std::string quoted_name(std::string_view name) {
  constexpr std::size_t kLongest = 80;
  return name.size() > kLongest || data::has_control_character(name) || !data::is_utf8(name)
             ? data::quote(name)
             : '"' + std::string(name) + '"';
}

const data::Fields& CellSplitter::split(std::string_view cell, char separator) {
  if (is_packed_vector(cell)) cell = unpacked_ = fmt::format("[{}]", fmt::join(unpack_vector_cell(cell), ","));
  had_brackets_ = (cell.starts_with('[') || cell.starts_with('{')) && lists_.split(cell) == data::ListKind::kFlat;
  if (had_brackets_) return lists_.elements();
  elements_.clear();
  for (std::size_t begin = 0; begin < cell.size();) {
    const std::size_t mark =
        separator == kPathSeparators ? cell.find_first_of(">,", begin) : cell.find(separator, begin);
    const std::size_t end = separator == '\0' ? cell.size() : std::min(mark, cell.size());
    if (end > begin) elements_.push_back(cell.substr(begin, end - begin));
    begin = end + 1;
  }
  return elements_;
}

}  // namespace concerto
