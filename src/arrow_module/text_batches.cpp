// Parquet's decoder returns pointers into its current page or its dictionary. One copy of that memory keeps all of
// them valid.
#include "arrow_module/text_batches.hpp"

#include <algorithm>
#include <deque>
#include <span>

#include <arrow/array.h>
#include <parquet/column_reader.h>

namespace concerto::arrow_module {
namespace {

class TextBuffer final : public arrow::Buffer {
 public:
  explicit TextBuffer(std::int64_t rows) : Buffer(nullptr, rows * std::int64_t{sizeof(std::string_view)}), texts(rows) {
    data_ = reinterpret_cast<const std::uint8_t*>(texts.data());
  }

  /// Stores the values of one page as the texts from `row` on.
  void keep(std::span<const parquet::ByteArray> values, std::int64_t row) {
    if (values.empty()) return;
    const std::uint8_t* begin = values.front().ptr;
    const std::uint8_t* end = begin;
    std::ptrdiff_t used = 0;
    for (const parquet::ByteArray& value : values) {
      begin = std::min(begin, value.ptr);
      end = std::max(end, value.ptr + value.len);
      used += value.len;
    }
    constexpr std::ptrdiff_t kMostWaste = 8;  // A few values of a large dictionary are better copied singly.
    const bool is_dense = end - begin <= kMostWaste * used;
    std::string& copy = copies_.emplace_back(reinterpret_cast<const char*>(begin), is_dense ? end - begin : 0);
    if (!is_dense) copy.reserve(used);
    for (const parquet::ByteArray& value : values) {
      texts[row++] = {copy.data() + (is_dense ? value.ptr - begin : std::ssize(copy)), value.len};
      if (!is_dense) copy.append(reinterpret_cast<const char*>(value.ptr), value.len);
    }
  }

  std::vector<std::string_view> texts;

 private:
  std::deque<std::string> copies_;
};

class TextBatches final : public arrow::RecordBatchReader {
 public:
  TextBatches(parquet::ParquetFileReader& file, int column, std::vector<int> groups, std::int64_t batch_rows)
      : file_(file), column_(column), groups_(std::move(groups)), levels_(batch_rows), values_(batch_rows) {}

  [[nodiscard]] std::shared_ptr<arrow::Schema> schema() const override {
    return arrow::schema({arrow::field("", type_)});
  }

  arrow::Status ReadNext(std::shared_ptr<arrow::RecordBatch>* batch) override {
    try {
      const auto buffer = std::make_shared<TextBuffer>(std::ssize(values_));
      std::int64_t rows = 0;
      while (rows < std::ssize(values_) && has_next()) rows += read_page(*buffer, rows);
      *batch = rows == 0 ? nullptr
                         : arrow::RecordBatch::Make(schema(), rows,
                                                    {arrow::ArrayData::Make(type_, rows, {nullptr, buffer}, 0)});
      return arrow::Status::OK();
    } catch (const std::exception& error) {
      return arrow::Status::Invalid(error.what());
    }
  }

 private:
  bool has_next() {
    while (!reader_ || !reader_->HasNext()) {
      if (next_group_ == groups_.size()) return false;
      reader_ =
          std::static_pointer_cast<parquet::ByteArrayReader>(file_.RowGroup(groups_[next_group_++])->Column(column_));
    }
    return true;
  }

  std::int64_t read_page(TextBuffer& buffer, std::int64_t first) {
    std::int64_t filled = 0;
    const std::int64_t rows =
        reader_->ReadBatch(std::ssize(values_) - first, levels_.data(), nullptr, values_.data(), &filled);
    const std::int16_t present = reader_->descr()->max_definition_level();
    if (rows == 0 || (filled < rows && std::count(levels_.begin(), levels_.begin() + rows, present) != filled))
      throw parquet::ParquetException("a page lacks some of its values");
    buffer.keep(std::span(values_).first(filled), first);
    // Moves the texts apart to make room for the nulls.
    for (std::int64_t row = rows - 1; row >= filled; --row) {
      if (levels_[row] == present) std::swap(buffer.texts[first + row], buffer.texts[first + --filled]);
    }
    return rows;
  }

  std::shared_ptr<arrow::DataType> type_ = arrow::fixed_size_binary(sizeof(std::string_view));
  parquet::ParquetFileReader& file_;
  int column_;
  std::vector<int> groups_;
  std::size_t next_group_ = 0;
  std::shared_ptr<parquet::ByteArrayReader> reader_;
  std::vector<std::int16_t> levels_;
  std::vector<parquet::ByteArray> values_;
};

}  // namespace

std::shared_ptr<arrow::RecordBatchReader> text_batches(parquet::ParquetFileReader& file, int column,
                                                       std::vector<int> groups, std::int64_t batch_rows) {
  const parquet::ColumnDescriptor& kind = *file.metadata()->schema()->Column(column);
  if (kind.physical_type() != parquet::Type::BYTE_ARRAY || !kind.logical_type()->is_string() ||
      kind.max_repetition_level() > 0)
    return nullptr;
  for (const int group : groups) {
    const auto chunks = file.metadata()->RowGroup(group);
    // With this encoding, the values of a page lie in several buffers.
    if (column >= chunks->num_columns() ||
        std::ranges::count(chunks->ColumnChunk(column)->encodings(), parquet::Encoding::DELTA_BYTE_ARRAY) > 0)
      return nullptr;
  }
  return std::make_shared<TextBatches>(file, column, std::move(groups), batch_rows);
}

}  // namespace concerto::arrow_module
