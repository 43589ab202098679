// The content of a feature file, before anything is known about the meaning of its columns.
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

#include "concerto/data/id_map.hpp"

#include "data/features/column_roles.hpp"
#include "data/features/vocabulary.hpp"

namespace concerto {

inline constexpr std::size_t kMostFeatureColumns = 100'000;
/// An encoded value is held with its position, both by row and by feature.
inline constexpr std::uint64_t kBytesOfFeatureValue = 16;

/// The cells of a column that are not missing. A row may have several.
struct FeatureColumn {
  std::string name;
  Vocabulary texts{};
  std::vector<std::uint32_t> cells{};  ///< numbers in `texts`
  std::vector<RowIndex> rows{};        ///< of each cell
  std::vector<float> weights{};        ///< of each cell, if the file has long rows; otherwise empty
  bool is_typed = false;               ///< The file stores the cells as numbers, so a point always precedes decimals.
  std::vector<std::optional<double>> numbers{};  ///< By text, once the column has been read as numbers.
  /// The numbers of a typed table stay here, and `cells` then refers to them instead of to `texts`.
  std::vector<double> measures{};
  bool has_floats = false;               ///< Whether the measures were stored with 32 bits.
  std::vector<double> named_measures{};  ///< The number behind each of the first texts, after `spell_out`.

  /// Gives each distinct measure a text, for every use other than as plain numbers.
  void spell_out();
  [[nodiscard]] std::string measure_text(std::uint32_t cell) const;

  void add(RowIndex row, std::string_view text) {
    cells.push_back(texts.add(text));
    rows.push_back(row);
  }
};

/// A column with no more distinct numbers than this gets a knot for each.
inline constexpr std::size_t kMostExactKnots = 32;

/// Whether numbers can be neither ids, codes nor dates, because they vary widely and have fractions.
[[nodiscard]] bool are_measures(std::span<const double> numbers);

struct FeatureTable {
  std::string source;  ///< for messages
  Vocabulary ids{};    ///< by row
  std::string id_column{};
  bool has_header = false;  ///< Otherwise columns are named by their numbers.
  std::vector<FeatureColumn> columns{};
  /// A .npy or .npz file has this instead of columns.
  std::optional<CompressedMatrix> matrix{};
  bool is_dense = false;
  std::uint64_t lines_without_id = 0;
  Side side = Side::kItems;
  std::vector<std::string> warnings{};          ///< See log_warnings.
  std::map<RowIndex, std::string> spellings{};  ///< The ids that a data frame spells in another way, by row.

  [[nodiscard]] std::string_view spelled_id(RowIndex row) const {
    return spellings.contains(row) ? spellings.at(row) : ids[row];
  }
};

struct FeatureFileOptions {
  Side side = Side::kItems;
  const IdMap* known = nullptr;  ///< helps to find the column of ids and the header
  std::vector<GivenRole> roles{};
  std::vector<std::string> id_names{};      ///< likely names of the column of ids, the likeliest first
  std::vector<std::string> column_names{};  ///< that a header is likely to have
  std::string encoding{};                   ///< of text that is not UTF-8
  std::optional<bool> had_header{};         ///< of the file that a model was trained with, whose ids are `id_names[0]`
  bool is_first_version = false;            ///< See FeatureEncoding.
  bool takes_roles = true;                  ///< Whether the user can give `roles`.
  /// Throws if this many more bytes do not fit. It is called before and while the file is read.
  std::function<void(std::uint64_t)> require_memory = [](std::uint64_t) {};
};

/// Reads delimited text, JSON lines, Parquet, .npy or .npz. The rows of a matrix in NAME.npy or NAME.npz have the ids
/// in NAME.ids.txt, or else the ids from 0. Throws Error{kBadInput} with the file and line of a fault.
[[nodiscard]] FeatureTable read_feature_table(const std::filesystem::path& path, const FeatureFileOptions& options);

/// Whether a cell stands for a missing value.
[[nodiscard]] bool is_missing_feature(std::string_view cell) noexcept;

/// The form in which ids and categories are compared, in which "15.0" is "15". It may lie in `scratch`.
[[nodiscard]] std::string_view feature_token(std::string_view text, std::string& scratch);

}  // namespace concerto
