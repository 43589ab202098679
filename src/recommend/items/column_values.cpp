// Indexes a catalog column, with its lists and category paths, and evaluates conditions on it (see column_values.hpp).
#include "recommend/items/column_values.hpp"

#include <algorithm>
#include <cmath>
#include <ranges>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/codec/decimal.hpp"
#include "base/nearest.hpp"
#include "data/features/cells.hpp"
#include "data/features/column_survey.hpp"
#include "data/features/words.hpp"

namespace concerto {
namespace {

constexpr std::string_view kDigits = "0123456789";

/// Returns the nonempty levels of a path. A value that is not a path has one level.
std::vector<std::string_view> levels_of(std::string_view path, char level_mark) {
  constexpr std::size_t kMostLevels = 16;
  const std::string_view marks = level_mark == '/' ? "/>" : level_mark == '>' ? ">" : "";
  std::vector<std::string_view> levels;
  std::string scratch;
  for (std::size_t begin = 0; begin < path.size();) {
    const std::size_t end = levels.size() + 1 < kMostLevels ? path.find_first_of(marks, begin) : path.size();
    const std::string_view level = path.substr(begin, end - begin);
    if (!category_token(level, scratch).empty()) levels.push_back(level);
    begin += level.size() + 1;
  }
  return levels;
}

/// Returns the form in which paths are compared, which has ">" between the levels and ignores case and spacing.
std::string path_key(std::span<const std::string_view> levels) {
  std::string key;
  for (const std::string_view level : levels) key.append(key.empty() ? "" : ">").append(caseless_token(level));
  return key;
}

std::vector<std::string_view> cells_with(const Vocabulary& texts, char mark) {
  std::vector<std::string_view> cells;
  for (std::uint32_t k = 0; k < texts.size(); ++k) {
    if (!is_packed_vector(texts[k]) && texts[k].find(mark, 1) != std::string_view::npos) cells.push_back(texts[k]);
  }
  return cells;
}

std::string first_level(std::string_view path, char mark) {
  const std::vector<std::string_view> levels = levels_of(path, mark);
  return levels.empty() ? "" : caseless_token(levels.front());
}

/// Returns the separator between path levels, or 0. Slashes also occur in dates and in names such as "AC/DC", so they
/// count only if they are common and the first levels repeat.
char level_mark_of(const Vocabulary& texts) {
  const std::size_t with_arrows = cells_with(texts, '>').size();
  const char otherwise = with_arrows > 0 ? '>' : '\0';
  std::vector<std::string_view> paths = cells_with(texts, '/');
  std::erase_if(paths, [](std::string_view path) { return path.front() >= '0' && path.front() <= '9'; });
  if (paths.size() <= 2 * with_arrows || 3 * paths.size() < texts.size()) return otherwise;
  Vocabulary roots;
  for (std::uint32_t k = 0; k < texts.size(); ++k) roots.add(first_level(texts[k], '/'));
  return roots.size() < texts.size() ? '/' : otherwise;
}

/// Returns whether `separator` separates several paths, as in "Home > Lights, Sale", instead of being part of a name,
/// as in "Food, Drink > Tea". It counts as separating paths if the text after it starts with the first level of some
/// cell, or if the path before it also occurs as a whole cell.
bool separates_paths(const Vocabulary& texts, char separator, char mark) {
  Vocabulary roots;
  Vocabulary paths;
  for (std::uint32_t k = 0; k < texts.size(); ++k) {
    roots.add(first_level(texts[k].substr(0, texts[k].find(separator)), mark));
    if (const auto levels = levels_of(texts[k], mark); levels.size() > 1) paths.add(path_key(levels));
  }
  CellSplitter splitter;
  return std::ranges::any_of(cells_with(texts, separator), [&](std::string_view cell) {
    const data::Fields& parts = splitter.split(cell, separator);
    return parts.size() > 1 &&
           (roots.find(first_level(parts[1], mark)) || paths.find(path_key(levels_of(parts[0], mark))));
  });
}

std::optional<double> parse_plain_number(std::string_view text) {
  const std::optional<double> number = parse_exactly<double>(text);
  return number && std::isfinite(*number) ? number : std::nullopt;
}

std::optional<double> parse_styled_number(std::string_view text, const NumberStyle& style) {
  FeatureColumn column;
  column.add(0, text);
  return read_column_numbers(column, &style).doubt.empty() ? column.numbers.front() : std::nullopt;
}

/// Turns a number that has passed through single precision, such as 2.0999999046325684, back into 2.1.
double undo_float_rounding(double number) {
  if (number == std::floor(number) || static_cast<float>(number) != number) return number;
  return parse_plain_number(fmt::to_string(static_cast<float>(number))).value_or(number);
}

/// Returns whether two keys differ only by a slip of the pen: in a plural "s", leading zeros, the marks between words,
/// or one letter of at least five. Values such as "XXL" and "XXXL", "2025" and "2026" or "active" and "inactive" do
/// not.
bool is_slip(std::string_view one, std::string_view other) {
  constexpr std::size_t kShortestWord = 5;
  if (one.size() < other.size()) std::swap(one, other);
  const std::size_t length = one.size();
  const auto start = static_cast<std::size_t>(std::ranges::mismatch(one, other).in1 - one.begin());
  one.remove_prefix(start);
  other.remove_prefix(start);
  if (one == "s" && other.empty()) return start > 2;
  while (!other.empty() && one.back() == other.back()) {
    one.remove_suffix(1);
    other.remove_suffix(1);
  }
  if (start == 0 && other.empty() && one.find_first_not_of('0') == std::string_view::npos) return true;
  const auto letters = std::views::filter([](char letter) { return letter != ' ' && letter != '-' && letter != '_'; });
  if (start > 0 && std::ranges::equal(one | letters, other | letters)) return true;
  if (length < kShortestWord || one.size() > 2 || one.find_first_of(kDigits) != std::string_view::npos) return false;
  return one.size() == 1 || std::ranges::equal(one, other | std::views::reverse);
}

/// Computes `ColumnValues::groups()`. For each distinct text of the column, `of_cell` holds its indices into `paths`.
CompressedMatrix groups_by_row(const FeatureColumn& column, RowIndex rows, const Vocabulary& paths,
                               const std::vector<std::vector<RowIndex>>& of_cell, bool has_levels) {
  std::vector<std::vector<RowIndex>> of_row(rows);
  for (std::size_t k = 0; k < column.cells.size(); ++k)
    std::ranges::copy(of_cell[column.cells[k]], std::back_inserter(of_row[column.rows[k]]));
  std::vector<RowIndex> rows_of_path(paths.size());
  RowIndex filled_rows = 0;
  for (std::vector<RowIndex>& own : of_row) {
    std::ranges::sort(own);
    own.erase(std::ranges::unique(own).begin(), own.end());
    for (const RowIndex path : own) ++rows_of_path[path];
    filled_rows += own.empty() ? 0 : 1;
  }
  CompressedMatrix groups{rows, paths.size(), {0}, {}, {}};
  for (const std::vector<RowIndex>& own : of_row) {
    for (const RowIndex path : own) {
      const auto is_below = [&](RowIndex other) { return paths[other].starts_with(std::string(paths[path]) + '>'); };
      const bool is_general = rows_of_path[path] == filled_rows || (has_levels && std::ranges::any_of(own, is_below));
      if (own.size() == 1 || !is_general) groups.columns.push_back(path);
    }
    groups.offsets.push_back(groups.columns.size());
  }
  return groups;
}

}  // namespace

CellSyntax::CellSyntax(const FeatureColumn& column, RowIndex rows)
    : level_mark(level_mark_of(column.texts)), separator(list_separator(column, rows)) {
  const auto is_number = [](std::string_view cell) { return parse_cell_number(cell).has_value(); };
  if (separator == '>' || (separator == ',' && std::ranges::all_of(cells_with(column.texts, ','), is_number)))
    separator = '|';
  if (level_mark == '\0' || separator != '|' || !cells_with(column.texts, '|').empty()) return;
  for (const char candidate : {',', ';'}) {
    if (separates_paths(column.texts, candidate, level_mark)) separator = candidate;
  }
}

void ColumnValues::for_each_element(const auto& visit) const {
  CellSplitter splitter;
  for (std::uint32_t cell = 0; cell < column_.texts.size(); ++cell) {
    for (const std::string_view element : splitter.split(column_.texts[cell], syntax_.separator)) visit(cell, element);
  }
}

ColumnValues::ColumnValues(const FeatureColumn& column, RowIndex rows) : column_(column), syntax_(column, rows) {
  const char mark = syntax_.level_mark;
  Vocabulary roots;
  if (mark != '\0') {
    for_each_element([&](std::uint32_t, std::string_view element) {
      if (const auto levels = levels_of(element, mark); levels.size() > 1) roots.add(path_key({levels.data(), 1}));
    });
  }
  const auto add_path = [&](std::uint32_t cell, std::span<const std::string_view> levels, bool are_names) {
    for (std::size_t k = 0; k < levels.size(); ++k) {
      const std::uint32_t level = add_value(cell, levels.subspan(k, 1));
      if (are_names) names_.add(spellings_[level]);
      if (k > 0) add_value(cell, levels.first(k + 1));
      if (k > 1 && roots.size() == 1) add_value(cell, levels.subspan(1, k));
    }
  };
  Vocabulary paths;
  std::vector<std::vector<RowIndex>> of_cell(column.texts.size());
  for_each_element([&](std::uint32_t cell, std::string_view element) {
    const std::vector<std::string_view> levels = levels_of(element, mark);
    if (!levels.empty()) of_cell[cell].push_back(paths.add(path_key(levels)));
    add_path(cell, levels, true);
  });
  // A whole cell matches too, so a value with a comma is found even if the column was mistaken for lists.
  for (std::uint32_t cell = 0; cell < column.texts.size(); ++cell) {
    if (!is_packed_vector(column.texts[cell])) add_path(cell, levels_of(column.texts[cell], mark), false);
  }
  std::ranges::sort(cells_);
  cells_.erase(std::ranges::unique(cells_).begin(), cells_.end());
  groups_ = groups_by_row(column, rows, paths, of_cell, mark != '\0');
}

std::uint32_t ColumnValues::add_value(std::uint32_t cell, std::span<const std::string_view> levels) {
  const std::uint32_t key = keys_.add(path_key(levels));
  cells_.emplace_back(key, cell);
  if (key < spellings_.size()) return key;
  std::string& spelling = spellings_.emplace_back();
  std::string scratch;
  for (const std::string_view level : levels) {
    if (!spelling.empty()) spelling += syntax_.level_mark == '/' ? "/" : " > ";
    spelling += feature_token(level, scratch);
  }
  return key;
}

const ColumnValues::Numbers& ColumnValues::numbers() const {
  std::call_once(numbers_once_, [this] {
    FeatureColumn elements{.name = column_.name, .is_typed = column_.is_typed};
    bool has_codes = false;  // "007" is not the same as "7".
    for_each_element([&](std::uint32_t cell, std::string_view element) {
      elements.add(cell, element);
      has_codes |= element.size() > 1 && element[0] == '0' && element.find_first_not_of(kDigits) == std::string::npos;
    });
    numbers_.reading = read_column_numbers(elements, nullptr);
    for (std::size_t k = 0; k < elements.cells.size(); ++k) {
      if (const std::optional<double> number = elements.numbers[elements.cells[k]])
        numbers_.cells.emplace_back(undo_float_rounding(*number), elements.rows[k]);
    }
    std::ranges::sort(numbers_.cells);
    numbers_.are_amounts = !has_codes && 2 * numbers_.cells.size() > elements.cells.size();
  });
  return numbers_;
}

/// Parses a value from a filter. Unless the column holds dates, a plain number with a decimal point is accepted
/// regardless of the column's style, because programs write numbers that way.
std::optional<double> ColumnValues::parse_filter_number(const std::string& value) const {
  const NumberStyle& style = numbers().reading.style;
  std::optional<double> number = style.has_dates ? std::nullopt : parse_plain_number(value);
  if (!number) number = parse_styled_number(value, style);
  return number ? std::optional(undo_float_rounding(*number)) : std::nullopt;
}

double ColumnValues::parse_bound(const ItemBound& bound) const {
  const auto& [style, doubt] = numbers().reading;
  const auto refusal = [this](const std::string& problem) {
    return Error(ErrorCode::kBadInput, fmt::format("the column {} {}", quoted_name(column_.name), problem), "where");
  };
  if (!doubt.empty()) throw refusal(doubt);
  if (numbers().cells.empty() && !column_.cells.empty())
    throw refusal("has no numbers or dates; compare it with = or !=");
  const std::optional<double> limit = parse_filter_number(bound.value);
  if (!limit) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("a bound of the column {} must be {}, not {}", quoted_name(column_.name),
                            style.has_dates ? "a date such as 2026-01-30" : "a number", quoted_name(bound.value)),
                "where");
  }
  // In the column's own style, "1.299" may mean 1299. That matters if a cell lies between the two readings.
  const double styled = undo_float_rounding(parse_styled_number(bound.value, style).value_or(*limit));
  const auto is_between = [&](const auto& cell) { return (cell.first - *limit) * (cell.first - styled) <= 0; };
  if (styled != *limit && std::ranges::any_of(numbers().cells, is_between))
    throw refusal(
        fmt::format("has points between thousands, so {0} is ambiguous; write {1} or {0}0", bound.value, styled));
  return *limit;
}

bool ColumnValues::find_cells(const std::string& value, const auto& visit) const {
  const auto find_in = [&visit](const auto& pairs, auto wanted) {
    const auto found = std::ranges::equal_range(pairs, wanted, {}, [](const auto& pair) { return pair.first; });
    return std::ranges::any_of(found, [&visit](const auto& pair) { return visit(pair.second); });
  };
  const std::optional<std::uint32_t> key = keys_.find(path_key(levels_of(value, syntax_.level_mark)));
  if (key && find_in(cells_, *key)) return true;
  if (value.find_first_of(kDigits) == std::string::npos || !numbers().are_amounts) return false;
  const std::optional<double> number = parse_filter_number(value);
  return number && find_in(numbers().cells, *number);
}

std::string ColumnValues::suggestion_for(const std::string& value) const {
  constexpr std::size_t kMostCompared = 10'000;  // Bounds the time that a server spends on a spelling suggestion.
  const std::string key = path_key(levels_of(value, syntax_.level_mark));
  std::vector<std::string_view> candidates;
  for (std::uint32_t k = 0; k < keys_.size() && candidates.size() < kMostCompared; ++k) {
    if (std::abs(std::ssize(keys_[k]) - std::ssize(key)) <= 1 + std::ssize(key) / 3) candidates.push_back(keys_[k]);
  }
  const std::optional<std::uint32_t> meant = keys_.find(likely_word(key, candidates));
  return meant ? fmt::format("did you mean {}?", quoted_name(spellings_[*meant])) : "write it as in the catalog";
}

void ColumnValues::check_excluded_value(const std::string& value) const {
  constexpr std::uint32_t kMostCompared = 100'000;  // Bounds the time that a server spends on a value.
  if (find_cells(value, [](std::uint32_t) { return true; })) return;
  const std::string key = path_key(levels_of(value, syntax_.level_mark));
  for (std::uint32_t k = 0; k < std::min(keys_.size(), kMostCompared) && !key.empty(); ++k) {
    if (keys_[k].empty() || !is_slip(key, keys_[k])) continue;
    throw Error(ErrorCode::kBadInput,
                fmt::format("no item of the catalog has the excluded value {} in the column {}; did you mean {}? If "
                            "not, leave it out",
                            quoted_name(value), quoted_name(column_.name), quoted_name(spellings_[k])),
                "where");
  }
}

void ColumnValues::check(const ItemCondition& condition, std::vector<std::string>& warnings) const {
  constexpr std::size_t kMostWarnings = 10;
  const auto check_value = [&](const std::string& value) {
    if (find_cells(value, [](std::uint32_t) { return true; })) return;
    const std::string problem = fmt::format("no item of the catalog has the value {} in the column {}; ",
                                            quoted_name(value), quoted_name(column_.name));
    const auto is_same = [&problem](const std::string& said) { return said.starts_with(problem); };
    if (warnings.size() < kMostWarnings && std::ranges::none_of(warnings, is_same))
      warnings.push_back(problem + suggestion_for(value));
  };
  if (condition.any_of) std::ranges::for_each(*condition.any_of, check_value);
  for (const std::string& value : condition.none_of) check_excluded_value(value);
  for (const ItemBound& bound : condition.bounds) (void)parse_bound(bound);
}

void ColumnValues::keep_passing(const ItemCondition& condition, std::vector<bool>& passes) const {
  const auto keep_rows = [&](const std::vector<bool>& is_marked, bool wanted) {
    std::vector<bool> has_mark(passes.size());
    for (std::size_t k = 0; k < column_.cells.size(); ++k) {
      if (is_marked[column_.cells[k]]) has_mark[column_.rows[k]] = true;
    }
    for (std::size_t row = 0; row < passes.size(); ++row) passes[row] = passes[row] && has_mark[row] == wanted;
  };
  const auto matching_cells = [this](const std::vector<std::string>& values) {
    std::vector<bool> is_marked(column_.texts.size());
    for (const std::string& value : values) {
      find_cells(value, [&is_marked](std::uint32_t cell) {
        is_marked[cell] = true;
        return false;
      });
    }
    return is_marked;
  };
  if (condition.any_of) keep_rows(matching_cells(*condition.any_of), true);
  if (!condition.none_of.empty()) keep_rows(matching_cells(condition.none_of), false);
  if (condition.bounds.empty()) return;
  std::span inside(numbers().cells);
  for (const ItemBound& bound : condition.bounds) {
    const double limit = parse_bound(bound);
    const auto border = std::ranges::partition_point(inside, [&](const auto& one) {
      return one.first < limit || (one.first == limit && bound.is_upper == bound.is_inclusive);
    });
    inside = bound.is_upper ? std::span(inside.begin(), border) : std::span(border, inside.end());
  }
  std::vector<bool> is_inside(column_.texts.size());
  for (const auto& [number, cell] : inside) is_inside[cell] = true;
  keep_rows(is_inside, true);
}

}  // namespace concerto
