// See stored_lines.hpp.
#include "data/prepared/stored_lines.hpp"

#include <algorithm>
#include <cmath>
#include <utility>

#include "concerto/base/error.hpp"

#include "base/codec/little_endian.hpp"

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
  return read_lines(StoredLines(files.blocks(name), 0, files.path(name)));
}

RawRatings read_lines(const StoredLines& stored) {
  RawRatings lines = stored.read(0, stored.size());
  stored.for_each_label(Side::kUsers, {0, kNoRow}, [&](std::string_view id) { lines.users.labels.emplace_back(id); });
  stored.for_each_label(Side::kItems, {0, kNoRow}, [&](std::string_view id) { lines.items.labels.emplace_back(id); });
  return lines;
}

/// Reads small fields in order, through a buffer.
class StoredLines::Cursor {
 public:
  Cursor(const StoredLines& lines, std::uint64_t offset) : lines_(&lines), offset_(offset) {}

  [[nodiscard]] std::uint64_t offset() const noexcept { return offset_; }
  [[nodiscard]] std::uint64_t bytes_left() const noexcept { return lines_->file_.size - offset_; }
  void skip(std::uint64_t count) noexcept { offset_ += count; }

  template <class T>
  [[nodiscard]] T number() {
    return LittleEndianReader(read_bytes(sizeof(T))).number<T>();
  }
  /// Reads a length-prefixed string. The result is valid until the next read.
  [[nodiscard]] std::string_view label() {
    const auto length = number<std::uint32_t>();
    return LittleEndianReader(read_bytes(length)).text(length);
  }

 private:
  std::span<const std::byte> read_bytes(std::uint64_t count) {
    if (count > bytes_left()) lines_->throw_corrupt();
    if (offset_ + count > buffer_end_) {
      buffer_end_ = std::min(lines_->file_.size, ((offset_ + count) / kBlockBytes + 1) * kBlockBytes);
      buffer_.resize(buffer_end_ - offset_);
      lines_->file_.read_at(offset_, buffer_);
    }
    const std::span<const std::byte> taken = std::span(buffer_).last(buffer_end_ - offset_).first(count);
    offset_ += count;
    return taken;
  }

  const StoredLines* lines_;
  std::uint64_t offset_;
  std::vector<std::byte> buffer_;
  std::uint64_t buffer_end_ = 0;
};

StoredLines::StoredLines(PreparedDirectory::BlockReader file, std::uint64_t offset, std::string where)
    : file_(std::move(file)), where_(std::move(where)) {
  Cursor in(*this, offset);
  for (Ids& column : columns_) {
    column.first_index = in.number<std::uint32_t>();
    column.labels.count = in.number<std::uint64_t>();
    column.labels.offset = in.offset();
    std::string last;
    for (std::uint64_t k = 0; k < column.labels.count; ++k) {
      const std::string_view label = in.label();
      if (last >= label && k > 0) throw_corrupt();
      last = label;
    }
  }
  const auto take_array = [&](std::size_t bytes_of_number, bool is_optional) {
    const auto count = in.number<std::uint64_t>();
    const bool has_right_size = count == 0 ? is_optional : size() == 0 || count == size();
    if (!has_right_size || count > in.bytes_left() / bytes_of_number) throw_corrupt();
    const Array array{in.offset(), count};
    in.skip(count * bytes_of_number);
    return array;
  };
  for (Ids& column : columns_) column.values = take_array(sizeof(std::uint32_t), false);
  values_ = take_array(sizeof(float), true);
  times_ = take_array(sizeof(std::int64_t), true);
  if (in.bytes_left() > 0) throw_corrupt();
}

void StoredLines::throw_corrupt() const {
  throw Error(ErrorCode::kCorrupt, "file is corrupt: it does not contain valid interactions", where_);
}

RawRatings StoredLines::read(EntryIndex begin, EntryIndex end) const {
  const auto copy = [&]<class T>(const Array& array, std::vector<T>& numbers) {
    numbers.resize(array.count > 0 ? end - begin : 0);
    if (!numbers.empty()) file_.read_at(array.offset + begin * sizeof(T), std::as_writable_bytes(std::span(numbers)));
  };
  RawRatings lines;
  for (const auto& [stored, column] : {std::pair(&columns_.front(), &lines.users), {&columns_.back(), &lines.items}}) {
    if (stored->first_index != kNoRow) column->first_index = stored->first_index;
    column->is_label = stored->labels.count > 0;
    copy(stored->values, column->values);
    if (begin < end && std::ranges::max(column->values) >= (column->is_label ? stored->labels.count : kNoRow))
      throw_corrupt();
  }
  copy(values_, lines.values);
  copy(times_, lines.times);
  if (!std::ranges::all_of(lines.values, [](float value) { return std::isfinite(value); })) throw_corrupt();
  return lines;
}

void StoredLines::for_each_label(Side side, RowRange places, const VisitLabel& visit) const {
  const Array& labels = columns_[side == Side::kUsers ? 0 : 1].labels;
  Cursor in(*this, labels.offset);
  for (std::uint64_t k = 0; k < std::min<std::uint64_t>(labels.count, places.end); ++k) {
    const std::string_view label = in.label();
    if (k >= places.begin) visit(label);
  }
}

}  // namespace concerto::prepared
