// The interface through which every input is read: text, Parquet files, or a data frame of the calling program.
//
// The readers of interactions, features, lists and factors use only this interface, so each of them accepts every kind
// of table. `open_table` in input/text_table.hpp opens one.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/team.hpp"
#include "io/storage/arrow_module.hpp"
#include "table/bytes/line_chunks.hpp"
#include "table/bytes/part_files.hpp"
#include "table/reader.hpp"
#include "table/typed/cells.hpp"

namespace concerto::data {

using TableColumn = storage::ParquetColumn;

/// The options for one pass over a table.
struct TablePass {
  std::vector<std::size_t> columns;  ///< The positions of the columns to read. The other columns of a batch stay empty.
  std::size_t batch_rows = 16384;
  std::size_t chunk_bytes = std::size_t{1} << 16U;  ///< The size of the chunks of a text.
  /// The number of Parquet row groups that may be decoded in advance. Small ones are combined, and count as one.
  unsigned groups_ahead = 0;
  Share share{};
  std::optional<std::size_t> optional_column{};  ///< A column that a part may lack. Its cells are then empty.
  /// If set, called for each column of each part that has rows.
  std::function<void(const TableColumn&)> check_column{};
};

/// The rows that one thread works on: lines of text, or a batch of typed cells.
struct TableChunk : TextChunk {
  BatchLoader load_batch;  ///< Set for a batch. It must be called exactly once, on any thread.
};

/// One pass over a table, which must outlive the pass and its batches.
class TableRows {
 public:
  /// A function that receives the cells of a row as text, and the number of the row for `format_location`.
  using RowVisitor = std::function<void(const Fields&, std::uint64_t)>;

  explicit TableRows(TablePass pass) : pass_(std::move(pass)) {}
  virtual ~TableRows() = default;

  /// Reserves the next chunk, or returns false at the end. Only one thread may call this at a time.
  virtual bool next(TableChunk& chunk) = 0;
  /// Visits all rows, instead of calling `next`.
  virtual void for_each(const RowVisitor& visit);
  [[nodiscard]] virtual std::uint64_t bytes() const { return 0; }
  /// Formats the location of a 0-based row of this pass for an error message. May be called while another thread reads.
  [[nodiscard]] virtual std::string format_location(std::uint64_t row) const = 0;

 protected:
  TablePass pass_;  // NOLINT(*-non-private-member-variables-in-classes): Every kind of pass needs its options.
};

/// The column roles and options that the calling program supplies with its data frame.
struct FrameRoles {
  ColumnNames columns;
  bool has_given_values = false;  ///< Whether the last column was passed separately, as the values or the event types.
  std::function<void()> before_batch = [] {};  ///< Called before each batch. May throw to interrupt the reading.
};

/// The index of a pandas frame, as the metadata of a Parquet file describes it.
struct PandasIndex {
  struct Range {
    std::string name;
    std::int64_t start = 0;
    std::int64_t step = 1;
  };
  std::vector<std::string> columns;  ///< The names of the index levels that are stored as columns.
  std::optional<Range> range;        ///< An index of evenly spaced integers, which is stored only in the metadata.
};

struct TableSchema {
  std::string name;  ///< The name of the table in messages.
  std::vector<TableColumn> columns{};
  std::vector<PartFile> files{};  ///< The part files. Empty for a table in memory.
  PandasIndex index{};
  bool has_header = true;  ///< If false, the names of the columns are empty.
  /// Set if the table comes from Python, as a data frame or as the path of Parquet files. The ids of such a table are
  /// not normalized, and any non-empty string is a valid id unless bad lines are being skipped.
  std::optional<FrameRoles> frame{};
};

class Table : public TableSchema {
 public:
  explicit Table(TableSchema schema) : TableSchema(std::move(schema)) {}
  virtual ~Table() = default;

  [[nodiscard]] virtual std::unique_ptr<TableRows> rows(TablePass pass) const = 0;

  [[nodiscard]] std::vector<std::size_t> all_columns() const;
  /// Returns up to `kSampleLines` rows from the start of the table, formatted as text. Only the `wanted` columns are
  /// certain to be filled.
  [[nodiscard]] virtual std::vector<std::vector<std::string>> first_rows(std::vector<std::size_t> wanted) const;
};

/// Registers a table under a pseudo-path such as "<X>" for the lifetime of this object, so that it can be passed
/// wherever a file is expected.
class RegisteredTable {
 public:
  using Open = std::function<std::unique_ptr<Table>()>;

  RegisteredTable(const std::string& name, Open open);
  ~RegisteredTable();
  RegisteredTable(const RegisteredTable&) = delete;
  RegisteredTable& operator=(const RegisteredTable&) = delete;

  [[nodiscard]] const std::string& path() const noexcept { return path_; }
  /// Returns the name of the table that is registered under `path`, or nullopt.
  [[nodiscard]] static std::optional<std::string> name_at(const std::filesystem::path& path);
  /// Opens the table that is registered under `path`, or returns null.
  [[nodiscard]] static std::unique_ptr<Table> open_at(const std::filesystem::path& path);

 private:
  std::string path_;
};

}  // namespace concerto::data
