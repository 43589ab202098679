// Writes rows of ids and one number as Parquet, a row group at a time.
#pragma once

#include <initializer_list>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/storage/arrow_module.hpp"

namespace concerto {

class ParquetRowOutput {
 public:
  /// The last of `columns` is the number.
  ParquetRowOutput(const std::vector<std::string>& columns, storage::ParquetWriter::Sink sink);

  /// Makes a column of ids int64, unless the first row group has another id there.
  void expect_integers(std::size_t column);
  /// Throws Error{kBadInput} if an int64 column meets another id.
  void add(std::initializer_list<std::string_view> ids, double number);
  void finish();

 private:
  void write_group();

  std::vector<storage::ColumnValues> columns_;
  std::unique_ptr<storage::ParquetWriter> writer_;
  bool has_written_ = false;
};

}  // namespace concerto
