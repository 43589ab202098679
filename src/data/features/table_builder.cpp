// Collects the cells of a feature file, and assigns them to ids (see table_builder.hpp).
#include "data/features/table_builder.hpp"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <numeric>
#include <utility>
#include <vector>

#include "concerto/base/error.hpp"

#include "data/features/cells.hpp"
#include "data/features/feature_table.hpp"
#include "data/features/id_column.hpp"
#include "data/features/long_rows.hpp"
#include "table/bytes/nested_values.hpp"
#include "table/text/ids.hpp"
#include "table/text/missing.hpp"
#include "table/text/text_fields.hpp"

namespace concerto {
namespace {

/// Links each product variant to its parent line, by adding the variant's line number to `variants[parent]`. A variant
/// is a line with a cell in `references`. Its parent is the first line whose cell in `keys` equals that cell without
/// `prefix`.
void link_variants(const FeatureColumn& references, const FeatureColumn& keys, std::string_view prefix,
                   std::vector<std::vector<RowIndex>>& variants) {
  std::vector<RowIndex> first(keys.texts.size(), kNoRow);
  for (std::size_t k = 0; k < keys.cells.size(); ++k)
    first[keys.cells[k]] = std::min(first[keys.cells[k]], keys.rows[k]);
  for (std::size_t k = 0; k < references.cells.size(); ++k) {
    const std::string_view text = references.texts[references.cells[k]];
    const auto key = text.starts_with(prefix) ? keys.texts.find(text.substr(prefix.size())) : std::nullopt;
    if (key && first[*key] != references.rows[k]) variants[first[*key]].push_back(references.rows[k]);
  }
}

/// Online shops export the fields of a product once, and leave them empty for its variants. Fills the empty cells of
/// each variant from its parent line, except in the id column and in columns named "Variant ...". The parent is the
/// first line with the same "Handle" (Shopify), or the line that the "Parent" column names (WooCommerce). The `rows` of
/// each column must hold ascending line numbers less than `lines`.
void inherit_product_fields(std::vector<FeatureColumn>& columns, std::size_t id_column, RowIndex lines) {
  const auto named = [&columns](std::string_view names) {
    const auto has_name = [names](const FeatureColumn& one) {
      return is_in_word_list(data::name_key(one.name), names);
    };
    const auto found = std::ranges::find_if(columns, has_name);
    if (found != columns.end()) found->convert_to_text();
    return found == columns.end() ? nullptr : &*found;
  };
  const FeatureColumn* const handle = named("handle urlhandle itemgroupid");
  const FeatureColumn* const link = handle != nullptr ? handle : named("parent parentsku");
  if (link == nullptr || link == &columns[id_column]) return;
  std::vector<std::vector<RowIndex>> variants(lines);
  if (const FeatureColumn* keys = handle != nullptr ? handle : named("sku")) link_variants(*link, *keys, "", variants);
  if (const FeatureColumn* keys = named("id")) link_variants(*link, *keys, "id:", variants);
  for (FeatureColumn& column : columns) {
    if (&column == &columns[id_column] || data::name_key(column.name).starts_with("variant")) continue;
    const std::vector<RowIndex> filled = column.rows;
    for (std::size_t k = 0; k < filled.size(); ++k) {
      for (const RowIndex variant : variants[filled[k]]) {
        if (std::ranges::binary_search(filled, variant)) continue;
        column.rows.push_back(variant);
        column.cells.push_back(column.cells[k]);
      }
    }
  }
}

/// Returns whether `cells` look like embeddings, which are long lists of floating-point numbers of equal length. Other
/// lists of numbers may be tags, so they are stored as text with all their digits.
bool holds_vectors(const data::Cells& cells, std::size_t rows) {
  constexpr std::size_t kShortestVector = 8;
  constexpr double kFirstInexactFloat = 0x1p24;
  if (!cells.is_list() || !cells.elements().is_real()) return false;
  std::size_t length = 0;
  for (std::size_t row = 0; row < rows; ++row) {
    if (cells.is_null(row) || cells.length(row) == 0) continue;
    if (length != 0 && cells.length(row) != length) return false;
    length = cells.length(row);
  }
  const data::Cells& elements = cells.elements();
  for (std::size_t k = cells.offset(0); elements.type() == data::Cells::Type::kDouble && k < cells.offset(rows); ++k) {
    if (!elements.is_null(k) && std::fabs(elements.real(k)) > kFirstInexactFloat) return false;
  }
  return length >= kShortestVector;
}

/// Returns a numeric cell as a double. Returns NaN for a null, and infinity for an integer that is too large for a
/// double to hold exactly.
double cell_as_double(const data::Cells& cells, std::size_t row) {
  if (cells.is_null(row)) return std::nan("");
  if (cells.is_real()) return cells.real(row);
  const auto number = static_cast<double>(cells.at<std::int64_t>(row));
  return std::fabs(number) < data::Cells::kFirstInexact ? number : HUGE_VAL;
}

}  // namespace

void FeatureTableBuilder::throw_bad_input(const std::string& problem) const {
  throw Error(ErrorCode::kBadInput, problem, table_.source);
}

std::size_t FeatureTableBuilder::add_column(const std::string& name) {
  if (table_.columns.size() == kMaxFeatureColumns) {
    throw_bad_input("the file has more than 100,000 columns or keys, such as " + data::quote(name) +
                    "; write them as a list, or as long rows of id, feature and value");
  }
  const bool is_index = name.empty() || name == "Unnamed: 0" || name.starts_with("__index_level_");
  table_.columns.push_back({is_index ? std::string(kFrameIndex) : name});
  return positions_[name] = table_.columns.size() - 1;
}

std::size_t FeatureTableBuilder::find_or_add_column(const std::string& name) {
  const auto found = positions_.find(name);
  return found == positions_.end() ? add_column(name) : found->second;
}

void FeatureTableBuilder::begin_line(std::uint64_t number) {
  if (number >= 4'000'000'000)
    throw_bad_input("the file has more than four billion lines; pass a sparse matrix instead");
  line_ = static_cast<RowIndex>(number);
  ++table_.lines_without_id;
}

void FeatureTableBuilder::store(std::size_t column, std::string_view text, bool is_typed) {
  if (text.empty() || (is_missing_feature(text) && !options_.known->find(text))) return;
  FeatureColumn& target = table_.columns[column];
  target.is_typed = is_typed && (target.is_typed || target.cells.empty());
  target.convert_to_text();
  target.add(line_, text);
  count_cells(1, text.size());
}

// Stores a batch of numeric cells for the next `rows` lines without converting them to text. Returns false, and stores
// nothing, if they must be added as text instead.
bool FeatureTableBuilder::store_raw_numbers(std::size_t column, const data::Cells& cells, std::size_t rows) {
  FeatureColumn& target = table_.columns[column];
  const bool has_floats = cells.type() == data::Cells::Type::kFloat;
  if (!cells.is_real() && cells.type() != data::Cells::Type::kInteger) return false;
  if (target.texts.size() > 0 || (!target.cells.empty() && target.has_floats != has_floats)) return false;
  std::vector<double> measures(rows);
  std::vector<RowIndex> lines(rows);
  std::size_t filled = 0;
  for (std::size_t row = 0; row < rows; ++row) {
    const double measure = measures[filled] = cell_as_double(cells, row);
    if (std::fabs(measure) > std::numeric_limits<float>::max()) return false;
    lines[filled] = static_cast<RowIndex>(table_.lines_without_id + row);
    filled += std::isnan(measure) ? 0 : 1;
  }
  target.is_typed = true;
  target.has_floats = has_floats;
  target.cells.resize(target.cells.size() + filled);
  std::iota(target.cells.end() - filled, target.cells.end(), static_cast<std::uint32_t>(target.raw_numbers.size()));
  target.rows.insert(target.rows.end(), lines.data(), lines.data() + filled);
  target.raw_numbers.insert(target.raw_numbers.end(), measures.data(), measures.data() + filled);
  count_cells(filled, 0);
  return true;
}

void FeatureTableBuilder::add_rows(const data::Table& table) {
  keeps_spellings_ = table.frame.has_value();
  const std::optional<data::PandasIndex::Range>& range = table.index.range;
  const std::size_t range_column = range ? find_or_add_column(range->name) : 0;
  for (const std::string& name : table.index.columns) find_or_add_column(name);
  std::vector<std::size_t> places;
  places.reserve(table.columns.size());
  for (const data::TableColumn& one : table.columns) places.push_back(find_or_add_column(one.name));
  const std::unique_ptr<data::TableRows> pass = table.rows({table.all_columns()});
  std::int64_t steps = 0;
  while (const data::BatchLoader load = pass->reserve()) {
    const data::RowBatch batch = load();
    std::vector<std::size_t> others = table.all_columns();
    std::erase_if(others, [&](std::size_t k) { return store_raw_numbers(places[k], batch.columns[k], batch.rows); });
    std::vector<bool> are_vectors(places.size());
    for (const std::size_t k : others) are_vectors[k] = holds_vectors(batch.columns[k], batch.rows);
    for (std::size_t row = 0; row < batch.rows; ++row) {
      // No ids are assigned yet, so `lines_without_id` is the number of all lines so far.
      begin_line(table_.lines_without_id);
      if (range) add_cell(range_column, std::to_string(range->start + steps++ * range->step));
      for (const std::size_t k : others) {
        const data::Cells& cells = batch.columns[k];
        const bool is_typed = table.columns[k].content == data::TableColumn::Content::kNumber;
        if (are_vectors[k]) {
          add_cell(places[k], pack_vector_cell(cells, row));
        } else {
          add_cell(places[k], keeps_spellings_ && cells.is_text() ? cells.text(row) : cells.to_text(row), is_typed);
        }
      }
    }
  }
}

void FeatureTableBuilder::count_cells(std::size_t cells, std::size_t text_bytes) {
  constexpr std::uint64_t kBytesBetweenChecks = 1U << 22U;
  cells_ += cells;
  unchecked_bytes_ += text_bytes + cells * kBytesOfFeatureValue;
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
      add_cell(find_or_add_column(value.path.substr(1)), value.text, value.is_bare);
    } else {
      store(find_or_add_column(name + value.path), value.text, value.is_bare);
    }
  }
  if (!values->empty()) flattened_.insert(name);
  return true;
}

// Adds the ids to the table, and returns the table row of each line, or `kNoRow` for a line without an id.
std::vector<RowIndex> FeatureTableBuilder::assign_rows_to_ids(const FeatureColumn& ids,
                                                              const std::function<std::string(RowIndex)>& place_of) {
  table_.id_column = ids.name;
  std::vector<RowIndex> rows(line_ + 1, kNoRow);
  std::string scratch;
  for (std::size_t k = 0; k < ids.cells.size(); ++k) {
    const RowIndex line = ids.rows[k];
    const std::string_view id = feature_token(ids.texts[ids.cells[k]], scratch);
    if (id.empty() || ((is_missing_feature(id) || data::is_total(id)) && !options_.known->find(id))) continue;
    if (data::has_control_character(id) && !options_.known->find(id))
      throw Error(ErrorCode::kBadInput, data::quote(id) + " is not a valid id: it contains a control character",
                  place_of(line));
    if (rows[line] != kNoRow)
      throw Error(ErrorCode::kBadInput, data::quote(ids.name) + " has several ids; write a line for each",
                  place_of(line));
    rows[line] = table_.ids.add(id);
    if (keeps_spellings_ && id != ids.texts[ids.cells[k]])
      table_.spellings.emplace(rows[line], ids.texts[ids.cells[k]]);
    --table_.lines_without_id;
  }
  return rows;
}

FeatureTable FeatureTableBuilder::finish(bool has_header, const std::function<std::string(RowIndex)>& place_of) && {
  std::vector<FeatureColumn>& columns = table_.columns;
  std::erase_if(columns,
                [this](const FeatureColumn& one) { return one.cells.empty() && flattened_.contains(one.name); });
  if (columns.empty()) throw_bad_input("the file has no rows with an id");
  table_.has_header = has_header;
  table_.side = options_.side;
  for (FeatureColumn& one : columns) {
    if (!are_continuous_values(one.raw_numbers) || id_name_priority(one.name, options_) != std::string::npos)
      one.convert_to_text();
  }
  const std::size_t id = find_id_column(table_, options_);
  columns[id].convert_to_text();
  const std::vector<RowIndex> rows = assign_rows_to_ids(columns[id], place_of);
  if (!options_.is_first_version) inherit_product_fields(columns, id, line_ + 1);
  columns.erase(columns.begin() + static_cast<std::ptrdiff_t>(id));
  std::erase_if(columns, [](const FeatureColumn& one) { return one.name == kFrameIndex; });
  if (table_.ids.size() == 0) throw_bad_input("the file has no rows with an id");
  if (columns.empty()) throw_bad_input("the file has only one column; it needs an id and at least one feature");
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
