// Delimited text and JSON lines as a `Table`, and the one function that opens every kind of input.
#pragma once

#include <cstddef>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "io/storage/listing_cache.hpp"
#include "table/bytes/part_files.hpp"
#include "table/bytes/text_input.hpp"
#include "table/layout/text_shape.hpp"
#include "table/typed/table.hpp"

namespace concerto::data {

/// A table whose cells are all text. The chunks of a pass hold lines. Its rows may have more or fewer cells than it has
/// columns.
class TextTable final : public Table {
 public:
  /// Detects the shape of the text in `parts`, which are the files of `path`. Throws Error{kBadInput} if they do not
  /// hold a table.
  TextTable(const std::filesystem::path& path, std::vector<PartFile> parts, TableOptions options);

  [[nodiscard]] std::unique_ptr<TableRows> rows(TablePass pass) const override;
  [[nodiscard]] std::vector<std::vector<std::string>> first_rows(std::vector<std::size_t> wanted) const override;

  /// Starts a pass that reads the text in `dialect`. It is divided among workers only at files unless `can_split`.
  [[nodiscard]] std::unique_ptr<TableRows> rows(TablePass pass, const TextDialect& dialect, bool can_split) const;

  [[nodiscard]] const TextShape& shape() const noexcept { return shape_; }
  [[nodiscard]] const TextSample& sample() const noexcept { return sample_; }
  [[nodiscard]] const std::string& encoding() const noexcept { return input_.encoding(); }
  [[nodiscard]] bool is_json() const noexcept { return shape_.format == FileFormat::kJsonLines; }

  /// Detects the shape again, and takes the first line for a row if it was presumed to give the size.
  void keep_first_line();

 private:
  class Rows;

  void detect();
  void detect_in_sample();
  void detect_json_fields();

  TableOptions options_;
  mutable TextInput input_;  // Each pass sets it up anew, so only one pass may be in use at a time.
  TextSample sample_;
  std::string json_rows_;
  TextShape shape_;
};

/// Opens the data frame, the Parquet files or the text at `path`, which may be a file, a folder, a glob or a pipe.
[[nodiscard]] std::unique_ptr<Table> open_table(const std::filesystem::path& path, const TableOptions& options = {});

/// Opens the table at `path` and returns `read(table)`. Throws Error{kBadInput} if a file changes in the meantime.
template <class Read>
auto read_table(const std::filesystem::path& path, const TableOptions& options, const Read& read) {
  const storage::ListingCache listings;
  const std::unique_ptr<Table> table = open_table(path, options);
  return read_unchanged(table->files, [&] { return read(*table); });
}

}  // namespace concerto::data
