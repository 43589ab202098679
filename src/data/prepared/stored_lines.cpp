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
  LittleEndianReader in(file.bytes());
  in.skip(offset);
  RawRatings lines;
  for (IdColumn* column : {&lines.users, &lines.items}) {
    if (const auto first = in.number<std::uint32_t>(); first != kNoRow) column->first_index = first;
    for (auto left = in.number<std::uint64_t>(); left > 0 && in.ok(); --left)
      column->labels.emplace_back(in.text(in.number<std::uint32_t>()));
    column->is_label = !column->labels.empty();
  }
  const auto read = [&]<class T>(std::vector<T>& array) {
    array = in.array<T>(in.number<std::uint64_t>());
    if (!array.empty() && array.size() != lines.size()) in.fail();
    drop_file_pages(file.bytes());
  };
  for (IdColumn* column : {&lines.users, &lines.items}) {
    read(column->values);
    const std::size_t end = column->is_label ? column->labels.size() : kNoRow;
    const bool ascends = std::ranges::adjacent_find(column->labels, std::greater_equal{}) == column->labels.end();
    if (column->values.empty() || std::ranges::max(column->values) >= end || !ascends) in.fail();
  }
  read(lines.values);
  read(lines.times);
  if (!in.ok() || !in.rest().empty() ||
      !std::ranges::all_of(lines.values, [](float value) { return std::isfinite(value); }))
    throw Error(ErrorCode::kCorrupt, "file is corrupt: it does not contain valid interactions", where);
  return lines;
}

}  // namespace concerto::prepared
