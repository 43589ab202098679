// The layout is the magic text, the number of interactions, two flags, the two id columns, the values and the times.
#include "data/handoff/handoff_file.hpp"

#include <algorithm>
#include <cmath>
#include <functional>
#include <span>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"
#include "concerto/base/little_endian.hpp"

namespace concerto::data {
namespace {

constexpr std::string_view kHandoffMagic =
    "\x89"
    "Concerto interactions 1\n";

struct HandoffHead {
  std::uint64_t entries = 0;
  std::uint8_t has_values = 0;
  std::uint8_t has_times = 0;
};

HandoffHead read_handoff_head(LittleEndianReader& in) noexcept {
  HandoffHead head;
  in.skip(kHandoffMagic.size());
  in.read(head.entries, head.has_values, head.has_times);
  return head;
}

HandoffHead handoff_head_of(std::string_view bytes) noexcept {
  LittleEndianReader in(std::as_bytes(std::span(bytes)));
  return read_handoff_head(in);
}

void write_id_column(const IdColumn& column, RowIndex shape, OutputFile& file) {
  std::vector<std::byte> bytes;
  append_numbers(bytes, shape, column.first_index.value_or(kNoRow), std::uint64_t{column.labels.size()});
  for (const std::string& label : column.labels) {
    append_numbers(bytes, std::uint64_t{label.size()});
    append_array(bytes, label);
  }
  file.write(bytes);
  file.write(std::as_bytes(std::span(column.values)));
}

IdColumn read_id_column(LittleEndianReader& in, std::uint64_t entries, RowIndex& shape) {
  IdColumn column;
  shape = in.number<RowIndex>();
  const auto first_index = in.number<std::uint32_t>();
  if (first_index != kNoRow) column.first_index = first_index;
  for (auto left = in.number<std::uint64_t>(); left > 0 && in.ok(); --left) {
    column.labels.emplace_back(in.text(in.number<std::uint64_t>()));
  }
  column.is_label = !column.labels.empty();
  column.values = in.array<std::uint32_t>(entries);
  const std::uint64_t end = column.is_label ? column.labels.size() : shape > 0 ? shape : kNoRow;
  const bool is_sound = std::ranges::all_of(column.values, [end](std::uint32_t value) { return value < end; }) &&
                        std::ranges::adjacent_find(column.labels, std::greater_equal{}) == column.labels.end() &&
                        !(column.is_label && (shape > 0 || column.first_index)) && column.first_index.value_or(0) <= 1;
  if (!is_sound) in.fail();
  return column;
}

}  // namespace

bool is_handoff_file(std::string_view head) noexcept {
  return head.starts_with(kHandoffMagic);
}

std::uint64_t handoff_entries(std::string_view head) noexcept {
  return handoff_head_of(head).entries;
}

void write_handoff_file(const RawRatings& ratings, const std::filesystem::path& path) {
  std::vector<std::byte> head;
  append_array(head, kHandoffMagic);
  append_numbers(head, std::uint64_t{ratings.size()}, std::uint8_t{!ratings.values.empty()},
                 std::uint8_t{!ratings.times.empty()});
  OutputFile file(path);
  file.write(head);
  write_id_column(ratings.users, ratings.shape_users, file);
  write_id_column(ratings.items, ratings.shape_items, file);
  file.write(std::as_bytes(std::span(ratings.values)));
  file.write(std::as_bytes(std::span(ratings.times)));
  file.finish();
}

ReadAs recognize_handoff_file(std::string_view head) {
  const HandoffHead flags = handoff_head_of(head);
  ReadAs read_as;
  read_as.columns = {"user", "item", flags.has_values != 0 ? "value" : "", flags.has_times != 0 ? "time" : ""};
  return read_as;
}

RawRatings read_handoff_file(const std::filesystem::path& path, const ReadOptions& options) {
  const MappedFile file(path);
  LittleEndianReader in(file.bytes());
  const HandoffHead head = read_handoff_head(in);
  RawRatings ratings;
  ratings.users = read_id_column(in, head.entries, ratings.shape_users);
  ratings.items = read_id_column(in, head.entries, ratings.shape_items);
  if (head.has_values != 0) ratings.values = in.array<float>(head.entries);
  if (head.has_times != 0) ratings.times = in.array<std::int64_t>(head.entries);
  const bool are_finite = std::ranges::all_of(ratings.values, [](float value) { return std::isfinite(value); });
  if (!in.ok() || !in.rest().empty() || head.entries == 0 || !are_finite) {
    throw Error(ErrorCode::kCorrupt, "the temporary file of interactions is damaged", path.string());
  }
  if (options.need_values && head.has_values == 0) {
    throw Error(ErrorCode::kBadInput, "the settings need values, but the data has none", path.string());
  }
  if (options.keep_times && head.has_times == 0) {
    throw Error(ErrorCode::kBadInput, "the settings need timestamps, but the data has none", path.string());
  }
  if (!options.keep_times) ratings.times = {};
  ratings.lines = head.entries;
  ratings.bytes = file.bytes().size();
  return ratings;
}

}  // namespace concerto::data
