// The fast walk over the rows of a Parquet batch. It takes a row only if each cell is plain, and otherwise writes the
// cells as text for `take_entry` (text_line.cpp), which alone decides what is right and what an error says.
#include <algorithm>
#include <charconv>
#include <cmath>
#include <limits>

#include <fmt/format.h>

#include "data/parser/text_parser.hpp"
#include "data/text/ids.hpp"
#include "data/text/missing.hpp"
#include "data/text/times.hpp"

namespace concerto::data {
namespace {

bool plain_value(const Cells& cells, std::size_t row, float& value) noexcept {
  if (cells.is_null(row)) return false;
  switch (cells.type()) {
    case Cells::Type::kInteger:
      value = static_cast<float>(cells.number<std::int64_t>(row));
      return true;
    case Cells::Type::kFloat:
      value = cells.number<float>(row);
      return std::isfinite(value);
    case Cells::Type::kDouble: {
      const auto number = cells.number<double>(row);
      const bool fits = std::fabs(number) <= std::numeric_limits<float>::max();
      value = fits ? static_cast<float>(number) : 0.0F;
      return fits;
    }
    default:
      return false;
  }
}

bool plain_time(const Cells& cells, std::size_t row, std::int64_t& time) noexcept {
  constexpr std::int64_t kYear2200 = 7'258'118'400 * kTicksPerSecond;
  const bool is_date = cells.type() == Cells::Type::kMicroseconds;
  if (cells.is_null(row) || (!is_date && cells.type() != Cells::Type::kInteger)) return false;
  const auto number = cells.number<std::int64_t>(row);
  time = is_date ? number : ticks_of(number);
  return number >= 0 && (!is_date || number < kYear2200);
}

/// The id of a cell in a column of numbers, or a negative number if the cell is anything else.
std::int64_t plain_number(const Cells& cells, std::size_t row) noexcept {
  if (cells.type() == Cells::Type::kInteger) return cells.number<std::int64_t>(row);
  if (cells.type() == Cells::Type::kDouble) {
    const auto number = cells.number<double>(row);
    return number > 0.0 && number < 1e15 && number == std::trunc(number) ? static_cast<std::int64_t>(number) : -1;
  }
  if (cells.type() != Cells::Type::kText) return -1;
  const std::string_view text = cells.text(row);
  std::int64_t number = -1;
  const bool is_whole =
      std::from_chars(text.data(), text.data() + text.size(), number).ptr == text.data() + text.size();
  return is_whole && (text.size() == 1 || (!text.starts_with('0') && !text.starts_with('-'))) ? number : -1;
}

bool is_plain_text(std::string_view text) noexcept {
  unsigned char is_odd = 0;
  for (const char letter : text) is_odd |= static_cast<unsigned char>(letter < ' ' || letter > '~' || letter == '"');
  return is_odd == 0;
}

/// Converts a whole column, and returns whether all of its cells are integers below `limit`.
bool all_plain_numbers(const Cells& cells, std::size_t rows, std::uint64_t limit, std::uint32_t* ids) noexcept {
  if (cells.type() != Cells::Type::kInteger || cells.has_nulls()) return false;
  std::uint64_t largest = 0;
  for (std::size_t row = 0; row < rows; ++row) {
    const auto number = cells.number<std::uint64_t>(row);
    ids[row] = static_cast<std::uint32_t>(number);
    largest = std::max(largest, number);
  }
  return largest < limit;
}

}  // namespace

bool TextParser::take_plain_columns(const RowBatch& batch) {
  const ColumnPlaces& places = rules_.layout.places;
  if (places.has_events || rules_.is_label[0] || rules_.is_label[1] ||
      !all_plain_numbers(batch.columns[places.user], batch.rows, rules_.limit[0], ids_[0].get()) ||
      !all_plain_numbers(batch.columns[places.item], batch.rows, rules_.limit[1], ids_[1].get())) {
    return false;
  }
  for (std::size_t row = 0; rules_.layout.has_values() && row < batch.rows; ++row) {
    if (!plain_value(batch.columns[places.value], row, values_[row])) return false;
  }
  for (std::size_t row = 0; rules_.keep_times && row < batch.rows; ++row) {
    if (!plain_time(batch.columns[places.time], row, times_[row])) return false;
  }
  count_ = batch.rows;
  lines_ += batch.rows;
  return true;
}

bool TextParser::take_plain_id(const Cells& cells, std::size_t row, std::size_t side, bool is_all_plain,
                               bool follows_plain_row) {
  if (cells.is_null(row)) return false;
  if (!rules_.is_label[side]) {
    const std::int64_t number = plain_number(cells, row);
    ids_[side][count_] = static_cast<std::uint32_t>(number);
    return number >= 0 && number < std::int64_t{rules_.limit[side]};
  }
  if (cells.type() == Cells::Type::kInteger) {
    const fmt::format_int digits(cells.number<std::int64_t>(row));
    const std::string_view label(digits.data(), digits.size());
    if (!saw_text_[side]) saw_text_[side] = whole_number(label).empty();
    ids_[side][count_] = labels_[side].insert(label);
    return true;
  }
  if (cells.type() != Cells::Type::kText) return false;
  const std::string_view label = cells.text(row);
  if (follows_plain_row && label == cells.text(row - 1)) {  // as in a table that is sorted by this column
    ids_[side][count_] = ids_[side][count_ - 1];
    return true;
  }
  return (is_all_plain || is_plain_text(label)) && refer_to_plain_label(side, label);
}

void TextParser::parse_batch(const RowBatch& batch) {
  const TextLayout& layout = rules_.layout;
  const ColumnPlaces& places = layout.places;
  const std::vector<Cells>& columns = batch.columns;
  const bool has_lists = !layout.lists.empty();
  // A list has at most one element for every two characters.
  std::size_t most = batch.rows;
  for (const unsigned column : layout.lists) {
    for (std::size_t row = 0; row < batch.rows && columns[column].type() == Cells::Type::kText; ++row)
      most += columns[column].text(row).size() / 2;
  }
  reset(most);
  if (!has_lists && take_plain_columns(batch)) return;
  const auto is_all_plain = [&](const Cells& cells) {
    return cells.type() == Cells::Type::kText && is_plain_text(cells.all_text(batch.rows));
  };
  const std::array<bool, 2> are_plain = {is_all_plain(columns[places.user]), is_all_plain(columns[places.item])};
  const auto take_value_at = [&](const Cells& cells, std::size_t row) {
    return places.has_events ? take_plain_event(cells.written(row)) : plain_value(cells, row, values_[count_]);
  };
  std::vector<std::string> written(columns.size());
  bool follows_plain_row = false;
  for (std::size_t row = 0; row < batch.rows; ++row, ++lines_) {
    const std::array<std::size_t, 2> known = {labels_[0].size(), labels_[1].size()};
    if (!has_lists && take_plain_id(columns[places.user], row, 0, are_plain[0], follows_plain_row) &&
        take_plain_id(columns[places.item], row, 1, are_plain[1], follows_plain_row) &&
        (!layout.has_values() || take_value_at(columns[places.value], row)) &&
        (!rules_.keep_times || plain_time(columns[places.time], row, times_[count_]))) {
      ++count_;
      follows_plain_row = true;
      continue;
    }
    follows_plain_row = false;
    for (std::size_t side = 0; side < 2; ++side) labels_[side].shrink(known[side]);
    for (std::size_t column = 0; column < columns.size(); ++column) written[column] = columns[column].written(row);
    fields_.assign(written.begin(), written.end());
    if (!(has_lists ? take_lists() : take_entry())) return;
  }
}

}  // namespace concerto::data
