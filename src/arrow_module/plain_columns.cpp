// Converts Arrow's many column types to the few that the engine reads.
#include "arrow_module/plain_columns.hpp"

#include <algorithm>
#include <string>
#include <string_view>

#include <arrow/array.h>
#include <arrow/builder.h>
#include <arrow/compute/cast.h>
#include <arrow/compute/exec.h>
#include <arrow/extension_type.h>
#include <arrow/util/checked_cast.h>
#include <arrow/util/utf8.h>

namespace concerto::arrow_module {
namespace {

using ArrayPointer = std::shared_ptr<arrow::Array>;
using arrow::internal::checked_cast;

arrow::Result<ArrayPointer> cast_array(const ArrayPointer& array, const std::shared_ptr<arrow::DataType>& type) {
  if (array->type()->Equals(type)) return array;
  arrow::compute::CastOptions options;
  options.allow_time_truncate = true;  // Allow nanoseconds to be truncated to microseconds.
  arrow::compute::ExecContext context(arrow::system_memory_pool());
  return arrow::compute::Cast(*array, type, options, &context);
}

/// Converts times to microseconds. A time that would overflow, such as the largest integer used for "never", becomes
/// null.
arrow::Result<ArrayPointer> to_microseconds(const ArrayPointer& array) {
  const std::shared_ptr<arrow::DataType> type = arrow::timestamp(arrow::TimeUnit::MICRO);
  if (auto all = cast_array(array, type); all.ok()) return all;
  arrow::TimestampBuilder times(type, arrow::system_memory_pool());
  for (std::int64_t row = 0; row < array->length(); ++row) {
    const auto one = cast_array(array->Slice(row, 1), type);
    ARROW_RETURN_NOT_OK(one.ok() ? times.AppendArraySlice(*(*one)->data(), 0, 1) : times.AppendNull());
  }
  return times.Finish();
}

arrow::Result<ArrayPointer> durations_to_seconds(const arrow::DurationArray& durations) {
  const double per_second =
      std::array{1.0, 1e3, 1e6, 1e9}[checked_cast<const arrow::DurationType&>(*durations.type()).unit()];
  arrow::DoubleBuilder seconds(arrow::system_memory_pool());
  for (const std::optional<std::int64_t> ticks : durations)
    ARROW_RETURN_NOT_OK(ticks ? seconds.Append(static_cast<double>(*ticks) / per_second) : seconds.AppendNull());
  return seconds.Finish();
}

/// Appends `bytes` as hexadecimal digits. Exactly 16 bytes are formatted as a UUID.
void append_hexadecimal(std::string_view bytes, std::string& text) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  for (std::size_t k = 0; k < bytes.size(); ++k) {
    if (bytes.size() == 16 && k >= 4 && k <= 10 && k % 2 == 0) text += '-';
    const auto byte = static_cast<unsigned char>(bytes[k]);
    text += {kDigits[byte >> 4U], kDigits[byte & 15U]};
  }
}

/// Builds a string column by calling `write(row, text)` for each non-null row of `array`. Null rows stay null.
template <class Write>
arrow::Result<ArrayPointer> build_string_column(const arrow::Array& array, const Write& write) {
  arrow::StringBuilder strings(arrow::system_memory_pool());
  std::string text;
  for (std::int64_t row = 0; row < array.length(); ++row) {
    text.clear();
    if (array.IsValid(row)) write(row, text);
    ARROW_RETURN_NOT_OK(array.IsValid(row) ? strings.Append(text) : strings.AppendNull());
  }
  return strings.Finish();
}

/// Converts binary values to hexadecimal strings. If `may_be_text` is set, values that look like text are kept as they
/// are, because Hive and Impala store strings without marking them as such.
arrow::Result<ArrayPointer> binary_to_strings(const ArrayPointer& array, bool may_be_text) {
  ARROW_ASSIGN_OR_RAISE(const ArrayPointer binary, cast_array(array, arrow::binary()));
  arrow::util::InitializeUTF8();
  return build_string_column(*binary, [&](std::int64_t row, std::string& text) {
    const std::string_view bytes = checked_cast<const arrow::BinaryArray&>(*binary).GetView(row);
    const bool has_control = std::ranges::any_of(bytes, [](unsigned char byte) { return byte < ' ' || byte == 0x7f; });
    if (may_be_text && !has_control && arrow::util::ValidateUTF8(bytes)) {
      text = bytes;
    } else {
      append_hexadecimal(bytes, text);
    }
  });
}

/// Converts decimals to strings. A whole number gets no decimal places, so that it is the same id as an integer.
arrow::Result<ArrayPointer> decimals_to_strings(const ArrayPointer& array) {
  ARROW_ASSIGN_OR_RAISE(const ArrayPointer strings, cast_array(array, arrow::utf8()));
  return build_string_column(*strings, [&](std::int64_t row, std::string& text) {
    text = checked_cast<const arrow::StringArray&>(*strings).GetView(row);
    if (text.starts_with("0E")) text = "0";
    const std::size_t last = text.find_last_not_of('0');
    if (last != std::string::npos && text[last] == '.') text.resize(last);
  });
}

bool has_inner_lists(const arrow::DataType& type) {
  return type.id() == arrow::Type::STRUCT ? has_inner_lists(*type.field(0)->type()) : type.num_fields() > 0;
}

arrow::Result<ArrayPointer> to_string_column(const ArrayPointer& array) {
  ARROW_ASSIGN_OR_RAISE(const ArrayPointer plain, plain_column(array));
  return cast_array(plain, arrow::utf8());
}

void append_element(const arrow::Array& strings, std::int64_t place, bool is_nested, std::string& text) {
  const std::string_view element =
      strings.IsValid(place) ? checked_cast<const arrow::StringArray&>(strings).GetView(place) : "";
  if (is_nested) {
    text += element.empty() ? "[]" : element;
    return;
  }
  text += '"';
  for (const char letter : element) {
    if (letter == '"' || letter == '\\') text += '\\';
    text += letter;
  }
  text += '"';
}

/// Formats each list as a JSON array. If the string array `keys` is given, formats each list as a JSON object that maps
/// `keys` to `items`.
template <class List>
arrow::Result<ArrayPointer> lists_to_strings(const List& lists, const ArrayPointer& keys = {},
                                             const ArrayPointer& items = {}) {
  const ArrayPointer values = keys ? items : lists.values();
  const bool is_nested = has_inner_lists(*values->type());
  ARROW_ASSIGN_OR_RAISE(const ArrayPointer elements, to_string_column(values));
  return build_string_column(lists, [&](std::int64_t row, std::string& text) {
    text += keys ? '{' : '[';
    for (std::int64_t k = 0; k < lists.value_length(row); ++k) {
      if (k > 0) text += ',';
      if (keys) {
        append_element(*keys, lists.value_offset(row) + k, false, text);
        text += ':';
      }
      append_element(*elements, lists.value_offset(row) + k, is_nested, text);
    }
    text += keys ? '}' : ']';
  });
}

}  // namespace

std::shared_ptr<arrow::DataType> plain_type(const arrow::DataType& type) {
  switch (type.id()) {
    case arrow::Type::DICTIONARY:
      return plain_type(*checked_cast<const arrow::DictionaryType&>(type).value_type());
    case arrow::Type::EXTENSION:
      return plain_type(*checked_cast<const arrow::ExtensionType&>(type).storage_type());
    case arrow::Type::HALF_FLOAT:
    case arrow::Type::FLOAT:
      return arrow::float32();
    case arrow::Type::DOUBLE:
      return arrow::float64();
    case arrow::Type::TIMESTAMP:
    case arrow::Type::DATE32:
    case arrow::Type::DATE64:
      return arrow::timestamp(arrow::TimeUnit::MICRO);
    case arrow::Type::DURATION:
      return arrow::int64();
    case arrow::Type::UINT64:
      return arrow::utf8();
    default:
      return arrow::is_integer(type.id()) ? arrow::int64() : arrow::utf8();
  }
}

arrow::Result<ArrayPointer> plain_column(const ArrayPointer& array, bool in_seconds) {
  switch (array->type_id()) {
    case arrow::Type::STRUCT: {
      ARROW_ASSIGN_OR_RAISE(const ArrayPointer field,
                            checked_cast<const arrow::StructArray&>(*array).GetFlattenedField(0));
      return plain_column(field, in_seconds);
    }
    case arrow::Type::DICTIONARY: {
      const auto& type = checked_cast<const arrow::DictionaryType&>(*array->type());
      ARROW_ASSIGN_OR_RAISE(const ArrayPointer values, cast_array(array, type.value_type()));
      return plain_column(values);
    }
    case arrow::Type::EXTENSION:
      return plain_column(checked_cast<const arrow::ExtensionArray&>(*array).storage());
    case arrow::Type::MAP: {
      const auto& maps = checked_cast<const arrow::MapArray&>(*array);
      ARROW_ASSIGN_OR_RAISE(const ArrayPointer keys, to_string_column(maps.keys()));
      return lists_to_strings(maps, keys, maps.items());
    }
    case arrow::Type::LIST:
      return lists_to_strings(checked_cast<const arrow::ListArray&>(*array));
    case arrow::Type::LARGE_LIST:
      return lists_to_strings(checked_cast<const arrow::LargeListArray&>(*array));
    case arrow::Type::FIXED_SIZE_LIST:
      return lists_to_strings(checked_cast<const arrow::FixedSizeListArray&>(*array));
    case arrow::Type::BINARY:
    case arrow::Type::LARGE_BINARY:
    case arrow::Type::BINARY_VIEW:
      return binary_to_strings(array, true);
    case arrow::Type::FIXED_SIZE_BINARY:
      return binary_to_strings(array, false);
    case arrow::Type::TIMESTAMP:
    case arrow::Type::DATE32:
    case arrow::Type::DATE64:
      return to_microseconds(array);
    case arrow::Type::DURATION:
      return in_seconds ? durations_to_seconds(checked_cast<const arrow::DurationArray&>(*array))
                        : cast_array(array, arrow::int64());
    default:
      return arrow::is_decimal(array->type_id()) ? decimals_to_strings(array)
                                                 : cast_array(array, plain_type(*array->type()));
  }
}

arrow::Result<ArrayPointer> list_column(const ArrayPointer& array) {
  if (array->type_id() == arrow::Type::EXTENSION)
    return list_column(checked_cast<const arrow::ExtensionArray&>(*array).storage());
  if (array->type_id() == arrow::Type::STRUCT) {
    ARROW_ASSIGN_OR_RAISE(const ArrayPointer field,
                          checked_cast<const arrow::StructArray&>(*array).GetFlattenedField(0));
    return list_column(field);
  }
  ARROW_ASSIGN_OR_RAISE(const ArrayPointer lists, cast_array(array, arrow::large_list(array->type()->field(0))));
  ARROW_ASSIGN_OR_RAISE(const ArrayPointer elements,
                        plain_column(checked_cast<const arrow::LargeListArray&>(*lists).values()));
  const std::shared_ptr<arrow::ArrayData> plain = lists->data()->Copy();
  plain->type = arrow::large_list(elements->type());
  plain->child_data = {elements->data()};
  return arrow::MakeArray(plain);
}

}  // namespace concerto::arrow_module
