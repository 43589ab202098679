// One table in one or more Parquet files, read in batches through the Arrow module.
#pragma once

#include "data/table/table.hpp"

namespace concerto::data {

/// Whether the first part that is not empty begins like a Parquet file. Needs no module.
[[nodiscard]] bool are_parquet(const std::vector<PartFile>& files);

/// Throws the Error{kBadInput} for a part, in any format, that lacks a column.
[[noreturn]] void reject_part_without(std::string_view column, const PartFile& part);

/// It has the columns of the first part, and then the partition columns that this part lacks. Other parts may have
/// them in another order, or with another type. Reading a column fails at the first part that has rows but lacks it.
class ParquetTable final : public Table {
 public:
  explicit ParquetTable(std::vector<PartFile> parts, storage::ParquetTypes types = storage::ParquetTypes::kFlat);

  [[nodiscard]] std::unique_ptr<TableRows> rows(TablePass pass) const override;
  /// From the rows of some parts and the sizes of all.
  [[nodiscard]] std::uint64_t estimate_rows() const;

 private:
  storage::ParquetTypes types_;
};

}  // namespace concerto::data
