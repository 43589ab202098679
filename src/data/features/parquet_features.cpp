// See parquet_features.hpp. Each part has its own columns and its own pandas index.
#include "data/features/parquet_features.hpp"

#include <algorithm>
#include <numeric>

#include <fmt/format.h>

#include "data/features/cells.hpp"
#include "data/features/table_builder.hpp"
#include "data/parquet/parquet_table.hpp"

namespace concerto::data {
namespace {

void add_parquet_part(const ParquetTable& table, FeatureTableBuilder& builder, std::uint64_t& line) {
  constexpr std::size_t kBatchRows = 16384;
  const PandasIndex& index = table.index();
  const std::size_t range_column = index.range ? builder.column(index.range->name) : 0;
  for (const std::string& name : index.columns) builder.column(name);
  std::vector<std::size_t> places;
  for (const storage::ParquetColumn& column : table.columns()) places.push_back(builder.column(column.name));
  std::vector<std::size_t> all(places.size());
  std::iota(all.begin(), all.end(), 0);
  ParquetRows rows(table, all, kBatchRows);
  const auto first_line = static_cast<std::int64_t>(line);
  while (const std::optional<RowBatch> batch = rows.next()) {
    for (std::size_t row = 0; row < batch->rows; ++row) {
      const std::int64_t steps = static_cast<std::int64_t>(line) - first_line;
      builder.begin_line(line++);
      if (index.range) builder.add_cell(range_column, std::to_string(index.range->start + steps * index.range->step));
      for (const std::size_t k : all) {
        const Cells& cells = batch->columns[k];
        if (cells.is_null(row)) continue;
        using Content = storage::ParquetColumn::Content;
        const Content content = table.columns()[k].content;
        builder.add_cell(places[k], content == Content::kVector ? packed_vector(cells.text(row)) : cells.written(row),
                         content == Content::kNumber);
      }
    }
  }
}

}  // namespace

FeatureTable read_parquet_features(const std::vector<PartFile>& files, const std::string& source,
                                   const FeatureFileOptions& options) {
  std::vector<ParquetTable> parts;
  std::uint64_t values = 0;
  for (const PartFile& file : files) {
    if (file.size == 0) continue;
    for (const auto& column : parts.emplace_back(std::vector{file}, storage::ParquetTypes::kAll).columns())
      values += column.vector_values;
  }
  options.require_memory(values * kBytesOfFeatureValue);
  FeatureTableBuilder builder(source, options);
  std::uint64_t line = 0;
  for (const ParquetTable& part : parts) add_parquet_part(part, builder, line);
  return std::move(builder).finish(true, [&](RowIndex row) { return fmt::format("{}: row {}", source, row + 1); });
}

}  // namespace concerto::data
