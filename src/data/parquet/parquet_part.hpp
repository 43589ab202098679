// One file of a Parquet table, whose columns several threads decode at the same time.
#pragma once

#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <exception>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "base/storage/arrow_module.hpp"
#include "data/bytes/part_files.hpp"
#include "data/parquet/cells.hpp"

namespace concerto::data {

[[nodiscard]] std::unique_ptr<storage::ParquetReader> open_parquet(const PartFile& file, storage::ParquetTypes types);

/// A column is decoded in the order of its rows. While one thread decodes a column of its batch, the thread with the
/// next batch decodes the previous column, and further threads may work on the next file.
class ParquetPart {
 public:
  struct Range {
    std::uint64_t first = 0;
    std::size_t rows = 0;
  };

  /// Finds the `wanted` ones of the table's `columns` by name. Throws Error{kBadInput} if one is missing.
  ParquetPart(const std::vector<storage::ParquetColumn>& columns, const PartFile& file,
              const std::vector<std::size_t>& wanted, std::size_t batch_rows, storage::ParquetTypes types);

  /// The next batch, which has no rows at the end. One thread may call this at a time.
  [[nodiscard]] Range reserve() noexcept;
  /// Waits until the earlier batches have been loaded from each column.
  [[nodiscard]] RowBatch load(Range range);
  [[nodiscard]] double progress() const noexcept;

 private:
  struct Column {
    std::size_t place = 0;  // in the table
    std::shared_ptr<arrow::Stream> stream;
    std::string format;
    std::mutex mutex;  // guards the stream and the rest
    std::condition_variable turn;
    std::uint64_t next_row = 0;
    std::exception_ptr failure;
  };

  void open_streams(const std::vector<std::size_t>& positions);
  void decode(Column& column, Range range, RowBatch& batch) const;

  std::unique_ptr<storage::ParquetReader> reader_;
  std::uint64_t all_rows_;
  std::size_t batch_rows_;
  std::vector<Cells> constants_;
  std::deque<Column> columns_;
  std::uint64_t reserved_rows_ = 0;
};

}  // namespace concerto::data
