// The fast path for parsing the rows of a typed batch. It handles a row only if all its cells are plain, which means
// that they need no cleanup and cause no error. Any other row is converted to text and passed to `take_entry`
// (text_line.cpp), which alone defines the validity rules and the error messages.
#include <algorithm>
#include <charconv>
#include <cmath>
#include <limits>
#include <utility>

#include <fmt/format.h>

#include "table/parser/text_parser.hpp"
#include "table/text/times.hpp"

namespace concerto::data {
namespace {

[[gnu::always_inline]] inline bool read_plain_value(const Cells& cells, std::size_t row, std::optional<float> missing,
                                                    float& value) noexcept {
  value = missing.value_or(1.0F);
  if (cells.is_null(row) || (cells.is_real() && std::isnan(cells.real(row)))) return missing.has_value();
  if (cells.type() == Cells::Type::kInteger || cells.type() == Cells::Type::kBoolean) {
    value = static_cast<float>(cells.at<std::int64_t>(row));
    return true;
  }
  if (!cells.is_real() || std::fabs(cells.real(row)) > std::numeric_limits<float>::max()) return false;
  value = static_cast<float>(cells.real(row));
  return true;
}

[[gnu::always_inline]] inline bool read_plain_time(const Cells& cells, std::size_t row, std::int64_t& time) {
  if (cells.is_null(row) || cells.type() == Cells::Type::kBoolean || cells.is_list()) return false;
  if (cells.is_text() || cells.is_real()) {
    const std::optional<std::int64_t> ticks = cells.is_text() ? read_time(cells.text(row)) : read_time(cells.real(row));
    time = ticks.value_or(0);
    return ticks.has_value();
  }
  const auto number = cells.at<std::int64_t>(row);
  time = cells.type() == Cells::Type::kInteger ? number_to_ticks(number) : number;
  return cells.type() == Cells::Type::kInteger || is_plausible_date(number);
}

/// Returns the integer id in a cell, or a negative number if the cell holds anything else.
[[gnu::always_inline]] inline std::int64_t read_plain_integer_id(const Cells& cells, std::size_t row) noexcept {
  std::int64_t number = -1;
  if (!cells.is_text()) return cells.read_integer(row, number) ? number : -1;
  const std::string_view text = cells.text(row);
  const bool is_whole =
      std::from_chars(text.data(), text.data() + text.size(), number).ptr == text.data() + text.size();
  return is_whole && (text.size() == 1 || (!text.starts_with('0') && !text.starts_with('-'))) ? number : -1;
}

/// Returns the common length of the cells of `row` in the `lists` columns. Returns nullopt if their lengths differ, or
/// if one is null or not a typed list.
std::optional<std::size_t> common_list_length(const RowBatch& batch, std::span<const unsigned> lists, std::size_t row) {
  for (const unsigned column : lists) {
    const Cells& cells = batch.columns[column];
    if (!cells.is_list() || cells.is_null(row) || cells.length(row) != batch.columns[lists.front()].length(row))
      return std::nullopt;
  }
  return batch.columns[lists.front()].length(row);
}

/// Expands consecutive rows of lists to one row per element, repeating the other cells. `lines` holds the source row of
/// each element.
RowBatch explode_lists(const RowBatch& batch, std::span<const unsigned> lists, const std::vector<std::int32_t>& lines) {
  RowBatch flat{lines.size(), batch.columns};
  for (unsigned column = 0; column < flat.columns.size(); ++column) {
    Cells& cells = flat.columns[column];
    cells = std::ranges::count(lists, column) > 0 ? cells.elements().slice_from(cells.offset(lines.front()))
                                                  : cells.select(lines, batch.rows);
  }
  return flat;
}

}  // namespace

[[gnu::always_inline]] inline bool TextParser::take_plain_id(const Cells& cells, std::size_t row, std::size_t side,
                                                             std::uint32_t& id) {
  if (!rules_.is_label[side]) {
    const std::int64_t number = read_plain_integer_id(cells, row);
    id = static_cast<std::uint32_t>(number);
    return number >= 0 && number < std::int64_t{rules_.limit[side]};
  }
  std::int64_t number = 0;
  if (!cells.read_integer(row, number)) return false;
  const fmt::format_int digits(number);
  id = labels_[side].insert({digits.data(), digits.size()});
  return true;
}

std::size_t TextParser::take_plain_labels(const Cells& cells, std::size_t first, std::size_t count, std::size_t side) {
  const auto is_plain =
      [&, is_any_plain = rules_.keeps_any_id() ](std::string_view label) __attribute__((always_inline)) {
    return is_any_plain ? !label.empty() : is_printable_ascii(label) && is_plain_label(side, label);
  };
  std::uint32_t* const ids = ids_[side].get() + count_;
  // Cache the dictionary only if it is not much larger than the batch, which bounds the memory.
  constexpr std::size_t kMostCodesPerRow = 16;
  if (!cells.dictionary().empty() && cells.dictionary().size() <= kMostCodesPerRow * batch_.rows) {
    coded_[side].set_dictionary(cells);
    return coded_[side].read_codes(cells, first, {ids, count}, is_plain);
  }
  std::size_t taken = 0;
  for (; taken < count; ++taken) {
    const std::string_view label = cells.text(first + taken);
    if (!is_plain(label)) break;
    ids[taken] = labels_[side].insert_view(label);
  }
  return taken;
}

std::size_t TextParser::take_plain_rows(const RowBatch& batch, std::size_t first, std::size_t count) {
  const ColumnAssignment& places = rules_.layout.places;
  // Each column is parsed up to its first cell that the fast path cannot handle. This reduces `count` for the later
  // columns.
  const auto take_column = [&](unsigned column, auto* results, const auto& take) {
    const Cells& cells = batch.columns[column];
    std::size_t done = 0;
    while (done < count && take(cells, first + done, results[done])) ++done;
    count = done;
  };
  if (rules_.layout.has_values()) {
    take_column(places.value, values_.get() + count_, [&](const Cells& cells, std::size_t row, float& value) {
      if (!places.has_events) return read_plain_value(cells, row, rules_.missing_value, value);
      return cells.is_text() ? take_plain_event(cells.text(row), value) : take_plain_event(cells.to_text(row), value);
    });
  }
  if (rules_.keep_times)
    take_column(places.time, times_.get() + count_, [](auto&&... cell) { return read_plain_time(cell...); });
  const std::array<std::size_t, 2> known = {labels_[0].size(), labels_[1].size()};
  for (std::size_t side = 0; side < 2; ++side) {
    const unsigned column = side == 0 ? places.user : places.item;
    if (!rules_.is_label[side] || !batch.columns[column].is_text()) {
      take_column(column, ids_[side].get() + count_, [&](const Cells& cells, std::size_t row, std::uint32_t& id) {
        return take_plain_id(cells, row, side, id);
      });
      continue;
    }
    count = take_plain_labels(batch.columns[column], first, count, side);
  }
  for (std::size_t side = 0; side < 2; ++side) labels_[side].shrink(rules_.is_label[side] ? known[side] + count : 0);
  count_ += count;
  return count;
}

bool TextParser::write_row(const RowBatch& batch, std::size_t row) {
  const ColumnAssignment& places = rules_.layout.places;
  fields_.resize(batch.columns.size());
  auto* text = written_.begin();
  for (const unsigned column : {places.user, places.item, places.value, places.time}) {
    if (column == kNoColumn) continue;
    const Cells& cells = batch.columns[column];
    const bool is_id = column == places.user || column == places.item;
    std::int64_t number = 0;
    const bool is_kept = is_id && cells.is_text();
    // Assign from a view to reuse the string's buffer. If an id repeats, its cached key may still point into that
    // buffer.
    if (!is_kept)
      text->assign(std::string_view(cells.read_integer(row, number) ? std::to_string(number) : cells.to_text(row)));
    fields_[column] = is_kept ? cells.text(row) : *text;
    if (is_id && cells.is_real() && !text->empty() && std::fabs(cells.real(row)) >= Cells::kFirstInexact)
      return fail(column + 1,
                  "the floating-point id " + *text + " is too large to be exact; store ids as integers or strings");
    ++text;
  }
  return true;
}

bool TextParser::take_flat_rows(const RowBatch& batch, std::span<const std::int32_t> lines) {
  const ColumnAssignment& places = rules_.layout.places;
  const auto is_single = [&](unsigned column) { return !lines.empty() && !batch_.columns[column].is_list(); };
  std::optional<std::uint64_t> written_line;
  // `run` is the number of rows to try on the fast path at once. It roughly doubles after each success, so a row that
  // needs the slow path wastes at most twice the useful work before it.
  for (std::size_t row = 0, run = 1; row < batch.rows;) {
    const std::size_t wanted = std::min(run, batch.rows - row);
    const std::size_t taken = take_plain_rows(batch, row, wanted);
    row += taken;
    run = 2 * taken + 1;
    if (taken == wanted) continue;
    facts_.lines = lines.empty() ? row : lines[row];
    if (!write_row(batch, row++)) return false;
    // As for lists in text, an id that all elements of a line share is normalized and stored only once.
    if (std::exchange(written_line, facts_.lines) != facts_.lines)
      begin_elements({is_single(places.user), is_single(places.item)});
    if (!take_entry()) return false;
  }
  return true;
}

void TextParser::parse_batch(const RowBatch& batch) {
  const TextLayout& layout = rules_.layout;
  std::vector<unsigned> lists = layout.lists;
  if (!rules_.keep_times) std::erase(lists, layout.places.time);
  std::size_t most = batch.rows;
  for (const unsigned column : lists) {
    const Cells& cells = batch.columns[column];
    if (cells.is_list()) most += cells.offset(batch.rows) - cells.offset(0);
    // A list that is written as text has at most one element for every two characters.
    for (std::size_t row = 0; row < batch.rows && cells.is_text(); ++row) most += cells.text(row).size() / 2;
  }
  reset(most);
  for (std::size_t side = 0; side < 2; ++side) {
    const unsigned column = side == 0 ? layout.places.user : layout.places.item;
    facts_.saw_strings[side] = !batch.columns[column].holds_numbers();
    if (batch.columns[column].type() >= Cells::Type::kNested && std::ranges::count(lists, column) == 0)
      return (void)fail(
          column + 1,
          "some cells from here on contain lists of ids; give each id its own row, for example with explode()");
  }
  if (lists.empty() && !take_flat_rows(batch, {})) return;
  // If a value or time column unexpectedly holds lists, leave the rows to `take_lists`, which reports the error.
  const bool can_explode = std::ranges::count_if(batch.columns, &Cells::is_list) == std::ssize(lists);
  for (std::size_t row = 0; !lists.empty() && row < batch.rows; ++row) {
    std::vector<std::int32_t> lines;
    for (; can_explode && row < batch.rows; ++row) {
      const std::optional<std::size_t> length = common_list_length(batch, lists, row);
      if (!length) break;
      lines.insert(lines.end(), *length, static_cast<std::int32_t>(row));
    }
    if (!lines.empty() && !take_flat_rows(explode_lists(batch, lists, lines), lines)) return;
    facts_.lines = row;
    if (row < batch.rows && !(write_row(batch, row) && take_lists())) return;
  }
  facts_.lines = batch.rows;
}

}  // namespace concerto::data
