// See table_builder.hpp.
#include "data/features/table_builder.hpp"

#include <utility>

#include "concerto/base/error.hpp"

#include "data/bytes/nested_values.hpp"
#include "data/features/id_column.hpp"
#include "data/features/long_rows.hpp"
#include "data/features/product_variants.hpp"
#include "data/text/ids.hpp"
#include "data/text/missing.hpp"
#include "data/text/text_fields.hpp"

namespace concerto {

void FeatureTableBuilder::refuse(const std::string& problem) const {
  throw Error(ErrorCode::kBadInput, problem, table_.source);
}

std::size_t FeatureTableBuilder::add_column(const std::string& name) {
  if (table_.columns.size() == kMostFeatureColumns) {
    refuse("the file has more than 100,000 columns or keys, such as " + data::quote(name) +
           "; write them as a list, or as long rows of id, feature and value");
  }
  const bool is_index = name.empty() || name == "Unnamed: 0" || name.starts_with("__index_level_");
  table_.columns.push_back({is_index ? std::string(kFrameIndex) : name});
  return positions_[name] = table_.columns.size() - 1;
}

std::size_t FeatureTableBuilder::column(const std::string& name) {
  const auto found = positions_.find(name);
  return found == positions_.end() ? add_column(name) : found->second;
}

void FeatureTableBuilder::begin_line(std::uint64_t number) {
  if (number >= 4'000'000'000) refuse("the file has more than four billion lines; pass a sparse matrix instead");
  line_ = static_cast<RowIndex>(number);
  ++table_.lines_without_id;
}

void FeatureTableBuilder::store(std::size_t column, std::string_view text, bool is_typed) {
  if (text.empty() || (is_missing_feature(text) && !options_.known->find(text))) return;
  FeatureColumn& target = table_.columns[column];
  target.is_typed = is_typed && (target.is_typed || target.cells.empty());
  target.add(line_, text);
  constexpr std::uint64_t kBytesBetweenChecks = 1U << 22U;
  ++cells_;
  unchecked_bytes_ += text.size() + kBytesOfFeatureValue;
  if (unchecked_bytes_ > kBytesBetweenChecks)
    options_.require_memory(std::exchange(unchecked_bytes_, 0) + cells_ * kBytesOfFeatureValue / 2);
}

void FeatureTableBuilder::add_cell(std::size_t column, std::string_view text, bool is_typed) {
  const bool may_be_nested = text.starts_with('{') || text.starts_with("[[") || text.starts_with("[{") || text == "[]";
  if (may_be_nested && !options_.is_first_version) {
    const std::string name = table_.columns[column].name;
    if (add_nested(name, text)) return;
  }
  store(column, text, is_typed);
}

bool FeatureTableBuilder::add_nested(const std::string& name, std::string_view text) {
  const auto values = data::flatten_nested(text);
  if (!values) return false;
  for (const data::NestedValue& value : *values) {
    if (name.empty()) {
      add_cell(column(value.path.substr(1)), value.text, value.is_bare);
    } else {
      store(column(name + value.path), value.text, value.is_bare);
    }
  }
  if (!values->empty()) flattened_.insert(name);
  return true;
}

// Returns the row of each line, or kNoRow.
std::vector<RowIndex> FeatureTableBuilder::take_ids(const FeatureColumn& ids,
                                                    const std::function<std::string(RowIndex)>& place_of) {
  table_.id_column = ids.name;
  std::vector<RowIndex> rows(line_ + 1, kNoRow);
  std::string scratch;
  for (std::size_t k = 0; k < ids.cells.size(); ++k) {
    const RowIndex line = ids.rows[k];
    const std::string_view id = feature_token(ids.texts[ids.cells[k]], scratch);
    if (id.empty() || ((is_missing_feature(id) || data::is_total(id)) && !options_.known->find(id))) continue;
    if (data::has_control_character(id))
      throw Error(ErrorCode::kBadInput, data::quote(id) + " is not a valid id: it contains a control character",
                  place_of(line));
    if (rows[line] != kNoRow)
      throw Error(ErrorCode::kBadInput, data::quote(ids.name) + " has several ids; write a line for each",
                  place_of(line));
    rows[line] = table_.ids.add(id);
    --table_.lines_without_id;
  }
  return rows;
}

FeatureTable FeatureTableBuilder::finish(bool has_header, const std::function<std::string(RowIndex)>& place_of) && {
  std::vector<FeatureColumn>& columns = table_.columns;
  std::erase_if(columns,
                [this](const FeatureColumn& one) { return one.cells.empty() && flattened_.contains(one.name); });
  if (columns.empty()) refuse("the file has no rows with an id");
  table_.has_header = has_header;
  table_.side = options_.side;
  const std::size_t id = find_id_column(table_, options_);
  const std::vector<RowIndex> rows = take_ids(columns[id], place_of);
  if (!options_.is_first_version) inherit_product_fields(columns, id, line_ + 1);
  columns.erase(columns.begin() + static_cast<std::ptrdiff_t>(id));
  std::erase_if(columns, [](const FeatureColumn& one) { return one.name == kFrameIndex; });
  if (table_.ids.size() == 0) refuse("the file has no rows with an id");
  if (columns.empty()) refuse("the file has only one column; it needs an id and at least one feature");
  align_long_rows(columns, line_ + 1);
  for (FeatureColumn& one : columns) {
    std::size_t kept = 0;
    for (std::size_t k = 0; k < one.cells.size(); ++k) {
      if (rows[one.rows[k]] == kNoRow) continue;
      one.cells[kept] = one.cells[k];
      one.rows[kept++] = rows[one.rows[k]];
    }
    one.cells.resize(kept);
    one.rows.resize(kept);
  }
  return std::move(table_);
}

}  // namespace concerto
