// Matches a file's columns to the table's, and passes each column from thread to thread.
#include "data/parquet/parquet_part.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/storage/storage.hpp"
#include "data/text/text_fields.hpp"

namespace concerto::data {
namespace {

/// Empty structures of Arrow's C interface, which are released with their last owner.
template <class T>
std::shared_ptr<T> releasing(std::size_t count = 1) {
  const auto release = [](std::vector<T>* all) {
    const std::unique_ptr<std::vector<T>> owner(all);
    for (T& one : *all) {
      if (one.release != nullptr) one.release(&one);
    }
  };
  const std::shared_ptr<std::vector<T>> all(std::make_unique<std::vector<T>>(count).release(), release);
  return {all, all->data()};
}

}  // namespace

std::unique_ptr<storage::ParquetReader> open_parquet(const PartFile& file, storage::ParquetTypes types) {
  const std::string name = file.path.string();
  return storage::arrow_module(name).read_parquet(storage::open_readable(file.path), name, types);
}

ParquetPart::ParquetPart(const std::vector<storage::ParquetColumn>& columns, const PartFile& file,
                         const std::vector<std::size_t>& wanted, std::size_t batch_rows, storage::ParquetTypes types)
    : reader_(open_parquet(file, types)),
      all_rows_(reader_->rows()),
      batch_rows_(batch_rows),
      constants_(columns.size()) {
  std::vector<std::size_t> positions;
  const std::vector<storage::ParquetColumn>& present = reader_->columns();
  for (const std::size_t column : wanted) {
    const std::string& name = columns[column].name;
    const bool is_in_place = column < present.size() && present[column].name == name;
    const auto found = is_in_place ? present.begin() + static_cast<std::ptrdiff_t>(column)
                                   : std::ranges::find(present, name, &storage::ParquetColumn::name);
    const auto partition = std::ranges::find(file.partitions, name, &Partition::name);
    if (found != present.end()) {
      positions.push_back(static_cast<std::size_t>(found - present.begin()));
      columns_.emplace_back().place = column;
    } else if (partition != file.partitions.end()) {
      constants_[column] = Cells(partition->value);
    } else if (all_rows_ > 0) {
      throw Error(ErrorCode::kBadInput,
                  fmt::format("the column {} of the first part file is missing; write all parts with the same columns",
                              quote(name)),
                  file.path.string());
    }
  }
  if (!positions.empty()) open_streams(positions);
}

void ParquetPart::open_streams(const std::vector<std::size_t>& positions) {
  const auto streams = releasing<arrow::Stream>(positions.size());
  batch_rows_ =
      static_cast<std::size_t>(reader_->read(positions, static_cast<std::int64_t>(batch_rows_), streams.get()));
  for (std::size_t k = 0; k < columns_.size(); ++k) {
    arrow::Stream* const stream = streams.get() + k;
    const auto schema = releasing<arrow::Schema>();
    if (stream->get_schema(stream, schema.get()) != 0) reader_->fail("a column has an unknown type");
    columns_[k].stream = {streams, stream};
    columns_[k].format = schema->children[0]->format;
  }
}

ParquetPart::Range ParquetPart::reserve() noexcept {
  const Range range{reserved_rows_,
                    static_cast<std::size_t>(std::min<std::uint64_t>(batch_rows_, all_rows_ - reserved_rows_))};
  reserved_rows_ += range.rows;
  return range;
}

double ParquetPart::progress() const noexcept {
  return static_cast<double>(reserved_rows_) / static_cast<double>(std::max(all_rows_, std::uint64_t{1}));
}

RowBatch ParquetPart::load(Range range) {
  RowBatch batch{range.rows, constants_, {}};
  std::exception_ptr failure;
  // Later batches wait for this one, so it passes every column even after a failure.
  for (Column& column : columns_) {
    std::unique_lock lock(column.mutex);
    column.turn.wait(lock, [&] { return column.next_row == range.first; });
    try {
      if (!column.failure) decode(column, range, batch);
    } catch (...) {
      column.failure = std::current_exception();
    }
    if (!failure) failure = column.failure;
    column.next_row += range.rows;
    lock.unlock();
    column.turn.notify_all();
  }
  if (failure) std::rethrow_exception(failure);
  return batch;
}

void ParquetPart::decode(Column& column, Range range, RowBatch& batch) const {
  arrow::Stream* const stream = column.stream.get();
  arrow::Array& array = *batch.memory.emplace_back(releasing<arrow::Array>());
  if (stream->get_next(stream, &array) != 0) {
    const char* const message = stream->get_last_error(stream);
    reader_->fail(message != nullptr ? message : "unknown error");
  }
  const auto rows = static_cast<std::size_t>(array.release == nullptr ? 0 : array.length);
  if (rows != range.rows) reader_->fail(fmt::format("it has {} rows instead of {}", range.first + rows, all_rows_));
  batch.columns[column.place] = Cells(*array.children[0], column.format);
}

}  // namespace concerto::data
