// One table in one or more Parquet files, read in batches through the Arrow module.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/storage/arrow_module.hpp"
#include "data/bytes/byte_source.hpp"
#include "data/bytes/file_shares.hpp"
#include "data/bytes/part_files.hpp"
#include "data/parquet/cells.hpp"
#include "data/parquet/pandas_index.hpp"

namespace concerto::data {

/// Whether the first part that is not empty begins like a Parquet file. Needs no module.
[[nodiscard]] bool are_parquet(const std::vector<PartFile>& files);

/// Throws the Error{kBadInput} for a part, in any format, that lacks a column.
[[noreturn]] void reject_part_without(std::string_view column, const PartFile& part);

class ParquetPart;

class ParquetTable {
 public:
  explicit ParquetTable(std::vector<PartFile> files, storage::ParquetTypes types = storage::ParquetTypes::kFlat);

  /// The columns of the first part, and then the partition columns that it lacks.
  [[nodiscard]] const std::vector<storage::ParquetColumn>& columns() const noexcept { return columns_; }
  /// Appends a column that only later parts have. Reading it fails at the first part that has rows but lacks it.
  void add_column(storage::ParquetColumn column) { columns_.push_back(std::move(column)); }
  [[nodiscard]] const std::vector<PartFile>& files() const noexcept { return files_; }
  [[nodiscard]] storage::ParquetTypes types() const noexcept { return types_; }
  /// The index of the first part.
  [[nodiscard]] const PandasIndex& index() const noexcept { return index_; }
  /// From the rows of some parts and the sizes of all.
  [[nodiscard]] std::uint64_t estimate_rows() const;

 private:
  std::vector<PartFile> files_;
  std::vector<storage::ParquetColumn> columns_;
  storage::ParquetTypes types_;
  PandasIndex index_;
};

/// One pass over some columns of a table, which must outlive the pass and its batches.
class ParquetRows {
 public:
  /// `wanted` are positions in `table.columns()`. Other parts may have them in another order, or with another type.
  /// See ParquetPart for `sections_ahead`.
  ParquetRows(const ParquetTable& table, std::vector<std::size_t> wanted, std::size_t batch_rows,
              unsigned sections_ahead = 0, Share share = {});
  ~ParquetRows();
  ParquetRows(const ParquetRows&) = delete;
  ParquetRows& operator=(const ParquetRows&) = delete;

  /// Returns nothing at the end. Throws Error{kBadInput} for a part that lacks a wanted column.
  [[nodiscard]] std::optional<RowBatch> next();
  /// Like `next`, but leaves the decoding to the result, which must be called exactly once, on any thread.
  [[nodiscard]] BatchLoader reserve();
  [[nodiscard]] std::uint64_t bytes() const noexcept { return all_bytes_; }
  [[nodiscard]] double progress() const noexcept;
  /// `check` is called with each part when it is opened.
  void check_parts(std::function<void(const storage::ParquetReader&)> check) { check_ = std::move(check); }
  /// "FILE: row N" for a row of the share, counted from 0. May be called while another thread reads.
  [[nodiscard]] std::string place_of(std::uint64_t row) const;

 private:
  const ParquetTable& table_;
  std::function<void(const storage::ParquetReader&)> check_;
  std::vector<std::size_t> wanted_;
  std::size_t batch_rows_;
  unsigned sections_ahead_;
  std::vector<ByteRange> ranges_;  // of the share, by part
  std::shared_ptr<ParquetPart> part_;
  std::uint64_t rows_ = 0;  // of the finished parts
  std::uint64_t all_bytes_ = 0;
  std::uint64_t finished_bytes_ = 0;
  mutable std::mutex mutex_;                // guards the next two
  std::vector<std::uint64_t> first_rows_;   // of the parts that were begun
  std::vector<std::uint64_t> rows_before_;  // of the same parts, in earlier shares
};

/// The whole table as CSV with a header, for the readers of small inputs such as lists of ids.
[[nodiscard]] std::unique_ptr<ByteSource> parquet_as_text(std::vector<PartFile> files);

}  // namespace concerto::data
