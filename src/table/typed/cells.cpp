// See cells.hpp. Arrays come from a library in the same process, so their offsets are trusted.
#include "table/typed/cells.hpp"

#include <algorithm>
#include <chrono>
#include <cstring>
#include <utility>

#include <fmt/format.h>

#include "table/text/lists.hpp"
#include "table/text/text_fields.hpp"

namespace concerto::data {
namespace {

template <class Offset>
void texts_between_offsets(const arrow::Array& array, std::span<std::string_view> texts) {
  const Offset* const offsets = static_cast<const Offset*>(array.buffers[1]) + array.offset;
  const auto* const characters = static_cast<const char*>(array.buffers[2]);
  for (std::size_t k = 0; k < texts.size(); ++k) texts[k] = {characters + offsets[k], characters + offsets[k + 1]};
}

void append_texts(const arrow::Array& array, std::string_view format, std::vector<std::string_view>& all) {
  all.resize(all.size() + array.length);
  const std::span<std::string_view> texts = std::span(all).last(array.length);
  const auto* const validity = static_cast<const std::uint8_t*>(array.null_count == 0 ? nullptr : array.buffers[0]);
  const bool has_views = format == "vu";
  if (!has_views)
    format == "U" ? texts_between_offsets<std::int64_t>(array, texts)
                  : texts_between_offsets<std::int32_t>(array, texts);
  for (std::size_t k = 0; (has_views || validity != nullptr) && k < texts.size(); ++k) {
    const std::size_t row = array.offset + k;
    if (validity != nullptr && (validity[row / 8] >> (row % 8) & 1U) == 0) {
      texts[k] = {};
    } else if (has_views) {
      // An Arrow string view has 16 bytes and starts with the length. A string of up to 12 bytes follows inline. For a
      // longer one, the view holds a prefix, the index of a data buffer, and an offset into that buffer.
      const std::uint32_t* const view = static_cast<const std::uint32_t*>(array.buffers[1]) + 4 * row;
      texts[k] = {view[0] <= 12 ? reinterpret_cast<const char*>(view + 1)
                                : static_cast<const char*>(array.buffers[2 + view[2]]) + view[3],
                  view[0]};
    }
  }
}

std::string date_text(std::int64_t microseconds) {
  // Microseconds up to about the year 8300. A time clamped to this limit is still rejected by the parser.
  constexpr std::int64_t kFarthest = 200'000'000'000'000'000;
  const std::chrono::sys_time<std::chrono::microseconds> time{
      std::chrono::microseconds(std::clamp(microseconds, -kFarthest, kFarthest))};
  const auto day = std::chrono::floor<std::chrono::days>(time);
  const std::chrono::year_month_day date(day);
  const std::chrono::hh_mm_ss clock(time - day);
  std::string text = fmt::format("{:04}-{:02}-{:02} {:02}:{:02}:{:02}", static_cast<int>(date.year()),
                                 static_cast<unsigned>(date.month()), static_cast<unsigned>(date.day()),
                                 clock.hours().count(), clock.minutes().count(), clock.seconds().count());
  if (clock.subseconds().count() != 0) text += fmt::format(".{:06}", clock.subseconds().count());
  return text;
}

}  // namespace

Cells::Cells(Type type, const void* numbers, const void* validity, Memory memory)
    : type_(type),
      holds_numbers_(type == Type::kInteger || is_real()),
      values_(numbers),
      validity_(static_cast<const std::uint8_t*>(validity)),
      memory_(std::move(memory)) {}

Cells::Cells(std::vector<std::string_view> texts, Memory memory)
    : values_(texts.data()),
      memory_(std::make_shared<std::pair<decltype(texts), Memory>>(std::move(texts), std::move(memory))) {}

Cells Cells::copy_of(Type type, std::span<const std::byte> numbers, std::span<const std::byte> validity) {
  const auto bytes = std::make_shared<std::vector<std::byte>>(numbers.begin(), numbers.end());
  bytes->insert(bytes->end(), validity.begin(), validity.end());
  return {type, bytes->data(), validity.empty() ? nullptr : bytes->data() + numbers.size(), bytes};
}

Cells Cells::from_lists(Cells elements, std::span<const std::int64_t> offsets, std::span<const std::byte> validity) {
  return copy_of(Type::kList, std::as_bytes(offsets), validity).with_elements(std::move(elements));
}

Cells Cells::with_elements(Cells elements) const {
  Cells lists = *this;
  lists.holds_numbers_ = elements.holds_numbers_;
  lists.elements_ = std::make_shared<const Cells>(std::move(elements));
  return lists;
}

Cells Cells::from_arrow(const arrow::Array& array, const arrow::Schema& schema, const Memory& memory) {
  const std::string_view format = schema.format;
  if (schema.dictionary != nullptr) {
    Cells coded(Type::kText, array.dictionary->buffers[1], nullptr, memory);
    coded.codes_ = static_cast<const std::int32_t*>(array.buffers[1]);
    coded.dictionary_size_ = array.dictionary->length;
    return coded;
  }
  if (format.starts_with("w:")) return {Type::kText, array.buffers[1], nullptr, memory};
  if (format == "u") {
    std::vector<std::string_view> texts;
    append_texts(array, format, texts);
    return {std::move(texts), memory};
  }
  const Type type = format == "l"    ? Type::kInteger
                    : format == "f"  ? Type::kFloat
                    : format == "g"  ? Type::kDouble
                    : format == "+L" ? Type::kList
                                     : Type::kMicroseconds;
  const Cells cells = Cells(type, array.buffers[1], array.null_count == 0 ? nullptr : array.buffers[0], memory)
                          .slice_from(array.offset);
  return cells.is_list() ? cells.with_elements(from_arrow(*array.children[0], *schema.children[0], memory)) : cells;
}

std::optional<Cells> Cells::from_string_stream(arrow::Stream& stream) {
  const auto schema = arrow::make_auto_released<arrow::Schema>();
  if (stream.get_schema(&stream, schema.get()) != 0) return std::nullopt;
  const std::string_view format = schema->format;
  if (format != "u" && format != "U" && format != "vu") return std::nullopt;
  const auto chunks = std::make_shared<std::vector<std::shared_ptr<arrow::Array>>>();
  for (std::vector<std::string_view> texts;;) {
    arrow::Array& chunk = *chunks->emplace_back(arrow::make_auto_released<arrow::Array>());
    if (stream.get_next(&stream, &chunk) != 0) return std::nullopt;
    if (chunk.release == nullptr) return Cells(std::move(texts), chunks);
    append_texts(chunk, format, texts);
  }
}

Cells Cells::reinterpret_as(Type type, bool holds_numbers) const {
  if (is_list()) return with_elements(elements_->reinterpret_as(type, holds_numbers));
  Cells other = *this;
  other.type_ = type;
  other.holds_numbers_ = holds_numbers;
  return other;
}

Cells Cells::slice_from(std::size_t first) const {
  Cells rest = *this;
  rest.first_ += first;
  return rest;
}

Cells Cells::select(std::vector<std::int32_t> rows, std::size_t count) const {
  if (values_ == nullptr) return {};
  if (!is_text()) {
    const std::size_t width = type_ == Type::kFloat ? sizeof(float) : sizeof(double);
    std::vector<std::byte> numbers(rows.size() * width);
    std::vector<std::byte> validity((rows.size() + 7) / 8);
    for (std::size_t k = 0; k < rows.size(); ++k) {
      if (rows[k] < 0 || is_null(rows[k])) continue;
      std::memcpy(&numbers[k * width], static_cast<const std::byte*>(values_) + (first_ + rows[k]) * width, width);
      validity[k / 8] |= std::byte{1} << (k % 8);
    }
    return copy_of(type_, numbers, validity);
  }
  Cells coded = *this;
  if (codes_ == nullptr) {
    coded.values_ = &at<std::string_view>(0);
    coded.dictionary_size_ = count;
  } else {
    for (std::int32_t& row : rows) row = row < 0 ? row : code(row);
  }
  coded.first_ = 0;
  coded.codes_ = rows.data();
  coded.memory_ = std::make_shared<std::pair<decltype(rows), Memory>>(std::move(rows), memory_);
  return coded;
}

std::string Cells::list_to_text(std::size_t row) const {
  std::string list = "[";
  for (std::size_t k = offset(row); k < offset(row + 1); ++k) {
    if (list.size() > 1) list += ',';
    append_quoted(elements_->is_text() ? std::string(elements_->text(k)) : elements_->to_text(k), list);
  }
  return list + ']';
}

std::string Cells::to_text(std::size_t row) const {
  if (is_null(row) || (is_real() && std::isnan(real(row)))) return {};
  switch (type_) {
    case Type::kInteger:
      return std::to_string(at<std::int64_t>(row));
    case Type::kBoolean:
      return at<std::int64_t>(row) != 0 ? "True" : "False";
    case Type::kFloat:
      return fmt::to_string(at<float>(row));
    case Type::kDouble:
      return fmt::to_string(at<double>(row));
    case Type::kMicroseconds:
      return date_text(at<std::int64_t>(row));
    case Type::kDay:
      return date_text(at<std::int64_t>(row)).substr(0, std::size("YYYY-MM-DD") - 1);
    case Type::kList:
      return list_to_text(row);
    default:
      return std::string(trimmed(text(row)));
  }
}

}  // namespace concerto::data
