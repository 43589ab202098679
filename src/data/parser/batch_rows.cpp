// The fast walk over the rows of a typed batch. It takes a row only if each cell is plain, and otherwise writes the
// cells as text for `take_entry` (text_line.cpp), which alone decides what is right and what an error says.
#include <algorithm>
#include <charconv>
#include <cmath>
#include <limits>

#include <fmt/format.h>

#include "data/parser/text_parser.hpp"
#include "data/text/times.hpp"

namespace concerto::data {
namespace {

/// From here on, not every integer is a double.
constexpr double kFirstInexact = 0x1p53;

/// Reads an integer, or a floating-point number that stands for exactly one.
[[gnu::always_inline]] inline bool whole_cell(const Cells& cells, std::size_t row, std::int64_t& number) noexcept {
  if (cells.is_null(row)) return false;
  if (cells.type() == Cells::Type::kInteger) {
    number = cells.at<std::int64_t>(row);
    return true;
  }
  if (!cells.is_real() || !(std::fabs(cells.real(row)) < kFirstInexact)) return false;
  number = static_cast<std::int64_t>(cells.real(row));
  return static_cast<double>(number) == cells.real(row);
}

[[gnu::always_inline]] inline bool plain_value(const Cells& cells, std::size_t row, std::optional<float> missing,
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

[[gnu::always_inline]] inline bool plain_time(const Cells& cells, std::size_t row, std::int64_t& time) {
  if (cells.is_null(row) || cells.type() == Cells::Type::kBoolean) return false;
  if (cells.is_text() || cells.is_real()) {
    const std::optional<std::int64_t> ticks = cells.is_text() ? read_time(cells.text(row)) : read_time(cells.real(row));
    time = ticks.value_or(0);
    return ticks.has_value();
  }
  const auto number = cells.at<std::int64_t>(row);
  time = cells.type() == Cells::Type::kInteger ? ticks_of(number) : number;
  return cells.type() == Cells::Type::kInteger || is_plausible_date(number);
}

/// The id of a cell in a column of numbers, or a negative number if the cell is anything else.
[[gnu::always_inline]] inline std::int64_t plain_number(const Cells& cells, std::size_t row) noexcept {
  std::int64_t number = -1;
  if (!cells.is_text()) return whole_cell(cells, row, number) ? number : -1;
  const std::string_view text = cells.text(row);
  const bool is_whole =
      std::from_chars(text.data(), text.data() + text.size(), number).ptr == text.data() + text.size();
  return is_whole && (text.size() == 1 || (!text.starts_with('0') && !text.starts_with('-'))) ? number : -1;
}

}  // namespace

[[gnu::always_inline]] inline bool TextParser::take_plain_id(const Cells& cells, std::size_t row, std::size_t side,
                                                             std::uint32_t& id) {
  if (!rules_.is_label[side]) {
    const std::int64_t number = plain_number(cells, row);
    id = static_cast<std::uint32_t>(number);
    return number >= 0 && number < std::int64_t{rules_.limit[side]};
  }
  std::int64_t number = 0;
  if (!whole_cell(cells, row, number)) return false;
  const fmt::format_int digits(number);
  id = labels_[side].insert({digits.data(), digits.size()});
  return true;
}

std::size_t TextParser::take_plain_rows(const RowBatch& batch, std::size_t first, std::size_t count) {
  const ColumnPlaces& places = rules_.layout.places;
  // Each column shortens the run to its plain cells.
  const auto take_column = [&](unsigned column, auto* results, const auto& take) {
    const Cells& cells = batch.columns[column];
    std::size_t done = 0;
    while (done < count && take(cells, first + done, results[done])) ++done;
    count = done;
  };
  if (rules_.layout.has_values()) {
    take_column(places.value, values_.get() + count_, [&](const Cells& cells, std::size_t row, float& value) {
      if (!places.has_events) return plain_value(cells, row, rules_.missing_value, value);
      return cells.is_text() ? take_plain_event(cells.text(row), value) : take_plain_event(cells.written(row), value);
    });
  }
  if (rules_.keep_times)
    take_column(places.time, times_.get() + count_, [](auto&&... cell) { return plain_time(cell...); });
  const std::array<std::size_t, 2> known = {labels_[0].size(), labels_[1].size()};
  for (std::size_t side = 0; side < 2; ++side) {
    const unsigned column = side == 0 ? places.user : places.item;
    if (!rules_.is_label[side] || !batch.columns[column].is_text()) {
      take_column(column, ids_[side].get() + count_, [&](const Cells& cells, std::size_t row, std::uint32_t& id) {
        return take_plain_id(cells, row, side, id);
      });
      continue;
    }
    const std::span labels(&batch.columns[column].at<std::string_view>(first), count);
    const bool is_any_plain = rules_.keeps_any_id();
    count = 0;
    for (const std::string_view label : labels) {
      if (is_any_plain ? label.empty() : !is_printable_ascii(label) || !is_plain_label(side, label)) break;
      ++count;
    }
    labels_[side].refer(labels.first(count), ids_[side].get() + count_);
  }
  for (std::size_t side = 0; side < 2; ++side) labels_[side].shrink(rules_.is_label[side] ? known[side] + count : 0);
  count_ += count;
  lines_ += count;
  return count;
}

bool TextParser::take_written_row(const RowBatch& batch, std::size_t row) {
  const ColumnPlaces& places = rules_.layout.places;
  fields_.resize(batch.columns.size());
  std::array<std::string, 4> written;
  auto* text = written.begin();
  for (const unsigned column : {places.user, places.item, places.value, places.time}) {
    if (column == kNoColumn) continue;
    const Cells& cells = batch.columns[column];
    const bool is_id = column == places.user || column == places.item;
    std::int64_t number = 0;
    *text = whole_cell(cells, row, number) ? std::to_string(number) : cells.written(row);
    fields_[column] = is_id && cells.is_text() ? cells.text(row) : *text;
    if (is_id && cells.is_real() && !text->empty() && std::fabs(cells.real(row)) >= kFirstInexact)
      return fail(column + 1,
                  "the floating-point id " + *text + " is too large to be exact; store ids as integers or strings");
    ++text;
  }
  return rules_.layout.lists.empty() ? take_entry() : take_lists();
}

void TextParser::parse_batch(const RowBatch& batch) {
  const TextLayout& layout = rules_.layout;
  // A list has at most one element for every two characters.
  std::size_t most = batch.rows;
  for (const unsigned column : layout.lists) {
    for (std::size_t row = 0; row < batch.rows && batch.columns[column].is_text(); ++row)
      most += batch.columns[column].text(row).size() / 2;
  }
  reset(most);
  for (std::size_t side = 0; side < 2; ++side) {
    const unsigned column = side == 0 ? layout.places.user : layout.places.item;
    saw_strings_[side] = !batch.columns[column].holds_numbers();
    if (batch.columns[column].type() == Cells::Type::kList && std::ranges::count(layout.lists, column) == 0)
      return (void)fail(
          column + 1,
          "some cells from here on contain lists of ids; give each id its own row, for example with explode()");
  }
  // Runs grow while all is plain, so that the work that an odd row wastes is at most twice the useful work before it.
  for (std::size_t run = 1; lines_ < batch.rows;) {
    const std::size_t wanted = std::min(run, batch.rows - lines_);
    const std::size_t taken = layout.lists.empty() ? take_plain_rows(batch, lines_, wanted) : 0;
    run = 2 * taken + 1;
    if (taken == wanted) continue;
    if (!take_written_row(batch, lines_)) return;
    ++lines_;
  }
}

}  // namespace concerto::data
