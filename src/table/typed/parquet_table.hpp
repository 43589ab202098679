// One table in one or more Parquet files, read in batches through the Arrow module.
#pragma once

#include "table/typed/table.hpp"

namespace concerto::data {

/// Returns whether the first non-empty file looks like a Parquet file. Does not need the Arrow module.
[[nodiscard]] bool are_parquet(const std::vector<PartFile>& files);

[[nodiscard]] std::unique_ptr<storage::ParquetReader> open_parquet(const PartFile& file, storage::ParquetTypes types);

/// Throws Error{kBadInput} to report that a part file, of any format, lacks a column that other parts have.
[[noreturn]] void throw_missing_column(std::string_view column, const PartFile& part);

/// A table whose columns are those of its first part, followed by the partition columns that this part lacks. Other
/// parts may have the columns in another order or with other types. Reading a required column fails at the first part
/// that has rows but lacks the column.
class ParquetTable final : public Table {
 public:
  explicit ParquetTable(std::vector<PartFile> parts, storage::ParquetTypes types = storage::ParquetTypes::kFlat);

  [[nodiscard]] std::unique_ptr<TableRows> rows(TablePass pass) const override;
  /// Estimates the number of rows from the row counts of a few parts and the file sizes of all parts.
  [[nodiscard]] std::uint64_t estimate_rows() const;

 private:
  storage::ParquetTypes types_;
};

}  // namespace concerto::data
