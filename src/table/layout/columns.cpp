// Chooses columns (see columns.hpp) by settings first, then by standard names, then by position and words in names.
#include "table/layout/columns.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <map>
#include <optional>
#include <set>
#include <unordered_map>
#include <unordered_set>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "table/layout/column_names.hpp"
#include "table/layout/events.hpp"
#include "table/reader.hpp"
#include "table/text/ids.hpp"
#include "table/text/lists.hpp"
#include "table/text/missing.hpp"
#include "table/text/times.hpp"
#include "table/text/values.hpp"

namespace concerto::data {
namespace {

constexpr std::size_t kMaxPositionalColumns = 4;
/// The number of repeated cells in a column below which the repeats may be due to chance.
constexpr std::size_t kEnoughRepeats = 10;
constexpr std::size_t kMinReliableLines = 100;

// What the sampled cells of a column contain.

struct CellCounts {
  std::size_t filled = 0;
  std::size_t distinct = 0;

  [[nodiscard]] std::size_t repeats() const noexcept { return filled - distinct; }
};

CellCounts count_cells(const TableSample& table, unsigned column) {
  std::unordered_set<std::string_view> distinct;
  std::size_t filled = 0;
  for (const Fields& line : table.lines) {
    if (cell_kind(cell_at(line, column)) != CellKind::kData) continue;
    distinct.insert(line[column]);
    ++filled;
  }
  return {filled, distinct.size()};
}

/// Returns whether `holds` is true for at least half of the non-empty cells, or `if_empty` if all are empty. This
/// tolerates a few bad lines, which are reported when they are parsed.
bool most_cells_match(const TableSample& table, unsigned column, bool (*holds)(std::string_view),
                      bool if_empty = true) {
  std::size_t filled = 0;
  std::size_t held = 0;
  for (const Fields& fields : table.lines) {
    if (cell_at(fields, column).empty()) continue;
    ++filled;
    held += holds(fields[column]) ? 1 : 0;
  }
  return filled == 0 ? if_empty : 2 * held >= filled;
}

/// Returns whether a column could hold ids, which excludes columns of dates or fractional numbers.
bool may_hold_ids(const TableSample& table, unsigned column) {
  return most_cells_match(table, column, [](std::string_view cell) {
    const std::size_t point = cell.find('.');
    const bool is_whole =
        point == std::string_view::npos || cell.find_first_not_of('0', point + 1) == std::string_view::npos;
    return !parse_date(cell) && (is_whole || !is_number(cell) || has_exponent(cell));
  });
}

/// Whether a column has dates, or numbers that look like Unix times or like 20240131.
bool holds_times(const TableSample& table, unsigned column) {
  const auto is_time = [](std::string_view cell) { return static_cast<bool>(read_date_both_ways(cell)); };
  return most_cells_match(table, column, is_time, false);
}

/// Returns whether a column has readable times that are sorted in ascending or descending order.
bool is_in_time_order(const TableSample& table, unsigned column) {
  std::vector<std::int64_t> times;
  for (const Fields& line : table.lines) {
    if (const auto time = read_time(cell_at(line, column))) times.push_back(*time);
  }
  return !times.empty() && (std::ranges::is_sorted(times) || std::ranges::is_sorted(times, std::greater()));
}

/// Whether a column has integers that ascend in steps of one.
bool is_row_counter(const TableSample& table, unsigned column) {
  constexpr std::size_t kEnough = 3;
  std::optional<std::uint64_t> next = digits_value(cell_at(table.lines.front(), column));
  return next && table.lines.size() >= kEnough && std::ranges::all_of(table.lines, [&](const Fields& line) {
           return digits_value(cell_at(line, column)) == (*next)++;
         });
}

/// Returns whether a column numbers the lines within each order, such as 1, 2, 3, 1, 1, 2 or 10, 20, 10.
bool is_order_line_counter(const TableSample& table, unsigned column) {
  const std::uint64_t step = digits_value(cell_at(table.lines.front(), column)).value_or(0);
  std::uint64_t last = 0;
  const auto follows = [&](const Fields& line) {
    const std::uint64_t before = std::exchange(last, digits_value(cell_at(line, column)).value_or(0));
    return last == step || last == before + step;
  };
  return step > 0 && std::ranges::all_of(table.lines, follows) && count_cells(table, column).distinct > 1;
}

/// Returns whether the column has more than two distinct values, and the lines of each value are consecutive.
bool is_grouped_by(const TableSample& table, unsigned column) {
  std::size_t runs = 0;
  std::string_view last;
  for (const Fields& line : table.lines)
    runs += std::exchange(last, cell_at(line, column)) != cell_at(line, column) ? 1 : 0;
  return runs > 2 && runs == count_cells(table, column).distinct;
}

/// Returns whether lines with the same value in the column `key` also have the same value in `column`. For example, the
/// customer id determines the date of birth.
bool is_determined_by(const TableSample& table, unsigned column, unsigned key) {
  std::unordered_map<std::string_view, std::string_view> first;
  return std::ranges::all_of(table.lines, [&](const Fields& line) {
    return cell_kind(cell_at(line, key)) != CellKind::kData ||
           first.emplace(line[key], cell_at(line, column)).first->second == cell_at(line, column);
  });
}

// The error for columns that cannot be chosen.

constexpr unsigned kMaxListedColumns = 40;

/// Describes each column in the form `1 "userId" (such as "17")`.
std::string describe_sample_columns(const TableSample& table) {
  std::string text;
  for (unsigned column = 0; column < table.columns && column < kMaxListedColumns; ++column) {
    std::string_view example;
    for (const Fields& fields : table.lines) {
      if (example.empty()) example = cell_at(fields, column);
    }
    text += fmt::format("{}{}", text.empty() ? "" : ", ", column + 1);
    if (!table.names.empty()) text += " " + quote(table.names[column]);
    text += fmt::format(" (such as {})", quote(example));
  }
  if (table.columns > kMaxListedColumns) text += fmt::format(" and {} more", table.columns - kMaxListedColumns);
  return text;
}

/// Guesses the id column for `role`, preferring many distinct values that also repeat. Ties go to the first column.
unsigned guess_id_column(const TableSample& table, ColumnRole role, const ColumnAssignment& taken) {
  std::vector<int> scores(table.columns, -1);
  for (unsigned column = 0; column < table.columns; ++column) {
    if (taken.uses_column(column)) continue;
    const std::string name = column_name(table.names, column);
    const CellCounts counts = count_cells(table, column);
    const ColumnRole other = role == ColumnRole::kUser ? ColumnRole::kItem : ColumnRole::kUser;
    const int repetition = 10 * counts.repeats() > counts.filled ? 5 : (counts.repeats() > 0 ? 3 : 1);
    const int evidence = repetition + (counts.distinct > 10 ? 2 : 0) + (name_key(name).ends_with("id") ? 1 : 0);
    scores[column] =
        may_hold_ids(table, column) && name_score(name, other) == 0 ? name_score(name, role) + evidence : 0;
  }
  return static_cast<unsigned>(std::ranges::max_element(scores) - scores.begin());
}

/// Returns a setting such as `--columns user=who,item=what`, or its form in Python, ready to be pasted.
std::string format_columns_setting(const TableSample& table, const ColumnAssignment& places) {
  std::vector<std::string> parts;
  for (const auto& [role, column] : {std::pair("user", places.user),
                                     {"item", places.item},
                                     {places.has_events ? "event" : "value", places.value},
                                     {"time", places.time}}) {
    if (column == kNoColumn) continue;
    std::string name = column_name(table.names, column);
    const auto is_safe = [](unsigned char letter) {
      return std::isalnum(letter) != 0 || letter == '_' || letter == ' ' || letter == '.';
    };
    if (!std::ranges::all_of(name, is_safe) || name.front() <= '9' || std::ranges::count(table.names, name) > 1)
      name = std::to_string(column + 1);
    if (!table.is_in_memory) {
      parts.push_back(fmt::format("{}={}", role, name));
    } else if (name != column_name(table.names, column) && std::ranges::count(table.names, name) > 0) {
      // Refer to the column by position, because its number is also the name of another column.
      parts.push_back(fmt::format(R"("{}": frame.columns[{}])", role, column));
    } else {
      parts.push_back(fmt::format(R"("{}": "{}")", role, name));
    }
  }
  if (table.is_in_memory) return fmt::format("columns={{{}}}", fmt::join(parts, ", "));
  const std::string list = fmt::format("{}", fmt::join(parts, ","));
  return "--columns " + (list.contains(' ') ? "'" + list + "'" : list);
}

/// Throws Error{kBadInput} with the problem, an example from each column, and a suggested setting. The setting keeps
/// the roles in `places`, and guesses the user and item columns if they are unassigned.
[[noreturn]] void throw_column_error(const TableSample& table, const std::string& problem, ColumnAssignment places) {
  if (places.user == kNoColumn) places.user = guess_id_column(table, ColumnRole::kUser, places);
  if (places.item == kNoColumn) places.item = guess_id_column(table, ColumnRole::kItem, places);
  const char* const adjacency =
      "for lines of the form `user item item ...`, use data.format = \"adjacency\" or --input-format adjacency; "
      "otherwise ";
  throw Error(ErrorCode::kBadInput,
              fmt::format("{}; the columns are {}; {}specify them by name or number{}, for example with {}", problem,
                          describe_sample_columns(table), table.may_be_adjacency ? adjacency : "",
                          table.is_in_memory ? "" : " (data.columns)", format_columns_setting(table, places)),
              table.where);
}

// The choice of columns.

bool is_long_number(std::string_view cell) {
  return cell.size() > 2 && is_digits(cell);
}

bool is_time_of_day(std::string_view cell) {
  return cell.find(':') <= 2 && cell.find_first_not_of("0123456789:") == std::string_view::npos;
}

bool is_flag(std::string_view cell) {
  return cell == "0" || cell == "1" || is_boolean(cell);
}

/// Returns whether the name of a boolean column suggests feedback, as "clicked" does and "is_mobile" does not.
bool is_feedback_name(std::string_view name) {
  std::string key = name_key(name);
  if (key.starts_with("is")) key.erase(0, 2);
  return is_in_word_list(
      key,
      "liked like likes clicked click purchased bought watched favorite favourite recommend recommended "
      "thumbsup votedup positive label");
}

/// Returns whether a column of numbers holds the codes of event types, as "behavior_type" does. They are not amounts.
bool holds_event_codes(const TableSample& table, unsigned column) {
  const std::string name = column_name(table.names, column);
  const auto has_flag = [column](const Fields& line) { return is_flag(cell_at(line, column)); };
  return is_event_column_name(name) && !is_in_word_list(name_key(name), "interaction activity") &&
         !std::ranges::all_of(table.lines, has_flag);
}

bool is_column_selection(const std::string& setting) {
  return !setting.empty() && setting != kNoValueColumn;
}

class ColumnChooser {
 public:
  ColumnChooser(const TableSample& table, ColumnNames settings) : table_(table), settings_(std::move(settings)) {}

  ColumnAssignment choose() &&;

 private:
  [[nodiscard]] std::string_view name(unsigned column) const {
    return table_.names.empty() ? std::string_view() : table_.names[column];
  }
  [[nodiscard]] bool is_partition(unsigned column) const {
    return std::ranges::count(table_.partitions, name(column)) > 0;
  }
  [[nodiscard]] bool is_unassigned(unsigned column) const {
    return !places_.uses_column(column) && column != reserved_column_;
  }
  [[nodiscard]] bool has_ids() const { return places_.user != kNoColumn && places_.item != kNoColumn; }

  /// Returns the first of the free columns with the highest positive score, or kNoColumn.
  template <class Score>
  [[nodiscard]] unsigned best_column(const Score& score) const {
    std::pair best(0, kNoColumn);
    for (unsigned column = 0; column < table_.columns; ++column) {
      if (const int own = is_unassigned(column) ? score(column) : 0; own > best.first) best = {own, column};
    }
    return best.second;
  }

  [[nodiscard]] unsigned column_of_setting(const char* role, const std::string& wanted) const;
  [[nodiscard]] bool clear_if_none(std::string& setting) const;
  void apply_settings();
  [[nodiscard]] int known_name_score(unsigned column, ColumnRole role) const;
  [[nodiscard]] bool looks_like_time(unsigned column) const;
  [[nodiscard]] bool is_third_column_feedback() const;
  void assign_third_column(ColumnAssignment& places) const;
  [[nodiscard]] bool has_row_names() const;
  [[nodiscard]] std::optional<ColumnAssignment> assign_by_position() const;
  [[nodiscard]] int id_score(unsigned column, ColumnRole role) const;
  [[nodiscard]] std::pair<unsigned, unsigned> find_id_by_name(ColumnRole role) const;
  [[nodiscard]] unsigned find_basket_column() const;
  [[nodiscard]] std::optional<ColumnAssignment> assign_by_elimination() const;
  void choose_id_columns();
  void weigh_other_user_columns();
  void replace_row_key_item();
  [[nodiscard]] int time_score(unsigned column) const;
  [[nodiscard]] bool is_attribute_of(unsigned time, unsigned ids) const;
  void choose_time_column();
  void choose_value_column();

  const TableSample& table_;
  ColumnNames settings_;
  ColumnAssignment places_{kNoColumn, kNoColumn};
  // The column of event types or separately passed values. It is excluded when the other columns are chosen.
  unsigned reserved_column_ = kNoColumn;
  std::vector<unsigned> order_;  // The columns that may get a role by their position.
};

unsigned ColumnChooser::column_of_setting(const char* role, const std::string& wanted) const {
  if (is_digits(wanted)) {
    const auto number = digits_value(wanted);
    if (number && *number >= 1 && *number <= table_.columns) return static_cast<unsigned>(*number - 1);
    throw_column_error(table_, fmt::format("there is no column {} for the {}", wanted, role), places_);
  }
  auto found = std::ranges::find(table_.names, wanted);
  if (const std::string key = name_key(wanted); found == table_.names.end() && !key.empty())
    found = std::ranges::find(table_.names, key, name_key);
  if (found != table_.names.end()) return static_cast<unsigned>(found - table_.names.begin());
  throw_column_error(table_,
                     table_.names.empty()
                         ? fmt::format("cannot find column {} because there is no header", quote(wanted))
                         : fmt::format("there is no column {} for the {}", quote(wanted), role),
                     places_);
}

/// If `setting` is "none", which means that the role has no column, clears it and returns true.
bool ColumnChooser::clear_if_none(std::string& setting) const {
  // For a table from Python, "none" is never a name. A column with that name is selected by its position.
  const bool is_name = !table_.is_in_memory && std::ranges::count(table_.names, kNoValueColumn, name_key) > 0;
  if (setting != kNoValueColumn || is_name) return false;
  setting.clear();
  return true;
}

void ColumnChooser::apply_settings() {
  for (const RoleSetting& role : kRoles) {
    const std::string& wanted = settings_.*role.setting;
    if (wanted.empty()) continue;
    const unsigned column = column_of_setting(role.name, wanted);
    if (column == reserved_column_)
      throw_column_error(table_, fmt::format("{} and event are the same column", role.name), places_);
    for (const RoleSetting& other : kRoles) {
      if (places_.*other.place == column)
        throw_column_error(table_, fmt::format("{} and {} are the same column", other.name, role.name), places_);
    }
    places_.*role.place = column;
  }
}

int ColumnChooser::known_name_score(unsigned column, ColumnRole role) const {
  if (!is_known_name(name(column), role))
    return std::ranges::count(table_.lists, column) > 0 ? list_name_score(name(column), role) : 0;
  const int score = name_score(name(column), role);
  if (is_partition(column)) return role == ColumnRole::kTime ? 0 : score - kKnownNameScore / 2;
  // If the date and the time of day are separate columns, prefer the date.
  return role == ColumnRole::kTime && holds_times(table_, column) ? score + kKnownNameScore : score;
}

bool ColumnChooser::looks_like_time(unsigned column) const {
  const std::string key = name_key(name(column));
  return key == "t" || key.contains("time") || key.contains("date") || holds_times(table_, column);
}

bool ColumnChooser::is_third_column_feedback() const {
  return order_.size() >= 3 && is_feedback_name(name(order_[2])) &&
         most_cells_match(table_, order_[2], is_boolean, false);
}

/// Assigns a role to the third column. It is the time if its name or cells suggest so, and otherwise the value if it is
/// numeric. Numbers under a name such as "category_id" or "add_to_cart_order" get no role.
void ColumnChooser::assign_third_column(ColumnAssignment& places) const {
  if (order_.size() < 3 || places.value != kNoColumn || places.uses_column(order_[2])) return;
  const unsigned third = order_[2];
  const std::string key = name_key(name(third));
  const bool is_position = (key.ends_with("order") && has_listed_word(name(third), "order")) ||
                           has_listed_word(name(third), "key seq sequence");
  const bool is_amount =
      has_listed_word(name(third), "qty quantity count items units amount total value score rating per");
  const bool is_key =
      key.ends_with("id") || ((is_position || name_score(name(third), ColumnRole::kItem) > 0) && !is_amount);
  if (looks_like_time(third)) {
    if (places.time == kNoColumn) places.time = third;
  } else if ((!is_key && most_cells_match(table_, third, is_number)) ||
             (table_.names.empty() && most_cells_match(table_, third, is_boolean)) || is_third_column_feedback()) {
    places.value = third;
  }
}

/// Returns whether the first column holds row numbers or row names. Unlike ids, these never repeat.
bool ColumnChooser::has_row_names() const {
  const unsigned first = order_.front();
  const bool counts = is_row_counter(table_, first) && digits_value(table_.lines.front()[first]) <= 1U;
  // Without a header, look for signs that row numbers have shifted the other columns by one. The third column then
  // holds ids instead of values, or the fourth holds values instead of times.
  if (table_.names.empty()) {
    return counts && (order_.size() == 3 ? most_cells_match(table_, order_[2], is_long_number)
                                         : order_.size() == 4 && !holds_times(table_, order_[3]));
  }
  const bool is_named =
      name(first).empty() ||
      is_in_word_list(name_key(name(first)), "unnamed0 index rownames rowname rownumber rowid row id");
  return (counts && order_.size() > 2) || (is_named && count_cells(table_, first).repeats() == 0);
}

/// Returns the columns as `user item [value [time]]`, unless the contents or the roles chosen so far contradict that.
std::optional<ColumnAssignment> ColumnChooser::assign_by_position() const {
  if (order_.size() < 2 || order_.size() > kMaxPositionalColumns) return std::nullopt;
  if (settings_ != ColumnNames{}) {  // Roles that the settings do not assign keep their usual positions.
    ColumnAssignment places = places_;
    if (places.user == kNoColumn) places.user = order_[places.uses_column(order_[0]) ? 1 : 0];
    if (places.item == kNoColumn) places.item = order_[places.uses_column(order_[1]) ? 0 : 1];
    if (table_.names.empty() && settings_.user.empty() && settings_.item.empty()) assign_third_column(places);
    const auto is_shared = [&](unsigned id) { return id == places.value || id == places.time; };
    return places.user == places.item || is_shared(places.user) || is_shared(places.item) ? std::nullopt
                                                                                          : std::optional(places);
  }
  if (has_row_names() || !may_hold_ids(table_, order_[0]) || !may_hold_ids(table_, order_[1])) return std::nullopt;
  ColumnAssignment places{order_[0], order_[1]};
  if (order_.size() == 3) {
    assign_third_column(places);
    if (!places.uses_column(order_[2])) return std::nullopt;
  } else if (order_.size() == 4) {
    const unsigned third = places.value = order_[2];
    const unsigned fourth = order_[3];
    // Without a header, any integers are accepted as times, because times may count from the first interaction. With a
    // header, small numbers are more likely positions in a shopping cart.
    if (looks_like_time(fourth) || most_cells_match(table_, fourth, table_.names.empty() ? is_digits : is_long_number))
      places.time = fourth;
    const bool has_values =
        most_cells_match(table_, third, is_number, false) || most_cells_match(table_, third, is_boolean, false);
    const bool has_other_numbers = places.time == kNoColumn && most_cells_match(table_, fourth, is_number);
    if (!has_values || has_other_numbers || (holds_times(table_, third) && !holds_times(table_, fourth)))
      return std::nullopt;
  }
  const auto agrees = [&](const RoleSetting& role) {
    return places_.*role.place == kNoColumn || places_.*role.place == places.*role.place;
  };
  return std::ranges::all_of(kRoles, agrees) ? std::optional(places) : std::nullopt;
}

int ColumnChooser::id_score(unsigned column, ColumnRole role) const {
  const int score = name_score(name(column), role);
  if (score == 0 || !may_hold_ids(table_, column)) return 0;
  if (score >= kClearNameScore) return score;
  // A column with few distinct values in many lines holds categories rather than ids, unless its name suggests ids or
  // the lines are grouped by its values.
  const CellCounts counts = count_cells(table_, column);
  const bool has_kinds = counts.distinct < kEnoughRepeats && counts.filled >= kMinReliableLines &&
                         !has_listed_word(name(column), "name title id") && !is_grouped_by(table_, column);
  return has_kinds || most_cells_match(table_, column, is_flag) ? 0 : score;
}

/// Returns the column whose name best suggests the ids of `role`, and a second column with an equally good name that
/// groups the lines differently. Either may be kNoColumn.
std::pair<unsigned, unsigned> ColumnChooser::find_id_by_name(ColumnRole role) const {
  const unsigned best = best_column([&](unsigned column) { return id_score(column, role); });
  if (best == kNoColumn) return {best, best};
  const int highest = id_score(best, role);
  const auto is_rival = [&](unsigned other) {
    return other != best && id_score(other, role) == highest &&
           (count_cells(table_, best).repeats() == 0 || !is_determined_by(table_, other, best) ||
            !is_determined_by(table_, best, other));
  };
  return {best, best_column([&](unsigned column) { return is_rival(column) ? 1 : 0; })};
}

/// Returns a column of order or basket ids that can stand in for the user ids. Returns kNoColumn if there is none, or
/// if another column might identify the customers.
unsigned ColumnChooser::find_basket_column() const {
  const unsigned basket = best_column([&](unsigned column) {
    const bool may_be = may_hold_ids(table_, column) && count_cells(table_, column).repeats() >= kEnoughRepeats;
    return may_be ? basket_name_score(name(column)) : 0;
  });
  if (basket == kNoColumn) return basket;
  const auto may_name_customers = [&](unsigned column) {
    const bool is_other = column != basket && may_hold_ids(table_, column) && !holds_times(table_, column) &&
                          name_score(name(column), ColumnRole::kTime) <= 0;
    return is_other && count_cells(table_, column).distinct >= kEnoughRepeats &&
           is_determined_by(table_, column, basket);
  };
  return best_column([&](unsigned column) { return may_name_customers(column) ? 1 : 0; }) == kNoColumn ? basket
                                                                                                       : kNoColumn;
}

/// Gives the open roles of user and item to the remaining columns that may hold ids, in their order, if there are just
/// as many. If no name has settled either id, no name will reveal ratings either. A short scale is then the value, and
/// other numbers are a reason to give up.
std::optional<ColumnAssignment> ColumnChooser::assign_by_elimination() const {
  constexpr std::size_t kLongestScale = 11;
  const unsigned known = std::min(places_.user, places_.item);
  const bool has_attributes = known != kNoColumn && count_cells(table_, known).repeats() >= kEnoughRepeats;
  ColumnAssignment places = places_;
  std::vector<unsigned> ids;
  for (const unsigned column : order_) {
    const std::size_t distinct = count_cells(table_, column).distinct;
    if (!is_unassigned(column) || distinct < 2 || is_row_counter(table_, column) ||
        most_cells_match(table_, column, is_time_of_day) || (has_attributes && is_determined_by(table_, column, known)))
      continue;
    const bool has_numbers = most_cells_match(table_, column, is_number);
    const bool has_kinds = distinct <= kLongestScale && !is_grouped_by(table_, column);
    const bool is_amount = distinct == 2 || is_name_of_counts(name(column)) || is_name_of_ratings(name(column)) ||
                           has_listed_word(name(column), "price amount total cost duration seconds minutes age year");
    if (places.time == kNoColumn && looks_like_time(column)) {
      if (table_.names.empty()) places.time = column;
    } else if (known == kNoColumn && !ids.empty() && has_numbers && has_kinds && places.value == kNoColumn) {
      places.value = column;
    } else if (may_hold_ids(table_, column) && !(has_numbers && is_amount)) {
      // Categories and sessions are too doubtful to be chosen, and too likely to be ignored.
      if (has_kinds || (places.user != kNoColumn && name_score(name(column), ColumnRole::kUser) > 0))
        return std::nullopt;
      ids.push_back(column);
    } else if (known == kNoColumn && has_numbers) {
      return std::nullopt;
    }
  }
  if (table_.lines.size() < kMinReliableLines || ids.size() != (known == kNoColumn ? 2 : 1)) return std::nullopt;
  if (places.user == kNoColumn) places.user = ids.front();
  if (places.item == kNoColumn) places.item = ids.back();
  places.is_by_contents = true;
  return places;
}

void ColumnChooser::choose_id_columns() {
  std::optional<ColumnAssignment> placed = assign_by_position();
  std::string problem;
  bool overrules_places = false;
  for (const RoleSetting& role : std::span(kRoles).first(2)) {
    if (places_.*role.place != kNoColumn) continue;
    auto [best, rival] = find_id_by_name(role.role);
    if (best == kNoColumn && role.role == ColumnRole::kUser && !placed) best = find_basket_column();
    places_.*role.place = best;
    if (problem.empty() && (best == kNoColumn || rival != kNoColumn)) {
      problem = fmt::format("cannot identify the {} column", role.name);
      if (rival != kNoColumn) problem += fmt::format(", which may be {} or {}", quote(name(best)), quote(name(rival)));
    }
    if (placed && best != kNoColumn && rival == kNoColumn && best != (*placed).*role.place)
      overrules_places =
          overrules_places || id_score(best, role.role) >= kClearNameScore || best == order_[0] || best == order_[1];
  }
  if (problem.empty() && (!placed || overrules_places)) return;
  if (!placed && !has_ids()) placed = assign_by_elimination();
  // If a name puts one id in the place of the other, the ids are in the opposite order.
  if (placed && overrules_places && (places_.user == placed->item || places_.item == placed->user)) {
    std::swap(placed->user, placed->item);
  } else if (!placed || overrules_places) {
    const auto value_score = [&](unsigned column) { return name_score(name(column), ColumnRole::kValue); };
    if (places_.value == kNoColumn && reserved_column_ == kNoColumn) places_.value = best_column(value_score);
    if (places_.time == kNoColumn) places_.time = best_column([&](unsigned column) { return time_score(column); });
    throw_column_error(table_, problem, places_);
  }
  places_ = *placed;
  places_.is_by_position = !problem.empty() && !table_.names.empty();
}

/// Looks for a column that is more likely to hold the users. Beside a "customer_unique_id", a "customer_id" belongs to
/// one order. A "user_id" with few values may identify a shop's clerks, so it is rejected if another column has many.
void ColumnChooser::weigh_other_user_columns() {
  const auto clear_score = [&](unsigned column) {
    const int score = id_score(column, ColumnRole::kUser);
    return score >= kClearNameScore ? score : 0;
  };
  const unsigned unique =
      best_column([&](unsigned column) { return has_listed_word(name(column), "unique") ? clear_score(column) : 0; });
  if (unique != kNoColumn) places_.user = unique;
  const unsigned chosen = places_.user;
  if (table_.lines.size() < kMinReliableLines || count_cells(table_, chosen).distinct >= kEnoughRepeats ||
      is_grouped_by(table_, chosen))
    return;
  const unsigned rival = best_column([&](unsigned other) {
    const bool has_more =
        count_cells(table_, other).distinct >= kEnoughRepeats && !is_determined_by(table_, chosen, other);
    return has_more ? clear_score(other) : 0;
  });
  if (rival == kNoColumn) return;
  places_.user = rival;
  throw_column_error(table_, fmt::format("the users may be {} or {}", quote(name(chosen)), quote(name(rival))),
                     places_);
}

/// Switches to another item column if the chosen one is only a row key. In a table of order lines, "item_id" may be
/// such a key, which never repeats or just counts the lines of each order.
void ColumnChooser::replace_row_key_item() {
  const unsigned rival = best_column([&](unsigned column) {
    const int score = id_score(column, ColumnRole::kItem);
    const bool is_group =
        has_listed_word(name(column), "artist album artistid albumid") || score < kClearNameScore * 2 / 3;
    return !is_group && count_cells(table_, column).repeats() >= kEnoughRepeats ? score : 0;
  });
  if (rival == kNoColumn) return;
  const unsigned chosen = places_.item;
  const bool is_generic = name_key(name(chosen)).contains("item");
  const bool names_products = has_listed_word(name(rival), "product productid sku asin isbn article stock stockcode");
  const bool are_synonyms = is_generic && names_products;
  // The names alone do not decide, so another file with the same header might get the other item column.
  places_.is_by_contents = are_synonyms;
  if (table_.lines.size() < kMinReliableLines) return;
  const bool is_counter = is_row_counter(table_, chosen) ||
                          (is_order_line_counter(table_, chosen) && !is_determined_by(table_, rival, chosen));
  // Items that never repeat suggest a row key, but only if the sample has enough users. The first lines of a log that
  // is sorted by user may cover so few users that real items do not repeat either.
  const bool never_repeats =
      count_cells(table_, chosen).repeats() == 0 && count_cells(table_, places_.user).distinct >= kEnoughRepeats;
  const bool may_be_key = is_generic || (names_products && id_score(rival, ColumnRole::kItem) >= kClearNameScore);
  if ((is_counter && may_be_key) || (never_repeats && are_synonyms)) {
    places_.item = rival;
    places_.is_by_contents = true;
  }
}

int ColumnChooser::time_score(unsigned column) const {
  const int score = name_score(name(column), ColumnRole::kTime);
  if (is_partition(column) && score >= kKnownNameScore) return score;
  // If the name does not suggest a time, accept only dates written out in at least 8 characters. A long number may be
  // an id, and "1.2.10" may be a version.
  const auto is_written_date = [](std::string_view cell) { return cell.size() >= 8 && !is_number(cell); };
  if (score < 0 || (score == 0 && !most_cells_match(table_, column, is_written_date)) || !holds_times(table_, column))
    return 0;
  return score == 0 ? kClearNameScore / 4 : score;
}

/// Returns whether the column `time` is an attribute of the ids in the column `ids`. For example, the creation date of
/// an account or a product is the same in all of its lines.
bool ColumnChooser::is_attribute_of(unsigned time, unsigned ids) const {
  return count_cells(table_, ids).repeats() >= kEnoughRepeats && is_determined_by(table_, time, ids) &&
         !is_in_time_order(table_, time);
}

void ColumnChooser::choose_time_column() {
  const auto usable_score = [&](unsigned column) {
    const int score = time_score(column);
    if (score == 0 || score >= kKnownNameScore) return score;
    const CellCounts counts = count_cells(table_, column);
    const bool is_filled = 10 * counts.filled >= 9 * table_.lines.size();
    // If all lines have the same date, it may be the date of the export, so require a name that clearly means a time.
    return is_filled && (counts.distinct > 1 || score >= kClearNameScore) ? score : 0;
  };
  if (places_.time == kNoColumn) places_.time = best_column(usable_score);
  const unsigned chosen = places_.time;
  if (chosen == kNoColumn) return;
  const unsigned rival = best_column([&](unsigned column) { return is_partition(column) ? 0 : usable_score(column); });
  if (rival == kNoColumn || time_score(rival) < std::min(kClearNameScore / 2, std::max(time_score(chosen), 1))) {
    // A date that is constant for each user may be a user attribute. However, the "users" may be sessions, which also
    // have one date each. Reject such a column only if its name hardly suggests a time.
    const int score = table_.names.empty() ? 0 : time_score(chosen);
    const bool is_of_users = score < kClearNameScore / 2 && is_attribute_of(chosen, places_.user);
    if (score > 0 && score < kClearNameScore && (is_of_users || is_attribute_of(chosen, places_.item)))
      places_.time = kNoColumn;
    return;
  }
  const auto loses_for = [&](unsigned ids) {
    return is_attribute_of(chosen, ids) && (!is_determined_by(table_, rival, ids) || is_in_time_order(table_, rival));
  };
  const bool lacks_dates = !holds_times(table_, chosen) && !most_cells_match(table_, chosen, is_number, false);
  const bool stands_still = count_cells(table_, chosen).distinct == 1 && time_score(rival) >= kClearNameScore &&
                            count_cells(table_, rival).distinct >= kEnoughRepeats;
  const bool is_doubtful = stands_still || loses_for(places_.user) || loses_for(places_.item);
  // A time that is constant for each user can still be correct, because the "users" may be baskets. A column with a
  // clear name such as "timestamp" is therefore kept.
  const bool has_weaker_name = time_score(chosen) < kClearNameScore ||
                               (has_listed_word(name(chosen), "created") && time_score(rival) >= kClearNameScore);
  if (lacks_dates || (is_doubtful && has_weaker_name)) {
    places_.time = rival;
    if (!lacks_dates) places_.is_by_contents = true;
  }
}

/// Chooses a value column without a standard name: numbers under a name such as "review_rating", or else flags such as
/// "clicked", without which the impressions in a log would count as clicks.
void ColumnChooser::choose_value_column() {
  if (is_third_column_feedback() && is_unassigned(order_[2])) {
    places_.value = order_[2];
    return;
  }
  const auto is_full_of = [&](unsigned column, bool (*holds)(std::string_view)) {
    return !is_partition(column) &&
           std::ranges::all_of(table_.lines, [&](const Fields& line) { return holds(cell_at(line, column)); });
  };
  const auto varies = [&](unsigned column) { return count_cells(table_, column).distinct > 1; };
  places_.value = best_column([&](unsigned column) {
    const int score = name_score(name(column), ColumnRole::kValue);
    if (score <= 0 || !is_full_of(column, is_number)) return 0;
    const bool describes_items = count_cells(table_, places_.item).repeats() >= kEnoughRepeats && varies(column) &&
                                 is_determined_by(table_, column, places_.item);
    return describes_items ? 0 : score;
  });
  if (places_.value != kNoColumn) return;
  places_.value = best_column([&](unsigned column) {
    // A line without a purchase or a like is still an interaction.
    const bool is_extra = has_listed_word(name(column), "like likes purchased bought favorite favourite");
    return is_feedback_name(name(column)) && !is_extra && is_full_of(column, is_flag) && varies(column) ? 1 : 0;
  });
  if (places_.value != kNoColumn) places_.is_by_contents = true;
}

ColumnAssignment ColumnChooser::choose() && {
  if (table_.has_given_values) {
    reserved_column_ = table_.columns - 1;
  } else if (is_column_selection(settings_.event)) {
    reserved_column_ = column_of_setting("event types", settings_.event);
  } else if (settings_.event.empty() && !table_.events.empty()) {
    reserved_column_ = detect_event_column(table_, table_.events);
  }
  if (reserved_column_ != kNoColumn && table_.columns < 3 && !table_.has_given_values)
    throw_column_error(table_, "expected columns for the user, the item and the event type", places_);
  const bool has_no_value = clear_if_none(settings_.value) || reserved_column_ != kNoColumn;
  const bool has_no_time = clear_if_none(settings_.time);
  if (has_no_value) settings_.value.clear();
  settings_.event.clear();

  apply_settings();
  for (const RoleSetting& role : kRoles) {
    if (places_.*role.place == kNoColumn)
      places_.*role.place = best_column([&](unsigned column) { return known_name_score(column, role.role); });
  }
  for (unsigned column = 0; column < table_.columns; ++column) {
    if (column != reserved_column_ && (!is_partition(column) || places_.uses_column(column) || order_.size() < 2))
      order_.push_back(column);
  }
  const bool has_known_ids = has_ids();
  if (!has_known_ids) choose_id_columns();
  const bool is_swapped = !has_known_ids && places_.user == order_[1] && places_.item == order_[0];
  const bool has_ids_first = is_swapped || (places_.user == order_[0] && places_.item == order_[1]);
  if (has_ids_first && order_.size() <= kMaxPositionalColumns && settings_ == ColumnNames{})
    assign_third_column(places_);
  if (settings_.user.empty()) weigh_other_user_columns();
  if (settings_.item.empty()) replace_row_key_item();

  if (has_no_value) places_.value = table_.has_given_values ? kNoColumn : reserved_column_;
  places_.has_events = reserved_column_ != kNoColumn && (!table_.has_given_values || !table_.events.empty());
  if (has_no_time) places_.time = kNoColumn;
  if (!has_no_time && settings_.time.empty()) choose_time_column();
  if (!has_no_value && settings_.value.empty() && places_.value != kNoColumn &&
      holds_event_codes(table_, places_.value))
    places_.value = kNoColumn;
  if (!has_no_value && places_.value == kNoColumn && settings_ == ColumnNames{}) choose_value_column();
  if (table_.has_given_values) places_.value = reserved_column_;
  return places_;
}

// Columns of lists, which are split only if they hold the users or the items.

std::vector<Fields> with_first_elements(std::vector<Fields> lines, const std::vector<unsigned>& lists,
                                        std::deque<std::string>& texts) {
  ListSplitter list;
  for (Fields& fields : lines) {
    for (const unsigned column : lists) {
      if (list.split_in_list_column(cell_at(fields, column)) == ListKind::kNone) continue;
      fields[column] = texts.emplace_back(list.elements().empty() ? std::string_view() : list.elements().front());
    }
  }
  return lines;
}

/// Unescapes the quotes in list fields. The sampled fields still have the doubled quotes of CSV, as in [""a"", ""b""],
/// or backslash escapes.
std::vector<Fields> unescape_list_quotes(std::vector<Fields> lines, std::deque<std::string>& texts) {
  for (Fields& fields : lines) {
    for (std::string_view& field : fields) {
      const std::size_t first = field.find('"');
      const bool is_bracketed = field.ends_with(']') || field.ends_with('}') || field.ends_with(')');
      if (!is_bracketed || first == std::string_view::npos || first == 0) continue;
      const bool is_doubled = field[first + 1] == '"' && field[first + 2] != ',' && first + 3 < field.size();
      if (!is_doubled && field[first - 1] != '\\') continue;
      std::string& text = texts.emplace_back();
      for (std::size_t at = 0; at < field.size(); ++at) {
        if (field[at] == (is_doubled ? '"' : '\\') && at + 1 < field.size() && field[at + 1] == '"') ++at;
        text += field[at];
      }
      field = text;
    }
  }
  return lines;
}

/// Returns whether a string column of a data frame holds ids that only look like lists, such as "[2020]" or "[0, 50]".
/// A data frame has a real list type, so such strings count as ids unless their number of elements varies, or they
/// are long and hardly repeat.
bool has_bracketed_ids(const TableSample& table, unsigned column) {
  if (std::ranges::count(table.strings, column) == 0) return false;
  ListSplitter list;
  std::set<std::size_t> lengths;
  for (const Fields& fields : table.lines) {
    if (list.split(fields[column]) != ListKind::kNone) lengths.insert(list.elements().size());
  }
  const CellCounts counts = count_cells(table, column);
  return lengths.size() == 1 && (*lengths.begin() <= 2 || counts.distinct < kEnoughRepeats * (counts.repeats() + 1));
}

/// Returns the separator if the cells join several items, as in "tea|milk|jam", and otherwise 0. An item comes first in
/// one cell and later in another, unlike the parts of an id such as "shirt|red|L".
char detect_item_separator(const TableSample& table, unsigned column) {
  std::set<std::string_view> cells;
  for (const Fields& line : table.lines) cells.insert(cell_at(line, column));
  ListSplitter list;
  for (const char mark : {'|', ';', ','}) {
    // How often a part comes first, and how often later.
    std::map<std::string_view, std::array<std::size_t, 2>> counts;
    std::multiset<std::size_t> lengths;
    for (const std::string_view cell : cells) {
      list.split_at(cell, mark);
      const Fields& parts = list.elements();
      lengths.insert(parts.size());
      for (std::size_t k = 0; k < parts.size() && parts.size() > 1; ++k) ++counts[parts[k]][k == 0 ? 0 : 1];
    }
    std::size_t repeated = 0;
    std::size_t moving = 0;
    for (const auto& [part, count] : counts) {
      repeated += count[0] + count[1] > 1 ? 1 : 0;
      moving += count[0] > 0 && count[1] > 0 ? 1 : 0;
    }
    // Pairs may be routes or matches, keys of one length may consist of numbers, and a few names may have commas.
    const bool may_be_lists = *lengths.rbegin() > 2 && 3 * lengths.count(1) <= 2 * cells.size() &&
                              (*lengths.begin() < *lengths.rbegin() || column_name(table.names, column).ends_with('s'));
    if (may_be_lists && moving > 1 && 4 * moving >= repeated) return mark;
  }
  return '\0';
}

ColumnsWithLists choose_with_lists(const TableSample& table, const ColumnNames& settings, std::vector<Fields>& lines,
                                   std::deque<std::string>& texts) {
  std::vector<Fields> elements = unescape_list_quotes(lines, texts);
  std::vector<unsigned> lists;
  for (unsigned column = 0; column < table.columns; ++column) {
    if (has_bracketed_ids(table, column)) continue;
    const std::string_view name = column < table.names.size() ? table.names[column] : std::string_view();
    if (is_list_column(elements, column) || is_unbracketed_list_column(elements, column, name)) lists.push_back(column);
  }
  if (lists.empty()) return {find_columns(table, settings), {}};
  elements = with_first_elements(std::move(elements), lists, texts);
  const auto has_listed_ids = [&lists](const ColumnAssignment& places) {
    return std::ranges::any_of(lists, [&](unsigned column) { return column == places.user || column == places.item; });
  };
  const auto with_lists = [&](const ColumnAssignment& places) {
    std::erase_if(lists, [&](unsigned column) { return !places.uses_column(column); });
    lines = std::move(elements);
    return ColumnsWithLists{places, std::move(lists)};
  };
  std::exception_ptr failure;
  try {
    const ColumnAssignment places = find_columns(table, settings);
    const bool is_rated = places.value < table.names.size() &&
                          is_known_name(table.names[places.value], ColumnRole::kValue) &&
                          std::ranges::find(lists, places.value) == lists.end();
    if (is_rated && !has_listed_ids(places)) return {places, {}};
  } catch (const Error&) {
    failure = std::current_exception();
  }
  try {
    const TableSample by_elements{table.columns, table.names,           elements, table.where,
                                  false,         table.is_in_memory,    lists,    table.partitions,
                                  table.events,  table.has_given_values};
    const ColumnAssignment places = find_columns(by_elements, settings);
    if (has_listed_ids(places)) return with_lists(places);
  } catch (const Error&) {
    failure = std::current_exception();
  }
  const ColumnAssignment places = find_columns(table, settings);
  if (!has_listed_ids(places)) return {places, {}};
  if (failure) std::rethrow_exception(failure);
  return with_lists(places);
}

}  // namespace

ColumnsWithLists find_columns_with_lists(const TableSample& table, const ColumnNames& settings,
                                         std::string_view item_separator, std::vector<Fields>& lines) {
  std::deque<std::string> texts;
  ColumnsWithLists found = choose_with_lists(table, settings, lines, texts);
  found.texts = std::move(texts);
  if (!found.lists.empty() || item_separator == "none") return found;
  found.item_separator = item_separator.empty() ? detect_item_separator(table, found.places.item) : item_separator[0];
  if (found.item_separator == '\0') return found;
  found.lists = {found.places.item};
  found.places.is_by_contents = true;
  return found;
}

ColumnAssignment find_columns(const TableSample& table, const ColumnNames& settings) {
  return ColumnChooser(table, settings).choose();
}

bool selects_columns(const ColumnNames& settings) {
  return !settings.user.empty() || !settings.item.empty() || is_column_selection(settings.value) ||
         is_column_selection(settings.time) || is_column_selection(settings.event);
}

bool contains_configured_names(const Fields& line, const ColumnNames& settings) {
  bool has_name =
      is_column_selection(settings.event) && !is_digits(settings.event) && std::ranges::count(line, settings.event) > 0;
  for (const RoleSetting& role : kRoles) {
    const std::string& wanted = settings.*role.setting;
    if (wanted.empty() || is_digits(wanted)) continue;
    if (role.role >= ColumnRole::kValue && wanted == kNoValueColumn) {
      // A cell "none" is more likely a missing value than a column name, so check for the usual user and item names
      // instead.
      has_name = has_name || has_user_and_item_names(line);
      continue;
    }
    if (std::ranges::none_of(line, [&](std::string_view field) { return is_selected_name(field, wanted); }))
      return false;
    has_name = true;
  }
  return has_name;
}

std::string column_name(const std::vector<std::string>& names, unsigned column) {
  return column < names.size() && !names[column].empty() ? names[column] : std::to_string(column + 1);
}

}  // namespace concerto::data
