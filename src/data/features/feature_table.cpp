// Collects the cells of a table of features and assigns them to ids, or reads a matrix of features.
#include "data/features/feature_table.hpp"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstddef>
#include <limits>
#include <memory>
#include <numeric>
#include <set>
#include <unordered_map>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/features/cells.hpp"
#include "data/features/long_rows.hpp"
#include "io/storage/listing_cache.hpp"
#include "io/storage/pipes.hpp"
#include "io/storage/storage.hpp"
#include "table/bytes/encoding.hpp"
#include "table/bytes/file_source.hpp"
#include "table/bytes/json_lines.hpp"
#include "table/input/text_table.hpp"
#include "table/npz/numpy_files.hpp"
#include "table/text/ids.hpp"
#include "table/text/missing.hpp"
#include "table/text/parse_number.hpp"
#include "table/typed/parquet_table.hpp"

namespace concerto {
namespace data {
namespace {

/// The name that is given to an unnamed column, such as the index of a data frame. Such a column may hold the ids, but
/// is never used as a feature.
constexpr std::string_view kFrameIndex = "(index)";

// The id column. String ids rarely match by chance, but any column of small integers matches some integer ids.

struct IdCandidate {
  const FeatureColumn* column;
  std::size_t name_priority;
  bool is_unique;
  // The factor by which `matches`, the number of known ids in the column, is multiplied. It depends on the column's
  // name and position.
  double prior_weight = 1.0;
  double matches = 0.0;

  [[nodiscard]] bool is_named() const { return name_priority != std::string::npos; }
  [[nodiscard]] bool is_index() const { return column->name == kFrameIndex; }
};

ColumnRole id_column_role(const FeatureFileOptions& options) {
  return options.side == Side::kUsers ? ColumnRole::kUser : ColumnRole::kItem;
}

/// Ranks `name` as a name for the id column. A lower result means a more likely name. Returns npos if `name` is not a
/// known name of an id column.
std::size_t id_name_priority(std::string_view name, const FeatureFileOptions& options) {
  const std::string key = name_key(name);
  if (name == kFrameIndex || is_digits(name)) return std::string::npos;
  for (std::size_t k = 0; k < options.id_names.size(); ++k) {
    if (name == options.id_names[k] || (!key.empty() && key == name_key(options.id_names[k]))) return k;
  }
  const auto usual = known_names(id_column_role(options));
  const auto found = key == "id" ? usual.begin() + 2 : std::ranges::find(usual, key);
  return found == usual.end() ? std::string::npos
                              : options.id_names.size() + static_cast<std::size_t>(found - usual.begin());
}

/// The `prior_weight` of a column without repeated values whose name is not a standard one but suggests an id, as in
/// "ProductKey".
constexpr double kIdLikeNameWeight = 1.45;

double id_prior_weight(const IdCandidate& one, bool is_first, const FeatureFileOptions& options) {
  if (one.is_index()) return 0.9;
  if (one.name_priority < options.id_names.size()) return 10.0;
  // A column named just "id" gets a low weight, because it may hold only row numbers.
  if (name_key(one.column->name) == "id") return 1.5;
  // Repeated values lower the weight. For example, the "artist" column of a table of tracks is not its id column.
  if (one.is_named()) return one.is_unique ? 3.0 : 1.6;
  if (one.is_unique && name_score(one.column->name, id_column_role(options)) >= kClearNameScore)
    return kIdLikeNameWeight;
  return is_first && one.is_unique ? 1.4 : 1.0;
}

double count_known_ids(const Vocabulary& texts, const IdMap& known) {
  double count = 0.0;
  std::string scratch;
  for (std::uint32_t k = 0; k < texts.size(); ++k) {
    const auto row = is_packed_vector(texts[k]) ? std::nullopt : known.find(feature_token(texts[k], scratch));
    if (row && known.is_used(*row)) ++count;
  }
  return count;
}

/// Returns the columns that could hold the ids, the most likely first.
std::vector<IdCandidate> id_candidates(const FeatureTable& table, const FeatureFileOptions& options) {
  const bool has_labels = options.known->kind() == IdKind::kLabel;
  Vocabulary features;
  for (const std::string& name : options.column_names) features.add(name);
  const std::size_t first = table.columns.front().name == kFrameIndex ? 1 : 0;
  std::vector<IdCandidate> all;
  for (std::size_t k = 0; k < table.columns.size(); ++k) {
    const FeatureColumn& column = table.columns[k];
    IdCandidate one{&column, id_name_priority(column.name, options),
                    column.texts.size() * 10ULL >= column.cells.size() * 9};
    const bool may_be_ids = has_labels || one.is_named() || k <= first || (one.is_unique && table.has_header);
    if (column.cells.empty() || (!one.is_index() && (!may_be_ids || features.find(column.name)))) continue;
    one.prior_weight = id_prior_weight(one, k == first, options);
    one.matches = count_known_ids(column.texts, *options.known);
    all.push_back(one);
  }
  // The index of a data frame may hold only row numbers. It must not be preferred to a real id column whose ids match
  // poorly because they are new or spelled differently.
  const bool was_column =
      options.had_header && options.id_names.front() != kFrameIndex && options.id_names.front() != "id";
  const auto outranks_index = [&](const IdCandidate& one) {
    const std::string key = name_key(one.column->name);
    const bool is_plain =
        is_in_word_list(key, "item user sku") || (one.is_named() && one.is_unique && key.ends_with("id"));
    return !one.is_index() && (was_column || is_plain || one.name_priority < options.id_names.size());
  };
  if (!has_labels && std::ranges::any_of(all, outranks_index)) std::erase_if(all, std::mem_fn(&IdCandidate::is_index));
  std::ranges::stable_sort(
      all, {}, [](const IdCandidate& one) { return std::pair(-one.prior_weight * one.matches, one.name_priority); });
  return all;
}

/// Returns whether `other` may hold the ids as well as `best`, because its name and its known ids are both about as
/// good, or one of them is much better.
bool is_rival(const IdCandidate& best, const IdCandidate& other, const FeatureFileOptions& options) {
  if (!other.is_unique || other.prior_weight < kIdLikeNameWeight || other.column->texts == best.column->texts)
    return false;
  if (other.prior_weight > best.prior_weight && options.known->kind() != IdKind::kLabel) return other.matches > 0;
  return other.matches >= best.matches * (best.prior_weight > 1.1 * other.prior_weight ? 2.0 : 0.9);
}

/// Returns the position of the id column. A column that has the id role or was the id column in training is taken
/// directly. Otherwise the choice is based on the name of each column and the number of known ids in it. Throws
/// Error{kBadInput} if that choice is close.
std::size_t find_id_column(const FeatureTable& table, const FeatureFileOptions& options) {
  for (std::size_t k = 0; k < table.columns.size(); ++k) {
    const std::string& name = table.columns[k].name;
    const bool is_as_trained = options.had_header && name != kFrameIndex &&
                               (name == options.id_names.front() || id_name_priority(name, options) == 0);
    if (is_as_trained || find_role_override(name, options.roles) == FeatureRole::kId) return k;
  }
  const std::vector<IdCandidate> all = id_candidates(table, options);
  if (all.empty()) return 0;
  const IdCandidate& best = all.front();
  for (const IdCandidate& other : all) {
    if (best.matches == 0 || options.had_header || !is_rival(best, other, options)) continue;
    const std::string remedy = options.takes_roles ? fmt::format(R"(set data.{}_feature_roles = ["NAME=id"])",
                                                                 options.side == Side::kUsers ? "user" : "item")
                                                   : "remove the other column";
    throw Error(ErrorCode::kBadInput,
                fmt::format("the ids may be in the column {} or {}; to choose, {}", quoted_name(best.column->name),
                            quoted_name(other.column->name), remedy),
                table.source);
  }
  return static_cast<std::size_t>(best.column - table.columns.data());
}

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
    const auto has_name = [names](const FeatureColumn& one) { return is_in_word_list(name_key(one.name), names); };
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
    if (&column == &columns[id_column] || name_key(column.name).starts_with("variant")) continue;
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
bool holds_vectors(const Cells& cells, std::size_t rows) {
  constexpr std::size_t kShortestVector = 8;
  constexpr double kFirstInexactFloat = 0x1p24;
  if (!cells.is_list() || !cells.elements().is_real()) return false;
  std::size_t length = 0;
  for (std::size_t row = 0; row < rows; ++row) {
    if (cells.is_null(row) || cells.length(row) == 0) continue;
    if (length != 0 && cells.length(row) != length) return false;
    length = cells.length(row);
  }
  const Cells& elements = cells.elements();
  for (std::size_t k = cells.offset(0); elements.type() == Cells::Type::kDouble && k < cells.offset(rows); ++k) {
    if (!elements.is_null(k) && std::fabs(elements.real(k)) > kFirstInexactFloat) return false;
  }
  return length >= kShortestVector;
}

/// Returns a numeric cell as a double. Returns NaN for a null, and infinity for an integer that is too large for a
/// double to hold exactly.
double cell_as_double(const Cells& cells, std::size_t row) {
  if (cells.is_null(row)) return std::nan("");
  if (cells.is_real()) return cells.real(row);
  const auto number = static_cast<double>(cells.at<std::int64_t>(row));
  return std::fabs(number) < Cells::kFirstInexact ? number : HUGE_VAL;
}

/// Collects the non-empty cells of a table by line, and then assigns them to ids.
class FeatureTableBuilder {
 public:
  FeatureTableBuilder(const std::string& source, const FeatureFileOptions& options)
      : options_(options), table_{source} {}

  FeatureTable read(const TextTable& table) &&;
  /// Reads a Parquet table or a data frame.
  FeatureTable read_typed(const Table& table) &&;

 private:
  /// Adds a column even if another has the same name, and returns its position.
  std::size_t add_column(const std::string& name);
  std::size_t find_or_add_column(const std::string& name);
  /// Starts a line, to which the following cells belong. Line numbers must be ascending.
  void begin_line(std::uint64_t number);
  /// Adds a cell to the current line. A cell that holds a nested object is flattened into one column for each field,
  /// unless `FeatureFileOptions::is_first_version` is set. For `is_typed`, see `FeatureColumn`.
  void add_cell(std::size_t column, std::string_view text, bool is_typed = false);
  /// Flattens the object or array in `text` into columns whose names start with `name`. `name` is empty if the object
  /// is a whole line. Returns false if `text` is malformed.
  [[nodiscard]] bool add_nested(const std::string& name, std::string_view text);
  /// Adds the rows of a table with typed columns as the next lines.
  void add_rows(const Table& table);
  void store(std::size_t column, std::string_view text, bool is_typed);
  /// Notes in `column` if `text`, which is from the current line of a text file, is not UTF-8.
  void check_encoding(FeatureColumn& column, std::string_view text) const;
  [[nodiscard]] bool store_raw_numbers(std::size_t column, const Cells& cells, std::size_t rows);
  void count_cells(std::size_t cells, std::size_t text_bytes);
  /// Finds the id column, assigns the cells to ids and returns the table. `place_of` formats the location of a line.
  [[nodiscard]] FeatureTable finish(const std::function<std::string(RowIndex)>& place_of);
  std::vector<RowIndex> assign_rows_to_ids(const FeatureColumn& ids,
                                           const std::function<std::string(RowIndex)>& place_of);
  [[noreturn]] void throw_bad_input(const std::string& problem) const {
    throw Error(ErrorCode::kBadInput, problem, table_.source);
  }

  const FeatureFileOptions& options_;
  FeatureTable table_;  // Until `finish` is called, the `rows` of its columns hold line numbers.
  std::unordered_map<std::string, std::size_t> positions_;
  std::set<std::string> flattened_;
  std::function<std::string()> place_;  // Returns the location of the current line. Empty unless the table is text.
  bool keeps_spellings_ = false;
  RowIndex line_ = 0;
  std::uint64_t cells_ = 0;
  std::uint64_t unchecked_bytes_ = 0;
};

std::size_t FeatureTableBuilder::add_column(const std::string& name) {
  if (table_.columns.size() == kMaxFeatureColumns) {
    throw_bad_input("the file has more than 100,000 columns or keys, such as " + quote(name) +
                    "; write them as a list, or as long rows of id, feature and value");
  }
  const bool is_index = name.empty() || name == "Unnamed: 0" || name.starts_with("__index_level_");
  table_.columns.push_back({is_index ? std::string(kFrameIndex) : name});
  check_encoding(table_.columns.back(), name);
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

void FeatureTableBuilder::check_encoding(FeatureColumn& column, std::string_view text) const {
  if (!place_ || column.encoding_error || is_utf8(text)) return;
  const char* const of_catalog = options_.takes_roles ? "" : R"(; set_catalog takes encoding="windows-1252")";
  column.encoding_error.emplace(ErrorCode::kBadInput, not_utf8_message(text, "catalog-encoding") + of_catalog,
                                place_());
}

void FeatureTableBuilder::store(std::size_t column, std::string_view text, bool is_typed) {
  if (text.empty() || (is_missing_feature(text) && !options_.known->find(text))) return;
  FeatureColumn& target = table_.columns[column];
  target.is_typed = is_typed && (target.is_typed || target.cells.empty());
  target.convert_to_text();
  target.add(line_, text);
  check_encoding(target, text);
  count_cells(1, text.size());
}

// Stores a batch of numeric cells for the next `rows` lines without converting them to text. Returns false, and stores
// nothing, if they must be added as text instead.
bool FeatureTableBuilder::store_raw_numbers(std::size_t column, const Cells& cells, std::size_t rows) {
  FeatureColumn& target = table_.columns[column];
  const bool has_floats = cells.type() == Cells::Type::kFloat;
  if (!cells.is_real() && cells.type() != Cells::Type::kInteger) return false;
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

void FeatureTableBuilder::add_rows(const Table& table) {
  keeps_spellings_ = table.frame.has_value();
  const std::optional<PandasIndex::Range>& range = table.index.range;
  const std::size_t range_column = range ? find_or_add_column(range->name) : 0;
  for (const std::string& name : table.index.columns) find_or_add_column(name);
  std::vector<std::size_t> places;
  places.reserve(table.columns.size());
  for (const TableColumn& one : table.columns) places.push_back(find_or_add_column(one.name));
  const std::unique_ptr<TableRows> pass = table.rows({table.all_columns()});
  std::int64_t steps = 0;
  for (TableChunk chunk; pass->next(chunk);) {
    const RowBatch batch = chunk.load_batch();
    std::vector<std::size_t> others = table.all_columns();
    std::erase_if(others, [&](std::size_t k) { return store_raw_numbers(places[k], batch.columns[k], batch.rows); });
    std::vector<bool> are_vectors(places.size());
    for (const std::size_t k : others) are_vectors[k] = holds_vectors(batch.columns[k], batch.rows);
    for (std::size_t row = 0; row < batch.rows; ++row) {
      // No ids are assigned yet, so `lines_without_id` is the number of all lines so far.
      begin_line(table_.lines_without_id);
      if (range) add_cell(range_column, std::to_string(range->start + steps++ * range->step));
      for (const std::size_t k : others) {
        const Cells& cells = batch.columns[k];
        const bool is_typed = table.columns[k].content == TableColumn::Content::kNumber;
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
  const auto values = flatten_nested(text);
  if (!values) return false;
  for (const NestedValue& value : *values) {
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
    if (id.empty() || ((is_missing_feature(id) || is_total(id)) && !options_.known->find(id))) continue;
    if (has_control_character(id) && !options_.known->find(id))
      throw Error(ErrorCode::kBadInput, quote(id) + " is not a valid id: it contains a control character",
                  place_of(line));
    if (rows[line] != kNoRow)
      throw Error(ErrorCode::kBadInput, quote(ids.name) + " has several ids; write a line for each", place_of(line));
    rows[line] = table_.ids.add(id);
    if (keeps_spellings_ && id != ids.texts[ids.cells[k]])
      table_.spellings.emplace(rows[line], ids.texts[ids.cells[k]]);
    --table_.lines_without_id;
  }
  return rows;
}

FeatureTable FeatureTableBuilder::finish(const std::function<std::string(RowIndex)>& place_of) {
  std::vector<FeatureColumn>& columns = table_.columns;
  std::erase_if(columns,
                [this](const FeatureColumn& one) { return one.cells.empty() && flattened_.contains(one.name); });
  if (columns.empty()) throw_bad_input("the file has no rows with an id");

  table_.side = options_.side;
  for (FeatureColumn& one : columns) {
    if (!are_continuous_values(one.raw_numbers) || id_name_priority(one.name, options_) != std::string::npos)
      one.convert_to_text();
  }
  const std::size_t id = find_id_column(table_, options_);
  columns[id].require_utf8();
  columns[id].convert_to_text();
  const std::vector<RowIndex> rows = assign_rows_to_ids(columns[id], place_of);
  if (!options_.is_first_version) inherit_product_fields(columns, id, line_ + 1);
  columns.erase(columns.begin() + static_cast<std::ptrdiff_t>(id));
  std::erase_if(columns, [](const FeatureColumn& one) { return one.name == kFrameIndex; });
  if (table_.ids.size() == 0) throw_bad_input("the file has no rows with an id");
  if (columns.empty()) throw_bad_input("the file has only one column; it needs an id and at least one feature");
  if (table_.lines_without_id > 0)
    table_.warnings.push_back(fmt::format("skipped {} lines without an id", table_.lines_without_id));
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

FeatureTable FeatureTableBuilder::read(const TextTable& table) && {
  if (table.shape().rows.empty() && !table.has_header) throw_bad_input("the file is empty");
  table_.has_header = table.has_header;
  const bool has_objects = table.shape().form == LineForm::kObjects;
  const std::size_t columns = has_objects ? 0 : table.columns.size();
  place_ = [&] { return place(table.name, table.shape().header_line, 0); };
  for (std::size_t k = 0; k < columns; ++k)
    add_column(table.has_header ? table.columns[k].name : std::to_string(k + 1));
  const std::unique_ptr<TableRows> pass = table.rows({table.all_columns()});
  place_ = [&] { return pass->format_location(line_); };
  pass->for_each([&](const Fields& cells, std::uint64_t line) {
    begin_line(line);
    if (has_objects) {
      if (trimmed(cells[0]).starts_with('{') && add_nested("", cells[0])) return;
      reject_json_line(cells[0], pass->format_location(line));
    }
    for (std::size_t k = 0; k < cells.size(); ++k) {
      if (cells[k].empty()) continue;
      if (k >= columns) {
        throw Error(ErrorCode::kBadInput,
                    fmt::format("the line has {}, but the first line has {}; put quotes around fields that contain "
                                "the separator",
                                counted(cells.size(), "field"), columns),
                    pass->format_location(line));
      }
      add_cell(k, cells[k]);
    }
  });
  return finish([&](RowIndex line) { return pass->format_location(line); });
}

// The part files of a Parquet table are read separately, because each has its own columns and its own pandas index.
FeatureTable FeatureTableBuilder::read_typed(const Table& table) && {
  std::vector<ParquetTable> parts;
  std::uint64_t values = 0;
  for (const PartFile& file : table.files) {
    for (const TableColumn& column : parts.emplace_back(std::vector{file}, storage::ParquetTypes::kAll).columns)
      values += column.vector_values;
  }
  options_.require_memory(values * kBytesOfFeatureValue);
  table_.has_header = true;
  if (parts.empty()) {
    table_.source = table.name;
    add_rows(table);
  }
  for (const ParquetTable& part : parts) add_rows(part);
  return finish([this](RowIndex row) { return fmt::format("{}: row {}", table_.source, row + 1); });
}

/// Returns what the detection of a table needs to know. It refers to `options`.
TableOptions feature_table_options(const FeatureFileOptions& options) {
  // Lists such as Action|Comedy must not be mistaken for fields, so a pipe is the last choice.
  TableOptions table{.use = TableUse::kFeatures, .likely_separators = {"::", "\t", ";", ",", "|"}};
  table.reading.encoding = options.encoding;
  table.reading.prefers_utf8 = true;
  if (options.had_header == false) table.likely_header = HeaderLine::kNo;
  // Models with the first version of the encoding were trained on the columns that a log in JSON has.
  table.keeps_objects = !options.is_first_version;
  table.is_id = [&options](std::string_view cell) {
    std::string scratch;
    return options.known->find(feature_token(cell, scratch)).has_value();
  };
  table.names_columns = [&options, is_id = table.is_id](std::span<const Fields> rows) {
    const auto is_name = [&options](std::string_view cell) {
      return !is_digits(cell) &&
             (find_role_override(cell, options.roles) || std::ranges::count(options.column_names, cell) > 0);
    };
    const std::string_view first = cell_at(rows.front(), 0);
    return !is_id(first) && (first.empty() || id_name_priority(first, options) != std::string::npos ||
                             std::ranges::any_of(rows.front(), is_name));
  };
  return table;
}

/// Reads the ids of the rows of a matrix, with one on each line.
Vocabulary read_row_ids(const Table& file) {
  Vocabulary ids;
  std::string scratch;
  const std::unique_ptr<TableRows> pass = file.rows({{0}});
  pass->for_each([&](const Fields& cells, std::uint64_t line) {
    const std::string_view id = feature_token(cells.front(), scratch);
    if (!is_utf8(id)) throw Error(ErrorCode::kBadInput, not_utf8_message(id, ""), pass->format_location(line));
    if (id.empty() || ids.add(id) == line) return;
    throw Error(ErrorCode::kBadInput, "each line must have an id of its own; correct " + quote(id),
                pass->format_location(line));
  });
  return ids;
}

CompressedMatrix read_dense_features(const std::filesystem::path& path, const FeatureFileOptions& options) {
  const NpyMatrix dense =
      read_npy_matrix(path, true, [&](std::uint64_t values) { options.require_memory(values * kBytesOfFeatureValue); });
  CompressedMatrix matrix{static_cast<RowIndex>(dense.values.size() / dense.columns), dense.columns, {0}, {}, {}};
  matrix.columns.reserve(dense.values.size());
  matrix.values.reserve(dense.values.size());
  for (std::size_t k = 0; k < dense.values.size(); ++k) {
    if (std::isfinite(dense.values[k])) {
      matrix.columns.push_back(static_cast<RowIndex>(k % dense.columns));
      matrix.values.push_back(dense.values[k]);
    }
    if ((k + 1) % dense.columns == 0) matrix.offsets.push_back(matrix.columns.size());
  }
  return matrix;
}

CompressedMatrix read_sparse_features(const std::filesystem::path& path, const FeatureFileOptions& options) {
  constexpr std::uint64_t kBytesOfRowOrColumn = 32;
  options.require_memory(InputFile(path).size());
  RawRatings raw = read_npz(path, {});
  options.require_memory(raw.size() * kBytesOfFeatureValue / 2 +
                         (std::uint64_t{raw.shape_users} + raw.shape_items) * kBytesOfRowOrColumn);
  std::vector<EntryIndex> offsets(raw.shape_users + std::size_t{1});
  for (const RowIndex row : raw.users.values) ++offsets[row + std::size_t{1}];  // The entries are sorted by row.
  std::partial_sum(offsets.begin(), offsets.end(), offsets.begin());
  return {raw.shape_users, raw.shape_items, std::move(offsets), std::move(raw.items.values), std::move(raw.values)};
}

FeatureTable read_feature_matrix(const std::filesystem::path& path, bool is_dense, const FeatureFileOptions& options) {
  FeatureTable table{path.string()};
  table.is_dense = is_dense;
  table.matrix = table.is_dense ? read_dense_features(path, options) : read_sparse_features(path, options);
  const RowIndex rows = table.matrix->rows;
  const std::filesystem::path id_file = std::filesystem::path(path).replace_extension(".ids.txt");
  if (!storage::is_file(id_file)) {
    for (RowIndex row = 0; row < rows; ++row) table.ids.add(std::to_string(row));
    return table;
  }
  table.ids = read_table(id_file, {.use = TableUse::kVerbatim}, read_row_ids);
  if (table.ids.size() == rows) return table;
  throw Error(
      ErrorCode::kBadInput,
      fmt::format("there are {} ids for the {} rows of the matrix; write one id per line", table.ids.size(), rows),
      id_file.string());
}

}  // namespace
}  // namespace data

void FeatureColumn::convert_to_text() {
  if (raw_numbers.empty()) return;
  std::unordered_map<std::uint64_t, std::uint32_t> by_bits;
  for (std::uint32_t& cell : cells) {
    const auto [named, is_new] = by_bits.try_emplace(std::bit_cast<std::uint64_t>(raw_numbers[cell]));
    if (is_new) {
      named->second = texts.add(format_raw_number(cell));
      converted_numbers.push_back(raw_numbers[cell]);
    }
    cell = named->second;
  }
  raw_numbers = std::vector<double>();
}

std::string FeatureColumn::format_raw_number(std::uint32_t cell) const {
  return has_floats ? fmt::to_string(static_cast<float>(raw_numbers[cell])) : fmt::to_string(raw_numbers[cell]);
}

bool are_continuous_values(std::span<const double> numbers) {
  constexpr double kFirstUnixTime = 5e8;
  std::set<double> distinct;
  for (std::size_t k = 0; k < numbers.size() && distinct.size() <= kMaxExactKnots; ++k) distinct.insert(numbers[k]);
  return distinct.size() > kMaxExactKnots && std::ranges::any_of(distinct, [](double number) {
           return number != std::trunc(number) && number < kFirstUnixTime;
         });
}

bool is_missing_feature(std::string_view cell) noexcept {
  return data::cell_kind(cell) == data::CellKind::kMissing;
}

std::string_view feature_token(std::string_view text, std::string& scratch) {
  text = data::normalize_id(text, scratch);
  const std::string_view whole = data::whole_number(text);
  return whole.empty() ? text : whole;
}

std::string catalog_encoding(const DataConfig& data, const std::string& given) {
  if (!given.empty()) return given;
  return data.catalog_encoding.empty() ? data.encoding : data.catalog_encoding;
}

FeatureTable read_feature_table(const std::filesystem::path& path, const FeatureFileOptions& options) {
  const storage::ListingCache listings;
  // A pipe has no extension that shows its format.
  const std::string head = storage::is_pipe(path) ? data::head_of(path) : "";
  const bool is_dense = path.extension() == ".npy" || head.starts_with("\x93NUMPY");
  if (is_dense || path.extension() == ".npz" || head.starts_with("PK\x03\x04"))
    return data::read_feature_matrix(path, is_dense, options);
  return data::read_table(path, data::feature_table_options(options), [&](const data::Table& table) {
    data::FeatureTableBuilder builder(path.string(), options);
    const auto* const text = dynamic_cast<const data::TextTable*>(&table);
    return text != nullptr ? std::move(builder).read(*text) : std::move(builder).read_typed(table);
  });
}

}  // namespace concerto
