// Reads selected columns of a Parquet file page by page, so that memory use does not depend on the size of its row
// groups.
#include <algorithm>
#include <array>
#include <bit>
#include <cstdint>
#include <exception>
#include <mutex>
#include <numeric>
#include <utility>

#include <arrow/array.h>
#include <arrow/array/concatenate.h>
#include <arrow/buffer.h>
#include <arrow/c/bridge.h>
#include <arrow/io/interfaces.h>
#include <arrow/memory_pool.h>
#include <arrow/record_batch.h>
#include <arrow/type_traits.h>
#include <arrow/util/key_value_metadata.h>
#include <parquet/arrow/reader.h>
#include <parquet/arrow/schema.h>
#include <parquet/file_reader.h>

#include "concerto/base/error.hpp"

#include "arrow_module/parquet.hpp"
#include "arrow_module/plain_columns.hpp"
#include "arrow_module/text_batches.hpp"

namespace concerto::arrow_module {
namespace {

/// Rounds `size` up to three significant bits, which adds at most 25%.
std::int64_t rounded_capacity(std::int64_t size) {
  constexpr std::int64_t kLargest = std::int64_t{1} << 60U;
  if (size < 8 || size > kLargest) return size;
  const auto step = static_cast<std::int64_t>(std::bit_floor(static_cast<std::uint64_t>(size)) / 4);
  return (size + step - 1) / step * step;
}

/// A memory pool that rounds allocation sizes up, so that most reallocations have nothing to do.
class GrowingPool final : public arrow::ProxyMemoryPool {
 public:
  GrowingPool() : ProxyMemoryPool(arrow::system_memory_pool()) {}

  arrow::Status Allocate(std::int64_t size, std::int64_t alignment, std::uint8_t** memory) override {
    return ProxyMemoryPool::Allocate(rounded_capacity(size), alignment, memory);
  }
  arrow::Status Reallocate(std::int64_t from, std::int64_t to, std::int64_t alignment, std::uint8_t** memory) override {
    if (rounded_capacity(from) == rounded_capacity(to)) return arrow::Status::OK();
    return ProxyMemoryPool::Reallocate(rounded_capacity(from), rounded_capacity(to), alignment, memory);
  }
  void Free(std::uint8_t* memory, std::int64_t size, std::int64_t alignment) override {
    ProxyMemoryPool::Free(memory, rounded_capacity(size), alignment);
  }
};

/// Returns a pool that uses the system allocator, but lets a buffer grow in small steps without being copied each time.
/// Arrow extends its read buffer one page at a time if the pages of a column are smaller than 16 kB.
arrow::MemoryPool* growing_pool() {
  static auto* const pool = new GrowingPool;  // NOLINT(*-owning-memory): buffers may be freed at exit
  return pool;
}

using Content = storage::ParquetColumn::Content;

bool is_remote(const std::string& name) {
  return name.starts_with("s3://") || name.starts_with("s3a://");
}

/// Serves short reads of a remote file from prefetched windows. Arrow reads small pages one by one, which would
/// otherwise cost a request each. There are several windows, because each column being read needs its own.
class ReadAhead final : public storage::Readable {
 public:
  explicit ReadAhead(std::shared_ptr<const storage::Readable> file) : file_(std::move(file)) {}

  [[nodiscard]] std::uint64_t size() const override { return file_->size(); }
  void read_at(std::uint64_t offset, std::span<std::byte> bytes) const override {
    constexpr std::uint64_t kShortRead = 1U << 15U;
    constexpr std::uint64_t kWindowBytes = 1U << 19U;
    if (bytes.empty() || bytes.size() > kShortRead) return file_->read_at(offset, bytes);
    auto* window = std::ranges::find_if(windows_, [&](const Window& one) {
      return offset >= one.offset && offset + bytes.size() <= one.offset + one.bytes.size();
    });
    if (window == windows_.end()) {
      std::vector<std::byte> ahead(std::min(kWindowBytes, size() - offset));
      file_->read_at(offset, ahead);
      window = &windows_[refills_++ % windows_.size()];
      *window = {offset, std::move(ahead)};
    }
    std::ranges::copy(std::span(window->bytes).subspan(offset - window->offset, bytes.size()), bytes.begin());
  }

 private:
  struct Window {
    std::uint64_t offset = 0;
    std::vector<std::byte> bytes;
  };

  std::shared_ptr<const storage::Readable> file_;
  mutable std::array<Window, 8> windows_;
  mutable std::size_t refills_ = 0;
};

/// Adapts a `storage::Readable` to Arrow's file interface, and saves any exception so that it can be rethrown later.
/// Arrow lets only one thread read at a time.
class FileAdapter final : public arrow::io::RandomAccessFile {
 public:
  explicit FileAdapter(std::shared_ptr<const storage::Readable> file) : file_(std::move(file)) {}
  [[nodiscard]] std::exception_ptr failure() const {
    const std::scoped_lock lock(mutex_);
    return failure_;
  }

  arrow::Result<std::int64_t> GetSize() override { return static_cast<std::int64_t>(file_->size()); }
  arrow::Result<std::int64_t> Read(std::int64_t count, void* into) override {
    count = std::min(count, std::max<std::int64_t>(*GetSize() - position_, 0));
    try {
      file_->read_at(static_cast<std::uint64_t>(position_),
                     {static_cast<std::byte*>(into), static_cast<std::size_t>(count)});
    } catch (const std::exception& error) {
      const std::scoped_lock lock(mutex_);
      failure_ = std::current_exception();
      return arrow::Status::IOError(error.what());
    }
    position_ += count;
    return count;
  }
  arrow::Result<std::shared_ptr<arrow::Buffer>> Read(std::int64_t count) override {
    count = std::min(count, std::max<std::int64_t>(*GetSize() - position_, 0));
    ARROW_ASSIGN_OR_RAISE(std::shared_ptr<arrow::Buffer> buffer,
                          arrow::AllocateBuffer(count, arrow::system_memory_pool()));
    ARROW_RETURN_NOT_OK(Read(count, buffer->mutable_data()));
    return buffer;
  }
  arrow::Status Seek(std::int64_t position) override {
    position_ = position;
    return position < 0 ? arrow::Status::Invalid("negative offset") : arrow::Status::OK();
  }
  [[nodiscard]] arrow::Result<std::int64_t> Tell() const override { return position_; }
  arrow::Status Close() override { return arrow::Status::OK(); }
  [[nodiscard]] bool closed() const override { return false; }

 private:
  std::shared_ptr<const storage::Readable> file_;
  std::int64_t position_ = 0;
  mutable std::mutex mutex_;  // Guards `failure_`.
  std::exception_ptr failure_;
};

/// Converts one column to a plain type (see plain_columns.hpp), and regroups it into batches of equal length. Arrow may
/// end a batch early, for example at the end of a row group.
class PlainBatches final : public arrow::RecordBatchReader {
 public:
  PlainBatches(std::shared_ptr<arrow::Schema> schema, std::unique_ptr<arrow::RecordBatchReader> column,
               std::int64_t batch_rows)
      : schema_(std::move(schema)), column_(std::move(column)), batch_rows_(batch_rows) {}

  [[nodiscard]] std::shared_ptr<arrow::Schema> schema() const override { return schema_; }
  arrow::Status ReadNext(std::shared_ptr<arrow::RecordBatch>* batch) override {
    try {
      return read_next(*batch);
    } catch (const std::exception& error) {
      return arrow::Status::Invalid(error.what());
    }
  }

 private:
  arrow::Status read_next(std::shared_ptr<arrow::RecordBatch>& batch) {
    batch.reset();
    while (!waiting_ || waiting_->length() < batch_rows_) {
      ARROW_ASSIGN_OR_RAISE(const auto next, column_->Next());
      if (!next) break;
      ARROW_RETURN_NOT_OK(next->Validate());
      const arrow::Type::type wanted = schema_->field(0)->type()->id();
      ARROW_ASSIGN_OR_RAISE(auto plain, wanted == arrow::Type::LARGE_LIST
                                            ? list_column(next->column(0))
                                            : plain_column(next->column(0), wanted == arrow::Type::DOUBLE));
      if (waiting_) {
        ARROW_ASSIGN_OR_RAISE(plain, arrow::Concatenate({waiting_, plain}, arrow::system_memory_pool()));
      }
      waiting_ = std::move(plain);
    }
    if (!waiting_) return arrow::Status::OK();
    const std::int64_t rows = std::min(batch_rows_, waiting_->length());
    batch = arrow::RecordBatch::Make(schema_, rows, {waiting_->Slice(0, rows)});
    waiting_ = rows < waiting_->length() ? waiting_->Slice(rows) : nullptr;
    return arrow::Status::OK();
  }

  std::shared_ptr<arrow::Schema> schema_;
  std::unique_ptr<arrow::RecordBatchReader> column_;
  std::int64_t batch_rows_;
  std::shared_ptr<arrow::Array> waiting_;
};

Content column_content_type(const arrow::DataType& type) {
  const arrow::Type::type plain = plain_type(type)->id();
  if (plain == arrow::Type::TIMESTAMP) return Content::kTime;
  const bool is_number = plain != arrow::Type::STRING || type.id() == arrow::Type::UINT64 ||
                         type.id() == arrow::Type::BOOL || arrow::is_decimal(type.id());
  return is_number ? Content::kNumber : Content::kText;
}

class Reader final : public storage::ParquetReader {
 public:
  Reader(std::shared_ptr<const storage::Readable> file, std::string name, storage::ParquetTypes types)
      : file_(std::make_shared<FileAdapter>(is_remote(name) ? std::make_shared<ReadAhead>(std::move(file))
                                                            : std::move(file))),
        name_(std::move(name)),
        types_(types) {
    parquet::ReaderProperties reading(growing_pool());
    reading.enable_buffered_stream();
    // A remote file gets a large buffer, because each refill costs a request.
    reading.set_buffer_size(is_remote(name_) ? std::int64_t{4} << 20U : std::int64_t{1} << 16U);
    reading.set_page_checksum_verification(true);
    parquet::ArrowReaderProperties converting(false);
    converting.set_pre_buffer(false);
    converting.set_coerce_int96_timestamp_unit(arrow::TimeUnit::MICRO);
    parquet::arrow::FileReaderBuilder builder;
    throw_if_failed(builder.Open(file_, reading));
    throw_if_failed(builder.memory_pool(arrow::system_memory_pool())->properties(converting)->Build(&reader_));
    for (const parquet::arrow::SchemaField& field : reader_->manifest().schema_fields) {
      const std::size_t first = columns_.size();
      add_columns(field, field.field->name(), 0, {});
      for (storage::ParquetColumn& column : std::span(columns_).subspan(first)) column.field = field.field->name();
    }
  }

  [[nodiscard]] const std::vector<storage::ParquetColumn>& columns() const override { return columns_; }
  [[nodiscard]] std::uint64_t rows() const override {
    const std::vector<std::uint64_t> groups = rows_of_groups();  // Some writers leave the file's total row count at 0.
    return std::accumulate(groups.begin(), groups.end(), std::uint64_t{0});
  }
  [[nodiscard]] std::vector<std::uint64_t> rows_of_groups() const override {
    const auto metadata = reader_->parquet_reader()->metadata();
    std::vector<std::uint64_t> rows;
    rows.reserve(static_cast<std::size_t>(metadata->num_row_groups()));
    for (int group = 0; group < metadata->num_row_groups(); ++group)
      rows.push_back(static_cast<std::uint64_t>(std::max<std::int64_t>(metadata->RowGroup(group)->num_rows(), 0)));
    return rows;
  }

  [[nodiscard]] std::string metadata(const std::string& key) const override {
    const auto pairs = reader_->parquet_reader()->metadata()->key_value_metadata();
    return pairs ? pairs->Get(key).ValueOr("") : "";
  }

  std::int64_t set_batch_rows(std::span<const std::size_t> columns, std::int64_t wanted) override {
    // The largest mean list length of any column in any row group. The rows per batch are reduced by this factor, so
    // that a batch has about `wanted` values.
    std::int64_t longest = 1;
    for (int group = 0; group < reader_->num_row_groups(); ++group) {
      const auto metadata = reader_->parquet_reader()->metadata()->RowGroup(group);
      for (const std::size_t column : columns) {
        const int leaf = leaves_[column].indices.back();
        if (columns_[column].content != Content::kList || leaf >= metadata->num_columns()) continue;
        const std::int64_t values = metadata->ColumnChunk(leaf)->num_values();
        longest = std::max(longest, values / std::max<std::int64_t>(metadata->num_rows(), 1));
      }
    }
    batch_rows_ = std::max<std::int64_t>(wanted / longest, 1);
    reader_->set_batch_size(batch_rows_);
    return batch_rows_;
  }

  void read(std::span<const std::size_t> columns, const std::vector<int>& groups, void* streams) override {
    auto* stream = static_cast<ArrowArrayStream*>(streams);
    for (const std::size_t column : columns) {
      if (auto texts = text_batches(*reader_->parquet_reader(), leaves_[column].indices.back(), groups, batch_rows_)) {
        throw_if_failed(arrow::ExportRecordBatchReader(std::move(texts), stream++));
        continue;
      }
      auto schema = arrow::schema({arrow::field(columns_[column].name, leaves_[column].type)});
      auto batches = reader_->GetRecordBatchReader(groups, leaves_[column].indices);
      throw_if_failed(batches.status());
      throw_if_failed(arrow::ExportRecordBatchReader(
          std::make_shared<PlainBatches>(std::move(schema), std::move(batches).MoveValueUnsafe(), batch_rows_),
          stream++));
    }
  }

  [[noreturn]] void fail(const std::string& message) const override {
    if (file_->failure()) std::rethrow_exception(file_->failure());
    throw Error(ErrorCode::kCorrupt,
                "cannot read the Parquet file, which may be damaged, incomplete or encrypted: " +
                    message.substr(0, message.find('\n')),
                name_);
  }

 private:
  struct Leaf {
    // The Parquet column indices of the keys of all enclosing maps, and then of the leaf itself.
    std::vector<int> indices;
    std::shared_ptr<arrow::DataType> type;
  };

  void throw_if_failed(const arrow::Status& status) const {
    if (!status.ok()) fail(status.message());
  }

  /// Returns the total number of values in a leaf column of floats, or 0 for any other type.
  [[nodiscard]] std::uint64_t count_float_values(const parquet::arrow::SchemaField& leaf) const {
    if (!arrow::is_floating(leaf.field->type()->id())) return 0;
    std::uint64_t values = 0;
    for (int group = 0; group < reader_->num_row_groups(); ++group) {
      const auto chunks = reader_->parquet_reader()->metadata()->RowGroup(group);
      if (leaf.column_index < chunks->num_columns())
        values += static_cast<std::uint64_t>(chunks->ColumnChunk(leaf.column_index)->num_values());
    }
    return values;
  }

  /// Recursively adds the leaf columns of `field`. `depth` is the number of enclosing lists and maps, and `indices`
  /// holds the Parquet column indices of the keys of those maps.
  void add_columns(const parquet::arrow::SchemaField& field, const std::string& name, int depth,
                   std::vector<int> indices) {
    const arrow::DataType& type = *field.field->type();
    const bool reads_nested = types_ != storage::ParquetTypes::kFlat;
    if (field.is_leaf()) {
      if (type.id() == arrow::Type::DURATION && !reads_nested) return;
      const bool is_flat_list = depth == 1 && indices.empty();
      indices.push_back(field.column_index);
      columns_.push_back(
          {name, depth > 0 ? Content::kList : column_content_type(type), is_flat_list ? count_float_values(field) : 0});
      columns_.back().stored_type = type.ToString();
      const bool has_seconds = type.id() == arrow::Type::DURATION && types_ == storage::ParquetTypes::kNested;
      const auto single = has_seconds ? arrow::float64() : plain_type(type);
      leaves_.push_back({indices, is_flat_list ? arrow::large_list(plain_type(type))
                                  : depth > 0  ? arrow::utf8()
                                               : single});
    } else if (type.id() == arrow::Type::STRUCT) {
      for (const auto& child : field.children) add_columns(child, name + "." + child.field->name(), depth, indices);
    } else if (type.id() == arrow::Type::MAP && reads_nested && field.children.front().children.front().is_leaf()) {
      indices.push_back(field.children.front().children.front().column_index);
      add_columns(field.children.front().children.back(), name, depth + 1, indices);
    } else if (reads_nested ? !field.children.empty() : arrow::is_list(type.id()) && depth == 0) {
      add_columns(field.children.front(), name, depth + 1, indices);
    }
  }

  std::shared_ptr<FileAdapter> file_;
  std::string name_;
  storage::ParquetTypes types_;
  std::int64_t batch_rows_ = 1;
  std::unique_ptr<parquet::arrow::FileReader> reader_;
  std::vector<storage::ParquetColumn> columns_;
  std::vector<Leaf> leaves_;
};

}  // namespace

std::unique_ptr<storage::ParquetReader> parquet_reader(std::shared_ptr<const storage::Readable> file,
                                                       const std::string& name, storage::ParquetTypes types) {
  return std::make_unique<Reader>(std::move(file), name, types);
}

}  // namespace concerto::arrow_module
