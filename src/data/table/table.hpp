// A table with named and typed columns: Parquet files, or a data frame of the calling program.
//
// Every kind of table gives the same batches of cells, and the readers of interactions, catalogs and lists take only
// those. A new kind of table therefore works for all of them, under the same rules as text.
#pragma once

#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "concerto/data/reader.hpp"

#include "base/storage/arrow_module.hpp"
#include "data/bytes/part_files.hpp"
#include "data/table/cells.hpp"
#include "data/table/pandas_index.hpp"
#include "data/team/team.hpp"

namespace concerto::data {

using TableColumn = storage::ParquetColumn;

/// What one pass over a table reads.
struct TablePass {
  std::vector<std::size_t> columns;  ///< Positions in the table. The other columns of a batch stay empty.
  std::size_t batch_rows = 16384;
  unsigned groups_ahead = 0;  ///< The number of Parquet row groups that may be decoded before their turn.
  Share share{};
  std::optional<std::size_t> optional_column{};  ///< A part may lack this column, which is then empty.
  /// Is called with each column of each part that has rows.
  std::function<void(const TableColumn&)> check_column{};
};

/// One pass over a table, which must outlive the pass and its batches.
class TableRows {
 public:
  virtual ~TableRows() = default;

  /// Returns nothing at the end. One thread may call this at a time. The result must be called once, on any thread.
  [[nodiscard]] virtual BatchLoader reserve() = 0;
  [[nodiscard]] virtual double progress() const = 0;
  [[nodiscard]] virtual std::uint64_t bytes() const { return 0; }
  /// Names a row of the pass, counted from 0, for an error. It may be called while another thread reads.
  [[nodiscard]] virtual std::string place_of(std::uint64_t row) const = 0;
};

/// What a program says about a table that it lends to the engine.
struct FrameRoles {
  ColumnNames columns;
  bool has_given_values = false;               ///< See TableSample.
  std::function<void()> before_batch = [] {};  ///< It may throw to interrupt the reading.
};

struct TableSchema {
  std::string name;  ///< What messages call the table.
  std::vector<TableColumn> columns{};
  std::vector<PartFile> files{};  ///< A table in memory has none.
  PandasIndex index{};
  /// Set for a table from Python. Its ids keep their spelling, and any text is an id unless bad lines are skipped.
  std::optional<FrameRoles> frame{};
};

class Table : public TableSchema {
 public:
  explicit Table(TableSchema schema) : TableSchema(std::move(schema)) {}
  virtual ~Table() = default;

  [[nodiscard]] virtual std::unique_ptr<TableRows> rows(TablePass pass) const = 0;

  [[nodiscard]] std::vector<std::size_t> all_columns() const;
  /// Returns as many rows as are sampled of a text file, as text. Only the `wanted` columns are filled.
  [[nodiscard]] std::vector<std::vector<std::string>> first_rows(std::vector<std::size_t> wanted) const;
};

/// Returns null if the path names anything else, such as text.
[[nodiscard]] std::unique_ptr<Table> open_table(const std::filesystem::path& path);

/// Gives a table a path such as "<X>" for as long as this object lives, so that it can be passed like a file.
class LentTable {
 public:
  using Open = std::function<std::unique_ptr<Table>()>;

  LentTable(const std::string& name, Open open);
  ~LentTable();
  LentTable(const LentTable&) = delete;
  LentTable& operator=(const LentTable&) = delete;

  [[nodiscard]] const std::string& path() const noexcept { return path_; }
  /// Returns the name of the table that has this path, if there is one.
  [[nodiscard]] static std::optional<std::string> name_at(const std::filesystem::path& path);

 private:
  std::string path_;
};

}  // namespace concerto::data
