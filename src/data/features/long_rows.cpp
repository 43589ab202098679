// See long_rows.hpp.
#include "data/features/long_rows.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/features/cells.hpp"
#include "data/text/header.hpp"

namespace concerto {
namespace {

bool holds_only_numbers(const FeatureColumn& column) {
  for (std::uint32_t k = 0; k < column.texts.size(); ++k) {
    if (!is_missing_feature(column.texts[k]) && !number_in_cell(column.texts[k])) return false;
  }
  return true;
}

}  // namespace

bool has_long_rows(const FeatureTable& table) {
  if (table.columns.size() != 2 || table.columns[0].rows != table.columns[1].rows) return false;
  constexpr auto kFeatureNames =
      std::to_array<std::string_view>({"feature", "featurename", "attribute", "key", "variable", "property"});
  const std::size_t lines = table.columns[0].cells.size();
  const bool do_ids_repeat = lines > table.ids.size() + table.ids.size() / 5;
  // Under any other name, the last column is a property of its own, as in a table of variants with their prices.
  constexpr auto kWeightNames = std::to_array<std::string_view>(
      {"count", "n", "weight", "score", "relevance", "freq", "frequency", "tf", "tfidf"});
  const std::string last = data::name_key(table.columns[1].name);
  if (std::ranges::count(kFeatureNames, data::name_key(table.columns[0].name)) > 0 &&
      (do_ids_repeat || last == "value"))
    return true;
  const bool may_be_weights = !table.has_header || std::ranges::count(kWeightNames, last) > 0;
  return do_ids_repeat && (last == "value" || (may_be_weights && holds_only_numbers(table.columns[1])));
}

bool has_weighted_features(const FeatureTable& table) {
  constexpr std::uint32_t kMostNumberColumns = 16;
  constexpr std::uint32_t kMostColumns = 1000;
  return table.columns[0].texts.size() > (holds_only_numbers(table.columns[1]) ? kMostNumberColumns : kMostColumns);
}

void weigh_long_rows(FeatureTable& table) {
  FeatureColumn& features = table.columns[0];
  const FeatureColumn& values = table.columns[1];
  std::vector<std::optional<float>> numbers;
  numbers.reserve(values.texts.size());
  for (std::uint32_t k = 0; k < values.texts.size(); ++k)
    numbers.push_back(is_missing_feature(values.texts[k]) ? 0.0F : number_in_cell(values.texts[k]));
  features.weights.reserve(values.cells.size());
  for (std::size_t line = 0; line < values.cells.size(); ++line) {
    const std::optional<float> number = numbers[values.cells[line]];
    if (!number) {
      throw Error(
          ErrorCode::kBadInput,
          fmt::format("the value {} of id {} and feature {} is not a number; correct it",
                      data::quote(values.texts[values.cells[line]]), data::quote(table.ids[features.rows[line]]),
                      data::quote(features.texts[features.cells[line]])),
          table.source);
    }
    features.weights.push_back(*number);
  }
  table.columns.pop_back();
}

void pivot_long_rows(FeatureTable& table) {
  const FeatureColumn& features = table.columns[0];
  const FeatureColumn& values = table.columns[1];
  std::vector<FeatureColumn> columns;
  columns.reserve(features.texts.size());
  for (std::uint32_t k = 0; k < features.texts.size(); ++k) columns.push_back({std::string(features.texts[k])});
  for (std::size_t line = 0; line < values.cells.size(); ++line)
    columns[features.cells[line]].add(features.rows[line], values.texts[values.cells[line]]);
  table.columns = std::move(columns);
  table.has_header = true;
}

}  // namespace concerto
