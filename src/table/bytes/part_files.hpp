// Finds the files of one table: a folder of part files as Spark writes it, a tree of Hive partitions, or the matches of
// a glob.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

namespace concerto::data {

/// A Hive partition, which is a folder named NAME=VALUE. Hive's null is represented by an empty value.
struct Partition {
  std::string name;
  std::string value;
};

[[nodiscard]] std::vector<std::string> partition_column_names(const std::vector<Partition>& partitions);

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

}  // namespace concerto::data
