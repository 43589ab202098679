// Parses the output format and the ids that a command line names.
#include "cli/output/lists.hpp"

#include <algorithm>
#include <sstream>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "base/nearest.hpp"
#include "table/text/text_fields.hpp"

namespace concerto {

ListFormat parse_list_format(const std::string& name) {
  if (name == "tsv") return ListFormat::kTsv;
  if (name == "csv") return ListFormat::kCsv;
  if (name == "json") return ListFormat::kJson;
  if (name == "excel") return ListFormat::kExcel;
  if (name == "parquet") return ListFormat::kParquet;
  throw Error(ErrorCode::kBadInput, "must be tsv, csv, json, excel or parquet", "--output-format " + name);
}

namespace {

/// The id that may have been meant: the one that differs least, whatever the case of letters. Empty: none is like it.
std::string similar_id(const std::string& unknown, const IdMap& map) {
  constexpr RowIndex kMostCompared = 1U << 20;  // takes about a second
  const std::string wanted = data::in_lower_case(unknown);
  std::size_t least = std::max<std::size_t>(1, wanted.size() / 3) + 1;
  std::string nearest;
  for (const RowIndex row : map.row_order().first(std::min(map.size(), kMostCompared))) {
    if (!map.is_used(row)) continue;
    std::string id = map.text(row);
    if (std::max(id.size(), wanted.size()) - std::min(id.size(), wanted.size()) >= least) continue;
    const std::size_t distance = edit_distance(wanted, data::in_lower_case(id));
    if (distance >= least) continue;
    least = distance;
    nearest = std::move(id);
    if (least == 0) break;
  }
  return nearest;
}

}  // namespace

std::vector<RowIndex> rows_of(const std::vector<std::string>& words, const IdMap& map, const std::string& option,
                              const std::string& remedy, std::vector<std::string>* others) {
  std::vector<RowIndex> rows;
  std::vector<std::string> unknown;
  std::vector<std::string> unused;
  const auto take = [&](const std::string& id) {
    const auto row = map.find(id);
    if (row && !map.is_used(*row)) {
      unused.push_back(id);
    } else if (row) {
      rows.push_back(*row);
    }
    return row.has_value();
  };
  for (const std::string& word : words) {
    if (take(word)) continue;
    std::istringstream parts(word.empty() ? "," : word);
    for (std::string id; std::getline(parts, id, ',');) {
      if (!take(id)) unknown.push_back(id.empty() ? "\"\"" : id);
    }
  }
  if (others != nullptr) {
    *others = std::move(unknown);
    others->insert(others->end(), unused.begin(), unused.end());
    return rows;
  }
  if (!unknown.empty()) {
    const std::string meant = similar_id(unknown.front(), map);
    throw Error(ErrorCode::kBadInput,
                fmt::format("the model does not know {}{}", fmt::join(unknown, ", "),
                            meant.empty() ? "" : fmt::format("; did you mean {}?", meant)),
                option);
  }
  if (!unused.empty()) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("the training set has no interactions for {}; {}", fmt::join(unused, ", "), remedy),
                option);
  }
  return rows;
}

}  // namespace concerto
