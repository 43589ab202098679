// Reads the table of --catalog (see item_table.hpp).
#include "recommend/items/item_table.hpp"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "config/paths.hpp"
#include "data/features/cells.hpp"
#include "data/features/long_rows.hpp"
#include "data/features/words.hpp"
#include "load/training_features.hpp"
#include "model/feature_map.hpp"
#include "table/bytes/encoding.hpp"

namespace concerto {
namespace {

/// Returns a score for how likely the column is to hold the titles, or 0 if it does not.
int title_likelihood(const FeatureColumn& column) {
  const std::string name = caseless_token(column.name);
  if (column.cells.empty()) return 0;
  if (name == "title" || name == "name") return name == "title" ? 4 : 3;
  if (2 * std::size_t{column.texts.size()} <= column.cells.size()) return 0;
  if (name.contains("title") || name.ends_with("name")) return 2;
  const auto is_phrase = [&](std::uint32_t cell) {
    const std::string_view text = column.texts[cell];
    return !is_packed_vector(text) && !text.starts_with('[') && text.contains(' ') && !parse_cell_number(text);
  };
  return 3 * std::ranges::count_if(column.cells, is_phrase) > std::ssize(column.cells) ? 1 : 0;
}

}  // namespace

ItemTable::ItemTable(const std::string& path, const Model& model, const std::string& encoding, const Log& log) {
  require_data(path, "catalog");
  FeatureFileOptions options{Side::kItems, &model.item_ids};
  if (const auto& map = model.features_of(Side::kItems).map) options.id_names.push_back(map->encoding.id_column);
  options.id_names.push_back(model.config->data.columns.item);
  options.encoding = catalog_encoding(model.config->data, encoding);
  options.require_memory = feature_memory_check(path, 0);
  options.takes_roles = false;
  table_ = read_feature_table(path, options);
  if (table_.matrix)
    throw Error(ErrorCode::kBadInput, "a catalog must be a table, such as a CSV file, and not a matrix", path);
  log_warnings(table_, log);
  for (FeatureColumn& column : table_.columns) column.convert_to_text();
  if (has_long_rows(table_) && !has_weighted_features(table_)) pivot_long_rows(table_);
  values_.resize(table_.columns.size());

  const auto titles = std::ranges::max_element(table_.columns, {}, title_likelihood);
  if (titles != table_.columns.end() && title_likelihood(*titles) > 0) {
    titles->require_utf8();
    titles_.resize(table_.ids.size());
    for (std::size_t k = titles->cells.size(); k-- > 0;) titles_[titles->rows[k]] = titles->texts[titles->cells[k]];
  }
  log.info(fmt::format("{}: {} items, with ids in the column {} and {}", path, table_.ids.size(),
                       quoted_name(table_.id_column),
                       titles_.empty() ? "no titles" : "titles in " + quoted_name(titles->name)));
}

std::vector<RowIndex> ItemTable::rows_of(const IdMap& items, std::vector<std::string>& unknown) const {
  std::vector<RowIndex> rows(items.size(), kNoRow);
  for (RowIndex row = 0; row < table_.ids.size(); ++row) {
    if (const std::optional<RowIndex> item = items.find(table_.ids[row])) {
      rows[*item] = row;
    } else {
      unknown.emplace_back(table_.ids[row]);
    }
  }
  return rows;
}

std::vector<std::string> ItemTable::category_columns() const {
  std::vector<std::string> names;
  for (const FeatureColumn& column : table_.columns) {
    if (!column.cells.empty() && !column.encoding_error && 2 * std::size_t{column.texts.size()} <= column.cells.size())
      names.push_back(column.name);
  }
  return names;
}

std::size_t ItemTable::position_of(const std::string& column) const {
  const std::string wanted = caseless_token(column);
  std::vector<std::string> names;
  for (const FeatureColumn& one : table_.columns) {
    if (caseless_token(one.name) == wanted) {
      one.require_utf8();
      return names.size();
    }
    names.push_back(table_.has_header || one.cells.empty()
                        ? one.name
                        : fmt::format("{} (such as {})", one.name, quoted_name(one.texts[0])));
  }
  for (const FeatureColumn& one : table_.columns) {
    if (!data::is_utf8(one.name)) one.require_utf8();  // It may be the wanted column.
  }
  throw Error(ErrorCode::kBadInput, fmt::format("the catalog has no column {}; its columns are {:.500}",
                                                quoted_name(column), fmt::to_string(fmt::join(names, ", "))));
}

const ColumnValues& ItemTable::values(const std::string& column) const {
  const std::size_t position = position_of(column);
  std::call_once(values_[position].first,
                 [&] { values_[position].second.emplace(table_.columns[position], table_.ids.size()); });
  return values_[position].second.value();
}

std::vector<bool> ItemTable::passing_rows(const ItemFilter& filter) const {
  std::vector<bool> passes(table_.ids.size(), true);
  for (const ItemCondition& condition : filter.conditions) values(condition.column).keep_passing(condition, passes);
  return passes;
}

}  // namespace concerto
