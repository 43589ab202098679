// Walks the parts of a Parquet table, and matches their columns by name.
#include "data/parquet/parquet_table.hpp"

#include <algorithm>
#include <array>
#include <numeric>
#include <string_view>

#include <fmt/format.h>

#include "concerto/base/delimited.hpp"
#include "concerto/base/error.hpp"

#include "base/storage/storage.hpp"
#include "data/bytes/input_file.hpp"
#include "data/text/text_fields.hpp"

namespace concerto::data {
namespace {

std::unique_ptr<storage::ParquetReader> open_parquet(const PartFile& file) {
  const std::string name = file.path.string();
  return storage::arrow_module(name).read_parquet(storage::open_readable(file.path), name);
}

class ParquetText final : public ByteSource {
 public:
  explicit ParquetText(std::vector<PartFile> files) : table_(std::move(files)), rows_(table_, all_columns(), kRows) {
    append_line([&](std::size_t column) { return table_.columns()[column].name; });
  }
  [[nodiscard]] double progress() const noexcept override { return rows_.progress(); }

 private:
  static constexpr std::size_t kRows = 4096;

  [[nodiscard]] std::vector<std::size_t> all_columns() const {
    std::vector<std::size_t> columns(table_.columns().size());
    std::iota(columns.begin(), columns.end(), 0);
    return columns;
  }

  template <class Cell>
  void append_line(const Cell& cell) {
    for (std::size_t column = 0; column < table_.columns().size(); ++column)
      text_ += (column == 0 ? "" : ",") + delimited_field(cell(column), ',');
    text_ += '\n';
  }

  std::size_t read_some(char* into, std::size_t count) override {
    while (served_ == text_.size()) {
      const std::optional<RowBatch> batch = rows_.next();
      if (!batch) return 0;
      text_.clear();
      served_ = 0;
      for (std::size_t row = 0; row < batch->rows; ++row)
        append_line([&](std::size_t column) { return batch->columns[column].written(row); });
    }
    const std::size_t size = text_.copy(into, count, served_);
    served_ += size;
    return size;
  }

  ParquetTable table_;
  ParquetRows rows_;
  std::string text_;
  std::size_t served_ = 0;
};

}  // namespace

bool are_parquet(const std::vector<PartFile>& files) {
  const auto first = std::ranges::find_if(files, [](const PartFile& file) { return file.size > 0; });
  if (first == files.end()) return false;
  const InputFile file(first->path);
  const auto has_mark = [&](std::uint64_t offset) {
    std::array<char, 4> mark{};
    const std::string_view text(mark.data(), file.read_at(offset, mark.data(), mark.size()));
    return text == "PAR1" || text == "PARE";  // the second has an encrypted footer
  };
  // Text may begin with these letters too. A Parquet file that was cut off lacks the mark at its end.
  std::array<char, 64> head{};
  const std::string_view start(head.data(), file.read_at(0, head.data(), head.size()));
  const auto is_binary = [](unsigned char byte) { return byte < '\t' || (byte > '\r' && byte < ' '); };
  return has_mark(0) && (std::ranges::any_of(start, is_binary) || (file.size() > 8 && has_mark(file.size() - 4)));
}

ParquetTable::ParquetTable(std::vector<PartFile> files) : files_(std::move(files)) {
  std::erase_if(files_, [](const PartFile& file) { return file.size == 0; });
  columns_ = open_parquet(files_.front())->columns();
  for (const Partition& partition : files_.front().partitions) {
    if (std::ranges::count(columns_, partition.name, &storage::ParquetColumn::name) == 0)
      columns_.push_back({partition.name});
  }
}

std::uint64_t ParquetTable::estimate_rows() const {
  constexpr std::size_t kMostOpened = 16;
  double rows = 0.0;
  double opened_bytes = 0.0;
  double all_bytes = 0.0;
  for (std::size_t k = 0; k < files_.size(); ++k) {
    all_bytes += static_cast<double>(files_[k].size);
    if (k % (files_.size() / kMostOpened + 1) != 0) continue;
    rows += static_cast<double>(open_parquet(files_[k])->rows());
    opened_bytes += static_cast<double>(files_[k].size);
  }
  constexpr double kMostRows = 1e15;  // a damaged footer may claim any number
  return static_cast<std::uint64_t>(std::min(rows * (all_bytes / opened_bytes), kMostRows));
}

class ParquetRows::Part {
 public:
  Part(const ParquetTable& table, const PartFile& file, const std::vector<std::size_t>& wanted, std::size_t batch_rows)
      : reader_(open_parquet(file)),
        all_rows_(reader_->rows()),
        batch_rows_(batch_rows),
        constants_(table.columns().size()) {
    std::vector<std::size_t> own;
    const std::vector<storage::ParquetColumn>& present = reader_->columns();
    for (const std::size_t column : wanted) {
      const std::string& name = table.columns()[column].name;
      const bool is_in_place = column < present.size() && present[column].name == name;
      const auto found = is_in_place ? present.begin() + static_cast<std::ptrdiff_t>(column)
                                     : std::ranges::find(present, name, &storage::ParquetColumn::name);
      const auto partition = std::ranges::find(file.partitions, name, &Partition::name);
      if (found != present.end()) {
        own.push_back(static_cast<std::size_t>(found - present.begin()));
        places_.push_back(column);
      } else if (partition != file.partitions.end()) {
        constants_[column] = Cells(partition->value);
      } else if (all_rows_ > 0) {
        throw Error(
            ErrorCode::kBadInput,
            fmt::format("the column {} of the first part file is missing; write all parts with the same columns",
                        quote(name)),
            file.path.string());
      }
    }
    if (own.empty()) return;
    reader_->read(own, static_cast<std::int64_t>(batch_rows), &stream_);
    arrow::Schema schema{};
    const int status = stream_.get_schema(&stream_, &schema);
    for (std::int64_t k = 0; status == 0 && k < schema.child_count; ++k)
      formats_.emplace_back(schema.children[k]->format);
    if (status == 0) schema.release(&schema);
  }
  ~Part() {
    if (stream_.release != nullptr) stream_.release(&stream_);
  }
  Part(const Part&) = delete;
  Part& operator=(const Part&) = delete;

  [[nodiscard]] double progress() const noexcept {
    return static_cast<double>(rows_) / static_cast<double>(std::max({all_rows_, rows_, std::uint64_t{1}}));
  }

  std::optional<RowBatch> next() {
    RowBatch batch{static_cast<std::size_t>(std::min<std::uint64_t>(batch_rows_, all_rows_ - rows_)), constants_, {}};
    if (!places_.empty()) fill(batch);
    rows_ += batch.rows;
    if (batch.rows > 0) return batch;
    if (rows_ != all_rows_) reader_->fail(fmt::format("it has {} rows instead of {}", rows_, all_rows_));
    return std::nullopt;
  }

 private:
  void fill(RowBatch& batch) {
    batch.memory = {new arrow::Array{}, [](arrow::Array* array) {  // NOLINT(*-owning-memory)
                      if (array->release != nullptr) array->release(array);
                      delete array;  // NOLINT(*-owning-memory)
                    }};
    if (formats_.size() != places_.size() || stream_.get_next(&stream_, batch.memory.get()) != 0) {
      const char* const message = stream_.get_last_error(&stream_);
      reader_->fail(message != nullptr ? message : "unknown error");
    }
    batch.rows = batch.memory->release == nullptr ? 0 : static_cast<std::size_t>(batch.memory->length);
    for (std::size_t k = 0; batch.rows > 0 && k < places_.size(); ++k)
      batch.columns[places_[k]] = Cells(*batch.memory->children[k], formats_[k]);
  }

  std::unique_ptr<storage::ParquetReader> reader_;
  std::uint64_t all_rows_;
  std::size_t batch_rows_;
  std::vector<Cells> constants_;
  std::vector<std::size_t> places_;  // in the table, of the stream's columns
  std::vector<std::string> formats_;
  arrow::Stream stream_{};
  std::uint64_t rows_ = 0;
};

ParquetRows::ParquetRows(const ParquetTable& table, std::vector<std::size_t> wanted, std::size_t batch_rows)
    : table_(table), wanted_(std::move(wanted)), batch_rows_(batch_rows) {
  for (const PartFile& file : table.files()) all_bytes_ += file.size;
}

ParquetRows::~ParquetRows() = default;

std::optional<RowBatch> ParquetRows::next() {
  for (;;) {
    if (!part_) {
      if (first_rows_.size() == table_.files().size()) return std::nullopt;
      part_ = std::make_unique<Part>(table_, table_.files()[first_rows_.size()], wanted_, batch_rows_);
      const std::scoped_lock lock(mutex_);
      first_rows_.push_back(rows_);
    }
    if (std::optional<RowBatch> batch = part_->next()) {
      rows_ += batch->rows;
      return batch;
    }
    finished_bytes_ += table_.files()[first_rows_.size() - 1].size;
    part_.reset();
  }
}

double ParquetRows::progress() const noexcept {
  const double own = part_ ? part_->progress() * static_cast<double>(table_.files()[first_rows_.size() - 1].size) : 0.0;
  return std::min(1.0, (static_cast<double>(finished_bytes_) + own) / static_cast<double>(all_bytes_));
}

std::string ParquetRows::place_of(std::uint64_t row) const {
  const std::scoped_lock lock(mutex_);
  const auto part = static_cast<std::size_t>(std::ranges::upper_bound(first_rows_, row) - first_rows_.begin()) - 1;
  return fmt::format("{}: row {}", table_.files()[part].path.string(), row - first_rows_[part] + 1);
}

std::unique_ptr<ByteSource> parquet_as_text(std::vector<PartFile> files) {
  return std::make_unique<ParquetText>(std::move(files));
}

}  // namespace concerto::data
