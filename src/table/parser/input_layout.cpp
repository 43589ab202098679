// See input_layout.hpp. JSON lines are converted to a table before their layout is detected.
#include "table/parser/input_layout.hpp"

#include <algorithm>
#include <array>
#include <exception>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "concerto/base/error.hpp"

#include "table/bytes/json_lines.hpp"
#include "table/layout/header.hpp"
#include "table/layout/sample.hpp"
#include "table/parser/part_columns.hpp"
#include "table/text/text_fields.hpp"

namespace concerto::data {
namespace {

// Assigns nested fields such as "business.business_id" to the roles (user, item, value, time) that are unset in
// `columns`. This happens only if no top-level field has a standard name for the role.
void find_inner_fields(const std::vector<JsonField>& fields, ColumnNames& columns) {
  constexpr std::array<std::pair<ColumnRole, std::string ColumnNames::*>, 4> kRoles = {
      {{ColumnRole::kUser, &ColumnNames::user},
       {ColumnRole::kItem, &ColumnNames::item},
       {ColumnRole::kValue, &ColumnNames::value},
       {ColumnRole::kTime, &ColumnNames::time}}};
  for (const auto& [role, setting] : kRoles) {
    const auto is_known = [role = role](std::string_view name) { return is_known_name(name, role); };
    const auto is_outer = [&](const JsonField& field) { return is_known(field.name); };
    const auto is_inner = [&](const JsonField& field) {
      return !field.is_list && is_known(field.name.substr(field.name.rfind('.') + 1));
    };
    if (!(columns.*setting).empty() || std::any_of(fields.begin(), fields.end(), is_outer)) continue;
    const auto found = std::find_if(fields.begin(), fields.end(), is_inner);
    if (found != fields.end()) columns.*setting = found->name;
  }
}

TextLayout table_layout(const DetectLayout& detect, const std::vector<JsonField>& fields, ReadOptions options) {
  find_inner_fields(fields, options.columns);
  TextLayout layout = detect(fields, options);
  // Treat a field with arrays as a list column even if the arrays are too rare for the detection to notice.
  for (unsigned column = 0; column < fields.size(); ++column) {
    const bool is_known = std::ranges::find(layout.lists, column) != layout.lists.end();
    if (fields[column].is_list && layout.places.uses_column(column) && !is_known) layout.lists.push_back(column);
  }
  return layout;
}

// Detects the layout of fields that may include arrays. Arrays are read only if one of them holds the users or the
// items. Otherwise they are removed from `fields`.
TextLayout layout_with_array_fields(const DetectLayout& detect, std::vector<JsonField>& fields,
                                    const ReadOptions& options) {
  std::vector<JsonField> scalars = fields;
  std::erase_if(scalars, [](const JsonField& field) { return field.is_list; });
  if (scalars.size() == fields.size()) return table_layout(detect, fields, options);
  // Arrays come last, so that they do not take the place of a field that is identified by its position.
  std::ranges::stable_partition(fields, [](const JsonField& field) { return !field.is_list; });
  std::exception_ptr failure;
  const auto try_fields = [&](const std::vector<JsonField>& candidates) -> std::optional<TextLayout> {
    try {
      return table_layout(detect, candidates, options);
    } catch (const Error&) {
      // Keep the first error, because its message lists the array fields too.
      if (!failure) failure = std::current_exception();
      return std::nullopt;
    }
  };
  std::optional<TextLayout> with_lists = try_fields(fields);
  std::optional<TextLayout> plain = try_fields(scalars);
  const bool is_rated = plain && plain->places.value < scalars.size() &&
                        is_known_name(scalars[plain->places.value].name, ColumnRole::kValue);
  const auto is_list = [&](unsigned column) { return column < fields.size() && fields[column].is_list; };
  if (with_lists && !is_rated && (is_list(with_lists->places.user) || is_list(with_lists->places.item))) {
    return std::move(*with_lists);
  }
  if (!plain) std::rethrow_exception(failure);
  fields = std::move(scalars);
  return std::move(*plain);
}

TextLayout json_layout(TextInput& input, const std::vector<PartFile>& files, const TextSample& sample,
                       const ReadOptions& options) {
  std::vector<JsonField> fields = json_fields(sample.text);
  if (fields.empty() || json_rows(sample.text, fields).find_first_not_of('\n') == std::string::npos) {
    input.set_json_fields({{}});
    (void)input.sample(kSampleBytes);  // Throws if the first line is malformed.
    const bool is_cut = !sample.is_whole && sample.text.find('\n') == std::string::npos;
    throw Error(ErrorCode::kBadInput,
                is_cut ? "the first line is too long to detect the fields; move a shorter line to the top"
                       : "the JSON objects contain no strings or numbers in their first four levels of nesting",
                input.file().string());
  }
  if (!sample.is_whole) add_later_part_fields(fields, files, options);
  // Convert the objects to a table with the field names as its header, and detect the columns as in any other table.
  const auto detect = [&](const std::vector<JsonField>& chosen, ReadOptions as_table) {
    std::string table;
    for (const JsonField& field : chosen) table += (table.empty() ? "" : "\t") + field.name;
    std::ranges::replace_if(
        table, [](char character) { return character >= '\n' && character <= '\r'; }, ' ');
    as_table.format = FileFormat::kText;
    as_table.separator = "tab";
    as_table.header = HeaderLine::kYes;
    try {
      return detect_layout(table + '\n' + json_rows(sample.text, chosen), sample.is_whole, input.file(), as_table, true,
                           input.partition_names());
    } catch (const Error& error) {
      throw Error(error.code(), error.message(), place(input.file().string(), 1, 0));
    }
  };
  TextLayout layout = layout_of_named_fields(fields, detect, options, true);
  for (unsigned column = 0; column < fields.size(); ++column)
    fields[column].is_wanted = layout.places.uses_column(column);
  input.set_json_fields(std::move(fields));
  return layout;
}

// Returns a sample of the input that contains its first records in full, unless they are too long or have too many
// fields.
TextSample sample_first_records(TextInput& input) {
  constexpr std::size_t kMostBytes = std::size_t{1} << 26U;
  constexpr std::ptrdiff_t kMostSeparators = std::ptrdiff_t{1} << 21U;
  const auto is_separator = [](char character) {
    return character == ',' || character == ';' || character == '|' || character == '\t' || character == ' ' ||
           character == '\n';
  };
  TextSample best = input.sample(kSampleBytes);
  bool is_enough = best.is_whole || end_of_first_records(best.text, false) != std::string_view::npos;
  for (std::size_t bytes = 4 * kSampleBytes; !is_enough && bytes <= kMostBytes; bytes *= 4) {
    TextSample longer = input.sample(bytes);
    const std::size_t end = end_of_first_records(longer.text, longer.is_whole);
    is_enough = longer.is_whole || end != std::string_view::npos;
    if (end != std::string_view::npos && longer.text.size() > end + kSampleBytes) {
      longer.text.resize(end + kSampleBytes);
      longer.is_whole = false;
    }
    if (std::ranges::count_if(longer.text, is_separator) > kMostSeparators) break;
    if (is_enough || longer.text.find('\n', best.text.size()) != std::string::npos) best = std::move(longer);
  }
  return best;
}

}  // namespace

TextLayout layout_of_named_fields(std::vector<JsonField>& fields, const DetectLayout& detect,
                                  const ReadOptions& options, bool moves_lists) {
  TextLayout layout =
      moves_lists ? layout_with_array_fields(detect, fields, options) : table_layout(detect, fields, options);
  layout.skip_bytes = 0;
  layout.skip_lines = 0;
  layout.read_as.separator.clear();
  return layout;
}

TextLayout detect_input_layout(TextInput& input, const std::vector<PartFile>& files, const ReadOptions& options,
                               bool may_have_size) {
  input.set_json_fields({});
  const TextSample sample = sample_first_records(input);
  const bool may_be_json = options.format == FileFormat::kAuto || options.format == FileFormat::kJsonLines;
  const bool is_json = may_be_json && is_json_lines(sample.text, input.file());
  if (options.format == FileFormat::kJsonLines && !is_json) {
    throw Error(ErrorCode::kBadInput, "file is not in JSON lines format (one object per line)", input.file().string());
  }
  TextLayout layout = is_json ? json_layout(input, files, sample, options)
                              : detect_layout(sample.text, sample.is_whole, input.file(), options, may_have_size,
                                              input.partition_names());
  layout.read_as.encoding = input.encoding();
  if (layout.read_as.has_header && !is_json) {
    input.set_preamble({sample.text.substr(0, layout.skip_bytes), layout.delimiter});
  }
  return layout;
}

}  // namespace concerto::data
