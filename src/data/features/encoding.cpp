// Converts each column to raw values, learns the weights of its features, and applies them. See encoding.hpp.
#include "data/features/encoding.hpp"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <numeric>
#include <optional>
#include <string_view>
#include <unordered_map>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "base/system/large_array.hpp"
#include "data/features/cells.hpp"
#include "data/features/column_survey.hpp"
#include "data/features/long_rows.hpp"
#include "data/features/words.hpp"
#include "table/text/missing.hpp"
#include "table/text/parse_number.hpp"

namespace concerto {
namespace {

struct RawValues {
  std::vector<RowIndex> rows;  ///< The selected rows of the table that have a cell in this column.
  CompressedMatrix matrix;     ///< One row for each element of `rows`. Its features are unsorted and may repeat.
};

/// Builds a sparse matrix that has one row of raw feature values for each text that is added.
class TextEncoder {
 public:
  TextEncoder(const FeatureColumn& column, const ColumnEncoding& encoding) : column_(column), encoding_(encoding) {}

  /// Appends a row for `cell`, which is an index into the column's texts or `raw_numbers`. Returns false for an
  /// embedding of the wrong length.
  bool add(std::uint32_t cell) {
    const std::string_view text = column_.raw_numbers.empty() ? column_.texts[cell] : "";
    bool fits = true;
    if (encoding_.role == FeatureRole::kNumber) {
      const std::optional<double> number =
          column_.raw_numbers.empty() ? column_.numbers[cell] : column_.raw_numbers[cell];
      if (number) add_number(static_cast<float>(*number));
      if (number && encoding_.tokens.size() > 0) add_normalized_token(fmt::to_string(*number));
    } else if (encoding_.role == FeatureRole::kText) {
      for (const std::string& word : words_in_text(text)) add_normalized_token(word);
    } else if (encoding_.role == FeatureRole::kEmbedding) {
      fits = is_missing_feature(text) || add_embedding(text);
    } else if (!column_.weights.empty()) {
      (void)add_token(text);
    } else if (encoding_.role == FeatureRole::kList || !add_token(text)) {
      const data::Fields& elements = splitter_.split(text, encoding_.separator);
      for (const std::string_view element : elements) encoding_.tokens.prefetch(element);
      for (const std::string_view element : elements) (void)add_token(element);
    }
    matrix_.offsets.push_back(matrix_.columns.size());
    ++matrix_.rows;
    return fits;
  }

  [[nodiscard]] CompressedRows rows() const noexcept { return matrix_.view(); }

 private:
  void append_feature(std::size_t feature, float value) {
    matrix_.columns.push_back(static_cast<RowIndex>(feature));
    matrix_.values.push_back(value);
  }

  void add_normalized_token(std::string_view token) {
    if (const auto found = encoding_.tokens.find(token)) append_feature(encoding_.knots.size() + *found, 1.0F);
  }

  bool add_token(std::string_view text) {
    const std::string_view token = category_token(text, scratch_);
    const bool is_number = encoding_.tokens.size() == 0 && data::is_digits(token);
    const std::size_t count = encoding_.weights.size();
    const std::uint64_t feature =
        is_number ? data::digits_value(token).value_or(count) : encoding_.tokens.find(token).value_or(count);
    if (feature >= count) return false;
    append_feature(feature, 1.0F);
    return true;
  }

  void add_number(float number) {
    const std::vector<float>& knots = encoding_.knots;
    if (knots.empty()) return append_feature(0, number);
    const auto upper = static_cast<std::size_t>(std::ranges::lower_bound(knots, number) - knots.begin());
    if (upper == 0 || upper == knots.size() || knots[upper] == number)
      return append_feature(std::min(upper, knots.size() - 1), 1.0F);
    const double lower = knots[upper - 1];
    const auto share = static_cast<float>((number - lower) / (knots[upper] - lower));
    append_feature(upper - 1, 1.0F - share);
    append_feature(upper, share);
  }

  bool add_embedding(std::string_view text) {
    if (is_packed_vector(text)) {
      const std::vector<float> values = unpack_vector_cell(text);
      for (std::size_t k = 0; k < values.size(); ++k) {
        if (std::isfinite(values[k])) append_feature(k, values[k]);
      }
      return values.size() == encoding_.weights.size();
    }
    const data::Fields& elements = splitter_.split(text, ' ');
    if (elements.size() != encoding_.weights.size()) return elements.empty();
    for (std::size_t k = 0; k < elements.size(); ++k) {
      if (const std::optional<float> number = parse_cell_number(elements[k])) append_feature(k, *number);
    }
    return true;
  }

  const FeatureColumn& column_;
  const ColumnEncoding& encoding_;
  CompressedMatrix matrix_{0, 0, {0}, {}, {}};
  CellSplitter splitter_;
  std::string scratch_;
};

/// Implements the fast path for a typed numeric column that has no knots or tokens. The column must have at most one
/// cell for each row, in ascending row order.
RawValues copy_raw_numbers(const FeatureColumn& column, const std::vector<bool>& is_wanted) {
  RawValues values{column.rows, {}};
  CompressedMatrix& matrix = values.matrix;
  matrix.values.resize(column.cells.size());
  RowIndex kept = 0;
  for (std::size_t k = 0; k < column.cells.size(); ++k) {
    values.rows[kept] = column.rows[k];
    matrix.values[kept] = static_cast<float>(column.raw_numbers[column.cells[k]]);
    kept += is_wanted[column.rows[k]] ? 1 : 0;
  }
  matrix.rows = kept;
  values.rows.resize(kept);
  matrix.values.resize(kept);
  matrix.columns.resize(kept);
  matrix.offsets.resize(kept + std::size_t{1});
  std::iota(matrix.offsets.begin(), matrix.offsets.end(), 0);
  return values;
}

/// Returns the raw feature values of `column` for the table rows that `is_wanted` selects. The cost depends only on the
/// cells of the column, not on the size of the table.
RawValues encode_raw_values(const FeatureTable& table, const FeatureColumn& column, const ColumnEncoding& encoding,
                            const std::vector<bool>& is_wanted) {
  if (!column.raw_numbers.empty() && encoding.knots.empty() && encoding.tokens.size() == 0 &&
      std::ranges::adjacent_find(column.rows, std::greater_equal()) == column.rows.end())
    return copy_raw_numbers(column, is_wanted);
  TextEncoder encoder(column, encoding);
  std::vector<RowIndex> places(column.texts.size() + column.raw_numbers.size(), kNoRow);
  std::vector<std::size_t> cells;
  std::size_t entries = 0;
  for (std::size_t k = 0; k < column.cells.size(); ++k) {
    if (!is_wanted[column.rows[k]]) continue;
    RowIndex& place = places[column.cells[k]];
    if (place == kNoRow && !encoder.add(column.cells[k])) {
      throw Error(ErrorCode::kBadInput,
                  fmt::format("the embedding {} of id {} must be a list of {} numbers", quoted_name(encoding.name),
                              data::quote(table.ids[column.rows[k]]), encoding.weights.size()),
                  table.source);
    }
    if (place == kNoRow) place = encoder.rows().rows - 1;
    entries += encoder.rows().count(place);
    cells.push_back(k);
  }
  if (!std::ranges::is_sorted(column.rows)) std::ranges::sort(cells, {}, [&](std::size_t k) { return column.rows[k]; });
  const CompressedRows of_text = encoder.rows();
  RawValues values;
  CompressedMatrix& matrix = values.matrix;
  matrix.columns.reserve(entries);
  matrix.values.reserve(entries);
  matrix.offsets.clear();
  for (const std::size_t k : cells) {
    if (values.rows.empty() || values.rows.back() != column.rows[k]) {
      values.rows.push_back(column.rows[k]);
      matrix.offsets.push_back(matrix.columns.size());
    }
    const RowIndex place = places[column.cells[k]];
    for (EntryIndex e = of_text.offsets[place]; e < of_text.offsets[place + 1]; ++e) {
      matrix.columns.push_back(of_text.columns[e]);
      matrix.values.push_back(of_text.values[e] * (column.weights.empty() ? 1.0F : column.weights[k]));
    }
  }
  matrix.offsets.push_back(entries);
  matrix.rows = static_cast<RowIndex>(values.rows.size());
  return values;
}

using FeatureValues = std::vector<std::pair<RowIndex, double>>;

bool is_centered(const ColumnEncoding& encoding) {
  return encoding.role == FeatureRole::kEmbedding || (encoding.role == FeatureRole::kNumber && encoding.knots.empty());
}

/// Fills `values` with the (feature, value) pairs of a row, sorted by feature. The values of a repeated feature are
/// summed, except in a centered column, which keeps only one of them.
void gather_values(const CompressedRows& matrix, RowIndex row, const ColumnEncoding& encoding, FeatureValues& values) {
  values.clear();
  for (EntryIndex e = matrix.offsets[row]; e < matrix.offsets[row + 1]; ++e)
    values.emplace_back(matrix.columns[e], matrix.value(e));
  if (!std::ranges::is_sorted(values)) std::ranges::sort(values);
  std::size_t kept = 0;
  for (const auto& [feature, value] : values) {
    if (kept == 0 || values[kept - 1].first != feature) {
      values[kept++] = {feature, value};
    } else if (!is_centered(encoding)) {
      values[kept - 1].second += value;
    }
  }
  values.resize(kept);
}

/// Calls `visit(feature, value)` for each pair that `gather_values` produces. Has a fast path for rows with a single
/// value, which are the most common.
void for_each_value(const CompressedRows& matrix, RowIndex row, const ColumnEncoding& encoding, FeatureValues& scratch,
                    const auto& visit) {
  if (matrix.count(row) == 1) return visit(matrix.columns[matrix.offsets[row]], matrix.value(matrix.offsets[row]));
  gather_values(matrix, row, encoding, scratch);
  for (const auto& [feature, value] : scratch) visit(feature, value);
}

/// Calls `visit(feature, value)` for each nonzero value of a row after weighting and scaling.
void for_each_encoded(const CompressedRows& matrix, RowIndex row, const ColumnEncoding& encoding,
                      FeatureValues& scratch, const auto& visit) {
  const auto weighted = [&encoding](RowIndex feature, double value) {
    if (encoding.has_counts && value > 1.0) value = 1.0 + std::log(value);
    if (!encoding.centers.empty()) value -= encoding.centers[feature];
    return value * encoding.weights[feature];
  };
  if (encoding.role == FeatureRole::kNumber && encoding.knots.empty()) {
    return for_each_value(matrix, row, encoding, scratch, [&](RowIndex feature, double value) {
      constexpr double kMostDeviations = 4.0;
      if (const double deviations = weighted(feature, value); deviations != 0.0)
        visit(feature, std::clamp(deviations, -kMostDeviations, kMostDeviations));
    });
  }
  gather_values(matrix, row, encoding, scratch);
  double squares = 0.0;
  for (auto& [feature, value] : scratch) {
    value = weighted(feature, value);
    squares += value * value;
  }
  const double length = std::sqrt(squares);
  for (const auto& [feature, value] : scratch) {
    if (value != 0.0) visit(feature, value / length);
  }
}

/// Builds a CSR matrix whose rows can be filled in any order, each up to a capacity that is fixed in advance.
class SparseRowBuilder {
 public:
  SparseRowBuilder(std::size_t rows, const auto& capacity_of) : matrix_{static_cast<RowIndex>(rows), 0, {0}, {}, {}} {
    for (std::size_t row = 0; row < rows; ++row) matrix_.offsets.push_back(matrix_.offsets.back() + capacity_of(row));
    ends_ = matrix_.offsets;
    matrix_.columns = large_array<RowIndex>(ends_.back());
    matrix_.values = large_array<float>(ends_.back());
  }

  void add(RowIndex row, RowIndex column, float value) {
    matrix_.columns[ends_[row]] = column;
    matrix_.values[ends_[row]++] = value;
  }

  [[nodiscard]] CompressedMatrix finish(RowIndex columns) && {
    EntryIndex kept = 0;
    for (RowIndex row = 0; row <= matrix_.rows; ++row) {
      for (EntryIndex e = std::exchange(matrix_.offsets[row], kept); e < ends_[row]; ++e) {
        matrix_.columns[kept] = matrix_.columns[e];
        matrix_.values[kept++] = matrix_.values[e];
      }
    }
    matrix_.columns.resize(kept);
    matrix_.values.resize(kept);
    matrix_.column_count = columns;
    return std::move(matrix_);
  }

 private:
  CompressedMatrix matrix_;
  std::vector<EntryIndex> ends_;
};

struct FeatureSums {
  double rows = 0.0;
  double sum = 0.0;
  double squares = 0.0;
  double largest = 1.0;
};

/// Learns the weights and centers of `encoding` from the rows of `matrix` that `is_trained` selects, and returns the
/// sum of the squared norms of these rows after encoding. `rows` is the number of table rows that have interactions.
double learn_weights(const CompressedRows& matrix, const std::vector<bool>& is_trained, double rows,
                     ColumnEncoding& encoding) {
  std::vector<FeatureSums> sums(encoding.weights.size());
  FeatureValues values;
  bool are_counts = true;
  for (RowIndex row = 0; row < matrix.rows; ++row) {
    if (!is_trained[row]) continue;
    for_each_value(matrix, row, encoding, values, [&](RowIndex feature, double value) {
      FeatureSums& sum = sums[feature];
      sum = {sum.rows + 1.0, sum.sum + value, sum.squares + value * value, std::max(sum.largest, std::fabs(value))};
      are_counts = are_counts && value >= 0.0 && value == std::round(value);
    });
  }
  const bool has_tokens = encoding.role != FeatureRole::kNumber && encoding.role != FeatureRole::kEmbedding;
  const bool learns_centers = is_centered(encoding) && encoding.centers.empty();
  encoding.has_counts = has_tokens && are_counts;
  for (std::size_t feature = 0; feature < sums.size(); ++feature) {
    const FeatureSums& sum = sums[feature];
    const double mean = learns_centers ? sum.sum / std::max(sum.rows, 1.0) : 0.0;
    const double variance = sum.squares / std::max(sum.rows, 1.0) - mean * mean;
    float& weight = encoding.weights[feature];
    if (learns_centers) encoding.centers.push_back(static_cast<float>(mean));
    if (has_tokens)
      weight = static_cast<float>(are_counts ? 1.0 + std::log((1.0 + rows) / (1.0 + sum.rows)) : 1.0 / sum.largest);
    if (is_centered(encoding) && encoding.role == FeatureRole::kNumber)
      weight = variance > 1e-30 ? static_cast<float>(1.0 / std::sqrt(variance)) : 0.0F;
    if (sum.rows == 0.0) weight = 0.0F;
  }
  double squares = 0.0;
  for (RowIndex row = 0; row < matrix.rows; ++row) {
    if (!is_trained[row]) continue;
    for_each_encoded(matrix, row, encoding, values, [&squares](RowIndex, double value) { squares += value * value; });
  }
  return squares;
}

/// Returns the quoted names of the first few columns, for use in a message.
template <class Columns>
std::string names_of_columns(const Columns& columns) {
  constexpr std::size_t kMostNames = 12;
  std::vector<std::string> names;
  for (const auto& column : std::span(columns).first(std::min(columns.size(), kMostNames)))
    names.push_back(quoted_name(column.name));
  return fmt::format("{}{}", fmt::join(names, ", "), columns.size() > kMostNames ? ", ..." : "");
}

void validate_role_overrides(const FeatureTable& table, const std::vector<RoleOverride>& roles) {
  for (const RoleOverride& given : roles) {
    const bool is_id = given.column == table.id_column;
    const bool is_feature =
        std::ranges::any_of(table.columns, [&](const FeatureColumn& one) { return given.applies_to(one.name); });
    if (given.role == FeatureRole::kId ? is_id : is_feature) continue;
    throw Error(
        ErrorCode::kBadInput,
        is_id ? fmt::format("the column {} has the ids; give the role id to another column", quoted_name(given.column))
              : fmt::format("the role {} cannot be given to {}; the feature columns are: {}", role_name(given.role),
                            quoted_name(given.column),
                            table.matrix ? "none, in a matrix" : names_of_columns(table.columns)),
        table.source);
  }
}

/// Returns a map from each name to the first column that has it.
template <class Columns>
auto columns_by_name(Columns& columns) {
  std::unordered_map<std::string, decltype(columns.data())> named;
  for (auto& column : columns) named.emplace(column.name, &column);
  return named;
}

/// Describes the role of a column, as in "category, 12 values".
std::string role_text(const ColumnEncoding& column) {
  if (column.style.has_dates) return "number, from dates";
  if (column.role == FeatureRole::kNumber) return column.tokens.size() > 0 ? "number and category" : "number";
  if (column.role == FeatureRole::kIgnore) return "ignore";
  const char* const noun = column.role == FeatureRole::kEmbedding ? "dimensions"
                           : column.role == FeatureRole::kText    ? "words"
                                                                  : "values";
  return fmt::format("{}, {} {}", role_name(column.role), column.weights.size(), noun);
}

/// Returns whether any cell of `column` is the name of a column of `encoding`, as in a file in long format.
bool contains_column_names(const FeatureColumn& column, const FeatureEncoding& encoding) {
  return encoding.has_header && std::ranges::any_of(encoding.columns, [&column](const ColumnEncoding& one) {
           return column.texts.find(one.name).has_value();
         });
}

void require_matching_matrix(const FeatureTable& table, const CompressedMatrix& matrix,
                             const FeatureEncoding& encoding) {
  const ColumnEncoding& first = encoding.columns.front();
  const bool takes_matrix =
      encoding.columns.size() == 1 && first.tokens.size() == 0 && first.role != FeatureRole::kNumber;
  if (takes_matrix && matrix.column_count == first.weights.size()) return;
  throw Error(ErrorCode::kBadInput,
              takes_matrix
                  ? fmt::format("the matrix has {} columns, but the model was trained with {}", matrix.column_count,
                                first.weights.size())
                  : fmt::format("the model was trained with a table, not a matrix; pass a table with the columns {}",
                                names_of_columns(encoding.columns)),
              table.source);
}

}  // namespace

RowIndex FeatureEncoding::features() const noexcept {
  std::size_t count = has_intercept ? 1 : 0;
  for (const ColumnEncoding& column : columns) count += column.weights.size();
  return static_cast<RowIndex>(count);
}

FeatureEncoding learn_encoding(FeatureTable& table, const std::vector<bool>& is_trained,
                               const std::vector<RoleOverride>& roles, bool has_intercept) {
  FeatureEncoding encoding{table.id_column};
  const auto has_role = [&roles](const FeatureColumn& column) {
    return find_role_override(column.name, roles).has_value();
  };
  if (has_long_rows(table) && std::ranges::none_of(std::span(table.columns).first(2), has_role)) {
    encoding.is_weighted = has_weighted_features(table);
    encoding.is_weighted ? convert_to_weighted_column(table, false) : pivot_long_rows(table);
  }
  validate_role_overrides(table, roles);
  encoding.has_header = table.has_header;
  encoding.has_intercept = has_intercept;
  encoding.columns = survey_columns(table, is_trained, roles);
  const auto rows = static_cast<double>(std::ranges::count(is_trained, true));
  double squares = 0.0;
  if (table.matrix) {
    ColumnEncoding& only = encoding.columns.emplace_back(
        ColumnEncoding{"matrix", table.is_dense ? FeatureRole::kEmbedding : FeatureRole::kList, '|'});
    only.weights.assign(table.matrix->column_count, 1.0F);
    squares = learn_weights(table.matrix->view(), is_trained, rows, only);
  }
  Vocabulary names;
  for (std::size_t k = 0; k < table.columns.size(); ++k) {
    const FeatureColumn& column = table.columns[k];
    if (names.add(column.name) != k)
      throw Error(ErrorCode::kBadInput, fmt::format("two columns are named {}; rename one", quoted_name(column.name)),
                  table.source);
    if (encoding.columns[k].role == FeatureRole::kIgnore) continue;
    const RawValues values = encode_raw_values(table, column, encoding.columns[k], is_trained);
    squares += learn_weights(values.matrix.view(), std::vector(values.rows.size(), true), rows, encoding.columns[k]);
  }
  if (squares == 0.0) {
    throw Error(
        ErrorCode::kBadInput,
        R"(no column can be used, because all are empty, ignored or nearly unique; to use the words of a text, give its column the role "text")",
        table.source);
  }
  encoding.scale = static_cast<float>(std::sqrt(rows / squares));
  return encoding;
}

void match_columns(FeatureTable& table, const FeatureEncoding& encoding, const Log& log) {
  if (table.matrix) return require_matching_matrix(table, *table.matrix, encoding);
  const auto known = columns_by_name(encoding.columns);
  const auto is_known = [&known](const FeatureColumn& column) { return known.contains(column.name); };
  const bool has_one_list = encoding.columns.size() == 1 && encoding.columns.front().role == FeatureRole::kList;
  const bool is_in_step = may_have_long_rows(table);
  const bool has_no_tokens = has_one_list && encoding.columns.front().tokens.size() == 0;
  if (is_in_step && (encoding.is_weighted || has_no_tokens)) {
    convert_to_weighted_column(table, encoding.is_first_version);
  } else if (is_in_step && std::ranges::none_of(std::span(table.columns).first(2), is_known) &&
             (has_long_rows(table) || contains_column_names(table.columns[0], encoding))) {
    pivot_long_rows(table);
  } else if (table.columns.size() == encoding.columns.size() && (!table.has_header || !encoding.has_header)) {
    for (std::size_t k = 0; k < table.columns.size(); ++k) table.columns[k].name = encoding.columns[k].name;
  }
  const bool has_no_own_name = encoding.is_weighted || encoding.columns.front().name == "matrix";
  if (table.columns.size() == 1 && has_no_own_name) table.columns.front().name = encoding.columns.front().name;
  auto present = columns_by_name(table.columns);
  std::unordered_map<std::string, FeatureColumn*> similar;
  for (FeatureColumn& column : table.columns) {
    if (!is_known(column)) similar.emplace(data::name_key(column.name), &column);
  }
  similar.erase("");
  std::vector<ColumnEncoding> missing;
  bool has_any = false;
  for (const ColumnEncoding& wanted : encoding.columns) {
    if (wanted.role == FeatureRole::kIgnore) continue;
    FeatureColumn* column = present[wanted.name];
    if (column == nullptr) column = std::exchange(similar[data::name_key(wanted.name)], nullptr);
    if (column == nullptr) {
      missing.push_back({wanted.name});
      continue;
    }
    has_any = true;
    column->require_utf8();
    column->name = wanted.name;
    if (wanted.role != FeatureRole::kNumber || wanted.tokens.size() > 0 || wanted.style.has_dates)
      column->convert_to_text();
    if (wanted.role != FeatureRole::kNumber) continue;
    const std::string doubt = read_column_numbers(*column, &wanted.style, encoding.is_first_version).doubt;
    if (!doubt.empty())
      throw Error(ErrorCode::kBadInput, fmt::format("the column {} {}", quoted_name(wanted.name), doubt), table.source);
  }
  log_warnings(table, log);
  if (!has_any)
    throw Error(ErrorCode::kBadInput, "none of the model's feature columns is there: " + names_of_columns(missing),
                table.source);
  if (!missing.empty())
    log.warn(fmt::format("{}: these feature columns are missing, so their cells count as empty: {}", table.source,
                         names_of_columns(missing)));
}

CompressedMatrix encode_rows(const FeatureTable& table, const FeatureEncoding& encoding,
                             std::span<const RowIndex> rows) {
  // Several output rows may come from the same table row, so each table row has a linked list of its output rows.
  std::vector<RowIndex> first_target(table.ids.size(), kNoRow);
  std::vector<RowIndex> next_target(rows.size());
  std::vector<bool> is_wanted(table.ids.size());
  for (RowIndex target = 0; target < rows.size(); ++target) {
    if (rows[target] == kNoRow) continue;
    next_target[target] = std::exchange(first_target[rows[target]], target);
    is_wanted[rows[target]] = true;
  }
  auto present = columns_by_name(table.columns);
  std::vector<RawValues> blocks(encoding.columns.size());
  // An upper bound on the values of each row, since encoding may merge or drop some.
  std::vector<EntryIndex> most(table.ids.size());
  for (std::size_t k = 0; k < blocks.size(); ++k) {
    const ColumnEncoding& one = encoding.columns[k];
    if (!present.contains(one.name) || one.role == FeatureRole::kIgnore) continue;
    blocks[k] = encode_raw_values(table, *present[one.name], one, is_wanted);
    const CompressedRows matrix = blocks[k].matrix.view();
    for (RowIndex row = 0; row < matrix.rows; ++row) most[blocks[k].rows[row]] += matrix.count(row);
  }
  SparseRowBuilder encoded(rows.size(), [&](std::size_t target) {
    const RowIndex row = rows[target];
    return 1 + (row == kNoRow ? 0 : table.matrix ? table.matrix->view().count(row) : most[row]);
  });
  FeatureValues scratch;
  RowIndex first_feature = 0;
  for (std::size_t k = 0; k < blocks.size(); ++k) {
    const CompressedRows matrix = table.matrix ? table.matrix->view() : blocks[k].matrix.view();
    for (RowIndex row = 0; row < matrix.rows; ++row) {
      for (RowIndex target = first_target[table.matrix ? row : blocks[k].rows[row]]; target != kNoRow;
           target = next_target[target]) {
        for_each_encoded(matrix, row, encoding.columns[k], scratch, [&](RowIndex feature, double value) {
          encoded.add(target, first_feature + feature, static_cast<float>(value) * encoding.scale);
        });
      }
    }
    first_feature += static_cast<RowIndex>(encoding.columns[k].weights.size());
  }
  for (RowIndex target = 0; encoding.has_intercept && target < rows.size(); ++target)
    encoded.add(target, first_feature, 1.0F);
  return std::move(encoded).finish(encoding.features());
}

void log_warnings(const FeatureTable& table, const Log& log) {
  constexpr std::size_t kMostWarnings = 20;
  std::vector<std::string> warnings = table.warnings;
  for (const FeatureColumn& column : table.columns) {
    if (column.numbers.empty()) continue;
    const auto unread = std::ranges::find_if(column.cells, [&](std::uint32_t cell) {
      return !column.numbers[cell] && data::cell_kind(column.texts[cell]) == data::CellKind::kData;
    });
    if (unread == column.cells.end()) continue;
    warnings.push_back(
        fmt::format("the column {} has values that are not numbers of its kind, such as {}; they count as missing",
                    quoted_name(column.name), quoted_name(column.texts[*unread])));
  }
  if (warnings.size() > kMostWarnings + 1) {
    warnings[kMostWarnings] =
        fmt::format("{} more warnings about columns are not shown", warnings.size() - kMostWarnings);
    warnings.resize(kMostWarnings + 1);
  }
  for (const std::string& warning : warnings) log.warn(table.source + ": " + warning);
}

std::vector<std::string> describe_columns(const FeatureEncoding& encoding) {
  std::vector<std::string> lines;
  if (!encoding.id_column.empty()) lines.push_back(fmt::format("{:<30}  id", quoted_name(encoding.id_column)));
  for (const ColumnEncoding& column : encoding.columns) {
    std::string example = column.example;
    if (example.empty() && column.tokens.size() > 0) example = quoted_name(column.tokens[0]);
    if (example.empty() && !column.knots.empty()) example = fmt::to_string(column.knots.front());
    lines.push_back(fmt::format("{:<30}  {:<26}  {}", quoted_name(column.name), role_text(column), example));
  }
  return lines;
}

std::string describe(const FeatureEncoding& encoding) {
  constexpr std::size_t kMostShown = 12;
  std::vector<std::string> used;
  std::vector<ColumnEncoding> ignored;
  for (const ColumnEncoding& column : encoding.columns) {
    if (column.role == FeatureRole::kIgnore) {
      ignored.push_back({column.name});
      continue;
    }
    used.push_back(fmt::format("{} ({})", quoted_name(column.name), role_text(column)));
  }
  if (used.size() > kMostShown) {
    used[kMostShown - 1] =
        fmt::format("and {} more columns, which `concerto inspect` lists", used.size() - kMostShown + 1);
    used.resize(kMostShown);
  }
  return fmt::format("{}{}{}", fmt::join(used, ", "), ignored.empty() ? "" : "; left out: ", names_of_columns(ignored));
}

}  // namespace concerto
