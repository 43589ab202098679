// See part_table.hpp.
#include "data/prepared/parts/part_table.hpp"

#include <algorithm>

#include "data/dataset/id_ranks.hpp"
#include "data/team/record_bytes.hpp"

namespace concerto::prepared {
namespace {

void part_table_fields(auto& record, auto& table) {
  record(table.copies);
  record.each(table.homes, [&record](auto& home) { record(home); });
  record.each(table.ranges, [&record](auto& range) { record(range.whole, range.part, range.name, range.bytes); });
  record.each(table.used_rows, [&record](auto& matrix) { record(matrix.first, matrix.second); });
}

}  // namespace

std::vector<std::uint64_t> PartHomes::keepers_of(std::uint64_t part) const {
  std::vector<std::uint64_t> keepers = homes;
  sort_distinct(keepers);
  std::ranges::rotate(keepers, std::ranges::find(keepers, homes.at(part)));
  return keepers;
}

std::string encode_parts(const PartTable& table) {
  RecordEncoder record;
  part_table_fields(record, table);
  return record.bytes();
}

PartTable decode_parts(std::span<const std::byte> bytes, const std::string& where) {
  RecordDecoder record(bytes);
  PartTable table;
  part_table_fields(record, table);
  record.require_whole(where);
  for (const FileRange& range : table.ranges) {
    const bool has_plain_names = (range.whole + range.name).find('/') == std::string::npos;
    if (range.part >= table.homes.size() || !has_plain_names)
      throw Error(ErrorCode::kCorrupt, "file is corrupt: it names an invalid part", where);
  }
  return table;
}

std::filesystem::path part_folder(const std::filesystem::path& directory, std::uint64_t part) {
  return directory.string() + ".part-" + std::to_string(part);
}

}  // namespace concerto::prepared
