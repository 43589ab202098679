// See frame.hpp. A stored frame consists of the number of rows, followed by each column's name, type and cells. Strings
// are stored with their lengths. Numbers are stored as a bitmap of the non-null cells and an array. Lists are stored as
// that bitmap, their lengths, and then their elements in the format of a column.
#include "table/typed/frame.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "base/codec/little_endian.hpp"
#include "base/codec/record.hpp"

namespace concerto::data {
namespace {

void append_cells(std::vector<std::byte>& bytes, const Cells& cells, std::size_t rows) {
  append_numbers(bytes, cells.type(), std::uint8_t{cells.holds_numbers()});
  if (cells.is_text()) {
    for (std::size_t row = 0; row < rows; ++row) append_fields(bytes, cells.text(row));
    return;
  }
  const std::size_t bitmap = bytes.size();
  bytes.resize(bitmap + (rows + 7) / 8);
  for (std::size_t row = 0; row < rows; ++row) {
    if (!cells.is_null(row)) bytes[bitmap + row / 8] |= std::byte{1} << (row % 8);
    if (cells.type() == Cells::Type::kFloat) {
      append_numbers(bytes, cells.at<float>(row));
    } else if (cells.type() == Cells::Type::kDouble) {
      append_numbers(bytes, cells.at<double>(row));
    } else {
      append_numbers(bytes,
                     cells.is_list() ? static_cast<std::int64_t>(cells.length(row)) : cells.at<std::int64_t>(row));
    }
  }
  if (!cells.is_list()) return;
  append_cells(bytes, cells.elements().slice_from(cells.offset(0)), cells.offset(rows) - cells.offset(0));
}

/// Reads one stored column. Fails `in` if the column's type comes after `most` in the enumeration `Cells::Type`. The
/// result must not be used if `in` has failed.
Cells read_cells(LittleEndianReader& in, std::uint64_t rows, Cells::Type most, const Cells::Memory& memory) {
  const auto type = in.number<Cells::Type>();
  const bool holds_numbers = in.number<std::uint8_t>() != 0;
  if (type > most || rows > in.rest().size()) in.fail();
  if (!in.ok()) return {};
  if (type == Cells::Type::kText || type == Cells::Type::kNested) {
    std::vector<std::string_view> texts(rows);
    for (std::string_view& text : texts) text = in.text(in.number<std::uint64_t>());
    return Cells(std::move(texts), memory).reinterpret_as(type, holds_numbers);
  }
  const std::span<const std::byte> bitmap = in.bytes((rows + 7) / 8);
  if (type != Cells::Type::kList)
    return Cells::copy_of(type, in.bytes(rows * (type == Cells::Type::kFloat ? 4 : 8)), bitmap);
  std::vector<std::int64_t> offsets{0};
  while (in.ok() && offsets.size() <= rows) {
    const auto length = in.number<std::uint64_t>();
    if (length > in.rest().size() || offsets.back() + length > in.rest().size()) in.fail();
    if (in.ok()) offsets.push_back(offsets.back() + static_cast<std::int64_t>(length));
  }
  return Cells::from_lists(read_cells(in, offsets.back(), Cells::Type::kNested, memory), offsets, bitmap);
}

}  // namespace

class Frame::Rows final : public TableRows {
 public:
  Rows(const Frame& table, TablePass pass)
      : TableRows(std::move(pass)), frame_(table), first_(pass_.share.begin(table.length_)), next_(first_) {}

  bool next(TableChunk& chunk) override {
    const std::size_t count = std::min(pass_.batch_rows, pass_.share.end(frame_.length_) - next_);
    if (count == 0) return false;
    chunk.load_batch = [this, first = std::exchange(next_, next_ + count), count] {
      RowBatch batch{count, std::vector<Cells>(frame_.columns.size())};
      for (const std::size_t column : pass_.columns) batch.columns[column] = frame_.read_(column, first, count);
      return batch;
    };
    chunk.progress = static_cast<double>(next_) / static_cast<double>(frame_.length_);
    return true;
  }
  [[nodiscard]] std::string format_location(std::uint64_t row) const override {
    return fmt::format("{}: position {}", frame_.name, first_ + row);
  }

 private:
  const Frame& frame_;

  std::size_t first_;
  std::size_t next_;
};

Frame::Frame(std::string table_name, const std::vector<std::string>& names, std::size_t length, ReadCells read,
             FrameRoles roles)
    : Table({.name = std::move(table_name), .frame = std::move(roles)}), length_(length), read_(std::move(read)) {
  constexpr std::size_t kTellingRows = 16;
  using Content = TableColumn::Content;
  for (const std::string& column : names) {
    const Cells cells = read_(columns.size(), 0, std::min(length, kTellingRows));
    const Content of_others = cells.is_text() || cells.is_list() ? Content::kList : Content::kNumber;
    columns.push_back({column, cells.type() == Cells::Type::kText ? Content::kText : of_others});
  }
}

std::unique_ptr<TableRows> Frame::rows(TablePass pass) const {
  return std::make_unique<Rows>(*this, std::move(pass));
}

void Frame::store(const std::filesystem::path& path) const {
  OutputFile file(path);
  file.write(little_endian(std::uint64_t{length_}));
  for (const std::size_t column : all_columns()) {
    std::vector<std::byte> bytes;
    append_fields(bytes, columns[column].name);
    append_cells(bytes, read_(column, 0, length_), length_);
    file.write(bytes);
  }
  file.finish();
}

Frame Frame::load(const std::filesystem::path& path) {
  const auto file = std::make_shared<const MappedFile>(path);
  LittleEndianReader in(file->bytes());
  const auto length = in.number<std::uint64_t>();
  if (length > in.rest().size()) in.fail();
  std::vector<std::string> names;
  std::vector<Cells> whole;
  while (in.ok() && !in.rest().empty()) {
    names.emplace_back(in.text(in.number<std::uint64_t>()));
    whole.push_back(read_cells(in, length, Cells::Type::kList, file));
  }
  if (!in.ok()) throw Error(ErrorCode::kCorrupt, "the temporary copy of a data frame is damaged", path.string());
  return {path.stem().string(), names, length,
          [whole](std::size_t column, std::size_t first, std::size_t) { return whole[column].slice_from(first); }};
}

}  // namespace concerto::data
