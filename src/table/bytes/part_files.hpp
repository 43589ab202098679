// Finds the files of one table: a folder of part files as Spark writes it, a tree of Hive partitions, or the matches of
// a glob.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "concerto/base/error.hpp"

namespace concerto::data {

/// A Hive partition, which is a folder named NAME=VALUE. Hive's null is represented by an empty value.
struct Partition {
  std::string name;
  std::string value;
};

struct PartFile {
  std::filesystem::path path;
  std::uint64_t size = 0;
  std::int64_t modified_ns = 0;
  std::vector<Partition> partitions{};  ///< All parts have the same partition names, except with `PartCheck::kAny`.
};

/// How strictly the parts are checked. `kAlike` requires at least one part and equal partition columns, and normally
/// also similar file names in a folder without subfolders. `kAny`, which is used for Parquet in Python, requires none
/// of these.
enum class PartCheck : std::uint8_t { kAlike, kAny };

/// Returns the files to read for `path`: the file itself, or its parts sorted by name. Numeric partition values are
/// sorted numerically. Hidden files, checksum files and markers such as _SUCCESS are skipped. Throws Error{kBadInput}
/// if the parts fail the check `names`, or if a folder contains something other than parts and partitions.
[[nodiscard]] std::vector<PartFile> list_part_files(const std::filesystem::path& path,
                                                    PartCheck names = PartCheck::kAlike);

/// Returns the first bytes of a file, or nothing if `path` is a folder or a glob.
[[nodiscard]] std::string head_of(const std::filesystem::path& path);

/// Throws Error{kBadInput} if one of the local `files` has changed since it was listed. Objects on S3 need no check,
/// because only their listed versions can be opened.
void require_unchanged(const std::vector<PartFile>& files);

/// Returns `read()`, which reads `files`, unless they change in the meantime. The change is also reported instead of
/// any error that it may have caused.
template <class Read>
auto read_unchanged(const std::vector<PartFile>& files, const Read& read) {
  try {
    auto result = read();
    require_unchanged(files);
    return result;
  } catch (const Error&) {
    require_unchanged(files);
    throw;
  }
}

}  // namespace concerto::data
