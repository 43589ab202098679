// Implements `ChunkInput` for text and for typed tables.
#include "table/parser/chunk_input.hpp"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "concerto/base/error.hpp"

#include "table/layout/events.hpp"
#include "table/layout/header.hpp"
#include "table/parser/input_layout.hpp"
#include "table/parser/part_columns.hpp"
#include "table/typed/parquet_part.hpp"
#include "table/typed/parquet_table.hpp"

namespace concerto::data {
namespace {

class TextChunks final : public ChunkInput {
 public:
  TextChunks(TextInput& text, const std::vector<PartFile>& files) : text_(text), files_(files) {}

  TextLayout layout(const ReadOptions& options, bool may_have_size) override {
    return detect_input_layout(text_, files_, options, may_have_size);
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
    chunks_->look_ahead_with([this] { return text_.open_lookahead(); });
  }
  bool next(TextChunk& chunk) override { return chunks_->next(chunk); }

  [[nodiscard]] std::string file() const override { return text_.file().string(); }
  [[nodiscard]] std::string format_location(std::uint64_t line, std::uint64_t field) const override {
    const bool has_name = text_.is_json() && files_.size() > 1 && names_.contains(field - 1);
    return has_name ? text_.format_location(line, 0) + ": column " + quote(names_.at(field - 1))
                    : text_.format_location(line, field);
  }
  [[nodiscard]] std::uint64_t bytes() const override { return chunks_->bytes(); }
  [[nodiscard]] FileFormat format(const TextLayout& layout) const override {
    return text_.is_json() ? FileFormat::kJsonLines : layout.format;
  }

 private:
  TextInput& text_;
  const std::vector<PartFile>& files_;
  std::map<std::uint64_t, std::string> names_;  // The names of the columns in use, by position.
  std::optional<LineChunks> chunks_;
};

class TableChunks final : public ChunkInput {
 public:
  explicit TableChunks(Table& table) : table_(table) {}

  TextLayout layout(const ReadOptions& given, bool /*may_have_size*/) override {
    const ReadOptions options = with_frame_roles(given);
    const std::vector<std::size_t> sampled = columns_to_sample(options);
    add_later_part_columns(options);
    const std::vector<std::vector<std::string>> sample = table_.first_rows(sampled);
    if (sample.empty()) throw Error(ErrorCode::kBadInput, "file contains no interactions", file());
    // Partition columns and pandas index columns normally get no role based on their position.
    std::vector<std::string> secondary =
        table_.files.empty() ? std::vector<std::string>() : partition_column_names(table_.files.front().partitions);
    secondary.insert(secondary.end(), table_.index.columns.begin(), table_.index.columns.end());
    const auto detect = [&](const std::vector<JsonField>& fields, const ReadOptions& with_fields) {
      std::vector<Fields> lines(sample.size());
      TableSample cells{static_cast<unsigned>(fields.size()),
                        {},
                        lines,
                        file(),
                        false,
                        table_.frame.has_value(),
                        {},
                        secondary,
                        options.events,
                        table_.frame && table_.frame->has_given_values};
      for (const std::size_t position : positions_of(fields)) {
        if (table_.frame && table_.columns[position].content == Content::kText)
          cells.strings.push_back(static_cast<unsigned>(cells.names.size()));
        cells.names.push_back(table_.columns[position].name);
        for (std::size_t row = 0; row < lines.size(); ++row) lines[row].emplace_back(sample[row][position]);
      }
      return layout_of_cells(cells, lines, with_fields);
    };
    std::vector<JsonField> fields = all_fields();
    TextLayout found = layout_of_named_fields(fields, detect, options, !table_.frame);
    positions_ = positions_of(fields);
    if (found.has_values() && table_.columns[positions_[found.places.value]].content == Content::kNumber)
      found.decimal_mark = DecimalMark::kPoint;
    found.read_as.is_parquet = !table_.files.empty();
    found.read_as.is_frame = table_.frame.has_value();
    return found;
  }

  void begin(const TextLayout& layout, const ReadOptions& options, unsigned groups_ahead, Share share) override {
    // Frames get larger batches, because each batch needs calls into Python.
    const std::size_t bytes_of_row = table_.files.empty() ? 8 : 16;
    TablePass pass{{}, options.chunk_bytes / bytes_of_row + 1, groups_ahead, share};
    for (unsigned field = 0; field < positions_.size(); ++field) {
      const bool is_unused_time = field == layout.places.time && !options.keep_times;
      if (layout.places.uses_column(field) && !is_unused_time) pass.columns.push_back(positions_[field]);
    }
    if (table_.frame && options.may_lack_values && layout.has_values())
      pass.optional_column = positions_[layout.places.value];
    ReadOptions used = with_frame_roles(options);
    if (!options.keep_times) used.columns.time = kNoValueColumn;
    pass.check_column = [this, used, fields = all_fields()](const TableColumn& column) {
      if (fills_unassigned_role(column.name, fields, used)) throw_missing_column(column.name, table_.files.front());
    };
    rows_ = table_.rows(std::move(pass));
  }

  bool next(TextChunk& chunk) override {
    if (table_.frame) table_.frame->before_batch();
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

  [[nodiscard]] std::string file() const override { return table_.name; }
  [[nodiscard]] std::string format_location(std::uint64_t line, std::uint64_t field) const override {
    std::string row = rows_ ? rows_->format_location(line) : file();
    if (field == 0 || field > positions_.size() || !rows_) return row;
    return row + ": column " + quote(table_.columns[positions_[field - 1]].name);
  }
  [[nodiscard]] std::uint64_t bytes() const override { return rows_ ? rows_->bytes() : 0; }
  [[nodiscard]] FileFormat format(const TextLayout& /*layout*/) const override { return FileFormat::kParquet; }

 private:
  using Content = TableColumn::Content;

  [[nodiscard]] std::vector<JsonField> all_fields() const {
    std::vector<JsonField> fields;
    fields.reserve(table_.columns.size());
    for (const TableColumn& column : table_.columns)
      fields.push_back({column.name, true, column.content == Content::kList});
    return fields;
  }

  /// Returns `options` with the frame's own choice of columns. A column name in `options`, which comes from a model, is
  /// kept only if the frame has that column and does not choose one itself.
  [[nodiscard]] ReadOptions with_frame_roles(ReadOptions options) const {
    if (!table_.frame) return options;
    const ColumnNames trained = std::exchange(options.columns, table_.frame->columns);
    const bool has_own_ids = !options.columns.user.empty() || !options.columns.item.empty();
    for (const auto role : {&ColumnNames::user, &ColumnNames::item, &ColumnNames::value, &ColumnNames::time}) {
      const bool is_there =
          !is_digits(trained.*role) && std::ranges::count(table_.columns, trained.*role, &TableColumn::name) > 0;
      if (is_there && (options.columns.*role).empty() && (!has_own_ids || role == &ColumnNames::value))
        options.columns.*role = trained.*role;
    }
    return options;
  }

  void add_later_part_columns(const ReadOptions& options) {
    for (const PartFile& file : sample_later_parts(table_.files)) {
      const auto part = open_parquet(file, storage::ParquetTypes::kFlat);
      std::vector<JsonField> fields = all_fields();
      for (const TableColumn& column : part->columns()) {
        if (!fills_unassigned_role(column.name, fields, options) || part->rows() == 0) continue;
        table_.columns.push_back(column);
        fields.push_back({column.name});
      }
    }
  }

  [[nodiscard]] std::vector<std::size_t> positions_of(const std::vector<JsonField>& fields) const {
    if (table_.frame) return table_.all_columns();
    std::vector<std::size_t> positions;
    for (const JsonField& field : fields) {
      const auto found = std::ranges::find(table_.columns, field.name, &TableColumn::name);
      positions.push_back(static_cast<std::size_t>(found - table_.columns.begin()));
    }
    return positions;
  }

  /// Returns the columns to sample for layout detection. List and text columns may be large, so they may be skipped if
  /// the column names show that they will get no role.
  [[nodiscard]] std::vector<std::size_t> columns_to_sample(const ReadOptions& options) const {
    const ColumnNames& given = options.columns;
    const auto is_named = [&](ColumnRole role, const std::string& setting) {
      return !setting.empty() || std::ranges::any_of(table_.columns, [role](const TableColumn& one) {
        return is_known_name(one.name, role);
      });
    };
    std::vector<std::size_t> sampled = table_.all_columns();
    if (!is_named(ColumnRole::kUser, given.user) || !is_named(ColumnRole::kItem, given.item) || !options.events.empty())
      return sampled;
    const bool has_time = is_named(ColumnRole::kTime, given.time);
    std::erase_if(sampled, [&](std::size_t k) {
      const std::string& name = table_.columns[k].name;
      const Content content = table_.columns[k].content;
      const auto may_be = [&](ColumnRole role, const std::string& setting) {
        return is_digits(setting) || name_key(name) == name_key(setting) || name_score(name, role) > 0;
      };
      const bool may_have_role = may_be(ColumnRole::kUser, given.user) || may_be(ColumnRole::kItem, given.item) ||
                                 may_be(ColumnRole::kValue, given.value) || may_be(ColumnRole::kTime, given.time) ||
                                 is_event_column_name(name) || name.find('.') != std::string::npos ||
                                 table_.columns.size() <= 4;
      return !may_have_role &&
             (content == Content::kList || (content == Content::kText && has_time && !table_.files.empty()));
    });
    return sampled;
  }

  Table& table_;
  std::vector<std::size_t> positions_;  // The table column of each field of the layout.
  std::unique_ptr<TableRows> rows_;
};

}  // namespace

std::unique_ptr<ChunkInput> make_text_chunk_input(TextInput& text, const std::vector<PartFile>& files) {
  return std::make_unique<TextChunks>(text, files);
}

std::unique_ptr<ChunkInput> make_table_chunk_input(Table& table) {
  return std::make_unique<TableChunks>(table);
}

}  // namespace concerto::data
