// See part_columns.hpp.
#include "table/parser/part_columns.hpp"

#include <algorithm>

#include "concerto/base/error.hpp"

#include "io/storage/storage.hpp"
#include "table/bytes/encoding.hpp"
#include "table/bytes/text_input.hpp"
#include "table/layout/events.hpp"
#include "table/layout/header.hpp"
#include "table/typed/parquet_table.hpp"

namespace concerto::data {
namespace {

/// Returns the beginning of a part, or an empty string if it cannot be read. The reader reports the error when it
/// reaches that part.
std::string read_part_start(const PartFile& file, const ReadOptions& options) {
  constexpr std::size_t kBytes = 1U << 14U;
  try {
    return TextInput(file.path, {{file.path, file.size}}, options).sample(kBytes).text;
  } catch (const NotUtf8&) {
    return {};
  } catch (const Error&) {
    return {};
  }
}

}  // namespace

std::vector<PartFile> sample_later_parts(std::vector<PartFile> files) {
  std::erase_if(files, [](const PartFile& file) { return file.size == 0; });
  if (files.size() < 2) return {};
  const std::size_t count = storage::is_remote(files.front().path) ? 1 : std::min<std::size_t>(files.size() - 1, 64);
  std::vector<PartFile> chosen;
  for (std::size_t k = 1; k <= count; ++k) chosen.push_back(files[k * (files.size() - 1) / count]);
  return chosen;
}

bool fills_unassigned_role(const std::string& name, const std::vector<JsonField>& fields, const ReadOptions& options) {
  const auto takes = [&](const std::string& setting, const auto& is_known) {
    const auto fits = [&](const std::string& one) {
      return setting.empty() ? is_known(one) : name_key(one) == name_key(setting);
    };
    return fits(name) && std::ranges::none_of(fields, fits, &JsonField::name);
  };
  const auto known_as = [](ColumnRole role) {
    return [role](const std::string& one) { return is_known_name(one, role); };
  };
  const ColumnNames& given = options.columns;
  return takes(given.user, known_as(ColumnRole::kUser)) || takes(given.item, known_as(ColumnRole::kItem)) ||
         ((!options.may_lack_values || !given.value.empty()) && takes(given.value, known_as(ColumnRole::kValue))) ||
         takes(given.time, known_as(ColumnRole::kTime)) ||
         (!options.events.empty() && takes(given.event, is_event_column_name));
}

void add_later_part_fields(std::vector<JsonField>& fields, const std::vector<PartFile>& files,
                           const ReadOptions& options) {
  // The parser skips unknown fields. If no value field has been found yet, check every part so that values are not
  // silently dropped.
  const bool may_drop_values = files.size() > 1 && fills_unassigned_role("rating", fields, options);
  for (const PartFile& file : may_drop_values ? files : sample_later_parts(files)) {
    for (const JsonField& field : json_fields(read_part_start(file, options))) {
      if (fills_unassigned_role(field.name, fields, options)) fields.push_back(field);
    }
  }
}

void require_same_columns(const std::vector<PartFile>& files, const ReadOptions& options) {
  std::vector<std::string> first_names;
  const PartFile* first = nullptr;
  for (const PartFile& file : files) {
    const std::string text = read_part_start(file, options);
    if (text.empty()) continue;
    const PartStyle style = style_of_part(text, options.separator, options.header);
    if (!style.delimiter || style.header.empty()) return;
    Fields names;
    split_fields(style.header, *style.delimiter, names);
    if (first == nullptr) {
      first = &file;
      first_names.assign(names.begin(), names.end());
    }
    if (std::ranges::find_first_of(names, first_names) == names.end()) return;  // This line is not a header.
    for (const std::string& name : first_names) {
      if (std::ranges::count(names, name) == 0) throw_missing_column(name, file);
    }
    for (const std::string_view name : names) {
      if (std::ranges::count(first_names, name) == 0) throw_missing_column(name, *first);
    }
  }
}

}  // namespace concerto::data
