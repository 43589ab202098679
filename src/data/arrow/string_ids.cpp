// See string_ids.hpp. The arrays come from a library in the same process, so their offsets are trusted.
#include "data/arrow/string_ids.hpp"

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/labels/label_table.hpp"

namespace concerto::data {
namespace {

constexpr std::size_t kIdsAtATime = 8192;

/// Element k of a buffer, counted from the array's offset.
template <class T>
T element_of(const arrow::Array& array, std::size_t buffer, std::size_t k) {
  T value{};
  std::memcpy(&value, static_cast<const T*>(array.buffers[buffer]) + array.offset + k, sizeof(T));
  return value;
}

bool is_null(const arrow::Array& array, std::size_t k) {
  if (array.null_count == 0 || array.buffers[0] == nullptr) return false;
  const std::size_t bit = array.offset + k;
  return (static_cast<const std::uint8_t*>(array.buffers[0])[bit / 8] >> (bit % 8) & 1U) == 0;
}

template <class Offset>
std::string_view text_between_offsets(const arrow::Array& array, std::size_t k) {
  const auto begin = element_of<Offset>(array, 1, k);
  return {static_cast<const char*>(array.buffers[2]) + begin,
          static_cast<std::size_t>(element_of<Offset>(array, 1, k + 1) - begin)};
}

std::string_view text_of(const arrow::Array& array, char format, std::size_t k) {
  if (format == 'u') return text_between_offsets<std::int32_t>(array, k);
  if (format == 'U') return text_between_offsets<std::int64_t>(array, k);
  // A view is the length, and then either 12 bytes of text, or a prefix, the number of a buffer and an offset.
  using View = std::array<std::uint32_t, 4>;
  const auto view = element_of<View>(array, 1, k);
  const char* const begin = view[0] <= 12
                                ? static_cast<const char*>(array.buffers[1]) + (array.offset + k) * sizeof(View) + 4
                                : static_cast<const char*>(array.buffers[2 + view[2]]) + view[3];
  return {begin, view[0]};
}

std::size_t index_of(const arrow::Array& array, char format, std::size_t k) {
  if (format == 'c' || format == 'C') return element_of<std::uint8_t>(array, 1, k);
  if (format == 's' || format == 'S') return element_of<std::uint16_t>(array, 1, k);
  if (format == 'i' || format == 'I') return element_of<std::uint32_t>(array, 1, k);
  return element_of<std::uint64_t>(array, 1, k);
}

/// Collects the ids of a column whose length is known.
class IdNumbering {
 public:
  IdNumbering(std::size_t count, ThreadPool& pool) : pool_(pool) { column_.values.resize(count); }

  /// Numbers the texts `text_at(0)` to `text_at(numbers.size() - 1)`.
  template <class TextAt>
  void number(std::span<std::uint32_t> numbers, const TextAt& text_at) {
    pool_.parallel_for(numbers.size(), kIdsAtATime, [&](std::size_t begin, std::size_t end, unsigned) {
      std::vector<std::string_view> texts;
      for (; begin < end; begin += texts.size()) {
        texts.resize(std::min(end - begin, kIdsAtATime));
        for (std::size_t k = 0; k < texts.size(); ++k) texts[k] = text_at(begin + k);
        table_.insert(texts, &numbers[begin]);
      }
    });
  }

  /// The place for the numbers of the next ids.
  std::span<std::uint32_t> next(std::size_t count) {
    return std::span(column_.values).subspan(std::exchange(done_, done_ + count), count);
  }

  IdColumn finish(const std::string& where) {
    std::vector<std::uint32_t> ranks;
    column_.labels = table_.take_sorted(ranks, pool_);
    column_.is_label = !column_.labels.empty();
    for (std::uint32_t& value : column_.values) value = ranks[value];
    if (column_.is_label && column_.labels.front().empty()) {
      const auto position = std::ranges::find(column_.values, 0U) - column_.values.begin();
      throw Error(ErrorCode::kBadInput, fmt::format("the id at position {} is empty", position), where);
    }
    return std::move(column_);
  }

 private:
  ThreadPool& pool_;
  LabelTable table_;
  IdColumn column_;
  std::size_t done_ = 0;
};

void number_dictionary(const arrow::Array& chunk, char index_format, char text_format, IdNumbering& numbering) {
  const std::span<std::uint32_t> values = numbering.next(chunk.length);
  std::vector<std::uint32_t> places(chunk.dictionary->length, kNoRow);
  std::vector<std::size_t> used;
  for (std::size_t k = 0; k < values.size(); ++k) {
    const std::size_t index = index_of(chunk, index_format, k);
    if (places.at(index) == kNoRow) {
      places[index] = static_cast<std::uint32_t>(used.size());
      used.push_back(index);
    }
    values[k] = places[index];
  }
  std::vector<std::uint32_t> numbers(used.size());
  numbering.number(numbers, [&](std::size_t k) { return text_of(*chunk.dictionary, text_format, used[k]); });
  for (std::uint32_t& value : values) value = numbers[value];
}

}  // namespace

std::optional<IdColumn> ids_of_strings(std::size_t count, const ReadStrings& read, const std::string& where,
                                       ThreadPool& pool) {
  IdNumbering numbering(count, pool);
  std::vector<std::string_view> ids;
  for (std::size_t first = 0; first < count; first += ids.size()) {
    ids.resize(std::min(count - first, kIdsAtATime * 2 * pool.size()));
    if (!read(first, ids)) return std::nullopt;
    numbering.number(numbering.next(ids.size()), [&ids](std::size_t k) { return ids[k]; });
  }
  return numbering.finish(where);
}

std::optional<ArrowStrings> ArrowStrings::read(arrow::Stream& stream, const std::string& where) {
  const auto require_success = [&](int status) {
    if (status == 0) return;
    const char* const reason = stream.get_last_error(&stream);
    throw Error(ErrorCode::kBadInput, fmt::format("cannot read the column: {}", reason != nullptr ? reason : "unknown"),
                where);
  };
  arrow::Schema schema{};
  require_success(stream.get_schema(&stream, &schema));
  ArrowStrings column;
  column.text_format_ = (schema.dictionary != nullptr ? *schema.dictionary : schema).format;
  if (schema.dictionary != nullptr) column.index_format_ = schema.format[0];
  schema.release(&schema);
  if (column.text_format_ != "u" && column.text_format_ != "U" && column.text_format_ != "vu") return std::nullopt;
  for (;;) {
    const auto release = [](arrow::Array* array) {
      const std::unique_ptr<arrow::Array> owned(array);
      if (array->release != nullptr) array->release(array);
    };
    const std::shared_ptr<arrow::Array> chunk(new arrow::Array{}, release);
    require_success(stream.get_next(&stream, chunk.get()));
    if (chunk->release == nullptr) return column;
    column.chunks_.push_back(chunk);
  }
}

IdColumn ArrowStrings::ids(const std::string& where, ThreadPool& pool) const {
  std::size_t count = 0;
  std::size_t missing = 0;
  std::size_t first_missing = 0;
  for (const auto& chunk : chunks_) {
    const bool may_lack = chunk->null_count != 0 || (index_format_ != 0 && chunk->dictionary->null_count != 0);
    for (std::size_t k = 0; may_lack && std::cmp_less(k, chunk->length); ++k) {
      const bool lacks =
          is_null(*chunk, k) || (index_format_ != 0 && is_null(*chunk->dictionary, index_of(*chunk, index_format_, k)));
      if (lacks && missing++ == 0) first_missing = count + k;
    }
    count += chunk->length;
  }
  if (missing > 0) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("missing or invalid in {} of {} interactions, first at position {}; drop these "
                            "interactions, for example with dropna()",
                            missing, count, first_missing),
                where);
  }
  IdNumbering numbering(count, pool);
  for (const auto& chunk : chunks_) {
    if (index_format_ != 0) {
      number_dictionary(*chunk, index_format_, text_format_[0], numbering);
    } else {
      numbering.number(numbering.next(chunk->length),
                       [&](std::size_t k) { return text_of(*chunk, text_format_[0], k); });
    }
  }
  return numbering.finish(where);
}

}  // namespace concerto::data
