// Reads a feature file into a table of raw cells, whose columns have no roles yet.
#pragma once

#include <cstdint>
#include <filesystem>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/config/config.hpp"
#include "concerto/data/id_map.hpp"

#include "data/features/column_roles.hpp"
#include "data/features/vocabulary.hpp"

namespace concerto {

inline constexpr std::size_t kMaxFeatureColumns = 100'000;
/// The memory needed for each encoded value, which is stored with its index both by row and by feature.
inline constexpr std::uint64_t kBytesOfFeatureValue = 16;

/// The cells of one column. A row may have no cell or several cells.
struct FeatureColumn {
  std::string name;
  Vocabulary texts{};
  std::vector<std::uint32_t> cells{};  ///< For each cell, the index of its text in `texts`.
  std::vector<RowIndex> rows{};        ///< For each cell, the table row that it belongs to.
  std::vector<float> weights{};        ///< For each cell, its weight. Empty unless the file is in weighted long format.
  bool is_typed = false;  ///< Whether the file stores the cells as numbers, so that a point is always a decimal mark.
  /// The numeric value of each element of `texts`. Empty until the column has been parsed as numbers.
  std::vector<std::optional<double>> numbers{};
  /// The numbers of a Parquet or data frame column, kept without converting them to text. If this is not empty, the
  /// elements of `cells` are indices into `raw_numbers` instead of `texts`.
  std::vector<double> raw_numbers{};
  bool has_floats = false;  ///< Whether the file stored `raw_numbers` as 32-bit floats.
  /// The numbers that `convert_to_text` turned into text. Element k is the original value of `texts[k]`.
  std::vector<double> converted_numbers{};
  std::optional<Error> encoding_error{};  ///< The error for the first text of the column that is not UTF-8.

  /// Throws `encoding_error`, if there is one. Call this once the column is known to be used.
  void require_utf8() const {
    if (encoding_error) throw Error(*encoding_error);
  }

  /// Converts `raw_numbers` to texts and makes `cells` index `texts`. Call this before using the column as anything
  /// other than plain numbers.
  void convert_to_text();
  [[nodiscard]] std::string format_raw_number(std::uint32_t cell) const;

  void add(RowIndex row, std::string_view text) {
    cells.push_back(texts.add(text));
    rows.push_back(row);
  }
};

/// A numeric column is usually encoded by interpolating between reference values, called knots. If it has at most this
/// many distinct numbers, each of them becomes a knot.
inline constexpr std::size_t kMaxExactKnots = 32;

/// Returns whether `numbers` are continuous measurements rather than ids, codes or dates, which means that there are
/// many distinct values and some are not integers.
[[nodiscard]] bool are_continuous_values(std::span<const double> numbers);

struct FeatureTable {
  std::string source;  ///< The name of the input, for messages.
  Vocabulary ids{};    ///< The id of each row.
  std::string id_column{};
  bool has_header = false;  ///< Whether the file has a header. If not, columns are named by their 1-based numbers.
  std::vector<FeatureColumn> columns{};
  /// The content of a .npy or .npz file, which has no `columns`.
  std::optional<CompressedMatrix> matrix{};
  bool is_dense = false;
  std::uint64_t lines_without_id = 0;
  Side side = Side::kItems;
  std::vector<std::string> warnings{};  ///< The warnings for `log_warnings` to log.
  /// The original spellings of a data frame's ids, keyed by row. Contains only those that differ from the normalized
  /// id.
  std::map<RowIndex, std::string> spellings{};

  [[nodiscard]] std::string_view spelled_id(RowIndex row) const {
    return spellings.contains(row) ? spellings.at(row) : ids[row];
  }
};

struct FeatureFileOptions {
  Side side = Side::kItems;
  const IdMap* known = nullptr;  ///< The ids that are already known, which help to detect the id column and the header.
  std::vector<RoleOverride> roles{};
  std::vector<std::string> id_names{};      ///< Likely names of the id column, the most likely first.
  std::vector<std::string> column_names{};  ///< Column names that a header is likely to contain.
  std::string encoding{};                   ///< The character encoding of a text file that is not UTF-8.
  /// Whether the feature file that the model was trained with had a header. If this has a value, `id_names[0]` is the
  /// name of that file's id column.
  std::optional<bool> had_header{};
  /// Whether the model uses the first version of the feature encoding (see `FeatureEncoding::is_first_version`).
  bool is_first_version = false;
  bool takes_roles = true;  ///< Whether the user can set `roles`, so that an error may suggest doing so.
  /// A callback that throws if the given number of additional bytes does not fit in memory. It is called before and
  /// while the file is read.
  std::function<void(std::uint64_t)> require_memory = [](std::uint64_t) {};
};

/// Returns the encoding of a catalog or a feature file that is not UTF-8: `given`, or else the one that `data` sets.
[[nodiscard]] std::string catalog_encoding(const DataConfig& data, const std::string& given = {});

/// Reads a feature file in delimited text, JSON lines, Parquet, .npy or .npz format. The rows of a matrix in NAME.npy
/// or NAME.npz get the ids in NAME.ids.txt, or 0, 1, 2 and so on if that file does not exist. Throws Error{kBadInput}
/// if the input is invalid.
[[nodiscard]] FeatureTable read_feature_table(const std::filesystem::path& path, const FeatureFileOptions& options);

/// Whether a cell stands for a missing value.
[[nodiscard]] bool is_missing_feature(std::string_view cell) noexcept;

/// Returns the normalized form in which ids and categories are compared. For example, "15.0" becomes "15". The result
/// may point into `scratch`.
[[nodiscard]] std::string_view feature_token(std::string_view text, std::string& scratch);

}  // namespace concerto
