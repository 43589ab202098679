// Reads the schema of a Parquet table, and iterates over its part files.
#include "table/typed/parquet_table.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <string_view>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "table/bytes/input_file.hpp"
#include "table/bytes/nested_values.hpp"
#include "table/text/lists.hpp"
#include "table/text/parse_number.hpp"
#include "table/text/text_fields.hpp"
#include "table/typed/parquet_part.hpp"

namespace concerto::data {
namespace {

/// Reads the pandas index from the metadata of `file`. Ignores metadata that does not match the file, as happens if
/// another program has removed rows.
PandasIndex read_pandas_index(const storage::ParquetReader& file) {
  std::map<std::string, std::string> fields;
  for (const NestedValue& value : flatten_nested(file.metadata("pandas")).value_or(std::vector<NestedValue>()))
    fields[value.path] = value.text;
  const auto is_stored = [&file](std::string_view name) {
    return std::ranges::count(file.columns(), name, &storage::ParquetColumn::name) > 0;
  };
  PandasIndex index;
  if (ListSplitter names; names.split(fields[".index_columns"]) == ListKind::kFlat) {
    for (const std::string_view name : names.elements()) {
      if (is_stored(name)) index.columns.emplace_back(name);
    }
  }
  const auto number = [&fields](const std::string& key) {
    constexpr std::int64_t kFarthest = std::int64_t{1} << 60U;
    return std::clamp(parse_time(fields[".index_columns." + key]).value_or(0), -kFarthest, kFarthest);
  };
  const PandasIndex::Range range{fields[".index_columns.name"], number("start"), number("step")};
  if (range.step == 0 || is_stored(range.name)) return index;
  const std::int64_t length = (number("stop") - range.start + range.step - (range.step > 0 ? 1 : -1)) / range.step;
  if (std::cmp_equal(length, file.rows())) index.range = range;
  return index;
}

class ParquetRows final : public TableRows {
 public:
  ParquetRows(const Table& table, TablePass pass, storage::ParquetTypes types)
      : table_(table), pass_(std::move(pass)), types_(types), ranges_(share_byte_ranges(table.files, pass_.share)) {
    for (const ByteRange range : ranges_) all_bytes_ += range.end - range.begin;
  }

  BatchLoader reserve() override;
  [[nodiscard]] double progress() const override;
  [[nodiscard]] std::uint64_t bytes() const override { return all_bytes_; }
  [[nodiscard]] std::string format_location(std::uint64_t row) const override;

 private:
  const Table& table_;
  TablePass pass_;
  storage::ParquetTypes types_;
  std::vector<ByteRange> ranges_;  // For each part file, the byte range that this pass reads.
  std::shared_ptr<ParquetPart> part_;
  std::uint64_t rows_ = 0;  // The number of rows in the finished parts.
  std::uint64_t all_bytes_ = 0;
  std::uint64_t finished_bytes_ = 0;
  mutable std::mutex mutex_;  // Guards the next two members.
  // For each part file opened so far, the number of its first row within this pass.
  std::vector<std::uint64_t> first_rows_;
  // For each part file opened so far, the number of its rows before the range that this pass reads.
  std::vector<std::uint64_t> rows_before_;
};

}  // namespace

bool are_parquet(const std::vector<PartFile>& files) {
  const auto first = std::ranges::find_if(files, [](const PartFile& file) { return file.size > 0; });
  if (first == files.end()) return false;
  const InputFile file(first->path);
  const auto has_mark = [&](std::uint64_t offset) {
    std::array<char, 4> mark{};
    const std::string_view text(mark.data(), file.read_at(offset, mark.data(), mark.size()));
    return text == "PAR1" || text == "PARE";  // "PARE" marks an encrypted footer.
  };
  // A text file may start with these letters too, so also require either binary bytes or the closing mark. The closing
  // mark cannot be mandatory, because a truncated Parquet file lacks it.
  std::array<char, 64> head{};
  const std::string_view start(head.data(), file.read_at(0, head.data(), head.size()));
  const auto is_binary = [](unsigned char byte) { return byte < '\t' || (byte > '\r' && byte < ' '); };
  return has_mark(0) && (std::ranges::any_of(start, is_binary) || (file.size() > 8 && has_mark(file.size() - 4)));
}

void throw_missing_column(std::string_view column, const PartFile& part) {
  throw Error(ErrorCode::kBadInput,
              fmt::format("the column {} is missing, but other parts have it; write all parts with the same columns",
                          quote(column)),
              part.path.string());
}

ParquetTable::ParquetTable(std::vector<PartFile> parts, storage::ParquetTypes types)
    : Table({.name = {}, .files = std::move(parts)}), types_(types) {
  std::erase_if(files, [](const PartFile& file) { return file.size == 0; });
  const auto first = open_parquet(files.front(), types);
  name = files.front().path.string();
  columns = first->columns();
  index = read_pandas_index(*first);
  for (const Partition& partition : files.front().partitions) {
    if (std::ranges::count(columns, partition.name, &storage::ParquetColumn::name) == 0)
      columns.push_back({partition.name});
  }
}

std::uint64_t ParquetTable::estimate_rows() const {
  constexpr std::size_t kMostOpened = 16;
  double count = 0.0;
  double opened_bytes = 0.0;
  double all_bytes = 0.0;
  for (std::size_t k = 0; k < files.size(); ++k) {
    all_bytes += static_cast<double>(files[k].size);
    if (k % (files.size() / kMostOpened + 1) != 0) continue;
    count += static_cast<double>(open_parquet(files[k], types_)->rows());
    opened_bytes += static_cast<double>(files[k].size);
  }
  constexpr double kMostRows = 1e15;  // A damaged footer may claim any number.
  return static_cast<std::uint64_t>(std::min(count * (all_bytes / opened_bytes), kMostRows));
}

std::unique_ptr<TableRows> ParquetTable::rows(TablePass pass) const {
  return std::make_unique<ParquetRows>(*this, std::move(pass), types_);
}

BatchLoader ParquetRows::reserve() {
  for (;;) {
    if (!part_) {
      if (first_rows_.size() == table_.files.size()) return {};
      const ByteRange range = ranges_[first_rows_.size()];
      if (!range.empty())
        part_ = std::make_shared<ParquetPart>(table_.columns, table_.files[first_rows_.size()], pass_, types_, range);
      const std::scoped_lock lock(mutex_);
      first_rows_.push_back(rows_);
      rows_before_.push_back(part_ ? part_->rows_before() : 0);
      if (!part_) continue;
    }
    if (BatchLoader load = part_->reserve()) return load;
    rows_ += part_->reserved_rows();
    finished_bytes_ += ranges_[first_rows_.size() - 1].end - ranges_[first_rows_.size() - 1].begin;
    part_.reset();
  }
}

double ParquetRows::progress() const {
  const double own = part_ ? part_->progress() * static_cast<double>(table_.files[first_rows_.size() - 1].size) : 0.0;
  return std::min(1.0, (static_cast<double>(finished_bytes_) + own) / static_cast<double>(all_bytes_));
}

std::string ParquetRows::format_location(std::uint64_t row) const {
  const std::scoped_lock lock(mutex_);
  const auto part = static_cast<std::size_t>(std::ranges::upper_bound(first_rows_, row) - first_rows_.begin()) - 1;
  return fmt::format("{}: row {}", table_.files[part].path.string(), rows_before_[part] + row - first_rows_[part] + 1);
}

}  // namespace concerto::data
