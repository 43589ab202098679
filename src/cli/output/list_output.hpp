// Writes a command's lists to standard output, or atomically to a file.
#pragma once

#include <initializer_list>
#include <memory>
#include <optional>
#include <ostream>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/model/model.hpp"

#include "base/thread_pool.hpp"
#include "cli/output/lists.hpp"
#include "cli/output/parquet_rows.hpp"
#include "cli/output/workbook.hpp"
#include "cli/process/log.hpp"
#include "config/paths.hpp"
#include "recommend/lists.hpp"

namespace concerto {

/// Where and how a command writes its lists.
struct ListArguments {
  std::string format;  ///< One of "tsv", "csv", "json", "excel" and "parquet", or empty.
  std::string out;     ///< The output file, or empty for standard output.
  bool writes_header = false;

  /// Returns `format`, or else the one that the name `out` asks for, or else TSV. Throws Error{kBadInput} if that
  /// format cannot be written.
  [[nodiscard]] ListFormat chosen_format() const;
};

/// Returns the delimiter for a table that can only be CSV or TSV. Throws Error{kBadInput} if `path` names another
/// format.
[[nodiscard]] char delimiter_of_name(const std::string& path);
[[nodiscard]] bool is_parquet_name(const std::string& path);

/// Returns `columns` with a "title" column inserted before the last one, or unchanged if `catalog` is empty.
[[nodiscard]] std::vector<std::string> with_title_column(std::vector<std::string> columns, const std::string& catalog);

struct QueryItemList {
  std::string query;
  ItemList list;
};

class ListOutput {
 public:
  /// `columns` are the names in the header. Removes the temporary files of killed runs. Throws Error{kBadInput} if the
  /// file cannot be created or would overwrite one of `inputs`.
  ListOutput(const ListArguments& arguments, const std::vector<std::string>& columns,
             const std::vector<NamedPath>& inputs, Console& console);
  ~ListOutput();
  ListOutput(const ListOutput&) = delete;
  ListOutput& operator=(const ListOutput&) = delete;

  [[nodiscard]] ListFormat format() const noexcept { return format_; }
  /// In Parquet output, makes an id column an integer column if the model's ids are integers. `columns` says for each
  /// id column whether it holds users or items.
  void use_id_types(const Model& model, std::initializer_list<Side> columns);
  /// Returns the output stream. The first call writes the header, so a command that fails earlier prints nothing.
  /// Writing may throw Error{kIo}.
  [[nodiscard]] std::ostream& stream();
  /// Writes one row in any format but JSON. In CSV, the first id that a spreadsheet would evaluate causes a warning.
  void write_row(std::initializer_list<std::string_view> ids, double number);
  /// Writes each list as rows `query item score`, or as one JSON object. The text is formatted in parallel on `pool`.
  /// If `titles` has a catalog table, each item is followed by its title.
  void write_lists(std::span<const QueryItemList> lists, const IdMap& items, ThreadPool& pool,
                   const Catalog* titles = nullptr);
  /// Flushes the output, and atomically moves the file to its destination.
  void finish();

 private:
  class File;
  void warn_of_formula(std::string_view id);

  Console& console_;
  ListFormat format_;
  bool lists_users_;
  std::string header_;  ///< The header line. Cleared once it is written.
  std::unique_ptr<File> file_;
  Workbook workbook_;  ///< Buffers the rows in the Excel format until `finish` writes them.
  std::optional<ParquetRowOutput> parquet_;
  bool has_warned_of_formula_ = false;
};

}  // namespace concerto
