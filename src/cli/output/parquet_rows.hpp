// Writes rows of ids and one number as Parquet, a row group at a time.
#pragma once

#include <initializer_list>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "io/storage/arrow_module.hpp"

namespace concerto {

class ParquetRowOutput {
 public:
  /// `columns` are the column names. The last column holds the number, and the others hold ids.
  ParquetRowOutput(const std::vector<std::string>& columns, storage::ParquetWriter::Sink sink);

  /// Stores an id column as int64. It falls back to strings if the first row group contains a non-integer id.
  void expect_integers(std::size_t column);
  /// Adds a row. Throws Error{kBadInput} for a non-integer id in a column that has already been written as int64.
  void add(std::initializer_list<std::string_view> ids, double number);
  void finish();

 private:
  void write_group();

  std::vector<storage::ColumnValues> columns_;
  std::unique_ptr<storage::ParquetWriter> writer_;
  bool has_written_ = false;
};

}  // namespace concerto
