// Reads the schema of a Parquet table, and iterates over its part files. Several threads decode the columns and row
// groups of a file in parallel.
#include "table/typed/parquet_table.hpp"

#include <algorithm>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "io/storage/storage.hpp"
#include "table/bytes/file_shares.hpp"
#include "table/bytes/file_source.hpp"
#include "table/bytes/json_lines.hpp"
#include "table/text/lists.hpp"
#include "table/text/parse_number.hpp"
#include "table/text/text_fields.hpp"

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

/// Restores the information about the stored type that is lost because the Arrow module returns only a few types.
Cells with_stored_type(const Cells& cells, const TableColumn& column) {
  const std::string& stored = column.stored_type;
  const Cells::Type type = (cells.is_list() ? cells.elements() : cells).type();
  if (type == Cells::Type::kMicroseconds && stored.starts_with("date"))
    return cells.reinterpret_as(Cells::Type::kDay, false);
  if (type != Cells::Type::kText) return cells;
  const bool is_nested = column.content == TableColumn::Content::kList && !cells.is_list();
  return cells.reinterpret_as(is_nested ? Cells::Type::kNested : type,
                              stored.starts_with("int") || stored.starts_with("decimal") ||
                                  stored.starts_with("uint") || stored == "double" || stored == "float");
}

/// Returns the offset at which each row group of a file begins, estimated as if all rows had the same size.
std::vector<std::uint64_t> row_group_offsets(const storage::ParquetReader& file, std::uint64_t file_bytes) {
  const auto all_rows = static_cast<double>(std::max<std::uint64_t>(file.rows(), 1));
  std::vector<std::uint64_t> offsets;
  std::uint64_t row = 0;
  for (const std::uint64_t rows : file.rows_of_groups()) {
    const double fraction = static_cast<double>(std::exchange(row, row + rows)) / all_rows;
    offsets.push_back(static_cast<std::uint64_t>(std::min(fraction, 1.0) * static_cast<double>(file_bytes - 1)));
  }
  return offsets;
}

/// Divides a file into sections of whole row groups. Each column of a section is decoded in row order, by one thread at
/// a time. A thread that would have to wait for a column decodes a batch of another column or section instead.
class ParquetPart : public std::enable_shared_from_this<ParquetPart> {
 public:
  /// Opens `file` and finds the columns of `pass` by name. Throws Error{kBadInput} if the file has rows but lacks a
  /// required column.
  ///
  /// Reads only the row groups that begin in the byte range `range`, according to `row_group_offsets`. Each section (a
  /// run of row groups) that is decoded in advance can buffer about a million rows.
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

ParquetPart::ParquetPart(const std::vector<TableColumn>& columns, const PartFile& file, const TablePass& pass,
                         storage::ParquetTypes types, ByteRange range)
    : reader_(open_parquet(file, types)),
      all_rows_(reader_->rows()),
      batch_rows_(pass.batch_rows),
      sections_ahead_(storage::is_remote(file.path) ? 0 : pass.groups_ahead),  // Remote reads are sequential.
      constants_(columns.size()) {
  const std::vector<storage::ParquetColumn>& present = reader_->columns();
  for (const std::size_t column : pass.columns) {
    const std::string& name = columns[column].name;
    const bool is_in_place = column < present.size() && present[column].name == name;
    const auto found = is_in_place ? present.begin() + static_cast<std::ptrdiff_t>(column)
                                   : std::ranges::find(present, name, &storage::ParquetColumn::name);
    const auto partition = std::ranges::find(file.partitions, name, &Partition::name);
    if (found != present.end()) {
      positions_.push_back(static_cast<std::size_t>(found - present.begin()));
      places_.push_back(column);
    } else if (partition != file.partitions.end()) {
      const std::optional<std::int64_t> number = parse_time(partition->value);
      constants_[column] =
          Cells(std::vector<std::string_view>(batch_rows_, partition->value), nullptr)
              .reinterpret_as(Cells::Type::kText, number && std::to_string(*number) == partition->value);
    } else if (all_rows_ > 0 && column != pass.optional_column) {
      throw_missing_column(name, file);
    }
  }
  if (pass.check_column && all_rows_ > 0) std::ranges::for_each(present, pass.check_column);
  batch_rows_ = static_cast<std::size_t>(reader_->set_batch_rows(positions_, static_cast<std::int64_t>(batch_rows_)));
  split_into_sections(range, file.size);
}

void ParquetPart::split_into_sections(ByteRange range, std::uint64_t file_bytes) {
  constexpr std::size_t kFewestBatches = 4;
  std::uint64_t row = 0;
  int group = 0;
  const std::vector<std::uint64_t> offsets = row_group_offsets(*reader_, file_bytes);
  for (const std::uint64_t rows : reader_->rows_of_groups()) {
    const std::uint64_t offset = offsets[group];
    if (offset >= range.end) break;
    if (offset < range.begin) {
      rows_before_ += rows;
      ++group;
      continue;
    }
    if (sections_.empty() || (sections_ahead_ > 0 && row - sections_.back().first_row >= kFewestBatches * batch_rows_))
      sections_.push_back({{}, row});
    row += rows;
    sections_.back().groups.push_back(group++);
    sections_.back().end_row = row;
  }
}

void ParquetPart::open(Section& section) {
  const auto streams = arrow::make_auto_released<arrow::Stream>(positions_.size());
  reader_->read(positions_, section.groups, streams.get());
  std::vector<Column> columns(positions_.size());
  for (std::size_t k = 0; k < columns.size(); ++k) {
    arrow::Stream* const stream = streams.get() + k;
    const auto schema = arrow::make_auto_released<arrow::Schema>();
    if (stream->get_schema(stream, schema.get()) != 0) reader_->fail("a column has an unknown type");
    columns[k].stream = {streams, stream};
    columns[k].schema = schema;
    columns[k].stored = &reader_->columns()[positions_[k]];
    columns[k].next_row = section.first_row;
    columns[k].end_row = section.end_row;
  }
  const std::scoped_lock lock(mutex_);
  section.columns = std::move(columns);
}

BatchLoader ParquetPart::reserve() {
  while (current_ < sections_.size() && reserved_rows_ == sections_[current_].end_row) ++current_;
  if (current_ == sections_.size()) return {};
  while (opened_ < sections_.size() && opened_ <= current_ + sections_ahead_) open(sections_[opened_++]);
  const std::uint64_t first = reserved_rows_;
  const std::size_t rows = std::min<std::uint64_t>(batch_rows_, sections_[current_].end_row - first);
  reserved_rows_ += rows;
  return [part = shared_from_this(), section = current_, first, rows] { return part->load(section, first, rows); };
}

double ParquetPart::progress() const noexcept {
  return static_cast<double>(reserved_rows_) / static_cast<double>(std::max(all_rows_, std::uint64_t{1}));
}

RowBatch ParquetPart::load(std::size_t section, std::uint64_t first_row, std::size_t rows) {
  RowBatch batch{rows, constants_};
  std::unique_lock lock(mutex_);
  for (std::size_t k = 0; k < places_.size(); ++k) {
    Column& column = sections_[section].columns[k];
    while (!column.decoded.contains(first_row)) {
      if (column.failure) std::rethrow_exception(column.failure);
      Column* const next = column.is_busy ? idle_column(section) : &column;
      next != nullptr ? decode_next(*next, lock) : decoded_.wait(lock);
    }
    batch.columns[places_[k]] = column.decoded.extract(first_row).mapped();
  }
  return batch;
}

ParquetPart::Column* ParquetPart::idle_column(std::size_t first_section) {
  const std::size_t most_waiting = sections_ahead_ > 0 ? 64 : 1;
  for (std::size_t k = first_section; k < sections_.size() && k <= first_section + sections_ahead_; ++k) {
    for (Column& column : sections_[k].columns) {
      const bool has_more = column.next_row < column.end_row && !column.failure;
      if (has_more && !column.is_busy && column.decoded.size() < most_waiting) return &column;
    }
  }
  return nullptr;
}

void ParquetPart::decode_next(Column& column, std::unique_lock<std::mutex>& lock) {
  arrow::Stream* const stream = column.stream.get();
  const std::uint64_t wanted = std::min<std::uint64_t>(batch_rows_, column.end_row - column.next_row);
  column.is_busy = true;
  lock.unlock();
  try {
    const auto array = arrow::make_auto_released<arrow::Array>();
    if (stream->get_next(stream, array.get()) != 0) {
      const char* const message = stream->get_last_error(stream);
      reader_->fail(message != nullptr ? message : "unknown error");
    }
    const auto rows = static_cast<std::uint64_t>(array->release == nullptr ? 0 : array->length);
    const Cells cells =
        rows == 0 ? Cells() : Cells::from_arrow(*array->children[0], *column.schema->children[0], array);
    lock.lock();
    if (rows != wanted)
      reader_->fail(
          fmt::format("it has {} rows instead of {}", all_rows_ - column.end_row + column.next_row + rows, all_rows_));
    column.decoded.emplace(column.next_row, with_stored_type(cells, *column.stored));
    column.next_row += rows;
    if (column.next_row == column.end_row) column.stream.reset();
  } catch (...) {  // The thread that needs this batch rethrows the failure, so errors are reported in row order.
    if (!lock.owns_lock()) lock.lock();
    column.failure = std::current_exception();
  }
  column.is_busy = false;
  decoded_.notify_all();
}

class ParquetRows final : public TableRows {
 public:
  ParquetRows(const Table& table, TablePass pass, storage::ParquetTypes types)
      : TableRows(std::move(pass)), table_(table), types_(types) {
    ranges_ = share_byte_ranges(table.files, pass_.share, [types](const PartFile& file) {
      return row_group_offsets(*open_parquet(file, types), file.size);
    });
    for (const ByteRange range : ranges_) all_bytes_ += range.end - range.begin;
  }

  bool next(TableChunk& chunk) override {
    for (;;) {
      if (!part_) {
        if (first_rows_.size() == table_.files.size()) return false;
        const ByteRange range = ranges_[first_rows_.size()];
        if (!range.empty())
          part_ = std::make_shared<ParquetPart>(table_.columns, table_.files[first_rows_.size()], pass_, types_, range);
        const std::scoped_lock lock(mutex_);
        first_rows_.push_back(rows_);
        rows_before_.push_back(part_ ? part_->rows_before() : 0);
        if (!part_) continue;
      }
      chunk.load_batch = part_->reserve();
      const double own = part_->progress() * static_cast<double>(table_.files[first_rows_.size() - 1].size);
      chunk.progress = std::min(1.0, (static_cast<double>(finished_bytes_) + own) / static_cast<double>(all_bytes_));
      if (chunk.load_batch) return true;
      rows_ += part_->reserved_rows();
      finished_bytes_ += ranges_[first_rows_.size() - 1].end - ranges_[first_rows_.size() - 1].begin;
      part_.reset();
    }
  }

  [[nodiscard]] std::uint64_t bytes() const override { return all_bytes_; }

  [[nodiscard]] std::string format_location(std::uint64_t row) const override {
    const std::scoped_lock lock(mutex_);
    const auto part = static_cast<std::size_t>(std::ranges::upper_bound(first_rows_, row) - first_rows_.begin()) - 1;
    return fmt::format("{}: row {}", table_.files[part].path.string(),
                       rows_before_[part] + row - first_rows_[part] + 1);
  }

 private:
  const Table& table_;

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
    const std::string text = file.text_at(offset, 4);
    return text == "PAR1" || text == "PARE";  // "PARE" marks an encrypted footer.
  };
  // A text file may start with these letters too, so also require either binary bytes or the closing mark. The closing
  // mark cannot be mandatory, because a truncated Parquet file lacks it.
  const std::string start = file.text_at(0, 64);
  const auto is_binary = [](unsigned char byte) { return byte < '\t' || (byte > '\r' && byte < ' '); };
  return has_mark(0) && (std::ranges::any_of(start, is_binary) || (file.size() > 8 && has_mark(file.size() - 4)));
}

std::unique_ptr<storage::ParquetReader> open_parquet(const PartFile& file, storage::ParquetTypes types) {
  const std::string name = file.path.string();
  return storage::arrow_module(name).read_parquet(open_input(file.path), name, types);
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

}  // namespace concerto::data
