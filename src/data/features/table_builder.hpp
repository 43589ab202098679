// Builds a `FeatureTable` from a file of any format. It collects the non-empty cells by line, then assigns them to ids.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <string_view>
#include <unordered_map>

#include "data/features/feature_table.hpp"
#include "table/typed/table.hpp"

namespace concerto {

class FeatureTableBuilder {
 public:
  FeatureTableBuilder(const std::string& source, const FeatureFileOptions& options)
      : options_(options), table_{source} {}

  /// Adds a column even if another has the same name, and returns its position.
  std::size_t add_column(const std::string& name);
  /// Returns the position of the column `name`, and adds the column if it does not exist.
  std::size_t find_or_add_column(const std::string& name);

  /// Starts a line, to which the following cells belong. Line numbers must be ascending.
  void begin_line(std::uint64_t number);
  /// Adds a cell to the current line. A cell that holds a nested object is flattened into one column for each field,
  /// unless `FeatureFileOptions::is_first_version` is set. For `is_typed`, see `FeatureColumn`.
  void add_cell(std::size_t column, std::string_view text, bool is_typed = false);
  /// Flattens the object or array in `text` into columns whose names start with `name`. `name` is empty if the object
  /// is a whole line. Returns false if `text` is malformed.
  [[nodiscard]] bool add_nested(const std::string& name, std::string_view text);

  /// Adds the rows of a table with typed columns, such as a Parquet file or a data frame, as the next lines.
  void add_rows(const data::Table& table);

  /// Finds the id column, assigns the cells to ids and returns the table. `place_of` formats the location of a line for
  /// error messages.
  [[nodiscard]] FeatureTable finish(bool has_header, const std::function<std::string(RowIndex)>& place_of) &&;

 private:
  void store(std::size_t column, std::string_view text, bool is_typed);
  [[nodiscard]] bool store_raw_numbers(std::size_t column, const data::Cells& cells, std::size_t rows);
  void count_cells(std::size_t cells, std::size_t text_bytes);
  std::vector<RowIndex> assign_rows_to_ids(const FeatureColumn& ids,
                                           const std::function<std::string(RowIndex)>& place_of);
  [[noreturn]] void throw_bad_input(const std::string& problem) const;

  const FeatureFileOptions& options_;
  FeatureTable table_;  // Until `finish` is called, the `rows` of its columns hold line numbers.
  std::unordered_map<std::string, std::size_t> positions_;
  std::set<std::string> flattened_;
  bool keeps_spellings_ = false;
  RowIndex line_ = 0;
  std::uint64_t cells_ = 0;
  std::uint64_t unchecked_bytes_ = 0;
};

}  // namespace concerto
