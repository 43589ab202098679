// Reads string columns as string views. Parquet's decoder returns pointers into its current page or its dictionary, so
// a single copy of that memory is enough to keep all the strings valid.
#include "arrow_module/text_batches.hpp"

#include <algorithm>
#include <deque>
#include <numeric>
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

  /// Copies the values of one page, and stores views of them in `texts`, starting at index `row`.
  void copy_page_values(std::span<const parquet::ByteArray> values, std::int64_t row) {
    if (values.empty()) return;
    const std::uint8_t* begin = values.front().ptr;
    const std::uint8_t* end = begin;
    std::ptrdiff_t used = 0;
    for (const parquet::ByteArray& value : values) {
      begin = std::min(begin, value.ptr);
      end = std::max(end, value.ptr + value.len);
      used += value.len;
    }
    // If only a few values of a large dictionary are used, copy them individually.
    constexpr std::ptrdiff_t kMaxWasteFactor = 8;
    const bool is_dense = end - begin <= kMaxWasteFactor * used;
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

std::shared_ptr<arrow::DataType> string_view_type() {
  return arrow::fixed_size_binary(sizeof(std::string_view));
}

std::shared_ptr<arrow::ArrayData> make_text_array(const std::shared_ptr<TextBuffer>& buffer, std::int64_t rows) {
  return arrow::ArrayData::Make(string_view_type(), rows, {nullptr, buffer}, 0);
}

class TextBatches final : public arrow::RecordBatchReader {
 public:
  TextBatches(parquet::ParquetFileReader& file, int column, std::vector<int> groups, std::int64_t batch_rows)
      : file_(file), column_(column), groups_(std::move(groups)), levels_(batch_rows), values_(batch_rows) {
    if (std::ranges::all_of(groups_, [this](int group) { return is_dictionary_encoded(group); }))
      type_ = arrow::dictionary(arrow::int32(), string_view_type());
  }

  [[nodiscard]] std::shared_ptr<arrow::Schema> schema() const override {
    return arrow::schema({arrow::field("", type_)});
  }

  arrow::Status ReadNext(std::shared_ptr<arrow::RecordBatch>* batch) override {
    try {
      batch->reset();
      if (!has_next()) return arrow::Status::OK();
      const auto array = type_->id() == arrow::Type::DICTIONARY ? read_codes() : read_texts();
      *batch = arrow::RecordBatch::Make(schema(), array->length, {array});
      return arrow::Status::OK();
    } catch (const std::exception& error) {
      return arrow::Status::Invalid(error.what());
    }
  }

 private:
  /// Returns whether all data pages of a row group are dictionary-encoded.
  [[nodiscard]] bool is_dictionary_encoded(int group) const {
    const auto chunk = file_.metadata()->RowGroup(group)->ColumnChunk(column_);
    const auto is_coded = [](const parquet::PageEncodingStats& pages) {
      return pages.page_type == parquet::PageType::DICTIONARY_PAGE ||
             pages.encoding == parquet::Encoding::RLE_DICTIONARY ||
             pages.encoding == parquet::Encoding::PLAIN_DICTIONARY;
    };
    return !chunk->encoding_stats().empty() && std::ranges::all_of(chunk->encoding_stats(), is_coded);
  }

  bool has_next() {
    while (!reader_ || !reader_->HasNext()) {
      if (next_group_ == groups_.size()) return false;
      const auto group = file_.RowGroup(groups_[next_group_++]);
      reader_ = std::static_pointer_cast<parquet::ByteArrayReader>(group->Column(column_));
      rows_left_ = group->metadata()->num_rows();
      dictionary_.reset();
    }
    return true;
  }

  /// Moves the first `filled` values of `rows` to their row positions, leaving gaps for the nulls. The remaining
  /// elements must already be null.
  template <class Value>
  void insert_null_gaps(std::span<Value> rows, std::int64_t filled) {
    const std::int16_t present = reader_->descr()->max_definition_level();
    if (rows.empty() || (filled < std::ssize(rows) &&
                         std::count(levels_.begin(), levels_.begin() + std::ssize(rows), present) != filled))
      throw parquet::ParquetException("a page lacks some of its values");
    for (std::int64_t row = std::ssize(rows) - 1; row >= filled; --row) {
      if (levels_[row] == present) std::swap(rows[row], rows[--filled]);
    }
    rows_left_ -= std::ssize(rows);
  }

  std::shared_ptr<arrow::ArrayData> read_texts() {
    const auto buffer = std::make_shared<TextBuffer>(std::ssize(values_));
    std::int64_t first = 0;
    while (first < std::ssize(values_) && has_next()) {
      std::int64_t filled = 0;
      const std::int64_t rows =
          reader_->ReadBatch(std::ssize(values_) - first, levels_.data(), nullptr, values_.data(), &filled);
      buffer->copy_page_values(std::span(values_).first(filled), first);
      insert_null_gaps(std::span(buffer->texts).subspan(first, rows), filled);
      first += rows;
    }
    return make_text_array(buffer, first);
  }

  /// Reads dictionary codes from at most one page, and returns the number of rows read.
  std::size_t read_page_of_codes(std::span<std::int32_t> codes) {
    const parquet::ByteArray* texts = nullptr;
    std::int32_t count = 0;
    std::int64_t filled = 0;
    const std::int64_t rows = reader_->ReadBatchWithDictionary(std::ssize(codes), levels_.data(), nullptr, codes.data(),
                                                               &filled, &texts, &count);
    if (std::ranges::any_of(codes.first(filled), [count](std::int32_t code) { return code < 0 || code >= count; }))
      throw parquet::ParquetException("a value is not in its dictionary");
    if (!dictionary_) {
      const auto buffer = std::make_shared<TextBuffer>(count);
      buffer->copy_page_values(std::span(texts, count), 0);
      dictionary_ = make_text_array(buffer, count);
    }
    insert_null_gaps(codes.first(rows), filled);
    return rows;
  }

  std::shared_ptr<arrow::ArrayData> read_codes() {
    std::vector<std::int32_t> codes(values_.size(), -1);
    std::shared_ptr<arrow::ArrayData> dictionary;
    if (rows_left_ < std::ssize(codes) && next_group_ < groups_.size()) {
      dictionary = read_texts();  // A batch that spans row groups uses its own strings as its dictionary.
      codes.resize(dictionary->length);
      std::iota(codes.begin(), codes.end(), 0);
    } else {
      std::size_t rows = 0;
      while (rows < codes.size() && reader_->HasNext()) rows += read_page_of_codes(std::span(codes).subspan(rows));
      codes.resize(rows);
      dictionary = dictionary_;
    }
    const std::int64_t rows = std::ssize(codes);
    auto array = arrow::ArrayData::Make(type_, rows, {nullptr, arrow::Buffer::FromVector(std::move(codes))}, 0);
    array->dictionary = dictionary;
    return array;
  }

  std::shared_ptr<arrow::DataType> type_ = string_view_type();
  parquet::ParquetFileReader& file_;
  int column_;
  std::vector<int> groups_;
  std::size_t next_group_ = 0;
  // The next three members describe the current row group.
  std::shared_ptr<parquet::ByteArrayReader> reader_;
  std::int64_t rows_left_ = 0;
  std::shared_ptr<arrow::ArrayData> dictionary_;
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
    // DELTA_BYTE_ARRAY is unsupported, because it leaves the values of one page in several buffers.
    if (column >= chunks->num_columns() ||
        std::ranges::count(chunks->ColumnChunk(column)->encodings(), parquet::Encoding::DELTA_BYTE_ARRAY) > 0)
      return nullptr;
  }
  return std::make_shared<TextBatches>(file, column, std::move(groups), batch_rows);
}

}  // namespace concerto::arrow_module
