// Implements a sample sort, in which each worker merges one range of the labels and then sends it to all others. A
// worker's work therefore depends on the number of distinct labels, and not on the number of workers.
#include "data/spill/label_union.hpp"

#include <algorithm>
#include <ranges>
#include <string>
#include <utility>

#include "data/spill/label_sorter.hpp"

namespace concerto::spill {
namespace {

/// Returns the position in `own` at which each worker's range starts, followed by the size of `own`.
std::vector<std::uint64_t> split_label_ranges(const LabelFile& own, const data::Team& team) {
  constexpr std::uint64_t kSamplesOfMember = 256;
  const auto label_at = [&own](std::uint64_t k) { return std::string(own.read(k, k + 1)[0]); };
  const std::uint64_t stride = team.max(own.size()) / kSamplesOfMember + 1;
  const std::vector<std::string> sample = team.gather_sorted_sample(own.size(), stride, label_at);
  const auto positions = std::views::iota(std::uint32_t{0}, static_cast<std::uint32_t>(own.size()));
  std::vector<std::uint64_t> borders(team.size() + 1, own.size());
  for (std::size_t member = 0; member < team.size() && !sample.empty(); ++member) {
    const auto first = std::ranges::lower_bound(positions, sample[member * sample.size() / team.size()], {}, label_at);
    borders[member] = static_cast<std::uint64_t>(first - positions.begin());
  }
  return borders;
}

/// Returns a message with the labels from `next` up to `end` or a size limit, and advances `next`.
data::Message pack_next_labels(const LabelFile& labels, std::uint64_t& next, std::uint64_t end,
                               const Workspace& space) {
  constexpr std::uint64_t kMostBytes = std::uint64_t{512} << 10U;
  space.throw_if_stopped();
  const std::uint64_t count =
      labels.labels_per_block(std::min(kMostBytes, space.label_bytes() / 4 / space.team().size()));
  const std::uint64_t first = std::exchange(next, std::min(end, next + count));
  const LabelBlock block = labels.read(first, next);
  data::Message message;
  append_fields(message, block.offsets, block.text);
  return message;
}

LabelBlock unpack_label_block(const data::Message& message) {
  LabelBlock block;
  RecordDecoder(message).read_trusted(block.offsets, block.text);
  return block;
}

LabelFile merge_own_range(const LabelFile& own, const Workspace& space) {
  const data::Team& team = space.team();
  const std::vector<std::uint64_t> borders = split_label_ranges(own, team);
  std::vector<std::uint64_t> next(borders.begin(), borders.end() - 1);
  LabelSorter sorter(space);
  while (team.any(!std::equal(next.begin(), next.end(), borders.begin() + 1))) {
    std::vector<data::Message> messages(team.size());
    for (std::size_t to = 0; to < team.size(); ++to)
      messages[to] = pack_next_labels(own, next[to], borders[to + 1], space);
    for (const data::Message& message : team.exchange(std::move(messages))) sorter.add_run(unpack_label_block(message));
  }
  return sorter.merge();
}

}  // namespace

LabelFile unite_labels(const LabelFile& own, const Workspace& space) {
  const data::Team& team = space.team();
  const LabelFile range = merge_own_range(own, space);
  std::vector<LabelFile::Origin> origins(1);
  for (const auto& [labels, bytes] : team.gather(LabelFile::Origin{range.size(), range.text_bytes()}))
    origins.push_back({origins.back().label + labels, origins.back().byte + bytes});
  if (origins.back().label >= kMaxRows) throw data::too_many_labels();
  LabelFile all(space.spill_location());
  all.flush();  // Even an empty file needs its first offset.
  std::vector<std::uint64_t> received(team.size());
  for (std::uint64_t next = 0; all.size() < origins.back().label;) {
    const auto messages = team.exchange(std::vector(team.size(), pack_next_labels(range, next, range.size(), space)));
    for (std::size_t member = 0; member < team.size(); ++member) {
      LabelBlock block = unpack_label_block(messages[member]);
      const std::uint64_t first = std::exchange(received[member], received[member] + block.size());
      all.write_block_at(origins[member], first, std::move(block));
    }
  }
  return all;
}

std::vector<std::uint32_t> locate_labels(const LabelFile& all, const LabelFile& own) {
  constexpr std::uint64_t kBlockBytes = std::uint64_t{128} << 10U;
  std::vector<std::uint32_t> positions;
  positions.reserve(own.size());
  LabelBlock block;
  std::size_t next = 0;
  all.for_each([&](std::uint32_t position, std::string_view label) {
    if (positions.size() == own.size()) return;
    if (next == block.size()) {
      block = own.read(positions.size(), std::min(own.size(), positions.size() + own.labels_per_block(kBlockBytes)));
      next = 0;
    }
    if (block[next] != label) return;
    positions.push_back(position);
    ++next;
  });
  return positions;
}

}  // namespace concerto::spill
