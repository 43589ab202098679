// Reads one file of a Parquet table, with several threads decoding its columns and row groups in parallel.
#pragma once

#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "io/storage/arrow_module.hpp"
#include "table/bytes/file_shares.hpp"
#include "table/bytes/part_files.hpp"
#include "table/typed/table.hpp"

namespace concerto::data {

[[nodiscard]] std::unique_ptr<storage::ParquetReader> open_parquet(const PartFile& file, storage::ParquetTypes types);

/// Divides a file into sections of whole row groups. Each column of a section is decoded in row order, by one thread at
/// a time. A thread that would have to wait for a column decodes a batch of another column or section instead.
class ParquetPart : public std::enable_shared_from_this<ParquetPart> {
 public:
  /// Opens `file` and finds the columns of `pass` by name. Throws Error{kBadInput} if the file has rows but lacks a
  /// required column.
  ///
  /// Reads only the row groups that begin in the byte range `range`. Their positions are estimated as if all rows had
  /// the same size. Each section (a run of row groups) that is decoded in advance can buffer about a million rows.
  ParquetPart(const std::vector<TableColumn>& columns, const PartFile& file, const TablePass& pass,
              storage::ParquetTypes types, ByteRange range);

  /// Reserves the next batch and returns a function that loads it, or an empty function at the end. Only one thread may
  /// call this at a time.
  [[nodiscard]] BatchLoader reserve();
  [[nodiscard]] std::uint64_t reserved_rows() const noexcept { return reserved_rows_; }
  [[nodiscard]] std::uint64_t rows_before() const noexcept { return rows_before_; }
  [[nodiscard]] double progress() const noexcept;

 private:
  struct Column {
    std::shared_ptr<arrow::Stream> stream;  // Reset after its last batch.
    std::shared_ptr<arrow::Schema> schema;
    const TableColumn* stored = nullptr;
    std::uint64_t next_row = 0;
    std::uint64_t end_row = 0;
    std::map<std::uint64_t, Cells> decoded;  // The decoded batches, keyed by first row.
    std::exception_ptr failure;
    bool is_busy = false;
  };
  struct Section {
    std::vector<int> groups;
    std::uint64_t first_row = 0;
    std::uint64_t end_row = 0;
    std::vector<Column> columns{};
  };

  void split_into_sections(ByteRange range, std::uint64_t file_bytes);
  void open(Section& section);
  [[nodiscard]] RowBatch load(std::size_t section, std::uint64_t first_row, std::size_t rows);
  [[nodiscard]] Column* idle_column(std::size_t first_section);
  /// Decodes the next batch of `column`. Releases `lock` while decoding.
  void decode_next(Column& column, std::unique_lock<std::mutex>& lock);

  std::unique_ptr<storage::ParquetReader> reader_;
  std::uint64_t all_rows_;
  std::uint64_t rows_before_ = 0;
  std::size_t batch_rows_;
  unsigned sections_ahead_;
  std::vector<Cells> constants_;
  std::vector<std::size_t> positions_;  // The positions of the decoded columns in the file.
  std::vector<std::size_t> places_;     // The positions of the same columns in the table.
  std::vector<Section> sections_;
  std::size_t current_ = 0;
  std::size_t opened_ = 0;
  std::uint64_t reserved_rows_ = 0;
  std::mutex mutex_;  // Guards the columns of all sections.
  std::condition_variable decoded_;
};

}  // namespace concerto::data
