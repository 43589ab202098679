// Encodes the columns of a feature file as a sparse numeric matrix.
//
// Each column produces a block of features. Categories and lists get tf-idf weights if their values are counts. A
// number is interpolated between the two nearest of a few reference values (knots), which needs no scaling, limits the
// effect of outliers and lets the map from features to factors be non-linear. An embedding is centered. Each block is
// then scaled to unit length, so that all columns have equal influence. A numeric column without knots is standardized
// instead. Tokens, knots and weights are learned only from the rows that have interactions.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/data/ratings.hpp"

#include "data/features/column_numbers.hpp"
#include "data/features/feature_table.hpp"

namespace concerto {

struct ColumnEncoding {
  std::string name;
  FeatureRole role = FeatureRole::kIgnore;
  char separator = '\0';    ///< The separator of lists that have no brackets.
  bool has_counts = false;  ///< Whether the values are counts. A count v > 1 becomes 1 + log(v).
  /// The categories or words. Their features are numbered after the features of `knots`. Empty if the input is a sparse
  /// matrix, because each matrix column is then a feature.
  Vocabulary tokens{};
  /// The reference values between which the numbers of a column are interpolated, in ascending order. A numeric column
  /// without them is standardized.
  std::vector<float> knots{};
  std::vector<float> centers{};  ///< The offset that is subtracted from each feature, or empty.
  std::vector<float> weights{};  ///< The factor by which each feature is multiplied.
  NumberStyle style{};
  std::string example{};
};

struct FeatureEncoding {
  std::string id_column;
  bool has_header = false;
  bool is_weighted = false;  ///< Whether the encoding was learned from (id, feature, weight) rows.
  std::vector<ColumnEncoding> columns{};
  float scale = 1.0F;          ///< The factor that gives the average row unit length.
  bool has_intercept = false;  ///< Whether an extra last feature has the value 1 in every row.
  /// Whether the encoding was stored in version 1 of the format. Files are then read as in that version, which parses
  /// each number independently of its column, does not flatten nested values and does not fill in product variants.
  bool is_first_version = false;

  [[nodiscard]] RowIndex features() const noexcept;
};

/// Users or items with their encoded features.
struct EncodedRows {
  std::vector<std::string> ids;
  CompressedMatrix features;
};

/// Chooses the column roles and learns the encoding. `is_trained` marks the table rows that have interactions. A table
/// in long format is reshaped in place. Throws Error{kBadInput} if no column can be used, or if a role in `roles` does
/// not fit its column.
[[nodiscard]] FeatureEncoding learn_encoding(FeatureTable& table, const std::vector<bool>& is_trained,
                                             const std::vector<RoleOverride>& roles, bool has_intercept);

/// Reshapes and renames the columns of `table` to match an encoding that was learned from another file, and logs a
/// warning about missing columns. Throws Error{kBadInput} if the table has none of the encoding's columns.
void match_columns(FeatureTable& table, const FeatureEncoding& encoding, const Log& log);

/// Returns a matrix with one encoded row for each element of `rows`. An element is a row of the table, or `kNoRow` for
/// a row without features. Unknown categories are skipped. Throws Error{kBadInput} for an embedding of the wrong
/// length.
[[nodiscard]] CompressedMatrix encode_rows(const FeatureTable& table, const FeatureEncoding& encoding,
                                           std::span<const RowIndex> rows);

/// Logs the table's warnings, and a warning for each numeric column in which some cells could not be parsed. If there
/// are many warnings, only the first 20 are shown.
void log_warnings(const FeatureTable& table, const Log& log);

/// Returns a one-line summary of the columns, their roles and the ignored columns.
[[nodiscard]] std::string describe(const FeatureEncoding& encoding);

/// Returns one line for each column, with its name, its role and an example value.
[[nodiscard]] std::vector<std::string> describe_columns(const FeatureEncoding& encoding);

}  // namespace concerto
