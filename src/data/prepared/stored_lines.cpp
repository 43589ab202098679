// See stored_lines.hpp. README.md describes the format of a `.lines` file.
#include "data/prepared/stored_lines.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <numeric>
#include <utility>
#include <vector>

#include "concerto/base/error.hpp"

#include "base/codec/little_endian.hpp"
#include "data/build/lines.hpp"
#include "data/partition.hpp"

namespace concerto::prepared {
namespace {

constexpr EntryIndex kLinesOfBatch = EntryIndex{1} << 16U;

[[noreturn]] void throw_invalid_lines(const std::string& where) {
  throw Error(ErrorCode::kCorrupt, "file is corrupt: it does not contain valid interactions", where);
}

/// Reads small fields in order, through a buffer.
class Cursor {
 public:
  Cursor(const PreparedDirectory::BlockReader& file, const std::string& where, std::uint64_t offset)
      : file_(file), where_(where), offset_(offset) {}

  [[nodiscard]] std::uint64_t offset() const noexcept { return offset_; }
  [[nodiscard]] std::uint64_t bytes_left() const noexcept { return file_.size - offset_; }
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
    if (count > bytes_left()) throw_invalid_lines(where_);
    if (offset_ + count > buffer_end_) {
      buffer_end_ = std::min(file_.size, ((offset_ + count) / kBlockBytes + 1) * kBlockBytes);
      buffer_.resize(buffer_end_ - offset_);
      file_.read_at(offset_, buffer_);
    }
    const std::span<const std::byte> taken = std::span(buffer_).last(buffer_end_ - offset_).first(count);
    offset_ += count;
    return taken;
  }

  const PreparedDirectory::BlockReader& file_;
  const std::string& where_;
  std::uint64_t offset_;
  std::vector<std::byte> buffer_;
  std::uint64_t buffer_end_ = 0;
};

class LinesFile {
 public:
  LinesFile(PreparedDirectory::BlockReader file, std::uint64_t offset, std::string where)
      : file_(std::move(file)), where_(std::move(where)) {
    Cursor in(file_, where_, offset);
    for (Ids& column : columns_) {
      column.first_index = in.number<std::uint32_t>();
      column.labels.count = in.number<std::uint64_t>();
      column.labels.offset = in.offset();
      std::string last;
      for (std::uint64_t k = 0; k < column.labels.count; ++k) {
        const std::string_view label = in.label();
        if (last >= label && k > 0) throw_invalid_lines(where_);
        last = label;
      }
    }
    const auto take_array = [&](std::size_t bytes_of_number, bool is_optional) {
      const auto count = in.number<std::uint64_t>();
      const bool has_right_size = count == 0 ? is_optional : size() == 0 || count == size();
      if (!has_right_size || count > in.bytes_left() / bytes_of_number) throw_invalid_lines(where_);
      const Array array{in.offset(), count};
      in.skip(count * bytes_of_number);
      return array;
    };
    for (Ids& column : columns_) column.values = take_array(sizeof(std::uint32_t), false);
    values_ = take_array(sizeof(float), true);
    times_ = take_array(sizeof(std::int64_t), true);
    if (in.bytes_left() > 0) throw_invalid_lines(where_);
  }

  [[nodiscard]] EntryIndex size() const noexcept { return columns_[0].values.count; }

  /// Returns the interactions from `begin` to `end`, without the label strings.
  [[nodiscard]] RawRatings read(EntryIndex begin, EntryIndex end) const {
    const auto copy = [&]<class T>(const Array& array, std::vector<T>& numbers) {
      numbers.resize(array.count > 0 ? end - begin : 0);
      if (!numbers.empty()) file_.read_at(array.offset + begin * sizeof(T), std::as_writable_bytes(std::span(numbers)));
    };
    RawRatings lines;
    for (const auto& [stored, column] :
         {std::pair(&columns_.front(), &lines.users), {&columns_.back(), &lines.items}}) {
      if (stored->first_index != kNoRow) column->first_index = stored->first_index;
      column->is_label = stored->labels.count > 0;
      copy(stored->values, column->values);
      if (begin < end && std::ranges::max(column->values) >= (column->is_label ? stored->labels.count : kNoRow))
        throw_invalid_lines(where_);
    }
    copy(values_, lines.values);
    copy(times_, lines.times);
    if (!std::ranges::all_of(lines.values, [](float value) { return std::isfinite(value); }))
      throw_invalid_lines(where_);
    return lines;
  }

  void for_each_label(Side side, RowRange places, const StoredLines::VisitLabel& visit) const {
    const Array& labels = columns_[side == Side::kUsers ? 0 : 1].labels;
    Cursor in(file_, where_, labels.offset);
    for (std::uint64_t k = 0; k < std::min<std::uint64_t>(labels.count, places.end); ++k) {
      const std::string_view label = in.label();
      if (k >= places.begin) visit(label);
    }
  }

 private:
  struct Array {
    std::uint64_t offset = 0;
    std::uint64_t count = 0;
  };
  struct Ids {
    std::uint32_t first_index = kNoRow;
    Array labels;
    Array values;
  };

  PreparedDirectory::BlockReader file_;
  std::string where_;
  std::array<Ids, 2> columns_;
  Array values_;
  Array times_;
};

/// Returns the number that a file reader would give to the id of each of `rows`. That is the id itself for integer ids,
/// and the sorted position for string ids and indices.
std::vector<std::uint32_t> raw_ids_of_rows(const IdMap& ids, RowRange rows, const std::string& file) {
  std::vector<std::uint32_t> values(rows.size());
  ids.stream([&](RowRange ranks) {
    for (RowIndex rank = ranks.begin; rank < ranks.end; ++rank) {
      const RowIndex row = ids.row_order()[rank];
      if (row < rows.begin || row >= rows.end) continue;
      const std::uint64_t value = ids.kind() == IdKind::kInteger ? ids.number_at(rank).value_or(kNoRow) : rank;
      if (value >= kNoRow)
        throw Error(ErrorCode::kCorrupt, "the prepared data contains the invalid id " + ids.text_at(rank), file);
      values[row - rows.begin] = static_cast<std::uint32_t>(value);
    }
  });
  return values;
}

IdColumn empty_id_column(const IdMap& ids) {
  IdColumn column;
  column.is_label = ids.kind() == IdKind::kLabel;
  if (ids.kind() != IdKind::kInteger && ids.base() != 0) column.first_index = ids.base();
  return column;
}

/// Returns the number of users or items that the input declared, or 0 if there is no sign of one. A declared count is
/// recognized by ids that are matrix indices, the last of which has no interactions.
RowIndex declared_count(const IdMap& ids, const RowLengths& lengths) {
  if (ids.kind() != IdKind::kIndex || ids.size() == 0) return 0;
  return lengths.count(ids.row_order().back()) == 0 ? ids.size() : 0;
}

}  // namespace

RawRatings StoredLines::read_all() const {
  RawRatings all = metadata;
  const auto add = [this](auto& column, const auto& more) {
    if (!more.empty()) column.reserve(size);
    column.insert(column.end(), more.begin(), more.end());
  };
  for_each_batch([&](const RawRatings& batch) {
    add(all.users.values, batch.users.values);
    add(all.items.values, batch.items.values);
    add(all.values, batch.values);
    add(all.times, batch.times);
  });
  for_each_label(Side::kUsers, {0, kNoRow}, [&](std::string_view id) { all.users.labels.emplace_back(id); });
  for_each_label(Side::kItems, {0, kNoRow}, [&](std::string_view id) { all.items.labels.emplace_back(id); });
  return all;
}

StoredLines open_lines(PreparedDirectory::BlockReader file, std::uint64_t offset, std::string where,
                       data::Share share) {
  const auto lines = std::make_shared<const LinesFile>(std::move(file), offset, std::move(where));
  const EntryIndex first = share.begin(lines->size());
  const EntryIndex end = share.end(lines->size());
  const auto for_each_batch = [=](const StoredLines::VisitBatch& visit) {
    for (EntryIndex begin = first; begin < end; begin += kLinesOfBatch)
      visit(lines->read(begin, std::min(end, begin + kLinesOfBatch)));
  };
  return {lines->read(0, 0), end - first, for_each_batch, std::bind_front(&LinesFile::for_each_label, lines)};
}

StoredLines open_lines(const PreparedDirectory& files, const std::string& name, data::Share share) {
  return open_lines(files.blocks(name), 0, files.path(name), share);
}

StoredLines lines_of_matrix(const std::shared_ptr<const PreparedDirectory>& files, bool of_test, data::Share share) {
  const auto matrix =
      std::make_shared<const PreparedDirectory::Matrix>(of_test ? files->part(kTestPart) : files->by_user());
  const RowLengths lengths = matrix->lengths;
  const std::vector<RowRange> all =
      cut_batches(lengths.rows, 1 + lengths.entries() / std::max(lengths.rows, 1U), kLinesOfBatch);
  const std::vector<RowRange> batches(all.data() + share.begin(all.size()), all.data() + share.end(all.size()));
  const RowRange own = batches.empty() ? RowRange{} : RowRange{batches.front().begin, batches.back().end};
  const IdMap users = files->ids(Side::kUsers);
  const IdMap items = files->ids(Side::kItems);

  StoredLines lines;
  lines.size = lengths.offsets[own.end] - lengths.offsets[own.begin];
  lines.metadata.users = empty_id_column(users);
  lines.metadata.items = empty_id_column(items);
  lines.metadata.format = FileFormat::kAuto;
  lines.metadata.shape_users = declared_count(users, lengths);
  lines.metadata.shape_items = declared_count(items, files->by_item().lengths);
  lines.metadata.lines = lengths.entries();
  lines.for_each_batch = [=](const StoredLines::VisitBatch& visit) {
    const std::vector<std::uint32_t> user_ids = raw_ids_of_rows(users, own, files->path("users.ids"));
    const std::vector<std::uint32_t> item_ids = raw_ids_of_rows(items, {0, items.size()}, files->path("items.ids"));
    std::vector<EntryIndex> order;
    for (const RowRange& rows : batches) {
      const CompressedMatrix entries = files->local_rows(*matrix, {&rows, 1}, true);
      EntryTimes times;
      if (!of_test && files->header().has_times)
        times = {files->times(lengths, {&rows, 1}), files->places(lengths, {&rows, 1})};
      RawRatings batch;
      for (RowIndex user = 0; user < entries.rows; ++user) {
        order.resize(entries.view().count(user));
        std::iota(order.begin(), order.end(), entries.offsets[user]);
        if (!times.empty()) std::ranges::sort(order, {}, [&](EntryIndex e) { return times.places[e]; });
        for (const EntryIndex e : order) {
          batch.users.values.push_back(user_ids[rows.begin - own.begin + user]);
          batch.items.values.push_back(item_ids[entries.columns[e]]);
          if (!entries.values.empty()) batch.values.push_back(entries.values[e]);
          if (!times.empty()) batch.times.push_back(times.times[e]);
        }
      }
      visit(std::move(batch));
    }
  };
  lines.for_each_label = [=](Side side, RowRange places, const StoredLines::VisitLabel& visit) {
    const IdMap& ids = side == Side::kUsers ? users : items;
    if (ids.kind() != IdKind::kLabel) return;
    ids.stream([&](RowRange ranks) {
      for (RowIndex rank = std::max(ranks.begin, places.begin); rank < std::min(ranks.end, places.end); ++rank)
        visit(ids.text_at(rank));
    });
  };
  return lines;
}

void write_lines(const builder::Lines& lines, const IdSink& sink) {
  constexpr std::size_t kWrittenTogether = std::size_t{1} << 16U;
  std::vector<std::byte> pending;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    append_numbers(pending, lines.column(side).first_index.value_or(kNoRow), lines.labels(side).size());
    lines.labels(side).for_each([&](std::uint32_t, std::string_view label) {
      append_numbers(pending, static_cast<std::uint32_t>(label.size()));
      append_array(pending, label);
      if (pending.size() > kWrittenTogether) sink(std::exchange(pending, {}));
    });
  }
  const auto write = [&](const auto& column) {
    append_numbers(pending, column.exists() ? lines.entries.size : 0);
    sink(std::exchange(pending, {}));
    column.for_each([&sink](const auto& numbers) { sink(std::as_bytes(std::span(numbers))); });
  };
  write(lines.entries.users);
  write(lines.entries.items);
  write(lines.entries.values);
  write(lines.entries.times);
}

void write_lines(RawRatings lines, const IdSink& sink) {
  ThreadPool pool(1);
  const builder::Workspace space(pool);
  write_lines(builder::Lines(std::move(lines), space), sink);
}

}  // namespace concerto::prepared
