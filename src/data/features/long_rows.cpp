// Detects feature tables in long format, and converts them to ordinary columns (see long_rows.hpp).
#include "data/features/long_rows.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/features/cells.hpp"
#include "data/features/column_numbers.hpp"
#include "table/bytes/encoding.hpp"

namespace concerto {
namespace {

bool holds_only_numbers(const FeatureColumn& column) {
  for (std::uint32_t k = 0; k < column.texts.size(); ++k) {
    if (!is_missing_feature(column.texts[k]) && !parse_cell_number(column.texts[k])) return false;
  }
  return true;
}

bool is_feature_name_column(const FeatureColumn& column) {
  return is_in_word_list(
      data::name_key(column.name),
      "feature featurename featureid attribute attributename attributeid attributecode attr key metakey "
      "variable property propertyname field fieldname");
}

bool is_value_column(const FeatureColumn& column) {
  return is_in_word_list(data::name_key(column.name),
                         "value val featurevalue attributevalue metavalue propertyvalue fieldvalue");
}

/// Returns whether the column's name suggests feature weights. A numeric column with any other name is an ordinary
/// property, such as the price in a table of product variants.
bool is_weight_column(const FeatureColumn& column) {
  return is_in_word_list(data::name_key(column.name), "count n weight score relevance freq frequency tf tfidf");
}

}  // namespace

void align_long_rows(std::vector<FeatureColumn>& columns, RowIndex lines) {
  if (std::ranges::count_if(columns, is_feature_name_column) == 1 &&
      std::ranges::count_if(columns, is_value_column) == 1) {
    std::ranges::stable_partition(columns, is_value_column);
    std::ranges::stable_partition(columns, is_feature_name_column);
  } else if (columns.size() != 2) {
    return;
  } else if (is_value_column(columns[0]) || (is_weight_column(columns[0]) && !is_weight_column(columns[1]))) {
    std::swap(columns[0], columns[1]);
  }
  for (FeatureColumn& column : std::span(columns).first(2)) column.convert_to_text();
  if (columns[0].rows == columns[1].rows) return;
  for (FeatureColumn& column : std::span(columns).first(2)) {
    if (std::ranges::adjacent_find(column.rows) != column.rows.end()) return;  // A line has several cells.
    std::vector<std::uint32_t> cells(lines, column.texts.add(""));
    for (std::size_t k = 0; k < column.cells.size(); ++k) cells[column.rows[k]] = column.cells[k];
    column.cells = std::move(cells);
    column.rows.resize(lines);
    std::iota(column.rows.begin(), column.rows.end(), 0);
  }
}

bool may_have_long_rows(const FeatureTable& table) {
  const std::vector<FeatureColumn>& columns = table.columns;
  return columns.size() >= 2 && columns[0].raw_numbers.empty() && columns[1].raw_numbers.empty() &&
         columns[0].rows == columns[1].rows &&
         (columns.size() == 2 || (is_feature_name_column(columns[0]) && is_value_column(columns[1])));
}

bool has_long_rows(const FeatureTable& table) {
  if (!may_have_long_rows(table)) return false;
  const FeatureColumn& values = table.columns[1];
  const bool do_ids_repeat = values.cells.size() > table.ids.size() + table.ids.size() / 5;
  if (is_feature_name_column(table.columns[0]))
    return do_ids_repeat || (is_value_column(values) && table.columns.size() == 2);
  const bool may_be_weights = !table.has_header || is_weight_column(values);
  return do_ids_repeat && (is_value_column(values) || (may_be_weights && holds_only_numbers(values)));
}

bool has_weighted_features(const FeatureTable& table) {
  constexpr std::size_t kMostNumberColumns = 16;
  return table.columns[0].texts.size() >
         (holds_only_numbers(table.columns[1]) ? kMostNumberColumns : kMaxFeatureColumns);
}

void convert_to_weighted_column(FeatureTable& table, bool is_first_version) {
  FeatureColumn& features = table.columns[0];
  FeatureColumn& values = table.columns[1];
  const NumberStyle plain;
  read_column_numbers(values, &plain, is_first_version);
  features.weights.reserve(values.cells.size());
  for (std::size_t line = 0; line < values.cells.size(); ++line) {
    const std::optional<double> number = values.numbers[values.cells[line]];
    if (!number && !is_missing_feature(values.texts[values.cells[line]])) {
      throw Error(
          ErrorCode::kBadInput,
          fmt::format("the value {} of id {} and feature {} is not a number; correct it",
                      data::quote(values.texts[values.cells[line]]), data::quote(table.ids[features.rows[line]]),
                      data::quote(features.texts[features.cells[line]])),
          table.source);
    }
    features.weights.push_back(static_cast<float>(number.value_or(0.0)));
  }
  table.columns.erase(table.columns.begin() + 1);
}

void pivot_long_rows(FeatureTable& table) {
  const FeatureColumn& features = table.columns[0];
  const FeatureColumn& values = table.columns[1];
  features.require_utf8();
  std::vector<FeatureColumn> columns;
  columns.reserve(features.texts.size());
  for (std::uint32_t k = 0; k < features.texts.size(); ++k) columns.push_back({std::string(features.texts[k])});
  for (std::size_t line = 0; line < values.cells.size(); ++line) {
    FeatureColumn& column = columns[features.cells[line]];
    const std::string_view value = values.texts[values.cells[line]];
    column.add(features.rows[line], value);
    if (values.encoding_error && !data::is_utf8(value)) column.encoding_error = values.encoding_error;
  }
  for (FeatureColumn& column : columns) column.is_typed = values.is_typed;
  std::erase_if(columns, [](const FeatureColumn& column) { return column.name.empty(); });
  std::move(table.columns.begin() + 2, table.columns.end(), std::back_inserter(columns));
  table.columns = std::move(columns);
  table.has_header = true;
}

}  // namespace concerto
