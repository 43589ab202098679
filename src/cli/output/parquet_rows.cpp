// Collects rows of lists in columns, and writes them as row groups.
#include "cli/output/parquet_rows.hpp"

#include <optional>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/model/model.hpp"

#include "base/json_text.hpp"

namespace concerto {

using ColumnType = storage::ColumnValues::Type;

ParquetRowOutput::ParquetRowOutput(const std::vector<std::string>& columns, storage::ParquetWriter::Sink sink)
    : writer_(storage::arrow_module("--output-format parquet").write_parquet(std::move(sink), {})) {
  for (const std::string& name : columns) columns_.push_back({name});
  columns_.back().type = ColumnType::kFloat;
}

void ParquetRowOutput::expect_integers(std::size_t column) {
  columns_[column].type = ColumnType::kInteger;
}

void ParquetRowOutput::add(std::initializer_list<std::string_view> ids, double number) {
  constexpr std::size_t kGroupRows = std::size_t{1} << 19U;
  auto next = columns_.begin();
  for (const std::string_view id : ids) {
    storage::ColumnValues& column = *next++;
    if (column.type == ColumnType::kInteger) {
      if (const std::optional<std::int64_t> integer = integer_of_id(id)) {
        column.integers.push_back(*integer);
        continue;
      }
      if (has_written_) {
        throw Error(
            ErrorCode::kBadInput,
            fmt::format("the column {} has integers, but the id {} is not one; write such ids to a file of their "
                        "own, or use --output-format csv",
                        column.name, json_quote(std::string(id))),
            "--output-format parquet");
      }
      column.type = ColumnType::kText;
      for (const std::int64_t earlier : std::exchange(column.integers, {}))
        column.texts.push_back(std::to_string(earlier));
    }
    column.texts.emplace_back(id);
  }
  columns_.back().floats.push_back(static_cast<float>(number));
  if (columns_.back().floats.size() == kGroupRows) write_group();
}

void ParquetRowOutput::write_group() {
  writer_->write(columns_);
  has_written_ = true;
  for (storage::ColumnValues& column : columns_) column.clear();
}

void ParquetRowOutput::finish() {
  write_group();
  writer_->finish();
}

}  // namespace concerto
