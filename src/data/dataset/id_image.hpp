// The stored form of an IdMap. After the head come the row of each id (32 bits), a word for each id that is not an
// index (64 bits: the integer, or the end of the label), and the text of all labels. Ids are in ascending order.
// Version 2 ends with the first index, a flag, and, if the flag is set, a bit for each unused row.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "concerto/base/little_endian.hpp"
#include "concerto/data/id_map.hpp"

namespace concerto::id_image {

inline constexpr std::uint32_t kMagic = 0x4d444943;  // "CIDM"
inline constexpr std::uint32_t kPlainVersion = 1;
inline constexpr std::uint32_t kVersion = 2;

/// The bytes before and after the arrays of an image.
struct Frame {
  std::vector<std::byte> head;
  std::vector<std::byte> tail;
};

/// `unused` has a bit for each row, or is empty.
[[nodiscard]] inline Frame frame(IdKind kind, RowIndex rows, std::uint32_t base,
                                 const std::vector<std::uint64_t>& unused = {}) {
  const bool is_plain = base == 0 && unused.empty();
  Frame bytes;
  append_numbers(bytes.head, kMagic, is_plain ? kPlainVersion : kVersion, static_cast<std::uint32_t>(kind), rows);
  if (is_plain) return bytes;
  append_numbers(bytes.tail, base, std::uint32_t{!unused.empty()});
  append_array(bytes.tail, unused);
  return bytes;
}

/// Builds a map with any order of rows. `all` has each id with its row, in ascending order.
template <class Id>
[[nodiscard]] IdMap map_of(IdKind kind, const std::vector<std::pair<Id, RowIndex>>& all, std::uint32_t base,
                           const std::vector<std::uint64_t>& unused = {}) {
  std::vector<RowIndex> rows;
  std::vector<std::uint64_t> words;
  std::string text;
  for (const auto& [id, row] : all) {
    rows.push_back(row);
    if constexpr (std::is_same_v<Id, std::string>) {
      text += id;
      words.push_back(text.size());
    } else if (kind == IdKind::kInteger) {
      words.push_back(id);
    }
  }
  Frame image = frame(kind, static_cast<RowIndex>(all.size()), base, unused);
  append_array(image.head, rows);
  append_array(image.head, words);
  append_array(image.head, text);
  append_array(image.head, image.tail);
  return IdMap::deserialize(image.head, "the ids");
}

}  // namespace concerto::id_image
