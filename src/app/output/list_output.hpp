// Where a command writes its lists: standard output, or a file that appears whole or not at all.
#pragma once

#include <memory>
#include <ostream>
#include <string>
#include <vector>

#include "app/process/log.hpp"
#include "setup/paths.hpp"

namespace concerto {

class ListOutput {
 public:
  /// `path`: empty for standard output. Removes what killed runs left beside it, and says so. Error{kBadInput} where no
  /// file can be put there, or where it would overwrite one of `inputs`.
  ListOutput(const std::string& path, const std::vector<NamedPath>& inputs, Console& console);
  ~ListOutput();
  ListOutput(const ListOutput&) = delete;
  ListOutput& operator=(const ListOutput&) = delete;

  /// Writing to it may throw Error{kIo} that names the file.
  [[nodiscard]] std::ostream& stream() noexcept;
  /// All is written: the file takes its place.
  void finish();

 private:
  class File;
  Console& console_;
  std::unique_ptr<File> file_;
};

}  // namespace concerto
