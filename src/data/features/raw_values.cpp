// See raw_values.hpp. Each distinct text of a column is encoded only once.
#include "data/features/raw_values.hpp"

#include <algorithm>
#include <cmath>
#include <numeric>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/features/cells.hpp"
#include "data/features/words.hpp"
#include "table/text/parse_number.hpp"

namespace concerto {
namespace {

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
    std::optional<std::uint64_t> feature = encoding_.tokens.find(token);
    if (encoding_.tokens.size() == 0 && data::is_digits(token)) feature = data::digits_value(token);
    if (!feature || *feature >= encoding_.weights.size()) return false;
    append_feature(*feature, 1.0F);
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

}  // namespace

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

}  // namespace concerto
