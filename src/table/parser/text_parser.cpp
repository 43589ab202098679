// The fast walk over lines of the common form. It takes a line only if each character of it is as expected; at the
// first surprise it goes back to the beginning of the line and hands it to `take_line` (text_line.cpp), which alone
// decides what is right and what an error says.
#include "table/parser/text_parser.hpp"

#include "table/bytes/encoding.hpp"
#include "table/text/ids.hpp"
#include "table/text/missing.hpp"
#include "table/text/parse_number.hpp"
#include "table/text/plain_field.hpp"
#include "table/text/times.hpp"

namespace concerto::data {
namespace {

bool skip_newline(const char*& at) noexcept {
  if (*at == '\n') {
    ++at;
    return true;
  }
  if (at[0] == '\r' && at[1] == '\n') {
    at += 2;
    return true;
  }
  return false;
}

template <bool kTwoCharacters>
bool skip_delimiter(const char*& at, char delimiter) noexcept {
  if constexpr (kTwoCharacters) {
    if (at[0] != ':' || at[1] != ':') return false;
    at += 2;
  } else {
    if (*at != delimiter) return false;
    ++at;
  }
  return true;
}

/// A whole number as an id, without the ".0" of programs that hold it as a decimal. "007" is none.
[[gnu::always_inline]] inline bool read_id(const char*& text, std::uint64_t& id) noexcept {
  const char* const begin = text;
  if (!read_digits(text, id) || (*begin == '0' && text - begin > 1)) return false;
  if (*text != '.') return true;
  do ++text;
  while (*text == '0');
  return text[-1] == '0';
}

/// Passes over a field in quotes that stand for nothing else. Apart, so that `skip_field` stays short.
[[gnu::noinline]] bool skip_quoted(const char*& at, char delimiter) noexcept {
  const char* text = at + 1;
  while (*text != '"' && *text != '\n') ++text;
  if (*text == '\n' || text[-1] == '\\') return false;
  ++text;
  if (*text != delimiter && *text != '\n' && *text != '\r') return false;
  at = text;
  return true;
}

/// Passes over a field that is not looked at. False where it may be something else than it seems: quotes may hide
/// delimiters, and blanks around fields are taken off.
template <bool kTwoCharacters>
bool skip_field(const char*& at, char delimiter, bool may_quote) noexcept {
  if (*at == '"') return may_quote && skip_quoted(at, delimiter);
  if (*at == '\t' && delimiter != '\t') return false;
  if (*at == ' ' || (delimiter == ' ' && (*at == '\r' || *at == '\n'))) return false;
  const char* text = find_plain_field_end(at, delimiter);
  while (*text != '\n' && !(*text == delimiter && (!kTwoCharacters || text[1] == delimiter))) {
    if (delimiter == ' ' && *text == '\t') return false;
    ++text;
  }
  at = text;
  return true;
}

/// Takes printable ASCII, which may be in quotes. The result is empty if the quotes contain anything else.
[[gnu::always_inline]] inline std::string_view take_plain_field(const char*& text, char delimiter,
                                                                bool may_quote) noexcept {
  const bool is_quoted = *text == '"' && may_quote;
  const char* const begin = text + (is_quoted ? 1 : 0);
  const char* const end = find_plain_field_end(begin, delimiter);
  if (is_quoted && *end != '"') return {};
  text = end + (is_quoted ? 1 : 0);
  return {begin, end};
}

/// Can `parse_rows` read it: the ids first, the value behind them, then the time, and nothing else?
bool is_in_order(const TextLayout& layout) noexcept {
  const ColumnAssignment& places = layout.places;
  const unsigned next = layout.has_values() ? 3 : 2;
  const bool has_ids = places.user + places.item == 1;
  const bool has_value = !layout.has_values() || places.value == 2;
  const bool has_time = places.time != kNoColumn;
  return has_ids && has_value && (!has_time || (places.time == next && !layout.has_dates)) &&
         layout.columns == next + (has_time ? 1 : 0);
}

/// What `read_short_decimal` takes for the mark of decimals. Between commas, decimal commas stand in quotes.
char point_of(const TextLayout& layout) noexcept {
  return layout.decimal_mark == DecimalMark::kComma && layout.delimiter != Delimiter::kComma ? ',' : '.';
}

[[gnu::always_inline]] inline bool read_value(const char*& text, const char* end, char point, float& value) noexcept {
  if (read_stars(text, value, point)) return true;
  const char* rest = text;  // `text` stays in a register
  const bool is_read = read_short_decimal(rest, value, point) || (point == '.' && read_decimal(rest, end, value));
  text = rest;
  return is_read;
}

/// Is it the text at `at`, where a line begins?
bool begins_with_header(const TextLayout& layout, const char* at, const char* end) noexcept {
  const std::string& header = layout.header;
  return !header.empty() && *at == header[0] &&
         std::string_view(at, static_cast<std::size_t>(end - at)).starts_with(header);
}

}  // namespace

void TextParser::parse(const TableChunk& chunk) {
  parse_chunk(chunk);
  if (!rules_.events.shows_some() || rules_.layout.places.has_events || !rules_.layout.has_values()) return;
  // A plain value must not pass for the weight of a shown event.
  for (float& value : std::span(values_.get(), count_)) value = EventWeights::marked(value, false);
}

void TextParser::parse_chunk(const TableChunk& chunk) {
  if (chunk.load_batch) {
    batch_ = {};
    batch_ = chunk.load_batch();
    return parse_batch(batch_);
  }
  has_other_bytes_ = !is_utf8({chunk.begin(), chunk.size});
  const TextLayout& layout = rules_.layout;
  // The shortest entry is "1 1" and a newline; within an adjacency line or a list a delimiter and a digit.
  reset(chunk.size / (layout.format == FileFormat::kAdjacency || !layout.lists.empty() ? 2 : 4) + 1);
  const bool has_labels = rules_.is_label[0] || rules_.is_label[1];
  if (layout.format == FileFormat::kAdjacency) {
    return has_labels ? parse_slowly(chunk.begin(), chunk.end()) : parse_adjacency(chunk.begin(), chunk.end());
  }
  if (!layout.lists.empty() || layout.has_bare_lists || layout.is_boxed)
    return parse_slowly(chunk.begin(), chunk.end());
  const bool is_double = layout.delimiter == Delimiter::kDoubleColon;
  if (has_labels || layout.places.has_events || !is_in_order(layout)) {
    return is_double ? parse_columns<true>(chunk.begin(), chunk.end())
                     : parse_columns<false>(chunk.begin(), chunk.end());
  }
  if (is_double && layout.has_values()) return parse_rows<true, true>(chunk.begin(), chunk.end());
  if (is_double) return parse_rows<true, false>(chunk.begin(), chunk.end());
  if (layout.has_values()) return parse_rows<false, true>(chunk.begin(), chunk.end());
  return parse_rows<false, false>(chunk.begin(), chunk.end());
}

void TextParser::reset(std::size_t most) {
  if (most > capacity_) {
    for (auto& ids : ids_) ids = std::make_unique_for_overwrite<std::uint32_t[]>(most);
    if (rules_.layout.has_values()) values_ = std::make_unique_for_overwrite<float[]>(most);
    if (rules_.keep_times) times_ = std::make_unique_for_overwrite<std::int64_t[]>(most);
    capacity_ = most;
  }
  count_ = 0;
  facts_ = {};
  for (LabelList& labels : labels_) labels.clear();
}

template <bool kTwoCharacters, bool kHasValue>
void TextParser::parse_rows(const char* at, const char* end) {
  const TextLayout& layout = rules_.layout;
  const char delimiter = delimiter_text(layout.delimiter).front();
  const char point = point_of(layout);
  const std::uint64_t base = layout.index_base;
  const std::size_t first_side = layout.places.user;  // the item may stand first
  const std::uint64_t first_limit = rules_.limit[first_side];
  const std::uint64_t second_limit = rules_.limit[1 - first_side];
  const bool has_time = layout.places.time != kNoColumn;
  const bool keep_times = rules_.keep_times;
  std::uint32_t* const firsts = ids_[first_side].get();
  std::uint32_t* const seconds = ids_[1 - first_side].get();
  float* const values = values_.get();
  // Below: an id less the base, as an unsigned number, is at or above the limit also where the id is below the base.
  const auto take = [&](const char*& line) {
    const char* text = line;
    std::uint64_t first = 0;
    std::uint64_t second = 0;
    std::uint64_t time = 0;
    float value = 1.0F;
    if (!read_id(text, first) || first - base >= first_limit) return false;
    if (!skip_delimiter<kTwoCharacters>(text, delimiter)) return false;
    if (!read_id(text, second) || second - base >= second_limit) return false;
    if constexpr (kHasValue) {
      if (!skip_delimiter<kTwoCharacters>(text, delimiter)) return false;
      if (!read_value(text, end, point, value)) return false;
    }
    if (has_time && (!skip_delimiter<kTwoCharacters>(text, delimiter) || !read_long_digits(text, time))) return false;
    if (!skip_newline(text)) return false;
    firsts[count_] = static_cast<std::uint32_t>(first - base);
    seconds[count_] = static_cast<std::uint32_t>(second - base);
    if constexpr (kHasValue) values[count_] = value;
    if (keep_times) times_[count_] = number_to_ticks(static_cast<std::int64_t>(time));
    ++count_;
    ++facts_.lines;
    line = text;
    return true;
  };
  while (at < end) {
    if (!take(at) && !take_line(at, end)) return;
  }
}

template <bool kTwoCharacters>
void TextParser::parse_columns(const char* at, const char* end) {
  enum class Field : std::uint8_t { kUser, kItem, kValue, kEvent, kTime, kOther };
  const TextLayout& layout = rules_.layout;
  const char delimiter = delimiter_text(layout.delimiter).front();
  const char point = point_of(layout);
  const bool may_quote = has_quotes(layout.delimiter);
  const bool has_labels = rules_.is_label[0] || rules_.is_label[1];  // else names are no ids
  std::vector<Field> fields(layout.columns, Field::kOther);
  fields[layout.places.user] = Field::kUser;
  fields[layout.places.item] = Field::kItem;
  if (layout.has_values()) fields[layout.places.value] = layout.places.has_events ? Field::kEvent : Field::kValue;
  if (rules_.keep_times) fields[layout.places.time] = Field::kTime;
  const auto take_id_at = [&](const char*& text, std::size_t side) __attribute__((always_inline)) {
    if (rules_.is_label[side]) {
      const std::string_view label = take_plain_field(text, delimiter, may_quote);
      ids_[side][count_] = labels_[side].insert_view(label);
      return is_plain_label(side, label);
    }
    std::uint64_t id = 0;
    if (!read_id(text, id) || id >= rules_.limit[side]) return false;
    ids_[side][count_] = static_cast<std::uint32_t>(id);
    return true;
  };
  const auto take_time_at = [&](const char*& text) {
    // Between double colons, a time may contain colons. It is then plain only as the last field.
    const auto time =
        read_time(take_plain_field(text, kTwoCharacters && layout.has_dates ? '\n' : delimiter, may_quote));
    times_[count_] = time.value_or(0);
    return time.has_value();
  };
  const auto take_field = [&](const char*& text, Field field) {
    switch (field) {
      case Field::kUser:
        return take_id_at(text, 0);
      case Field::kItem:
        return take_id_at(text, 1);
      case Field::kValue:
        return read_value(text, end, point, values_[count_]);
      case Field::kEvent:
        return take_plain_event(take_plain_field(text, delimiter, may_quote), values_[count_]);
      case Field::kTime:
        return take_time_at(text);
      case Field::kOther:
        break;
    }
    return skip_field<kTwoCharacters>(text, delimiter, may_quote);
  };
  const auto take = [&](const char*& line) {
    const char* text = line;
    for (const Field& field : fields) {
      if ((&field != fields.data() && !skip_delimiter<kTwoCharacters>(text, delimiter)) || !take_field(text, field))
        return false;
    }
    if (!skip_newline(text)) return false;
    ++count_;
    ++facts_.lines;
    line = text;
    return true;
  };
  while (at < end) {
    const std::array<std::size_t, 2> known = {labels_[0].size(), labels_[1].size()};
    // Between spaces, the footer "(3 rows)" would look like two ids.
    const bool may_be_other = has_labels && (begins_with_header(layout, at, end) || (delimiter == ' ' && *at == '('));
    if (!may_be_other && take(at)) continue;
    for (std::size_t side = 0; side < 2; ++side) labels_[side].shrink(known[side]);
    if (!take_line(at, end)) return;
  }
}

void TextParser::parse_adjacency(const char* at, const char* end) {
  const Delimiter kind = rules_.layout.delimiter;
  const char delimiter = delimiter_text(kind).front();
  const auto take = [&](const char*& line) {
    const char* text = line;
    std::uint64_t user = 0;
    if (!read_id(text, user) || user >= rules_.limit[0]) return false;
    std::size_t count = count_;
    while (!skip_newline(text)) {
      std::uint64_t item = 0;
      if (!skip_delimiter<false>(text, delimiter)) return false;
      if (!read_id(text, item) || item >= rules_.limit[1]) return false;
      ids_[0][count] = static_cast<std::uint32_t>(user);
      ids_[1][count] = static_cast<std::uint32_t>(item);
      ++count;
    }
    count_ = count;
    ++facts_.lines;
    line = text;
    return true;
  };
  while (at < end) {
    if ((kind == Delimiter::kDoubleColon || !take(at)) && !take_line(at, end)) return;
  }
}

void TextParser::parse_slowly(const char* at, const char* end) {
  while (at < end && take_line(at, end)) {
  }
}

bool TextParser::take_plain_event(std::string_view type, float& value) const {
  value = rules_.events.listed(type).value_or(EventWeights::kSkip);
  return value != EventWeights::kSkip;
}

void TextParser::number_labels(std::size_t side, LabelTable& table) {
  coded_[side].assign_numbers({ids_[side].get(), count_}, labels_[side], table);
}

}  // namespace concerto::data
