// See item_table.hpp.
#include "recommend/table/item_table.hpp"

#include <algorithm>
#include <charconv>
#include <numeric>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "data/features/cells.hpp"
#include "data/features/column_survey.hpp"
#include "data/features/long_rows.hpp"
#include "data/features/words.hpp"
#include "model/feature_map.hpp"
#include "setup/data/training_features.hpp"
#include "setup/json_text.hpp"
#include "setup/paths.hpp"

namespace concerto {
namespace {

/// Returns how likely a column holds the titles, or 0.
int title_likelihood(const FeatureColumn& column) {
  const std::string name = caseless_token(column.name);
  if (column.cells.empty()) return 0;
  if (name == "title" || name == "name") return name == "title" ? 4 : 3;
  if (2 * std::size_t{column.texts.size()} <= column.cells.size()) return 0;
  if (name.find("title") != std::string::npos || name.ends_with("name")) return 2;
  const auto is_phrase = [&](std::uint32_t cell) {
    const std::string_view text = column.texts[cell];
    return !is_packed_vector(text) && !text.starts_with('[') && text.find(' ') != std::string_view::npos &&
           !number_in_cell(text);
  };
  return 3 * std::ranges::count_if(column.cells, is_phrase) > std::ssize(column.cells) ? 1 : 0;
}

ItemTable::Values values_of_column(const FeatureColumn& column, RowIndex rows) {
  ItemTable::Values values;
  const char separator = list_separator(column, rows);
  CellSplitter splitter;
  std::string scratch;
  std::vector<std::vector<RowIndex>> of_text(column.texts.size());
  for (std::uint32_t text = 0; text < of_text.size(); ++text) {
    for (const std::string_view element : splitter.split(column.texts[text], separator)) {
      const std::string token = caseless_token(element);
      if (!token.empty() && of_text[text].emplace_back(values.tokens.add(token)) == values.texts.size())
        values.texts.emplace_back(feature_token(element, scratch));
    }
  }
  std::vector<std::pair<RowIndex, RowIndex>> pairs;
  for (std::size_t k = 0; k < column.cells.size(); ++k) {
    for (const RowIndex value : of_text[column.cells[k]]) pairs.emplace_back(column.rows[k], value);
  }
  std::ranges::sort(pairs);
  pairs.erase(std::ranges::unique(pairs).begin(), pairs.end());
  CompressedMatrix& matrix =
      values.by_row = {rows, values.tokens.size(), std::vector<EntryIndex>(rows + std::size_t{1}), {}, {}};
  for (const auto& [row, value] : pairs) {
    ++matrix.offsets[row + std::size_t{1}];
    matrix.columns.push_back(value);
  }
  std::partial_sum(matrix.offsets.begin(), matrix.offsets.end(), matrix.offsets.begin());
  return values;
}

}  // namespace

ItemFilter parse_filter(std::span<const std::string> texts) {
  ItemFilter filter;
  for (const std::string& text : texts) {
    const std::size_t equals = text.find('=');
    if (equals == 0 || equals == std::string::npos)
      throw Error(ErrorCode::kBadInput, "must be COLUMN=VALUE, such as genre=Horror, not " + quoted_name(text),
                  "where");
    const std::string column = caseless_token(text.substr(0, equals));
    auto condition = std::ranges::find(filter, column, &ItemCondition::column);
    if (condition == filter.end()) condition = filter.insert(condition, {column, {}});
    condition->values.push_back(text.substr(equals + 1));
  }
  return filter;
}

std::vector<ItemCap> parse_caps(std::span<const std::string> texts) {
  std::vector<ItemCap> caps;
  for (const std::string_view text : texts) {
    const std::size_t equals = text.rfind('=');
    const std::string_view digits = equals == std::string_view::npos ? "" : text.substr(equals + 1);
    ItemCap& cap = caps.emplace_back(ItemCap{std::string(text.substr(0, equals))});
    if (std::from_chars(digits.begin(), digits.end(), cap.most).ptr != digits.end() || cap.most == 0)
      throw Error(ErrorCode::kBadInput,
                  "must be a column and a positive integer, such as brand=2, not " + quoted_name(text), "cap");
  }
  return caps;
}

ItemTable::ItemTable(const std::string& path, const Model& model, const std::string& encoding, const Log& log) {
  require_data(path, "catalog");
  FeatureFileOptions options{Side::kItems, &model.item_ids};
  if (const auto& map = model.features_of(Side::kItems).map) options.id_names.push_back(map->encoding.id_column);
  options.id_names.push_back(json_text(model.config_json, "/data/columns/item").value_or(""));
  options.encoding = encoding.empty() ? json_text(model.config_json, "/data/encoding").value_or("") : encoding;
  options.require_memory = feature_memory_check(path, 0);
  options.takes_roles = false;
  table_ = read_feature_table(path, options);
  for (const std::string& warning : table_.warnings) log.warn(fmt::format("{}: {}", path, warning));
  if (table_.matrix)
    throw Error(ErrorCode::kBadInput, "a catalog must be a table, such as a CSV file, and not a matrix", path);
  if (table_.lines_without_id > 0)
    log.warn(fmt::format("{}: skipped {} lines without an id", path, table_.lines_without_id));
  for (FeatureColumn& column : table_.columns) column.spell_out();
  if (has_long_rows(table_) && !has_weighted_features(table_)) pivot_long_rows(table_);
  values_.resize(table_.columns.size());

  const auto titles = std::ranges::max_element(table_.columns, {}, title_likelihood);
  if (titles != table_.columns.end() && title_likelihood(*titles) > 0) {
    titles_.resize(table_.ids.size());
    for (std::size_t k = titles->cells.size(); k-- > 0;) titles_[titles->rows[k]] = titles->texts[titles->cells[k]];
  }
  log.info(fmt::format("{}: {} items, with ids in the column {} and {}", path, table_.ids.size(),
                       quoted_name(table_.id_column),
                       titles_.empty() ? "no titles" : "titles in " + quoted_name(titles->name)));
}

std::vector<RowIndex> ItemTable::rows_of(const IdMap& items) const {
  std::vector<RowIndex> rows(items.size(), kNoRow);
  for (RowIndex row = 0; row < table_.ids.size(); ++row) {
    if (const std::optional<RowIndex> item = items.find(table_.ids[row])) rows[*item] = row;
  }
  if (std::ranges::count(rows, kNoRow) < std::ssize(rows)) return rows;
  throw Error(ErrorCode::kBadInput,
              "the model knows none of the items in this catalog; write the ids as in the training data",
              table_.source);
}

std::vector<std::string> ItemTable::category_columns() const {
  std::vector<std::string> names;
  for (const FeatureColumn& column : table_.columns) {
    if (!column.cells.empty() && 2 * std::size_t{column.texts.size()} <= column.cells.size())
      names.push_back(column.name);
  }
  return names;
}

std::size_t ItemTable::position_of(const std::string& column) const {
  const std::string wanted = caseless_token(column);
  std::vector<std::string> names;
  for (const FeatureColumn& one : table_.columns) {
    if (caseless_token(one.name) == wanted) return names.size();
    names.push_back(table_.has_header || one.cells.empty()
                        ? one.name
                        : fmt::format("{} (such as {})", one.name, quoted_name(one.texts[0])));
  }
  throw Error(ErrorCode::kBadInput, fmt::format("the catalog has no column {}; its columns are {:.500}",
                                                quoted_name(column), fmt::to_string(fmt::join(names, ", "))));
}

const ItemTable::Values& ItemTable::values(const std::string& column) const {
  const std::size_t position = position_of(column);
  std::call_once(values_[position].first,
                 [&] { values_[position].second = values_of_column(table_.columns[position], table_.ids.size()); });
  return values_[position].second;
}

std::vector<bool> ItemTable::passing(const ItemFilter& filter) const {
  std::vector<bool> passes(table_.ids.size(), true);
  for (const ItemCondition& condition : filter) {
    Vocabulary wanted;
    for (const std::string& value : condition.values) wanted.add(caseless_token(value));
    const auto wanted_among = [&wanted](const Vocabulary& texts) {
      std::vector<bool> is_wanted(texts.size());
      for (std::uint32_t k = 0; k < texts.size(); ++k) is_wanted[k] = wanted.find(caseless_token(texts[k])).has_value();
      return is_wanted;
    };
    // A whole cell matches too, so a value with a comma is found even if the column was taken for lists.
    const FeatureColumn& column = table_.columns[position_of(condition.column)];
    const std::vector<bool> is_wanted_cell = wanted_among(column.texts);
    std::vector<bool> has_cell(passes.size());
    for (std::size_t k = 0; k < column.cells.size(); ++k) {
      if (is_wanted_cell[column.cells[k]]) has_cell[column.rows[k]] = true;
    }
    const std::vector<bool> is_wanted = wanted_among(values(condition.column).tokens);
    const CompressedRows by_row = values(condition.column).by_row.view();
    for (RowIndex row = 0; row < by_row.rows; ++row) {
      if (!has_cell[row] &&
          std::ranges::none_of(by_row.row_columns(row), [&](RowIndex value) { return is_wanted[value]; }))
        passes[row] = false;
    }
  }
  return passes;
}

}  // namespace concerto
