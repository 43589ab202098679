// See handoff_file.hpp. The file consists of a magic string, the number of interactions, two flags, the matrix shape,
// and the interactions in the `.lines` format of a prepared directory.
#include "data/handoff_file.hpp"

#include <algorithm>
#include <span>
#include <utility>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "base/codec/little_endian.hpp"
#include "data/prepared/stored_lines.hpp"

namespace concerto::data {
namespace {

constexpr std::string_view kHandoffMagic =
    "\x89"
    "Concerto interactions 2\n";

struct HandoffHead {
  std::uint64_t entries = 0;
  std::uint8_t has_values = 0;
  std::uint8_t has_times = 0;
  RowIndex users = 0;
  RowIndex items = 0;
};

HandoffHead read_handoff_head(LittleEndianReader& in) noexcept {
  HandoffHead head;
  in.skip(kHandoffMagic.size());
  in.read(head.entries, head.has_values, head.has_times, head.users, head.items);
  return head;
}

HandoffHead handoff_head_of(std::string_view bytes) noexcept {
  LittleEndianReader in(std::as_bytes(std::span(bytes)));
  return read_handoff_head(in);
}

bool fits_shape(const IdColumn& column, RowIndex shape) {
  if (column.is_label) return shape == 0 && !column.first_index;
  return (shape == 0 || std::ranges::max(column.values) < shape) && column.first_index.value_or(0) <= 1;
}

}  // namespace

bool is_handoff_file(std::string_view head) noexcept {
  return head.starts_with(kHandoffMagic);
}

std::uint64_t handoff_entry_count(std::string_view head) noexcept {
  return handoff_head_of(head).entries;
}

void write_handoff_file(RawRatings ratings, const std::filesystem::path& path) {
  std::vector<std::byte> head;
  append_array(head, kHandoffMagic);
  append_numbers(head, std::uint64_t{ratings.size()}, std::uint8_t{!ratings.values.empty()},
                 std::uint8_t{!ratings.times.empty()}, ratings.shape_users, ratings.shape_items);
  OutputFile file(path);
  file.write(head);
  prepared::write_lines(std::move(ratings), [&file](std::span<const std::byte> bytes) { file.write(bytes); });
  file.finish();
}

ReadAs recognize_handoff_file(std::string_view head) {
  const HandoffHead flags = handoff_head_of(head);
  ReadAs read_as;
  read_as.columns = {"user", "item", flags.has_values != 0 ? "value" : "", flags.has_times != 0 ? "time" : ""};
  return read_as;
}

RawRatings read_handoff_file(const std::filesystem::path& path, const ReadOptions& options) {
  const auto file = std::make_shared<const MappedFile>(path);
  LittleEndianReader in(file->bytes());
  const HandoffHead head = read_handoff_head(in);
  RawRatings ratings = prepared::open_lines(PreparedDirectory::BlockReader::of(file),
                                            file->bytes().size() - in.rest().size(), path.string())
                           .read_all();
  ratings.shape_users = head.users;
  ratings.shape_items = head.items;
  if (!fits_shape(ratings.users, head.users) || !fits_shape(ratings.items, head.items)) {
    throw Error(ErrorCode::kCorrupt, "the temporary file of interactions is damaged", path.string());
  }
  if (options.need_values && ratings.values.empty()) {
    throw Error(ErrorCode::kBadInput, "the settings need values, but the data has none", path.string());
  }
  if (options.keep_times && ratings.times.empty()) {
    throw Error(ErrorCode::kBadInput, "the settings need timestamps, but the data has none", path.string());
  }
  if (!options.keep_times) ratings.times = {};
  ratings.lines = ratings.size();
  ratings.bytes = file->bytes().size();
  return ratings;
}

}  // namespace concerto::data
