// Where a command writes its lists: standard output, or a file that is written atomically.
#pragma once

#include <memory>
#include <ostream>
#include <string>
#include <vector>

#include "app/output/lists.hpp"
#include "app/process/log.hpp"
#include "setup/paths.hpp"

namespace concerto {

/// Where and how a command writes its lists.
struct ListArguments {
  std::string format = "tsv";  ///< "tsv", "csv", "json"
  std::string out;             ///< a file; empty: standard output
  bool writes_header = false;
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
  /// The first call writes the header, so a command that fails earlier prints nothing. Writing may throw Error{kIo}.
  [[nodiscard]] std::ostream& stream();
  /// All is written: the file takes its place.
  void finish();

 private:
  class File;
  Console& console_;
  ListFormat format_;
  std::string header_;  ///< empty once it is written
  std::unique_ptr<File> file_;
};

}  // namespace concerto
