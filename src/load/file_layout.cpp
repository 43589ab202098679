// Decides whether a layout fits a file by parsing the beginning of the file with it.
#include "load/file_layout.hpp"

#include <algorithm>
#include <array>
#include <optional>

#include "concerto/base/error.hpp"

#include "data/dataset.hpp"
#include "load/reading_rules.hpp"
#include "table/text/parse_number.hpp"

namespace concerto {
namespace {

/// Returns `reading` with the text layout settings of `layout`.
ReadOptions with_layout(ReadOptions reading, const ReadOptions& layout) {
  reading.columns = layout.columns;
  reading.separator = layout.separator;
  reading.header = layout.header;
  reading.encoding = layout.encoding;
  reading.prefers_utf8 = layout.prefers_utf8;
  reading.item_separator = layout.item_separator;
  reading.may_lack_events = true;
  return reading;
}

bool has_column_numbers(const ColumnNames& columns) {
  const std::array<std::string_view, 5> names{columns.user, columns.item, columns.value, columns.time, columns.event};
  return std::ranges::any_of(names, data::is_digits);
}

bool is_default_layout(const ReadOptions& layout) {
  return layout.columns == ColumnNames{} && layout.separator.empty() && layout.header == HeaderLine::kAuto &&
         layout.encoding.empty() && layout.item_separator.empty();
}

/// Fills the unset fields of `given` from `remembered`. The columns are never mixed, because each set describes one
/// file.
ReadOptions merge_layouts(ReadOptions given, const ReadOptions& remembered) {
  if (given.columns == ColumnNames{}) given.columns = remembered.columns;
  if (given.separator.empty()) given.separator = remembered.separator;
  if (given.item_separator.empty()) given.item_separator = remembered.item_separator;
  if (given.encoding.empty()) {
    given.encoding = remembered.encoding;
    given.prefers_utf8 = true;
  }
  if (given.header == HeaderLine::kAuto) given.header = remembered.header;
  return given;
}

std::optional<ReadAs> try_recognize(const std::filesystem::path& file, const ReadOptions& layout) {
  try {
    return recognize(file, layout);
  } catch (const Error& error) {
    if (error.code() != ErrorCode::kBadInput) throw;
    return std::nullopt;
  }
}

/// Returns true if `file` can be parsed with `layout`. Column numbers stored in a model are meant for files without a
/// header, so they do not fit a file whose header identifies the columns.
bool layout_fits_file(const std::filesystem::path& file, const ReadOptions& layout, bool is_remembered) {
  const std::optional<ReadAs> found = try_recognize(file, layout);
  if (!found || !is_remembered || !found->has_header || !has_column_numbers(layout.columns)) return found.has_value();
  ReadOptions unnamed = layout;
  unnamed.columns = {};
  return !try_recognize(file, unnamed);
}

/// Returns `layout`, followed by variants that successively drop the time, value and event columns. A file of plain
/// user-item pairs lacks these.
std::vector<ReadOptions> with_fewer_columns(ReadOptions layout) {
  std::vector<ReadOptions> layouts{layout};
  for (std::string* column : {&layout.columns.time, &layout.columns.value, &layout.columns.event}) {
    if (column->empty()) continue;
    column->clear();
    layouts.push_back(layout);
  }
  return layouts;
}

}  // namespace

ReadOptions stored_layout(const Model& model) {
  const DataConfig& stored = model.config->data;
  DataConfig data;
  data.columns = stored.columns;
  data.separator = stored.separator;
  data.encoding = stored.encoding;
  data.header = stored.header;
  data.item_separator = stored.item_separator;
  ReadOptions layout = layout_options(data);
  layout.prefers_utf8 = true;
  return layout;
}

DataConfig data_config_to_store(DataConfig data, FileFormat format, const ReadAs& read_as) {
  if (format == FileFormat::kAdjacency) data.format = "adjacency";
  if (read_as.item_separator != '\0') data.item_separator = read_as.item_separator;
  if (data.date_order.empty()) data.date_order = read_as.date_order;
  const bool has_names = read_as.has_header && !has_column_numbers(read_as.columns);
  if (!has_names) return data;
  // An explicit `header = "yes"` is replaced by the column names, because they also identify the header.
  const bool is_told = data.header == "yes";
  const auto name = [&](std::string& wanted, const std::string& found) {
    if ((is_told || read_as.is_by_contents || !wanted.empty()) && !(wanted == "none" && found.empty())) wanted = found;
  };
  name(data.columns.user, read_as.columns.user);
  name(data.columns.item, read_as.columns.item);
  name(read_as.columns.event.empty() ? data.columns.value : data.columns.event, read_as.columns.value);
  name(data.columns.time, read_as.columns.time);
  if (is_told) data.header = "auto";
  return data;
}

FileLayouts::FileLayouts(const DataConfig& data, bool is_remembered) {
  ReadOptions layout = layout_options(data);
  layout.prefers_utf8 = is_remembered;
  if (!is_default_layout(layout)) layouts_.push_back({layout, is_remembered});
}

FileLayouts::FileLayouts(const DataConfig& given, const Model& model, const std::vector<std::string>& files)
    : FileLayouts(given) {
  std::vector<std::string> texts = files;
  std::erase_if(texts, [](const std::string& file) { return file.empty() || Dataset::is_prepared(file); });
  const auto has_given = [this](const std::string& file) {
    return layout_fits_file(file, layouts_.front().options, false);
  };
  if (!layouts_.empty() && !texts.empty() && std::ranges::none_of(texts, has_given)) {
    (void)recognize(texts.front(), layouts_.front().options);
  }
  ReadOptions remembered = stored_layout(model);
  const bool expects_no_events = remembered.columns.event == "none";
  if (has_value_column_setting(given) || (expects_no_events && !given.events.empty())) remembered.columns.event.clear();
  if (is_default_layout(remembered)) return;
  const ReadOptions both = merge_layouts(layout_options(given), remembered);
  layouts_.insert(layouts_.begin(), {both, both.columns == remembered.columns});
  remembered.encoding = both.encoding;
  layouts_.push_back({remembered, true});  // The fallback for files that the given layout does not fit.
}

ReadOptions FileLayouts::options_for(const ReadOptions& reading, const std::filesystem::path& path) const {
  for (const auto& [options, is_remembered] : layouts_) {
    for (const ReadOptions& layout : with_fewer_columns(options)) {
      ReadOptions wanted = with_layout(reading, layout);
      if (layout_fits_file(path, wanted, is_remembered)) return wanted;
    }
  }
  // The encoding and the joining of items do not depend on the columns.
  ReadOptions detected = layouts_.empty() ? ReadOptions() : layouts_.front().options;
  detected.columns = {};
  detected.separator.clear();
  detected.header = HeaderLine::kAuto;
  detected.prefers_utf8 = true;
  return with_layout(reading, detected);
}

}  // namespace concerto
