// Learning the weights of features, and applying them. See encoding.hpp.
#include "data/features/encoding.hpp"

#include <algorithm>
#include <cmath>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "data/features/cells.hpp"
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

struct FeatureSums {
  double rows = 0.0;
  double sum = 0.0;
  double squares = 0.0;
  double largest = 1.0;
};

/// Returns the sum of the squared lengths of the encoded blocks of trained rows.
double learn_weights(const CompressedRows& matrix, const std::vector<bool>& is_trained, ColumnEncoding& encoding) {
  std::vector<FeatureSums> sums(encoding.weights.size());
  FeatureValues values;
  double rows = 0.0;
  bool are_counts = true;
  for (RowIndex row = 0; row < matrix.rows; ++row) {
    if (!is_trained[row]) continue;
    ++rows;
    gather_values(matrix, row, encoding, values);
    for (const auto& [feature, value] : values) {
      FeatureSums& sum = sums[feature];
      sum = {sum.rows + 1.0, sum.sum + value, sum.squares + value * value, std::max(sum.largest, std::fabs(value))};
      are_counts = are_counts && value >= 0.0 && value == std::round(value);
    }
  }
  const bool has_tokens = encoding.role == FeatureRole::kList || encoding.role == FeatureRole::kCategory;
  encoding.has_counts = has_tokens && are_counts;
  for (std::size_t feature = 0; feature < sums.size(); ++feature) {
    const FeatureSums& sum = sums[feature];
    const double mean = sum.sum / std::max(sum.rows, 1.0);
    const double variance = sum.squares / std::max(sum.rows, 1.0) - mean * mean;
    float& weight = encoding.weights[feature];
    if (is_centered(encoding)) encoding.centers.push_back(static_cast<float>(mean));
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

/// Many columns of numbers are the dimensions of an embedding, which has linear effects.
bool has_many_numbers(const FeatureTable& table) {
  constexpr std::ptrdiff_t kMany = 16;
  const auto has_numbers = [](const FeatureColumn& column) {
    return column.texts.size() > 2 && number_in_cell(column.texts[0]);
  };
  return std::ranges::count_if(table.columns, has_numbers) >= kMany;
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
    const bool is_feature = std::ranges::count(table.columns, given.column, &FeatureColumn::name) > 0;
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

const FeatureColumn* column_named(const FeatureTable& table, const std::string& name) {
  const auto found = std::ranges::find(table.columns, name, &FeatureColumn::name);
  return found == table.columns.end() ? nullptr : &*found;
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
  if (has_long_rows(table) && std::ranges::none_of(table.columns, has_role)) {
    encoding.is_weighted = has_weighted_features(table);
    encoding.is_weighted ? weigh_long_rows(table) : pivot_long_rows(table);
  }
  require_given_columns(table, roles);
  encoding.has_header = table.has_header;
  encoding.has_intercept = has_intercept;
  double squares = 0.0;
  if (table.matrix) {
    ColumnEncoding& only = encoding.columns.emplace_back(
        ColumnEncoding{"matrix", table.is_dense ? FeatureRole::kEmbedding : FeatureRole::kList, '|'});
    only.weights.assign(table.matrix->column_count, 1.0F);
    squares = learn_weights(table.matrix->view(), is_trained, only);
  }
  const bool is_wide = has_many_numbers(table);
  for (const FeatureColumn& column : table.columns) {
    if (column_named(table, column.name) != &column)
      throw Error(ErrorCode::kBadInput, fmt::format("two columns are named {}; rename one", quoted_name(column.name)),
                  table.source);
    ColumnEncoding& one = encoding.columns.emplace_back(
        survey_column(column, is_trained, role_given_for(column.name, roles), is_wide, table.source));
    if (one.role != FeatureRole::kIgnore)
      squares += learn_weights(values_of_column(table, column, one).view(), is_trained, one);
  }
  if (squares == 0.0) {
    throw Error(
        ErrorCode::kBadInput,
        R"(no column can be used, because all are empty, ignored or nearly unique; to use the words of a text, give its column the role "list")",
        table.source);
  }
  encoding.scale = static_cast<float>(std::sqrt(static_cast<double>(std::ranges::count(is_trained, true)) / squares));
  return encoding;
}

void match_columns(FeatureTable& table, const FeatureEncoding& encoding, const Log& log) {
  if (table.matrix) return require_matching_matrix(table, *table.matrix, encoding);
  const auto is_known = [&encoding](const FeatureColumn& column) {
    return std::ranges::count(encoding.columns, column.name, &ColumnEncoding::name) > 0;
  };
  const bool has_one_list = encoding.columns.size() == 1 && encoding.columns.front().role == FeatureRole::kList;
  const bool is_in_step = table.columns.size() == 2 && table.columns[0].rows == table.columns[1].rows;
  const bool has_no_tokens = has_one_list && encoding.columns.front().tokens.size() == 0;
  if (is_in_step && (encoding.is_weighted || has_no_tokens)) {
    weigh_long_rows(table);
  } else if (is_in_step && std::ranges::none_of(table.columns, is_known) &&
             (has_long_rows(table) || names_columns(table.columns[0], encoding))) {
    pivot_long_rows(table);
  } else if (table.columns.size() == encoding.columns.size() && (!table.has_header || !encoding.has_header)) {
    for (std::size_t k = 0; k < table.columns.size(); ++k) table.columns[k].name = encoding.columns[k].name;
  }
  const bool has_no_own_name = encoding.is_weighted || encoding.columns.front().name == "matrix";
  if (table.columns.size() == 1 && has_no_own_name) table.columns.front().name = encoding.columns.front().name;
  std::vector<ColumnEncoding> missing;
  bool has_any = false;
  for (const ColumnEncoding& wanted : encoding.columns) {
    if (wanted.role == FeatureRole::kIgnore) continue;
    for (FeatureColumn& column : table.columns) {
      if (!is_known(column) && !data::name_key(wanted.name).empty() &&
          data::name_key(column.name) == data::name_key(wanted.name))
        column.name = wanted.name;
    }
    const bool is_there = column_named(table, wanted.name) != nullptr;
    if (!is_there) missing.push_back({wanted.name});
    has_any = has_any || is_there;
  }
  warn_of_unread_numbers(table, encoding, log);
  if (!has_any)
    throw Error(ErrorCode::kBadInput, "none of the model's feature columns is there: " + names_of_columns(missing),
                table.source);
  if (!missing.empty())
    log.warn(fmt::format("{}: these feature columns are missing: {}", table.source, names_of_columns(missing)));
}

CompressedMatrix encode_rows(const FeatureTable& table, const FeatureEncoding& encoding,
                             std::span<const RowIndex> rows) {
  std::vector<CompressedMatrix> blocks(encoding.columns.size());
  for (std::size_t k = 0; k < blocks.size(); ++k) {
    const FeatureColumn* const column = column_named(table, encoding.columns[k].name);
    if (column != nullptr && encoding.columns[k].role != FeatureRole::kIgnore)
      blocks[k] = values_of_column(table, *column, encoding.columns[k]);
  }
  const auto block = [&](std::size_t k) { return table.matrix ? table.matrix->view() : blocks[k].view(); };
  CompressedMatrix encoded{static_cast<RowIndex>(rows.size()), encoding.features(), {0}, {}, {}};
  EntryIndex most = encoding.has_intercept ? rows.size() : 0;
  for (std::size_t k = 0; k < blocks.size(); ++k) {
    for (const RowIndex row : rows) most += row < block(k).rows ? block(k).count(row) : 0;
  }
  encoded.columns.reserve(most);
  encoded.values.reserve(most);
  FeatureValues values;
  for (const RowIndex row : rows) {
    RowIndex first = 0;
    for (std::size_t k = 0; k < blocks.size(); ++k) {
      values.clear();
      if (row < block(k).rows) encode_block(block(k), row, encoding.columns[k], values);
      for (const auto& [feature, value] : values) {
        encoded.columns.push_back(first + feature);
        encoded.values.push_back(static_cast<float>(value) * encoding.scale);
      }
      first += static_cast<RowIndex>(encoding.columns[k].weights.size());
    }
    if (encoding.has_intercept) {
      encoded.columns.push_back(first);
      encoded.values.push_back(1.0F);
    }
    encoded.offsets.push_back(encoded.columns.size());
  }
  return encoded;
}

void warn_of_unread_numbers(const FeatureTable& table, const FeatureEncoding& encoding, const Log& log) {
  for (const ColumnEncoding& wanted : encoding.columns) {
    const FeatureColumn* const column =
        wanted.role == FeatureRole::kNumber ? column_named(table, wanted.name) : nullptr;
    for (std::uint32_t k = 0; column != nullptr && k < column->texts.size(); ++k) {
      const std::string_view text = column->texts[k];
      if (data::cell_kind(text) != data::CellKind::kData || number_in_cell(text)) continue;
      log.warn(fmt::format("{}: the column {} has values that are not numbers, such as {}; they count as missing",
                           table.source, quoted_name(wanted.name), quoted_name(text)));
      break;
    }
  }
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
    const std::string size = column.role == FeatureRole::kNumber
                                 ? ""
                                 : fmt::format(", {} {}", column.weights.size(),
                                               column.role == FeatureRole::kEmbedding ? "dimensions" : "values");
    used.push_back(fmt::format("{} ({}{})", quoted_name(column.name), role_name(column.role), size));
  }
  if (used.size() > kMostShown) {
    used[kMostShown - 1] = fmt::format("and {} more columns", used.size() - kMostShown + 1);
    used.resize(kMostShown);
  }
  return fmt::format("{}{}{}", fmt::join(used, ", "), ignored.empty() ? "" : "; left out: ", names_of_columns(ignored));
}

}  // namespace concerto
