// Lines of JSON are shown to the detection of layouts as the table that they become.
#include "data/parser/input_layout.hpp"

#include <algorithm>
#include <array>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "concerto/base/error.hpp"

#include "data/bytes/json_lines.hpp"
#include "data/text/header.hpp"
#include "data/text/text_fields.hpp"

namespace concerto::data {
namespace {

// Where no field has a known name, one inside of another object may: "business.business_id".
void find_inner_fields(const std::vector<JsonField>& fields, ColumnNames& columns) {
  constexpr std::array<std::pair<ColumnRole, std::string ColumnNames::*>, 4> kRoles = {
      {{ColumnRole::kUser, &ColumnNames::user},
       {ColumnRole::kItem, &ColumnNames::item},
       {ColumnRole::kValue, &ColumnNames::value},
       {ColumnRole::kTime, &ColumnNames::time}}};
  for (const auto& [role, setting] : kRoles) {
    const auto known = known_names(role);
    const auto is_known = [&](std::string_view name) {
      return std::find(known.begin(), known.end(), name_key(name)) != known.end();
    };
    const auto is_outer = [&](const JsonField& field) { return is_known(field.name); };
    const auto is_inner = [&](const JsonField& field) {
      return is_known(field.name.substr(field.name.rfind('.') + 1));
    };
    if (!(columns.*setting).empty() || std::any_of(fields.begin(), fields.end(), is_outer)) continue;
    const auto found = std::find_if(fields.begin(), fields.end(), is_inner);
    if (found != fields.end()) columns.*setting = found->name;
  }
}

// Objects become a table under the names of their fields, and columns are found in it as in any other.
TextLayout json_layout(TextInput& input, const TextSample& sample, const ReadOptions& options) {
  std::vector<JsonField> fields = json_fields(sample.text);
  const std::string rows = json_rows(sample.text, fields);
  if (fields.empty() || rows.empty()) {
    input.set_json_fields({{}});
    (void)input.sample(1);  // throws what is wrong with the first line
    throw Error(ErrorCode::kBadInput, "the JSON objects contain no strings or numbers", input.file().string());
  }
  std::string table;
  for (const JsonField& field : fields) table += (table.empty() ? "" : "\t") + field.name;
  std::replace_if(
      table.begin(), table.end(), [](char character) { return character >= '\n' && character <= '\r'; }, ' ');
  table += '\n' + rows;
  ReadOptions as_table = options;
  as_table.format = FileFormat::kText;
  as_table.separator = "tab";
  as_table.header = HeaderLine::kYes;
  find_inner_fields(fields, as_table.columns);
  TextLayout layout;
  try {
    layout = detect_layout(table, sample.is_whole, input.file(), as_table);
  } catch (const Error& error) {
    throw Error(error.code(), error.message(), place(input.file().string(), 1, 0));
  }
  layout.skip_bytes = 0;
  layout.skip_lines = 0;
  layout.read_as.separator.clear();
  for (unsigned column = 0; column < fields.size(); ++column) fields[column].is_wanted = layout.places.has(column);
  input.set_json_fields(std::move(fields));
  return layout;
}

}  // namespace

TextLayout layout_of(TextInput& input, const ReadOptions& options, bool may_have_size) {
  input.set_json_fields({});
  const TextSample sample = input.sample(kSampleBytes);
  const bool may_be_json = options.format == FileFormat::kAuto || options.format == FileFormat::kJsonLines;
  const bool is_json = may_be_json && is_json_lines(sample.text, input.file());
  if (options.format == FileFormat::kJsonLines && !is_json) {
    throw Error(ErrorCode::kBadInput, "file is not in JSON lines format (one object per line)", input.file().string());
  }
  TextLayout layout = is_json ? json_layout(input, sample, options)
                              : detect_layout(sample.text, sample.is_whole, input.file(), options, may_have_size);
  layout.read_as.encoding = input.encoding();
  if (layout.read_as.has_header && !is_json) {
    input.set_top({sample.text.substr(0, layout.skip_bytes), layout.delimiter});
  }
  return layout;
}

}  // namespace concerto::data
