// A stored frame has the number of rows, and then each column with its name and type. Texts follow with their lengths.
// Numbers follow as a bitmap of the cells that are not null, and an array.
#include "data/table/frame.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"
#include "concerto/base/little_endian.hpp"

namespace concerto::data {

class Frame::Rows final : public TableRows {
 public:
  Rows(const Frame& table, TablePass pass)
      : frame_(table), pass_(std::move(pass)), first_(pass_.share.begin(table.length_)), next_(first_) {}

  BatchLoader reserve() override {
    const std::size_t count = std::min(pass_.batch_rows, pass_.share.end(frame_.length_) - next_);
    if (count == 0) return {};
    return [this, first = std::exchange(next_, next_ + count), count] {
      RowBatch batch{count, std::vector<Cells>(frame_.columns.size())};
      for (const std::size_t column : pass_.columns) batch.columns[column] = frame_.read_(column, first, count);
      return batch;
    };
  }
  [[nodiscard]] double progress() const override {
    return static_cast<double>(next_) / static_cast<double>(frame_.length_);
  }
  [[nodiscard]] std::string place_of(std::uint64_t row) const override {
    return fmt::format("{}: position {}", frame_.name, first_ + row);
  }

 private:
  const Frame& frame_;
  TablePass pass_;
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
    const Content of_text = cells.type() == Cells::Type::kText ? Content::kText : Content::kList;
    columns.push_back({column, cells.is_text() ? of_text : Content::kNumber});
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
    const auto append_text = [&bytes](std::string_view text) {
      append_numbers(bytes, std::uint64_t{text.size()});
      append_array(bytes, text);
    };
    const Cells cells = read_(column, 0, length_);
    append_text(columns[column].name);
    append_numbers(bytes, cells.type(), std::uint8_t{cells.holds_numbers()});
    const std::size_t bitmap = bytes.size();
    if (!cells.is_text()) bytes.resize(bitmap + (length_ + 7) / 8);
    for (std::size_t row = 0; row < length_; ++row) {
      if (cells.is_text()) {
        append_text(cells.text(row));
        continue;
      }
      if (!cells.is_null(row)) bytes[bitmap + row / 8] |= std::byte{1} << (row % 8);
      if (cells.type() == Cells::Type::kFloat) append_numbers(bytes, cells.at<float>(row));
      if (cells.type() == Cells::Type::kDouble) append_numbers(bytes, cells.at<double>(row));
      if (!cells.is_real()) append_numbers(bytes, cells.at<std::int64_t>(row));
    }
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
    const auto type = in.number<Cells::Type>();
    const bool holds_numbers = in.number<std::uint8_t>() != 0;
    if (type > Cells::Type::kVector) in.fail();
    if (type >= Cells::Type::kText) {
      std::vector<std::string_view> texts(length);
      for (std::string_view& text : texts) text = in.text(in.number<std::uint64_t>());
      whole.push_back(Cells(std::move(texts), file).as(type, holds_numbers));
    } else {
      const std::span<const std::byte> bitmap = in.bytes((length + 7) / 8);
      whole.push_back(Cells::copy_of(type, in.bytes(length * (type == Cells::Type::kFloat ? 4 : 8)), bitmap));
    }
  }
  if (!in.ok()) throw Error(ErrorCode::kCorrupt, "the temporary copy of a data frame is damaged", path.string());
  return {path.stem().string(), names, length,
          [whole](std::size_t column, std::size_t first, std::size_t) { return whole[column].from(first); }};
}

}  // namespace concerto::data
