// Walks the parts of a Parquet table.
#include "data/parquet/parquet_table.hpp"

#include <algorithm>
#include <array>
#include <numeric>
#include <string_view>

#include <fmt/format.h>

#include "concerto/base/delimited.hpp"
#include "concerto/base/error.hpp"

#include "data/bytes/input_file.hpp"
#include "data/parquet/parquet_part.hpp"
#include "data/text/text_fields.hpp"

namespace concerto::data {
namespace {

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

void reject_part_without(std::string_view column, const PartFile& part) {
  throw Error(ErrorCode::kBadInput,
              fmt::format("the column {} is missing, but other parts have it; write all parts with the same columns",
                          quote(column)),
              part.path.string());
}

ParquetTable::ParquetTable(std::vector<PartFile> files, storage::ParquetTypes types)
    : files_(std::move(files)), types_(types) {
  std::erase_if(files_, [](const PartFile& file) { return file.size == 0; });
  const auto first = open_parquet(files_.front(), types);
  columns_ = first->columns();
  index_ = read_pandas_index(*first);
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
    rows += static_cast<double>(open_parquet(files_[k], types_)->rows());
    opened_bytes += static_cast<double>(files_[k].size);
  }
  constexpr double kMostRows = 1e15;  // a damaged footer may claim any number
  return static_cast<std::uint64_t>(std::min(rows * (all_bytes / opened_bytes), kMostRows));
}

ParquetRows::ParquetRows(const ParquetTable& table, std::vector<std::size_t> wanted, std::size_t batch_rows,
                         unsigned sections_ahead, Share share)
    : table_(table),
      wanted_(std::move(wanted)),
      batch_rows_(batch_rows),
      sections_ahead_(sections_ahead),
      ranges_(bytes_of_share(table.files(), share)) {
  for (const ByteRange range : ranges_) all_bytes_ += range.end - range.begin;
}

ParquetRows::~ParquetRows() = default;

std::optional<RowBatch> ParquetRows::next() {
  const BatchLoader load = reserve();
  return load ? std::optional(load()) : std::nullopt;
}

BatchLoader ParquetRows::reserve() {
  for (;;) {
    if (!part_) {
      if (first_rows_.size() == table_.files().size()) return {};
      const ByteRange range = ranges_[first_rows_.size()];
      if (!range.empty())
        part_ = std::make_shared<ParquetPart>(table_.columns(), table_.files()[first_rows_.size()], wanted_,
                                              batch_rows_, table_.types(), sections_ahead_, range);
      const std::scoped_lock lock(mutex_);
      first_rows_.push_back(rows_);
      rows_before_.push_back(part_ ? part_->rows_before() : 0);
      if (!part_) continue;
      if (check_) check_(part_->file());
    }
    if (BatchLoader load = part_->reserve()) return load;
    rows_ += part_->reserved_rows();
    finished_bytes_ += ranges_[first_rows_.size() - 1].end - ranges_[first_rows_.size() - 1].begin;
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
  return fmt::format("{}: row {}", table_.files()[part].path.string(),
                     rows_before_[part] + row - first_rows_[part] + 1);
}

std::unique_ptr<ByteSource> parquet_as_text(std::vector<PartFile> files) {
  return std::make_unique<ParquetText>(std::move(files));
}

}  // namespace concerto::data
