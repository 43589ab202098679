// Detects the syntax of lists and category paths in a column (see category_paths.hpp).
#include "recommend/items/category_paths.hpp"

#include <algorithm>

#include "data/features/cells.hpp"
#include "data/features/encoding/column_survey.hpp"
#include "data/features/encoding/words.hpp"

namespace concerto {
namespace {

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
/// as in "Food, Drink > Tea". It does if the text after it begins like some cell, or if the path before it is also a
/// whole cell.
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

std::string path_key(std::span<const std::string_view> levels) {
  std::string key;
  for (const std::string_view level : levels) key.append(key.empty() ? "" : ">").append(caseless_token(level));
  return key;
}

}  // namespace concerto
