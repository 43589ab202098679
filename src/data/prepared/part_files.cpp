// See part_files.hpp. A range is reopened for each read, because a large job has more ranges than a process may have
// open files.
#include "data/prepared/part_files.hpp"

#include <algorithm>
#include <numeric>

#include "concerto/base/error.hpp"

#include "base/codec/record.hpp"
#include "data/build/id_ranks.hpp"
#include "io/lock_file.hpp"
#include "io/storage/storage.hpp"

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
    const bool has_plain_names = !(range.whole + range.name).contains('/');
    if (range.part >= table.homes.size() || !has_plain_names)
      throw Error(ErrorCode::kCorrupt, "file is corrupt: it names an invalid part", where);
  }
  return table;
}

std::filesystem::path part_folder(const std::filesystem::path& directory, std::uint64_t part) {
  return directory.string() + ".part-" + std::to_string(part);
}

bool read_local_range(const std::filesystem::path& directory, const FileRange& range, std::uint64_t offset,
                      std::span<std::byte> bytes) {
  const std::filesystem::path path = part_folder(directory, range.part) / range.name;
  if (!storage::is_file(path)) return false;
  StoredInput(path).read_at(offset, bytes);
  return true;
}

void copy_into_file(const std::filesystem::path& path, std::uint64_t bytes, const SharedKey& key,
                    const std::function<void(std::uint64_t, std::span<std::byte>)>& read) {
  constexpr std::uint64_t kCopiedTogether = std::uint64_t{1} << 20U;
  StagedFile file(path);
  StoredStream stream(key, [&file](std::span<const std::byte> piece) { file.write(piece); });
  std::vector<std::byte> piece;
  for (std::uint64_t offset = 0; offset < bytes; offset += piece.size()) {
    piece.resize(std::min(kCopiedTogether, bytes - offset));
    read(offset, piece);
    stream.write(piece);
  }
  stream.finish();
  file.commit();
}

std::vector<std::uint64_t> PartFiles::lengths(const std::string& name) const {
  std::vector<std::uint64_t> all;
  for (const FileRange& range : table_.ranges) {
    if (range.whole == name) all.push_back(range.bytes);
  }
  return all;
}

void PartFiles::read_at(const std::string& name, std::uint64_t offset, std::span<std::byte> bytes) const {
  std::uint64_t end = 0;
  for (const FileRange& range : table_.ranges) {
    if (range.whole != name) continue;
    const std::uint64_t first = std::exchange(end, end + range.bytes);
    if (bytes.empty() || offset >= end) continue;
    const std::span<std::byte> some = bytes.first(std::min<std::uint64_t>(bytes.size(), end - offset));
    if (!read_local_range(directory_, range, offset - first, some)) {
      if (!read_remote_)
        throw Error(ErrorCode::kCorrupt, "file is missing", part_folder(directory_, range.part) / range.name);
      read_remote_(range, first, offset - first, some);
    }
    offset += some.size();
    bytes = bytes.subspan(some.size());
  }
  if (!bytes.empty()) throw Error(ErrorCode::kCorrupt, "file is truncated", directory_ / name);
}

void PartFiles::assemble(const std::string& name) const {
  const std::vector<std::uint64_t> all = lengths(name);
  if (all.empty() || storage::is_file(directory_ / name)) return;
  // The workers of a machine often need the file at the same time. If its writer takes long, each writes a copy.
  const LockFile lock(directory_ / (name + ".lock"), std::chrono::seconds(5));
  if (storage::is_file(directory_ / name)) return;
  copy_into_file(directory_ / name, std::reduce(all.begin(), all.end()), key_,
                 std::bind_front(&PartFiles::read_at, this, name));
}

}  // namespace concerto::prepared
