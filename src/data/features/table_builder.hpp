// Collects the filled cells of a feature file of any format, and then assigns them to ids.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>

#include "data/features/feature_table.hpp"
#include "data/table/table.hpp"

namespace concerto {

class FeatureTableBuilder {
 public:
  FeatureTableBuilder(const std::string& source, const FeatureFileOptions& options)
      : options_(options), table_{source} {}

  /// Adds a column even if another has the same name, and returns its position.
  std::size_t add_column(const std::string& name);
  /// Finds a column, or adds it.
  std::size_t column(const std::string& name);

  /// The following cells belong to this line. The numbers must ascend.
  void begin_line(std::uint64_t number);
  /// A cell that holds an object gives a column for each field. See FeatureColumn for `is_typed`.
  void add_cell(std::size_t column, std::string_view text, bool is_typed = false);
  /// Adds the fields of an object or array below the column `name`, if any. Returns false if it is malformed.
  [[nodiscard]] bool add_nested(const std::string& name, std::string_view text);

  /// Adds the rows of a typed table as the next lines.
  void add_rows(const data::Table& table);

  /// `place_of` names a line in errors.
  [[nodiscard]] FeatureTable finish(bool has_header, const std::function<std::string(RowIndex)>& place_of) &&;

 private:
  void store(std::size_t column, std::string_view text, bool is_typed);
  [[nodiscard]] bool store_measures(std::size_t column, const data::Cells& cells, std::size_t rows);
  void count_cells(std::size_t cells, std::size_t text_bytes);
  std::vector<RowIndex> take_ids(const FeatureColumn& ids, const std::function<std::string(RowIndex)>& place_of);
  [[noreturn]] void refuse(const std::string& problem) const;

  const FeatureFileOptions& options_;
  FeatureTable table_;  // Until `finish`, the rows of its cells are line numbers.
  std::unordered_map<std::string, std::size_t> positions_;
  std::set<std::string> flattened_;
  bool keeps_spellings_ = false;
  RowIndex line_ = 0;
  std::uint64_t cells_ = 0;
  std::uint64_t unchecked_bytes_ = 0;
};

}  // namespace concerto
