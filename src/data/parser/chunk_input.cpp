// Text and Parquet as sources of chunks for the same parser.
#include "data/parser/chunk_input.hpp"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "concerto/base/error.hpp"

#include "data/parquet/parquet_part.hpp"
#include "data/parquet/parquet_table.hpp"
#include "data/parser/input_layout.hpp"
#include "data/parser/part_columns.hpp"
#include "data/text/events.hpp"
#include "data/text/header.hpp"

namespace concerto::data {
namespace {

class TextChunks final : public ChunkInput {
 public:
  TextChunks(TextInput& text, const std::vector<PartFile>& files) : text_(text), files_(files) {}

  TextLayout layout(const ReadOptions& options, bool may_have_size) override {
    return layout_of(text_, files_, options, may_have_size);
  }
  void begin(const TextLayout& layout, const ReadOptions& options, unsigned /*groups_ahead*/, Share share) override {
    chunks_.reset();
    const ColumnNames& names = layout.read_as.columns;
    names_ = {{layout.places.user, names.user},
              {layout.places.item, names.item},
              {layout.places.value, names.event.empty() ? names.value : names.event},
              {layout.places.time, names.time}};
    const bool are_lines_independent = !layout.has_line_breaks && layout.mirror_sign == 0;
    text_.set_share(share, are_lines_independent ? layout.skip_bytes : UINT64_MAX);
    chunks_.emplace(text_.open(), file(), options.chunk_bytes, share.index == 0 ? layout.skip_bytes : 0,
                    layout.has_line_breaks ? std::optional(layout.delimiter) : std::nullopt);
    chunks_->look_ahead_with([this] { return text_.open_ahead(); });
  }
  bool next(TextChunk& chunk) override { return chunks_->next(chunk); }

  [[nodiscard]] std::string file() const override { return text_.file().string(); }
  [[nodiscard]] std::string place_of(std::uint64_t line, std::uint64_t field) const override {
    const bool has_name = text_.is_json() && files_.size() > 1 && names_.contains(field - 1);
    return has_name ? text_.place_of(line, 0) + ": column " + quote(names_.at(field - 1)) : text_.place_of(line, field);
  }
  [[nodiscard]] std::uint64_t bytes() const override { return chunks_->bytes(); }
  [[nodiscard]] FileFormat format(const TextLayout& layout) const override {
    return text_.is_json() ? FileFormat::kJsonLines : layout.format;
  }

 private:
  TextInput& text_;
  const std::vector<PartFile>& files_;
  std::map<std::uint64_t, std::string> names_;  // of the columns in use, by position
  std::optional<LineChunks> chunks_;
};

class ParquetChunks final : public ChunkInput {
 public:
  explicit ParquetChunks(std::vector<PartFile> files) : table_(std::move(files)) {}

  TextLayout layout(const ReadOptions& options, bool /*may_have_size*/) override {
    std::vector<JsonField> fields = all_fields();
    add_later_columns(fields, options);
    const std::vector<std::vector<std::string>> sample = first_rows(options);
    if (sample.empty()) throw Error(ErrorCode::kBadInput, "file contains no interactions", file());
    const auto rows_of = [&](const std::vector<JsonField>& chosen) { return lines_of(sample, positions_of(chosen)); };
    // Like a partition, a pandas index gets no role by its position.
    std::vector<std::string> secondary = names_of(table_.files().front().partitions);
    secondary.insert(secondary.end(), table_.index().columns.begin(), table_.index().columns.end());
    TextLayout found = layout_of_named_fields(fields, {rows_of, file(), file(), false, secondary}, options);
    positions_ = positions_of(fields);
    if (found.has_values() && table_.columns()[positions_[found.places.value]].content == Content::kNumber)
      found.decimal_mark = DecimalMark::kPoint;
    found.read_as.is_parquet = true;
    found.skipped_lines = 0;
    return found;
  }

  void begin(const TextLayout& layout, const ReadOptions& options, unsigned groups_ahead, Share share) override {
    constexpr std::size_t kBytesOfRow = 16;
    std::vector<std::size_t> wanted;
    for (unsigned field = 0; field < positions_.size(); ++field) {
      const bool is_unused_time = field == layout.places.time && !options.keep_times;
      if (layout.places.has(field) && !is_unused_time) wanted.push_back(positions_[field]);
    }
    rows_.emplace(table_, std::move(wanted), options.chunk_bytes / kBytesOfRow + 1, groups_ahead, share);
    ReadOptions used = options;
    if (!options.keep_times) used.columns.time = "none";
    rows_->check_parts([this, used, fields = all_fields()](const storage::ParquetReader& part) {
      for (const storage::ParquetColumn& column : part.columns()) {
        if (part.rows() > 0 && takes_open_role(column.name, fields, used))
          reject_part_without(column.name, table_.files().front());
      }
    });
  }

  bool next(TextChunk& chunk) override {
    BatchLoader load = rows_->reserve();
    if (!load) return false;
    chunk.load_batch = [this, load = std::move(load)] {
      RowBatch batch = load();
      const std::vector<Cells> of_table = std::exchange(batch.columns, {});
      for (const std::size_t position : positions_) batch.columns.push_back(of_table[position]);
      return batch;
    };
    chunk.progress = rows_->progress();
    return true;
  }

  [[nodiscard]] std::string file() const override { return table_.files().front().path.string(); }
  [[nodiscard]] std::string place_of(std::uint64_t line, std::uint64_t field) const override {
    std::string row = rows_ ? rows_->place_of(line) : file();
    if (field == 0 || field > positions_.size() || !rows_) return row;
    return row + ": column " + quote(table_.columns()[positions_[field - 1]].name);
  }
  [[nodiscard]] std::uint64_t bytes() const override { return rows_ ? rows_->bytes() : 0; }
  [[nodiscard]] FileFormat format(const TextLayout& /*layout*/) const override { return FileFormat::kParquet; }

 private:
  using Content = storage::ParquetColumn::Content;

  [[nodiscard]] std::vector<JsonField> all_fields() const {
    std::vector<JsonField> fields;
    for (const storage::ParquetColumn& column : table_.columns())
      fields.push_back({column.name, true, column.content == Content::kList});
    return fields;
  }

  void add_later_columns(std::vector<JsonField>& fields, const ReadOptions& options) {
    for (const PartFile& file : later_parts(table_.files())) {
      const auto part = open_parquet(file, table_.types());
      for (const storage::ParquetColumn& column : part->columns()) {
        if (!takes_open_role(column.name, fields, options) || part->rows() == 0) continue;
        table_.add_column(column);
        fields.push_back({column.name, true, column.content == Content::kList});
      }
    }
  }

  [[nodiscard]] std::vector<std::size_t> positions_of(const std::vector<JsonField>& fields) const {
    std::vector<std::size_t> positions;
    for (const JsonField& field : fields) {
      const auto& columns = table_.columns();
      const auto found = std::ranges::find(columns, field.name, &storage::ParquetColumn::name);
      positions.push_back(static_cast<std::size_t>(found - columns.begin()));
    }
    return positions;
  }

  /// If names tell the user and the item, other texts and lists are not needed to find the columns. They may be large.
  [[nodiscard]] std::vector<std::size_t> columns_to_sample(const ReadOptions& options) const {
    const ColumnNames& given = options.columns;
    const auto has_role = [](const storage::ParquetColumn& column, ColumnRole role, const std::string& setting) {
      if (!setting.empty()) return name_key(column.name) == name_key(setting);
      return std::ranges::count(known_names(role), name_key(column.name)) > 0;
    };
    const auto is_user = [&](const auto& column) { return has_role(column, ColumnRole::kUser, given.user); };
    const auto is_item = [&](const auto& column) { return has_role(column, ColumnRole::kItem, given.item); };
    const auto& columns = table_.columns();
    const bool are_named = std::ranges::any_of(columns, is_user) && std::ranges::any_of(columns, is_item);
    const auto is_plain_text = [&](const storage::ParquetColumn& column, const std::string& number) {
      return (column.content == Content::kText || column.content == Content::kList) && !is_user(column) &&
             !is_item(column) && !has_role(column, ColumnRole::kValue, given.value) &&
             !has_role(column, ColumnRole::kTime, given.time) && given.value != number && given.time != number &&
             column.name.find('.') == std::string::npos;
    };
    std::vector<std::size_t> sampled;
    for (std::size_t k = 0; k < first_columns_; ++k) {
      const bool is_partition = k + table_.files().front().partitions.size() >= first_columns_;
      const bool may_be_events = !options.events.empty() || is_name_of_events(columns[k].name);
      if (!are_named || is_partition || may_be_events || !is_plain_text(columns[k], std::to_string(k + 1)))
        sampled.push_back(k);
    }
    return sampled;
  }

  [[nodiscard]] std::vector<std::vector<std::string>> first_rows(const ReadOptions& options) const {
    constexpr std::size_t kSampleRows = 2048;
    std::vector<std::vector<std::string>> sample;
    ParquetRows rows(table_, columns_to_sample(options), kSampleRows);
    // Later parts may lack a column that turns out not to be needed.
    const std::optional<RowBatch> batch = rows.next();
    for (std::size_t row = 0; batch && row < batch->rows; ++row) {
      std::vector<std::string>& cells = sample.emplace_back();
      for (const Cells& column : batch->columns) cells.push_back(column.written(row));
    }
    return sample;
  }

  [[nodiscard]] static std::string lines_of(const std::vector<std::vector<std::string>>& sample,
                                            const std::vector<std::size_t>& positions) {
    std::string text;
    for (std::size_t row = 0; row < sample.size() && text.size() < kSampleBytes; ++row) {
      for (std::size_t k = 0; k < positions.size(); ++k) {
        if (k > 0) text += '\t';
        for (const char letter : sample[row][positions[k]])
          text += static_cast<unsigned char>(letter) < ' ' ? ' ' : letter;
      }
      text += '\n';
    }
    return text;
  }

  ParquetTable table_;
  std::size_t first_columns_ = table_.columns().size();  // Only later parts have the others.
  std::vector<std::size_t> positions_;                   // in the table, of the layout's fields
  std::optional<ParquetRows> rows_;
};

}  // namespace

std::unique_ptr<ChunkInput> text_chunks(TextInput& text, const std::vector<PartFile>& files) {
  return std::make_unique<TextChunks>(text, files);
}

std::unique_ptr<ChunkInput> parquet_chunks(std::vector<PartFile> files) {
  return std::make_unique<ParquetChunks>(std::move(files));
}

}  // namespace concerto::data
