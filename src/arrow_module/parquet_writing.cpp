// Writes a Parquet file to a byte sink, one row group at a time.
#include <exception>
#include <utility>

#include <arrow/builder.h>
#include <arrow/io/interfaces.h>
#include <arrow/table.h>
#include <arrow/util/key_value_metadata.h>
#include <parquet/arrow/writer.h>

#include "concerto/base/error.hpp"

#include "arrow_module/parquet.hpp"

namespace concerto::arrow_module {
namespace {

/// Adapts a sink to Arrow's output stream interface, and saves any exception so that it can be rethrown later.
class SinkAdapter final : public arrow::io::OutputStream {
 public:
  explicit SinkAdapter(storage::ParquetWriter::Sink sink) : sink_(std::move(sink)) {}
  [[nodiscard]] const std::exception_ptr& failure() const noexcept { return failure_; }

  arrow::Status Write(const void* bytes, std::int64_t count) override {
    try {
      if (sink_) sink_({static_cast<const std::byte*>(bytes), static_cast<std::size_t>(count)});
    } catch (const std::exception& error) {
      failure_ = std::current_exception();
      return arrow::Status::IOError(error.what());
    }
    position_ += count;
    return arrow::Status::OK();
  }
  using arrow::io::OutputStream::Write;
  [[nodiscard]] arrow::Result<std::int64_t> Tell() const override { return position_; }
  arrow::Status Close() override {
    sink_ = nullptr;
    return arrow::Status::OK();
  }
  [[nodiscard]] bool closed() const override { return !sink_; }

 private:
  storage::ParquetWriter::Sink sink_;
  std::int64_t position_ = 0;
  std::exception_ptr failure_;
};

template <class Builder, class Values>
arrow::Result<std::shared_ptr<arrow::Array>> build_arrow_array(const Values& values) {
  Builder builder;
  ARROW_RETURN_NOT_OK(builder.AppendValues(values));
  return builder.Finish();
}

arrow::Result<std::shared_ptr<arrow::Array>> to_arrow_array(const storage::ColumnValues& column) {
  using Type = storage::ColumnValues::Type;
  if (column.type == Type::kInteger) return build_arrow_array<arrow::Int64Builder>(column.integers);
  if (column.type == Type::kText) return build_arrow_array<arrow::StringBuilder>(column.texts);
  if (column.type == Type::kFloat) return build_arrow_array<arrow::FloatBuilder>(column.floats);
  const auto values = std::make_shared<arrow::FloatBuilder>();
  arrow::ListBuilder lists(arrow::default_memory_pool(), values);
  for (std::size_t first = 0; first < column.floats.size(); first += column.list_length) {
    ARROW_RETURN_NOT_OK(lists.Append());
    ARROW_RETURN_NOT_OK(values->AppendValues(&column.floats[first], static_cast<std::int64_t>(column.list_length)));
  }
  return lists.Finish();
}

class Writer final : public storage::ParquetWriter {
 public:
  Writer(Sink sink, const Metadata& metadata) : sink_(std::make_shared<SinkAdapter>(std::move(sink))) {
    for (const auto& [key, value] : metadata) metadata_->Append(key, value);
  }
  /// Closes the sink first, because Arrow's writer appends a footer when it is destroyed. That would make an unfinished
  /// file look complete.
  ~Writer() override { (void)sink_->Close(); }
  Writer(const Writer&) = delete;
  Writer& operator=(const Writer&) = delete;

  void write(std::span<const storage::ColumnValues> columns) override { throw_if_failed(write_group(columns)); }
  void finish() override { throw_if_failed(writer_->Close()); }

 private:
  arrow::Status write_group(std::span<const storage::ColumnValues> columns) {
    arrow::FieldVector fields;
    arrow::ArrayVector arrays;
    for (const storage::ColumnValues& column : columns) {
      ARROW_ASSIGN_OR_RAISE(arrays.emplace_back(), to_arrow_array(column));
      fields.push_back(arrow::field(column.name, arrays.back()->type()));
    }
    const auto table = arrow::Table::Make(arrow::schema(fields, metadata_), arrays);
    if (!writer_) {
      const auto properties = parquet::WriterProperties::Builder().compression(arrow::Compression::SNAPPY)->build();
      ARROW_ASSIGN_OR_RAISE(
          writer_, parquet::arrow::FileWriter::Open(*table->schema(), arrow::default_memory_pool(), sink_, properties,
                                                    parquet::ArrowWriterProperties::Builder().store_schema()->build()));
    }
    return table->num_rows() == 0 ? arrow::Status::OK() : writer_->WriteTable(*table, table->num_rows());
  }

  void throw_if_failed(const arrow::Status& status) const {
    if (sink_->failure()) std::rethrow_exception(sink_->failure());
    if (!status.ok()) throw Error(ErrorCode::kIo, "cannot write Parquet: " + status.message());
  }

  std::shared_ptr<SinkAdapter> sink_;
  std::shared_ptr<arrow::KeyValueMetadata> metadata_ = std::make_shared<arrow::KeyValueMetadata>();
  std::unique_ptr<parquet::arrow::FileWriter> writer_;
};

}  // namespace

std::unique_ptr<storage::ParquetWriter> parquet_writer(storage::ParquetWriter::Sink sink,
                                                       const storage::ParquetWriter::Metadata& metadata) {
  return std::make_unique<Writer>(std::move(sink), metadata);
}

}  // namespace concerto::arrow_module
