// Matches the columns of a file to those of the table, and distributes their decoding among threads.
#include "table/typed/parquet_part.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "io/storage/storage.hpp"
#include "table/text/parse_number.hpp"
#include "table/typed/parquet_table.hpp"

namespace concerto::data {
namespace {

/// Restores the information about the stored type that is lost because the Arrow module returns only a few types.
Cells with_stored_type(const Cells& cells, const TableColumn& column) {
  const std::string& stored = column.stored_type;
  const Cells::Type type = (cells.is_list() ? cells.elements() : cells).type();
  if (type == Cells::Type::kMicroseconds && stored.starts_with("date"))
    return cells.reinterpret_as(Cells::Type::kDay, false);
  if (type != Cells::Type::kText) return cells;
  const bool is_nested = column.content == TableColumn::Content::kList && !cells.is_list();
  return cells.reinterpret_as(is_nested ? Cells::Type::kNested : type, stored.starts_with("int") ||
                                                                           stored.starts_with("uint") ||
                                                                           stored == "double" || stored == "float");
}

}  // namespace

std::unique_ptr<storage::ParquetReader> open_parquet(const PartFile& file, storage::ParquetTypes types) {
  const std::string name = file.path.string();
  return storage::arrow_module(name).read_parquet(storage::open_readable(file.path), name, types);
}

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
  for (const std::uint64_t rows : reader_->rows_of_groups()) {
    const double fraction =
        static_cast<double>(rows_before_ + row) / static_cast<double>(std::max(all_rows_, std::uint64_t{1}));
    const auto offset = static_cast<std::uint64_t>(std::min(fraction, 1.0) * static_cast<double>(file_bytes - 1));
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

}  // namespace concerto::data
