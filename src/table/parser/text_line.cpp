// The parser's general path, which handles any line. It defines which lines are valid, which are skipped, and what the
// error messages say.
#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "table/bytes/encoding.hpp"
#include "table/layout/events.hpp"
#include "table/parser/text_parser.hpp"
#include "table/text/ids.hpp"
#include "table/text/missing.hpp"
#include "table/text/parse_number.hpp"
#include "table/text/times.hpp"

namespace concerto::data {
namespace {

const char* skip_lines_hint(const TextLayout& layout) {
  return layout.read_as.is_frame ? R"(; drop such rows, or give the estimator settings={"data.missing": "skip"})"
                                 : kSkipMissingHint;
}

/// Returns the roles of the columns in file order, as in " (user, item, value)". Returns an empty string if some column
/// has no role.
std::string column_roles(const TextLayout& layout) {
  const ColumnAssignment& places = layout.places;
  std::string roles;
  for (unsigned column = 0; column < layout.columns; ++column) {
    if (!places.uses_column(column)) return {};
    roles += column == 0 ? " (" : ", ";
    for (const RoleSetting& role : kRoles) {
      if (places.*role.place == column) roles += places.has_events && column == places.value ? "event" : role.name;
    }
  }
  return roles + ")";
}

std::string field_count_message(const TextLayout& layout, std::size_t found, std::string_view line) {
  return "expected " + counted(layout.columns, "field") + column_roles(layout) + ", found " + std::to_string(found) +
         ": " + quote(without_return(line));
}

/// Returns whether a quoted field spans many lines that look like complete records, which indicates two stray quotes.
bool encloses_records(std::string_view text, const TextLayout& layout) {
  constexpr std::size_t kManyLines = 20;
  Fields fields;
  std::size_t records = 0;
  for (std::size_t end = text.find('\n'); end != std::string_view::npos && records < kManyLines; ++records) {
    text.remove_prefix(end + 1);
    end = text.find('\n');
    split_fields(text.substr(0, end), layout.delimiter, fields);
    if (fields.size() != layout.columns) return false;
  }
  return records == kManyLines;
}

std::string non_flat_list_message(std::string_view field, ListKind kind) {
  if (kind == ListKind::kAbbreviated) {
    return quote(field) +
           " is a list that was shortened or cut off; export it in full, for example by "
           "converting NumPy arrays with tolist()";
  }
  return quote(field) +
         " is a list of lists, objects or pairs; write one interaction per line, or one flat list each "
         "for the items, the values and the times";
}

}  // namespace

bool TextParser::take_line(const char*& at, const char* end) {
  const TextLayout& layout = rules_.layout;
  const std::string_view text(at, static_cast<std::size_t>(end - at));
  std::size_t length = layout.has_line_breaks ? quoted_line_end(text, layout.delimiter, true) : text.find('\n');
  length = std::min(length, text.size() - 1);
  const std::string_view line = text.substr(0, length);
  const QuoteFacts quotes = layout.split(line, fields_, scratch_);
  if (quotes.is_open && !layout.has_line_breaks) {
    facts_.saw_line_break = true;
    return false;
  }
  if (layout.has_line_breaks && encloses_records(line, layout))
    return fail(0, "a quote that opens here encloses many lines of interactions; remove it, or close it on this line");
  if (quotes.has_escapes) unescape_quotes(line, fields_, unescaped_);
  if (layout.is_row(line, fields_, layout.columns) &&
      !(layout.format == FileFormat::kAdjacency ? take_adjacency() : take_row(line))) {
    CONCERTO_CHECK(facts_.problem || facts_.needs_labels[0] || facts_.needs_labels[1],
                   "the rest of a chunk would be lost");
    return false;
  }
  facts_.lines += 1 + (layout.has_line_breaks ? static_cast<std::uint64_t>(std::ranges::count(line, '\n')) : 0);
  at += length + 1;
  return true;
}

void TextParser::tidy_key(std::size_t side, unsigned field) {
  Key& key = keys_[side];
  key.text = normalize_id(fields_[field], key.scratch);
  key.is_blank = (rules_.keeps_any_id() ? fields_[field] : key.text).empty();
  key.is_damaged = !rules_.keeps_any_id() && !rules_.layout.is_index && has_control_character(key.text);
}

bool TextParser::check_key(std::size_t side, unsigned field) {
  if (!keys_[side].is_damaged) return check_encoding(field);
  return reject_line(field + 1, quote(keys_[side].text) + " is not a valid id: it contains a control character");
}

bool TextParser::check_encoding(unsigned field) {
  return !has_other_bytes_ || is_utf8(fields_[field]) || fail(field + 1, not_utf8_message(fields_[field]));
}

bool TextParser::is_missing(std::size_t side) const {
  const std::string_view cell = keys_[side].text;
  if (keys_[side].is_blank) return true;
  if (rules_.missing == MissingEntries::kKeep) return false;
  const CellKind kind = cell_kind(cell);
  if (kind != CellKind::kMissingAmongNumbers) return kind == CellKind::kMissing;
  const std::vector<std::string>& words = rules_.missing_words[side];
  return rules_.are_numbers[side] || std::ranges::find(words, cell) != words.end();
}

std::optional<unsigned> TextParser::missing_field() const {
  const TextLayout& layout = rules_.layout;
  if (layout.is_index) return std::nullopt;
  const ColumnAssignment& places = layout.places;
  if (is_missing(0)) return places.user;
  if (is_missing(1)) return places.item;
  if (layout.has_values() && !places.has_events && !rules_.missing_value &&
      cell_kind(fields_[places.value]) != CellKind::kData) {
    return places.value;
  }
  if (rules_.keep_times && !rules_.may_lack_times && is_missing_time_cell(fields_[places.time])) {
    return places.time;
  }
  return std::nullopt;
}

bool TextParser::skip_missing(unsigned field) {
  if (rules_.missing == MissingEntries::kSkip) {
    ++facts_.skipped;
    return true;
  }
  const ColumnAssignment& places = rules_.layout.places;
  const std::string_view user = fields_[places.user];
  const std::string_view text = fields_[field];
  if (places.has_events && field == places.value)
    return fail(field + 1, std::string("the event type is missing") + skip_lines_hint(rules_.layout));
  std::string what = field == places.user    ? "the user is missing"
                     : field == places.value ? "the value is missing"
                     : field == places.time  ? "the timestamp is missing"
                                             : "the item is missing";
  if (is_total(user)) {
    what = quote(user) + " marks a row of totals, not an interaction";
  } else if (field == places.value && parse_float(text).kind == NumberKind::kNotFinite) {
    what = quote(text) + " is not a finite number";
  } else if (!text.empty()) {
    what += ": " + quote(text);
  }
  what += skip_lines_hint(rules_.layout);
  if (field == places.value && !is_total(user) && !rules_.layout.read_as.is_frame)
    what += "; to ignore all values, use --columns value=none";
  return fail(field + 1, std::move(what));
}

bool TextParser::take_row(std::string_view line) {
  const TextLayout& layout = rules_.layout;
  const std::size_t found = fields_.size();
  const std::size_t least = layout.filled_columns == 0 ? layout.columns : layout.filled_columns;
  const auto is_empty = [](std::string_view field) { return field.empty(); };
  const std::size_t known = std::min<std::size_t>(found, layout.columns);
  if (found < least || !std::all_of(fields_.begin() + static_cast<std::ptrdiff_t>(known), fields_.end(), is_empty)) {
    return reject_line(0, field_count_message(layout, found, line)) || !facts_.problem;
  }
  return layout.lists.empty() ? take_entry() : take_lists();
}

void TextParser::begin_elements(std::array<bool, 2> is_repeated) {
  is_repeated_ = is_repeated;
  repeated_label_ = {};
  if (is_repeated[0]) tidy_key(0, rules_.layout.places.user);
  if (is_repeated[1]) tidy_key(1, rules_.layout.places.item);
}

// Adds one interaction for each list element. The lists of a line are read in parallel, and its other fields apply to
// all elements.
bool TextParser::take_lists() {
  const TextLayout& layout = rules_.layout;
  std::array<unsigned, 4> columns{};
  std::size_t lists = 0;
  begin_elements({true, true});
  for (const unsigned column : layout.lists) {
    if (column == layout.places.time && !rules_.keep_times) continue;
    const ListKind kind = lists_[lists].split_in_list_column(fields_[column], layout.read_as.item_separator);
    if (kind == ListKind::kNone) continue;
    if (kind != ListKind::kFlat)
      return reject_line(column + 1, non_flat_list_message(fields_[column], kind)) || !facts_.problem;
    if (column == layout.places.user) is_repeated_[0] = false;
    if (column == layout.places.item) is_repeated_[1] = false;
    columns[lists++] = column;
  }
  const auto length_of = [&](std::size_t list) { return lists_[list].elements().size(); };
  std::size_t length = 1;
  for (std::size_t list = 0; list < lists; ++list) {
    if (columns[list] == layout.places.user || columns[list] == layout.places.item) length = length_of(list);
  }
  for (std::size_t list = 0; list < lists; ++list) {
    if (length_of(list) == length) continue;
    if (const auto field = missing_field()) return skip_missing(*field);
    return reject_line(columns[list] + 1, "the list has " + counted(length_of(list), "element") +
                                              ", but the line has " + counted(length, "interaction") +
                                              "; give all lists of a line the same length") ||
           !facts_.problem;
  }
  for (std::size_t element = 0; element < length; ++element) {
    for (std::size_t list = 0; list < lists; ++list) {
      const bool is_id = columns[list] == layout.places.user || columns[list] == layout.places.item;
      fields_[columns[list]] = is_id ? lists_[list].elements()[element] : trimmed(lists_[list].elements()[element]);
    }
    if (!take_entry()) return false;
  }
  return true;
}

bool TextParser::take_entry() {
  const TextLayout& layout = rules_.layout;
  float value = 1.0F;
  if (layout.places.has_events) {  // Check the event type first, since a skipped event may have no item.
    const std::string_view type = fields_[layout.places.value];
    if (cell_kind(type) != CellKind::kData && !rules_.events.listed(type)) return skip_missing(layout.places.value);
    if (!check_encoding(layout.places.value)) return false;
    const std::optional<float> weight = rules_.events.weight_of(type);
    if (!weight) return fail(layout.places.value + 1, unlisted_event_message(type, layout.read_as.is_frame));
    if (*weight == EventWeights::kSkip) {
      ++facts_.skipped_events;
      return true;
    }
    value = *weight;
  }
  if (!is_repeated_[0]) tidy_key(0, layout.places.user);
  if (!is_repeated_[1]) tidy_key(1, layout.places.item);
  if (const auto field = missing_field()) return skip_missing(*field);
  std::uint32_t user = 0;
  std::uint32_t item = 0;
  std::int64_t time = 0;
  // The ids are stored last, so that a skipped line leaves none behind.
  const bool is_readable =
      check_key(0, layout.places.user) && check_key(1, layout.places.item) &&
      (!layout.has_values() || layout.places.has_events || take_value(layout.places.value, value)) &&
      (!rules_.keep_times || take_time(layout.places.time, time));
  if (!is_readable) return !facts_.problem;
  const bool user_fits = take_id(0, layout.places.user, user);
  if (!user_fits && facts_.problem) return false;
  if (!take_id(1, layout.places.item, item) || !user_fits) return false;
  ids_[0][count_] = user;
  ids_[1][count_] = item;
  if (layout.has_values()) values_[count_] = value;
  if (rules_.keep_times) times_[count_] = time;
  ++count_;
  return true;
}

bool TextParser::take_adjacency() {
  while (fields_.back().empty()) fields_.pop_back();  // Drop a spreadsheet's padding. At least one field is not empty.
  tidy_key(0, 0);
  if (is_missing(0)) return skip_missing(0);
  if (!check_key(0, 0)) return !facts_.problem;
  std::uint32_t user = 0;
  const bool user_fits = take_id(0, 0, user);
  if (facts_.problem) return false;
  bool fits = user_fits;
  for (unsigned field = 1; field < fields_.size(); ++field) {
    tidy_key(1, field);
    if (is_missing(1)) (void)skip_missing(field);
    if (is_missing(1) || !check_key(1, field)) {
      if (facts_.problem) return false;
      continue;
    }
    std::uint32_t item = 0;
    fits = take_id(1, field, item) && fits;
    if (facts_.problem) return false;
    ids_[0][count_] = user;
    ids_[1][count_] = item;
    ++count_;
  }
  return fits;
}

bool TextParser::take_id(std::size_t side, unsigned field, std::uint32_t& id) {
  const std::string_view text = keys_[side].text;
  if (rules_.is_label[side]) return take_label(side, field, id);
  if (rules_.layout.is_index) return take_index(side, field, id);
  const std::string_view whole = whole_number(text);
  const bool is_padded = whole.size() > 1 && whole[0] == '0' && !rules_.is_declared[side];  // "007" is a string id.
  const auto number = is_digits(whole) && !is_padded ? digits_value(whole) : exact_integer(text);
  if (number && *number < rules_.limit[side]) {
    id = static_cast<std::uint32_t>(*number);
    if (!rules_.keeps_spellings() || fields_[field] == std::to_string(id)) return true;
  } else if (number && rules_.is_declared[side]) {
    return fail(field + 1, beyond_limit(side, text));
  }
  facts_.needs_labels[side] = true;
  return false;
}

bool TextParser::take_index(std::size_t side, unsigned field, std::uint32_t& id) {
  const std::string_view whole = whole_number(fields_[field]);
  const std::string_view text = whole.empty() ? fields_[field] : whole;
  const std::uint32_t base = rules_.layout.index_base;
  if (!is_digits(text)) {
    const bool is_negative = text[0] == '-' && is_digits(text.substr(1));
    return fail(field + 1, quote(text) + (is_negative ? " is negative; indices start at " + std::to_string(base)
                                                      : std::string(" is not an index")));
  }
  const auto number = digits_value(text);
  if (number && *number < base) return fail(field + 1, quote(text) + " is not an index; indices start at 1");
  if (!number || *number - base >= rules_.limit[side]) return fail(field + 1, beyond_limit(side, text));
  id = static_cast<std::uint32_t>(*number - base);
  return true;
}

bool TextParser::take_label(std::size_t side, unsigned field, std::uint32_t& id) {
  if (repeated_label_[side]) {
    id = *repeated_label_[side];
    return true;
  }
  const std::string_view text = keys_[side].text;
  if (rules_.missing != MissingEntries::kKeep && cell_kind(text) == CellKind::kMissingAmongNumbers) {
    if (!facts_.no_number[side]) {
      const std::string what = is_total(text) ? quote(text) + " marks a row of totals, not an interaction"
                                              : std::string("the ") + kRoles[side].name + " is missing: " + quote(text);
      facts_.no_number[side] = LineProblem{facts_.lines, field + 1, what + skip_lines_hint(rules_.layout)};
    }
  } else {
    facts_.saw_text[side] = facts_.saw_text[side] || (whole_number(text).empty() && !has_exponent(text));
  }
  if (text.ends_with('0')) facts_.saw_decimal[side] = facts_.saw_decimal[side] || text.contains('.');
  id = labels_[side].insert(rules_.keeps_spellings() ? fields_[field] : text);
  if (is_repeated_[side]) repeated_label_[side] = id;
  return true;
}

bool TextParser::take_value(unsigned field, float& value) {
  const std::string_view text = fields_[field];
  if (const std::optional<bool> flag = rules_.layout.has_booleans ? parse_boolean(text) : std::nullopt) {
    value = *flag ? 1.0F : 0.0F;
    return true;
  }
  // Only values that may be returns get an accountant's sign. As a rating, "2-" may be a grade.
  const std::string plain = with_plain_sign(std::string(text));
  const ParsedFloat parsed = parse_value(rules_.missing_value ? plain : text, rules_.layout.decimal_mark);
  value = parsed.kind == NumberKind::kFinite ? parsed.value : rules_.missing_value.value_or(1.0F);
  // A return must not count as a purchase, even if values are optional.
  if (parsed.kind == NumberKind::kNotANumber && plain.starts_with('-') &&
      text.find_first_of("0123456789") != std::string_view::npos)
    return reject_line(field + 1, quote(text) + " is not a number; write negative values as in -1234.5");
  // If values are optional, text such as "not rated" is acceptable. But if no header was detected, such text may belong
  // to an undetected header, so it is still checked unless it is a marker for a missing value.
  if (rules_.missing_value && (rules_.layout.read_as.has_header || cell_kind(text) != CellKind::kData)) return true;
  switch (parsed.kind) {
    case NumberKind::kFinite:
      return true;
    case NumberKind::kNotANumber:
      return reject_line(field + 1, text.empty() ? std::string("the value is missing") : invalid_number_message(text));
    case NumberKind::kNotFinite:
      return reject_line(field + 1, quote(text) + " is not a finite number");
    case NumberKind::kTooLarge:
      return reject_line(field + 1, quote(text) + " is too large: the limit is 3.4e38");
  }
  return false;
}

bool TextParser::take_time(unsigned field, std::int64_t& time) {
  const std::optional<std::int64_t> parsed = read_time(fields_[field]);
  time = parsed.value_or(kMissingTime);
  if (parsed || is_missing_time_cell(fields_[field])) return true;
  if (rules_.missing != MissingEntries::kSkip) {  // The reader decides at the end whether these are too many.
    if (facts_.bad_dates++ == 0)
      facts_.first_bad_date = {facts_.lines, field + 1, quote(fields_[field]) + " " + kNoTimestamp};
    return false;
  }
  return reject_line(field + 1, quote(fields_[field]) + " " + kNoTimestamp);
}

bool TextParser::reject_line(unsigned field, std::string message) {
  if (field > 0 && !check_encoding(field - 1)) return false;
  if (rules_.missing != MissingEntries::kSkip || rules_.layout.is_index)
    return fail(field, message + (rules_.layout.is_index ? "" : skip_lines_hint(rules_.layout)));
  if (facts_.unreadable++ == 0) facts_.first_unreadable = LineProblem{facts_.lines, field, std::move(message)};
  ++facts_.skipped;
  return false;
}

bool TextParser::fail(unsigned field, std::string message) {
  facts_.problem = LineProblem{facts_.lines, field, std::move(message)};
  return false;
}

std::string TextParser::beyond_limit(std::size_t side, std::string_view text) const {
  const std::uint64_t last = std::uint64_t{rules_.limit[side]} - 1 + rules_.layout.index_base;
  if (!rules_.is_declared[side])
    return quote(text) + " is too large: the largest allowed index is " + std::to_string(last);
  return quote(text) + " is out of range for the declared " + counted(rules_.limit[side], kRoles[side].name) +
         " (the last index is " + std::to_string(last) + ")";
}

}  // namespace concerto::data
