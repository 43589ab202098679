// The serialized form of an `IdMap`, called an image. With the ids in ascending order, it contains:
//
// - A header.
// - The row of each id (32 bits).
// - Unless the ids are indices, a 64-bit word for each id: the integer, or the end offset of the label.
// - The text of all labels.
// - In version 2, the first index, a flag, and, if the flag is set, a bitmap of the unused rows.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string>
#include <utility>
#include <vector>

#include "concerto/data/id_map.hpp"

#include "base/codec/little_endian.hpp"

namespace concerto::id_image {

inline constexpr std::uint32_t kMagic = 0x4d444943;  // "CIDM"
inline constexpr std::uint32_t kPlainVersion = 1;
inline constexpr std::uint32_t kVersion = 2;

/// The header and the trailer that surround the arrays of a serialized `IdMap`.
struct ImageEnvelope {
  std::vector<std::byte> head;
  std::vector<std::byte> tail;
};

/// Returns the header and trailer of a serialized `IdMap`. `unused` has a bit for each row, or is empty.
[[nodiscard]] inline ImageEnvelope make_image_envelope(IdKind kind, RowIndex rows, std::uint32_t base,
                                                       const std::vector<std::uint64_t>& unused = {}) {
  const bool is_plain = base == 0 && unused.empty();
  ImageEnvelope bytes;
  append_numbers(bytes.head, kMagic, is_plain ? kPlainVersion : kVersion, static_cast<std::uint32_t>(kind), rows);
  if (is_plain) return bytes;
  append_numbers(bytes.tail, base, std::uint32_t{!unused.empty()});
  append_array(bytes.tail, unused);
  return bytes;
}

/// Builds a map with any order of rows. `for_each(visit)` calls `visit(id, row)` in ascending order of the ids, which
/// are strings or integers. It is called twice.
template <class ForEach>
[[nodiscard]] IdMap build_map(IdKind kind, const ForEach& for_each, std::uint32_t base,
                              const std::vector<std::uint64_t>& unused = {}) {
  std::size_t count = 0;
  std::size_t text_bytes = 0;
  for_each([&]<class Id>(const Id& id, RowIndex /*row*/) {
    ++count;
    if constexpr (std::is_same_v<Id, std::string>) text_bytes += id.size();
  });
  const ImageEnvelope image = make_image_envelope(kind, static_cast<RowIndex>(count), base, unused);
  const std::size_t first_word = image.head.size() + count * sizeof(RowIndex);
  const std::size_t text = first_word + (kind == IdKind::kIndex ? 0 : count * sizeof(std::uint64_t));
  const auto fill = [&](std::span<std::byte> bytes) {
    std::ranges::copy(image.head, bytes.begin());
    std::ranges::copy(image.tail, bytes.last(image.tail.size()).begin());
    std::size_t rank = 0;
    std::uint64_t word = 0;
    for_each([&]<class Id>(const Id& id, RowIndex row) {
      if constexpr (std::is_same_v<Id, std::string>) {
        std::memcpy(bytes.data() + text + word, id.data(), id.size());
        word += id.size();
      } else {
        word = id;
      }
      if (kind != IdKind::kIndex) std::memcpy(&bytes[first_word + rank * sizeof(word)], &word, sizeof(word));
      std::memcpy(&bytes[image.head.size() + rank++ * sizeof(row)], &row, sizeof(row));
    });
  };
  return IdMap::of_image(MappedFile::in_memory(text + text_bytes + image.tail.size(), fill), "the ids");
}

/// Builds a label map from (label, row) pairs in any order.
[[nodiscard]] inline IdMap build_map(std::vector<std::pair<std::string, RowIndex>> labels,
                                     const std::vector<std::uint64_t>& unused = {}) {
  std::ranges::sort(labels);
  const auto for_each = [&](const auto& visit) {
    for (const auto& [label, row] : labels) visit(label, row);
  };
  return build_map(IdKind::kLabel, for_each, 0, unused);
}

}  // namespace concerto::id_image
