// Learning the weights of features, and applying them. See encoding.hpp.
#include "data/features/encoding.hpp"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <unordered_map>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "data/features/cells.hpp"
#include "data/features/column_survey.hpp"
#include "data/features/column_values.hpp"
#include "data/features/long_rows.hpp"
#include "data/text/header.hpp"
#include "data/text/missing.hpp"

namespace concerto {
namespace {

using FeatureValues = std::vector<std::pair<RowIndex, double>>;

bool is_centered(const ColumnEncoding& encoding) {
  return encoding.role == FeatureRole::kEmbedding || (encoding.role == FeatureRole::kNumber && encoding.knots.empty());
}

/// A row's features in ascending order. Repeats add up, unless the values are measurements.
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

/// The same after weighting and scaling.
void encode_block(const CompressedRows& matrix, RowIndex row, const ColumnEncoding& encoding, FeatureValues& values) {
  gather_values(matrix, row, encoding, values);
  double squares = 0.0;
  for (auto& [feature, value] : values) {
    if (encoding.has_counts && value > 1.0) value = 1.0 + std::log(value);
    if (!encoding.centers.empty()) value -= encoding.centers[feature];
    value *= encoding.weights[feature];
    squares += value * value;
  }
  std::erase_if(values, [](const auto& one) { return one.second == 0.0; });
  constexpr double kMostDeviations = 4.0;
  const bool is_standardized = encoding.role == FeatureRole::kNumber && encoding.knots.empty();
  for (auto& [feature, value] : values)
    value = is_standardized ? std::clamp(value, -kMostDeviations, kMostDeviations) : value / std::sqrt(squares);
}

/// For each row of a table, the blocks in which it has values.
class BlocksByRow {
 public:
  struct Place {
    RowIndex block;
    RowIndex row;  // The row in the block's matrix.
  };

  BlocksByRow(const std::vector<ColumnValues>& blocks, RowIndex rows) : offsets_(rows + std::size_t{1}) {
    for (const ColumnValues& block : blocks) {
      for (const RowIndex row : block.rows) ++offsets_[row + 1];
    }
    std::partial_sum(offsets_.begin(), offsets_.end(), offsets_.begin());
    places_.resize(offsets_.back());
    std::vector<EntryIndex> next = offsets_;
    for (RowIndex block = 0; block < blocks.size(); ++block) {
      for (RowIndex k = 0; k < blocks[block].rows.size(); ++k) places_[next[blocks[block].rows[k]]++] = {block, k};
    }
  }

  [[nodiscard]] std::span<const Place> of(RowIndex row) const {
    if (row == kNoRow) return {};
    return std::span(places_).subspan(offsets_[row], offsets_[row + 1] - offsets_[row]);
  }

 private:
  std::vector<EntryIndex> offsets_;
  std::vector<Place> places_;
};

struct FeatureSums {
  double rows = 0.0;
  double sum = 0.0;
  double squares = 0.0;
  double largest = 1.0;
};

/// Returns the sum of the squared lengths of the encoded blocks of trained rows. The table has `rows` of them.
double learn_weights(const CompressedRows& matrix, const std::vector<bool>& is_trained, double rows,
                     ColumnEncoding& encoding) {
  std::vector<FeatureSums> sums(encoding.weights.size());
  FeatureValues values;
  bool are_counts = true;
  for (RowIndex row = 0; row < matrix.rows; ++row) {
    if (!is_trained[row]) continue;
    gather_values(matrix, row, encoding, values);
    for (const auto& [feature, value] : values) {
      FeatureSums& sum = sums[feature];
      sum = {sum.rows + 1.0, sum.sum + value, sum.squares + value * value, std::max(sum.largest, std::fabs(value))};
      are_counts = are_counts && value >= 0.0 && value == std::round(value);
    }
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
    encode_block(matrix, row, encoding, values);
    for (const auto& [feature, value] : values) squares += value * value;
  }
  return squares;
}

/// The first few names of columns, for a message.
template <class Columns>
std::string names_of_columns(const Columns& columns) {
  constexpr std::size_t kMostNames = 12;
  std::vector<std::string> names;
  for (const auto& column : std::span(columns).first(std::min(columns.size(), kMostNames)))
    names.push_back(quoted_name(column.name));
  return fmt::format("{}{}", fmt::join(names, ", "), columns.size() > kMostNames ? ", ..." : "");
}

void require_given_columns(const FeatureTable& table, const std::vector<GivenRole>& roles) {
  for (const GivenRole& given : roles) {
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

/// Pointers to the first column of each name.
template <class Columns>
auto columns_by_name(Columns& columns) {
  std::unordered_map<std::string, decltype(columns.data())> named;
  for (auto& column : columns) named.emplace(column.name, &column);
  return named;
}

/// "category, 12 values"
std::string role_text(const ColumnEncoding& column) {
  if (column.style.has_dates) return "number, from dates";
  if (column.role == FeatureRole::kNumber) return column.tokens.size() > 0 ? "number and category" : "number";
  if (column.role == FeatureRole::kIgnore) return "ignore";
  const char* const noun = column.role == FeatureRole::kEmbedding ? "dimensions"
                           : column.role == FeatureRole::kText    ? "words"
                                                                  : "values";
  return fmt::format("{}, {} {}", role_name(column.role), column.weights.size(), noun);
}

/// Whether the cells of a column are the names of an encoding's columns, as in long rows.
bool names_columns(const FeatureColumn& column, const FeatureEncoding& encoding) {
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
                               const std::vector<GivenRole>& roles, bool has_intercept) {
  FeatureEncoding encoding{table.id_column};
  const auto has_role = [&roles](const FeatureColumn& column) {
    return role_given_for(column.name, roles).has_value();
  };
  if (has_long_rows(table) && std::ranges::none_of(std::span(table.columns).first(2), has_role)) {
    encoding.is_weighted = has_weighted_features(table);
    encoding.is_weighted ? weigh_long_rows(table, false) : pivot_long_rows(table);
  }
  require_given_columns(table, roles);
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
    const ColumnValues values = values_of_column(table, column, encoding.columns[k], is_trained);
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
    weigh_long_rows(table, encoding.is_first_version);
  } else if (is_in_step && std::ranges::none_of(std::span(table.columns).first(2), is_known) &&
             (has_long_rows(table) || names_columns(table.columns[0], encoding))) {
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
    column->name = wanted.name;
    if (wanted.role != FeatureRole::kNumber || wanted.tokens.size() > 0 || wanted.style.has_dates) column->spell_out();
    if (wanted.role != FeatureRole::kNumber) continue;
    const std::string doubt = read_column_numbers(*column, &wanted.style, encoding.is_first_version).doubt;
    if (!doubt.empty()) table.warnings.push_back(fmt::format("the column {} {}", quoted_name(wanted.name), doubt));
  }
  log_warnings(table, log);
  if (!has_any)
    throw Error(ErrorCode::kBadInput, "none of the model's feature columns is there: " + names_of_columns(missing),
                table.source);
  if (!missing.empty())
    log.warn(fmt::format("{}: these feature columns are missing: {}", table.source, names_of_columns(missing)));
}

CompressedMatrix encode_rows(const FeatureTable& table, const FeatureEncoding& encoding,
                             std::span<const RowIndex> rows) {
  std::vector<bool> is_wanted(table.ids.size());
  for (const RowIndex row : rows) {
    if (row != kNoRow) is_wanted[row] = true;
  }
  auto present = columns_by_name(table.columns);
  std::vector<ColumnValues> blocks(encoding.columns.size());
  std::vector<RowIndex> firsts{0};  // The first feature of each block.
  EntryIndex most = rows.size();
  for (std::size_t k = 0; k < blocks.size(); ++k) {
    const ColumnEncoding& one = encoding.columns[k];
    if (present.contains(one.name) && one.role != FeatureRole::kIgnore)
      blocks[k] = values_of_column(table, *present[one.name], one, is_wanted);
    firsts.push_back(firsts.back() + static_cast<RowIndex>(one.weights.size()));
    most += blocks[k].matrix.columns.size();
  }
  for (const RowIndex row : rows) most += table.matrix && row != kNoRow ? table.matrix->view().count(row) : 0;
  const BlocksByRow filled(blocks, table.ids.size());
  CompressedMatrix encoded{static_cast<RowIndex>(rows.size()), encoding.features(), {0}, {}, {}};
  encoded.columns.reserve(most);
  encoded.values.reserve(most);
  FeatureValues values;
  const auto append = [&](std::size_t block, const CompressedMatrix& matrix, RowIndex row) {
    encode_block(matrix.view(), row, encoding.columns[block], values);
    for (const auto& [feature, value] : values) {
      encoded.columns.push_back(firsts[block] + feature);
      encoded.values.push_back(static_cast<float>(value) * encoding.scale);
    }
  };
  for (const RowIndex row : rows) {
    if (table.matrix && row != kNoRow) append(0, *table.matrix, row);
    for (const auto& [block, place] : filled.of(row)) append(block, blocks[block].matrix, place);
    if (encoding.has_intercept) {
      encoded.columns.push_back(firsts.back());
      encoded.values.push_back(1.0F);
    }
    encoded.offsets.push_back(encoded.columns.size());
  }
  return encoded;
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
