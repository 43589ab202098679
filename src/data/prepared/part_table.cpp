// See part_table.hpp.
#include "data/prepared/part_table.hpp"

#include <algorithm>

#include "base/codec/record.hpp"
#include "data/build/id_ranks.hpp"

namespace concerto::prepared {
namespace {

constexpr auto kPartTableCodec = make_codec<PartTable>([](auto& record, auto& table) {
  record(table.copies, table.homes);
  record.each(table.ranges, [&record](auto& range) { record(range.whole, range.part, range.name, range.bytes); });
  record.each(table.used_rows, [&record](auto& matrix) { record(matrix.first, matrix.second); });
});

}  // namespace

std::vector<std::uint64_t> PartHomes::homes_in_copy_order(std::uint64_t part) const {
  std::vector<std::uint64_t> keepers = homes;
  sort_distinct(keepers);
  std::ranges::rotate(keepers, std::ranges::find(keepers, homes.at(part)));
  return keepers;
}

std::string encode_parts(const PartTable& table) {
  return kPartTableCodec.encode_text(table);
}

PartTable decode_parts(std::span<const std::byte> bytes, const std::string& where) {
  PartTable table = kPartTableCodec.decode_or_throw(bytes, where);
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
