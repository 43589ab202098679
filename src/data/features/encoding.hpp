// How the columns of a feature file become a sparse matrix of numbers.
//
// Each column gives a block of features. Categories and lists get tf-idf weights. A number is spread over the two
// nearest of a few knots, which needs no scale, limits the effect of outliers and lets the map be non-linear. An
// embedding is centered. Each block is then scaled to unit length, so that all columns have the same say. Everything is
// learned from the rows that have interactions, so other rows change nothing.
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
  char separator = '\0';         ///< of a list without brackets
  bool has_counts = false;       ///< whether a value v becomes 1 + log(v)
  Vocabulary tokens{};           ///< They follow the knots. A sparse matrix has none: its columns are the features.
  std::vector<float> knots{};    ///< of a number, ascending. Without knots, it is standardized.
  std::vector<float> centers{};  ///< by feature, or empty: subtracted from its value
  std::vector<float> weights{};  ///< by feature: multiplies its value
  NumberStyle style{};
  std::string example{};
};

struct FeatureEncoding {
  std::string id_column;
  bool has_header = false;
  bool is_weighted = false;  ///< It was learned from long rows with weights.
  std::vector<ColumnEncoding> columns{};
  float scale = 1.0F;          ///< makes the average row have unit length
  bool has_intercept = false;  ///< whether every row has the value 1 in a last feature
  /// The encoding is from version 1 of the stored format. Files are then read as they were for it: each number on its
  /// own, without flattening nested values, and without filling in variants.
  bool is_first_version = false;

  [[nodiscard]] RowIndex features() const noexcept;
};

/// Users or items with their encoded features.
struct EncodedRows {
  std::vector<std::string> ids;
  CompressedMatrix features;
};

/// Chooses roles and learns the encoding. `is_trained` says by row of the table whether it has interactions. Long rows
/// are reshaped in place. Throws Error{kBadInput} if no column can be used, or if a given role does not fit.
[[nodiscard]] FeatureEncoding learn_encoding(FeatureTable& table, const std::vector<bool>& is_trained,
                                             const std::vector<GivenRole>& roles, bool has_intercept);

/// Reshapes and renames the columns of another file to match an encoding, and warns of those that are missing. Throws
/// Error{kBadInput} if it has none of them.
void match_columns(FeatureTable& table, const FeatureEncoding& encoding, const Log& log);

/// A row for each of `rows`, which are distinct rows of the table or kNoRow for a row without features. Unknown
/// categories are left out. Throws Error{kBadInput} for an embedding of the wrong length.
[[nodiscard]] CompressedMatrix encode_rows(const FeatureTable& table, const FeatureEncoding& encoding,
                                           std::span<const RowIndex> rows);

/// Logs the table's warnings, and one for each column of numbers in which some cells are not numbers.
void log_warnings(const FeatureTable& table, const Log& log);

/// "genres (list of 18), year (number); ignored: title"
[[nodiscard]] std::string describe(const FeatureEncoding& encoding);

/// A line for each column, with its name, its role and an example.
[[nodiscard]] std::vector<std::string> describe_columns(const FeatureEncoding& encoding);

}  // namespace concerto
