// Divides files into byte ranges, and compares the workers' copies of them (see file_shares.hpp).
#include "table/bytes/file_shares.hpp"

#include <algorithm>
#include <cstddef>
#include <functional>
#include <map>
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

// Shares must follow the order of the files, because the order of a user's lines matters. Each worker in turn takes as
// much as a limit allows, and the limit grows until nothing is left over.
std::vector<ByteRange> share_byte_ranges(std::span<const PartFile> files, Share share,
                                         const std::function<FileCuts(const PartFile&)>& find_cuts) {
  std::vector<std::uint64_t> starts{0};
  for (const PartFile& file : files) starts.push_back(starts.back() + file.size);
  const std::uint64_t total = starts.back();
  std::map<std::size_t, FileCuts> known;
  const auto last_cut_up_to = [&](std::uint64_t offset) {
    if (offset >= total || !find_cuts) return std::min(offset, total);
    const auto file = static_cast<std::size_t>(std::ranges::upper_bound(starts, offset) - starts.begin()) - 1;
    if (!known.contains(file)) known[file] = find_cuts(files[file]);
    const FileCuts& cuts = known[file];
    if (!cuts) return offset;
    const auto after = std::ranges::upper_bound(*cuts, offset - starts[file]);
    return starts[file] + (after == cuts->begin() ? 0 : *std::prev(after));
  };
  std::vector<std::uint64_t> borders(share.count + 1);
  for (std::uint64_t limit = total / share.count + 1; borders.back() < total; limit += limit / 32 + 1) {
    for (std::size_t k = 0; k < share.count; ++k) borders[k + 1] = last_cut_up_to(borders[k] + limit);
  }
  std::vector<ByteRange> ranges;
  for (std::size_t file = 0; file < files.size(); ++file) {
    const auto within = [&](std::uint64_t offset) {
      return std::clamp(offset, starts[file], starts[file + 1]) - starts[file];
    };
    ranges.push_back({within(borders[share.index]), within(borders[share.index + 1])});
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
  const std::vector<PartFile> files = list_part_files(path);
  Message listing;
  Message times;
  for (const PartFile& file : files) {
    append_fields(listing, file.size);
    for (const Partition& partition : file.partitions) append_fields(listing, partition.value);
    append_fields(times, file.modified_ns);
  }
  if (!team.agree(checksum(listing))) return false;
  // Even copies with equal times are spot-checked, because archives may give all files the same time.
  constexpr std::size_t kPlaces = 16;
  constexpr std::uint64_t kBytesOfPlace = 4096;
  const bool are_times_equal = team.agree(checksum(times));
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
  return team.agree(contents.digest());
}

}  // namespace concerto::data
