// The files of one table: a folder of part files as Spark writes it, a tree of Hive partitions, or the matches of a
// glob.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

namespace concerto::data {

/// A folder called NAME=VALUE. The value is empty if it is Hive's null.
struct Partition {
  std::string name;
  std::string value;
};

[[nodiscard]] std::vector<std::string> names_of(const std::vector<Partition>& partitions);

struct PartFile {
  std::filesystem::path path;
  std::uint64_t size = 0;
  std::int64_t modified_ns = 0;
  std::vector<Partition> partitions{};  ///< All parts have the same names here, except with PartNames::kAny.
};

/// With kAny, as for Parquet in Python, there may be no parts, and they may differ in names and partition columns.
enum class PartNames : std::uint8_t { kAlike, kAny };

/// The files that are read for `path`, in the order of their names: itself, or its parts. Partitions that are numbers
/// are in numerical order. Hidden files, marks such as _SUCCESS and checksums are left out. Throws Error{kBadInput} if
/// there is no part, or if a folder contains anything else.
[[nodiscard]] std::vector<PartFile> files_of(const std::filesystem::path& path, PartNames names = PartNames::kAlike);

}  // namespace concerto::data
