// See stored_lines.hpp.
#include "data/prepared/stored_lines.hpp"

#include <algorithm>
#include <cmath>
#include <utility>

#include "concerto/base/error.hpp"
#include "concerto/base/little_endian.hpp"
#include "concerto/base/pages.hpp"

namespace concerto::prepared {

void LinesWriter::begin_labels(const IdColumn& column, std::uint64_t count) {
  append_numbers(pending_, column.first_index.value_or(kNoRow), count);
}

void LinesWriter::add_label(std::string_view label) {
  constexpr std::size_t kWrittenTogether = std::size_t{1} << 16U;
  append_numbers(pending_, static_cast<std::uint32_t>(label.size()));
  append_array(pending_, label);
  if (pending_.size() > kWrittenTogether) sink_(std::exchange(pending_, {}));
}

void LinesWriter::begin_array(std::uint64_t count) {
  append_numbers(pending_, count);
  sink_(std::exchange(pending_, {}));
}

void write_lines(const RawRatings& lines, LinesWriter out) {
  for (const IdColumn* column : {&lines.users, &lines.items}) {
    out.begin_labels(*column, column->labels.size());
    for (const std::string& label : column->labels) out.add_label(label);
  }
  const auto write = [&out](const auto&... arrays) {
    ((out.begin_array(arrays.size()), out.add_numbers(arrays)), ...);
  };
  write(lines.users.values, lines.items.values, lines.values, lines.times);
}

RawRatings read_lines(const PreparedDirectory& files, const std::string& name) {
  return read_lines(files.map_piece(name), 0, files.path(name));
}

RawRatings read_lines(const MappedFile& file, std::size_t offset, const std::string& where) {
  const StoredLines stored(file, offset, where);
  RawRatings lines = stored.read(0, stored.size());
  stored.for_each_label(Side::kUsers, {0, kNoRow}, [&](std::string_view id) { lines.users.labels.emplace_back(id); });
  stored.for_each_label(Side::kItems, {0, kNoRow}, [&](std::string_view id) { lines.items.labels.emplace_back(id); });
  return lines;
}

StoredLines::StoredLines(const MappedFile& file, std::size_t offset, std::string where)
    : file_(file.bytes()), where_(std::move(where)) {
  LittleEndianReader in(file_);
  in.skip(offset);
  for (Ids& column : columns_) {
    in.read(column.first_index, column.label_count);
    column.labels = in.rest();
    std::string_view last;
    for (std::uint64_t k = 0; k < column.label_count && in.ok(); ++k) {
      const std::string_view label = in.text(in.number<std::uint32_t>());
      if (std::exchange(last, label) >= label && k > 0) in.fail();
    }
  }
  const auto take_array = [&](std::size_t bytes_of_number, bool is_optional) {
    const auto count = in.number<std::uint64_t>();
    const bool has_right_size = count == 0 ? is_optional : size() == 0 || count == size();
    if (!in.ok() || !has_right_size || count > in.rest().size() / bytes_of_number) refuse();
    const std::span<const std::byte> array = in.rest().first(count * bytes_of_number);
    in.skip(array.size());
    return array;
  };
  for (Ids& column : columns_) column.values = take_array(sizeof(std::uint32_t), false);
  values_ = take_array(sizeof(float), true);
  times_ = take_array(sizeof(std::int64_t), true);
  if (!in.rest().empty()) refuse();
}

void StoredLines::refuse() const {
  throw Error(ErrorCode::kCorrupt, "file is corrupt: it does not contain valid interactions", where_);
}

RawRatings StoredLines::read(EntryIndex begin, EntryIndex end) const {
  const auto copy = [&]<class T>(std::span<const std::byte> array, std::vector<T>& numbers) {
    if (!array.empty()) numbers = LittleEndianReader(array.subspan(begin * sizeof(T))).array<T>(end - begin);
    drop_file_pages(file_);
  };
  RawRatings lines;
  for (const auto& [stored, column] : {std::pair(&columns_[0], &lines.users), {&columns_[1], &lines.items}}) {
    if (stored->first_index != kNoRow) column->first_index = stored->first_index;
    column->is_label = stored->label_count > 0;
    copy(stored->values, column->values);
    if (begin < end && std::ranges::max(column->values) >= (column->is_label ? stored->label_count : kNoRow)) refuse();
  }
  copy(values_, lines.values);
  copy(times_, lines.times);
  if (!std::ranges::all_of(lines.values, [](float value) { return std::isfinite(value); })) refuse();
  return lines;
}

void StoredLines::for_each_label(Side side, RowRange places, const VisitLabel& visit) const {
  const Ids& column = columns_[side == Side::kUsers ? 0 : 1];
  LittleEndianReader in(column.labels);
  for (std::uint64_t k = 0; k < std::min<std::uint64_t>(column.label_count, places.end); ++k) {
    const std::string_view label = in.text(in.number<std::uint32_t>());
    if (k >= places.begin) visit(label);
  }
  drop_file_pages(file_);
}

}  // namespace concerto::prepared
