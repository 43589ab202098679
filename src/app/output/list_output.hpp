// Where a command writes its lists: standard output, or a file that is written atomically.
#pragma once

#include <initializer_list>
#include <memory>
#include <optional>
#include <ostream>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/thread_pool.hpp"
#include "concerto/model/model.hpp"

#include "app/output/lists.hpp"
#include "app/output/parquet_rows.hpp"
#include "app/output/workbook.hpp"
#include "app/process/log.hpp"
#include "recommend/lists.hpp"
#include "setup/paths.hpp"

namespace concerto {

/// Where and how a command writes its lists.
struct ListArguments {
  std::string format = "tsv";  ///< "tsv", "csv", "json", "excel" or "parquet"
  std::string out;             ///< a file; empty: standard output
  bool writes_header = false;
  bool is_format_given = false;  ///< If not, a name that ends in .parquet selects that format.
};

[[nodiscard]] bool is_parquet_name(const std::string& path);

/// Adds the column of titles before the last one, unless `catalog` is empty.
[[nodiscard]] std::vector<std::string> with_title(std::vector<std::string> columns, const std::string& catalog);

struct NamedList {
  std::string query;
  ItemList list;
};

class ListOutput {
 public:
  /// `columns` are the names in the header. Removes the temporary files of killed runs, and warns if the file name
  /// suggests another format. Throws Error{kBadInput} if the file cannot be created or would overwrite one of `inputs`.
  ListOutput(const ListArguments& arguments, const std::vector<std::string>& columns,
             const std::vector<NamedPath>& inputs, Console& console);
  ~ListOutput();
  ListOutput(const ListOutput&) = delete;
  ListOutput& operator=(const ListOutput&) = delete;

  [[nodiscard]] ListFormat format() const noexcept { return format_; }
  /// Gives the columns of ids the types of these sides of the model, in formats that have types.
  void use_id_types(const Model& model, std::initializer_list<Side> columns);
  /// The first call writes the header, so a command that fails earlier prints nothing. Writing may throw Error{kIo}.
  [[nodiscard]] std::ostream& stream();
  /// Writes one row in any format but JSON. In CSV, the first id that a spreadsheet would evaluate causes a warning.
  void write_row(std::initializer_list<std::string_view> ids, double number);
  /// Writes each list as rows `query item score`, or as one JSON object. All threads format the text.
  /// If `titles` has a table, the title follows each item.
  void write_lists(std::span<const NamedList> lists, const IdMap& items, ThreadPool& pool,
                   const Catalog* titles = nullptr);
  /// All is written: the file takes its place.
  void finish();

 private:
  class File;
  void warn_of_formula(std::string_view id);

  Console& console_;
  ListFormat format_;
  bool lists_users_;
  std::string header_;  ///< empty once it is written
  std::unique_ptr<File> file_;
  Workbook workbook_;  ///< the rows of the Excel format, until `finish` writes them
  std::optional<ParquetRowOutput> parquet_;
  bool has_warned_of_formula_ = false;
};

}  // namespace concerto
