// Divides files into byte ranges, and compares the workers' copies of them (see file_shares.hpp).
#include "table/bytes/file_shares.hpp"

#include <algorithm>
#include <cstddef>
#include <functional>
#include <string>
#include <string_view>

#include "base/checksum.hpp"
#include "base/progress/long_step.hpp"

namespace concerto::data {
namespace {

/// Calls `visit` with consecutive blocks of the range, until it returns false.
void scan_bytes(const std::filesystem::path& file, ByteRange range,
                const std::function<bool(std::string_view)>& visit) {
  if (range.empty()) return;
  const auto source = open_range(file, range);
  std::string block(std::size_t{1} << 16U, '\0');
  for (;;) {
    const std::size_t count = source->read(block.data(), block.size());
    if (count == 0 || !visit({block.data(), count})) return;
  }
}

}  // namespace

std::vector<ByteRange> share_byte_ranges(std::span<const PartFile> files, Share share) {
  std::uint64_t total = 0;
  for (const PartFile& file : files) total += file.size;
  std::vector<ByteRange> ranges;
  std::uint64_t first = 0;
  for (const PartFile& file : files) {
    const auto within = [&](std::uint64_t offset) { return std::clamp(offset, first, first + file.size) - first; };
    ranges.push_back({within(share.begin(total)), within(share.end(total))});
    first += file.size;
  }
  return ranges;
}

std::uint64_t next_line_start(const PartFile& file, std::uint64_t offset) {
  scan_bytes(file.path, {offset, file.size}, [&offset](std::string_view block) {
    const std::size_t newline = block.find('\n');
    offset += newline == std::string_view::npos ? block.size() : newline + 1;
    return newline == std::string_view::npos;
  });
  return std::min(offset, file.size);
}

std::uint64_t lines_before(const std::filesystem::path& file, std::uint64_t offset) {
  std::uint64_t lines = 0;
  scan_bytes(file, {0, offset}, [&lines](std::string_view block) {
    lines += static_cast<std::uint64_t>(std::ranges::count(block, '\n'));
    return true;
  });
  return lines;
}

bool have_same_files(const Team& team, const std::filesystem::path& path) {
  const auto is_common = [&team](std::uint64_t own) { return team.min(own) == team.max(own); };
  const std::vector<PartFile> files = list_part_files(path);
  Message listing;
  Message times;
  for (const PartFile& file : files) {
    append_fields(listing, file.size);
    for (const Partition& partition : file.partitions) append_fields(listing, partition.value);
    append_fields(times, file.modified_ns);
  }
  if (!is_common(checksum(listing))) return false;
  // Even copies with equal times are spot-checked, because archives may give all files the same time.
  constexpr std::size_t kPlaces = 16;
  constexpr std::uint64_t kBytesOfPlace = 4096;
  const bool are_times_equal = is_common(checksum(times));
  const LongStep step("comparing the copies of " + path.string());
  ChecksumStream contents;
  for (Share place{0, kPlaces}; place.index < kPlaces; ++place.index) {
    const std::vector<ByteRange> ranges = share_byte_ranges(files, place);
    for (std::size_t k = 0; k < files.size(); ++k) {
      ByteRange range = ranges[k];
      if (are_times_equal) range.end = std::min(range.end, range.begin + kBytesOfPlace);
      scan_bytes(files[k].path, range, [&contents](std::string_view block) {
        contents.update(std::as_bytes(std::span(block)));
        return true;
      });
      if (are_times_equal && !range.empty()) break;
    }
  }
  return is_common(contents.digest());
}

}  // namespace concerto::data
