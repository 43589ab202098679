// Finding columns. What is not certain is refused with the columns, a value of each, and the setting that answers.
#include "data/text/columns.hpp"

#include <algorithm>
#include <array>
#include <numeric>
#include <set>
#include <span>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/text/events.hpp"
#include "data/text/header.hpp"
#include "data/text/ids.hpp"
#include "data/text/parse_number.hpp"
#include "data/text/times.hpp"
#include "data/text/values.hpp"

namespace concerto::data {
namespace {

constexpr unsigned kMostByPlace = 4;
constexpr std::size_t kMostListed = 12;

struct Role {
  ColumnRole role;
  const char* name;
  std::string ColumnNames::*setting;
  unsigned ColumnPlaces::*place;
};
constexpr std::array<Role, 4> kRoles = {{{ColumnRole::kUser, "user", &ColumnNames::user, &ColumnPlaces::user},
                                         {ColumnRole::kItem, "item", &ColumnNames::item, &ColumnPlaces::item},
                                         {ColumnRole::kValue, "value", &ColumnNames::value, &ColumnPlaces::value},
                                         {ColumnRole::kTime, "time", &ColumnNames::time, &ColumnPlaces::time}}};
constexpr Role kEventRole = {ColumnRole::kValue, "event types", &ColumnNames::event, &ColumnPlaces::value};

/// `1 "userId" (such as "17")` for each column.
std::string listed(const TableSample& table) {
  std::string text;
  for (unsigned column = 0; column < table.columns && column < kMostListed; ++column) {
    std::string_view example;
    for (const Fields& fields : table.lines) {
      if (example.empty() && column < fields.size()) example = fields[column];
    }
    text += fmt::format("{}{}", text.empty() ? "" : ", ", column + 1);
    if (!table.names.empty()) text += " " + quote(table.names[column]);
    text += fmt::format(" (such as {})", quote(example));
  }
  if (table.columns > kMostListed) text += fmt::format(" and {} more", table.columns - kMostListed);
  return text;
}

/// `missing` is the only column that is not known; empty: there are more.
[[noreturn]] void refuse_columns(const TableSample& table, const std::string& problem, std::string_view missing = {}) {
  std::string remedy = "specify the columns by name or number, with --columns user=COLUMN,item=COLUMN or data.columns";
  if (!missing.empty()) {
    remedy = fmt::format("specify the column by number with data.columns = {{{0} = NUMBER}} or --columns {0}=NUMBER",
                         missing);
  }
  if (table.is_in_memory) {
    remedy = fmt::format("specify the {} with the columns argument, for example {{\"{}\": NAME}}",
                         missing.empty() ? "columns" : "column", missing.empty() ? "user\": NAME, \"item" : missing);
  }
  if (table.may_be_lists)
    remedy +=
        "; for lines of the form `user item item ...`, use data.format = \"adjacency\" or --input-format adjacency";
  throw Error(ErrorCode::kBadInput, fmt::format("{}; the columns are {}; {}", problem, listed(table), remedy),
              table.where);
}

unsigned column_of_setting(const TableSample& table, const Role& role, const std::string& wanted) {
  if (is_digits(wanted)) {
    const auto number = digits_value(wanted);
    if (number && *number >= 1 && *number <= table.columns) return static_cast<unsigned>(*number - 1);
    refuse_columns(table, fmt::format("there is no column {} for the {}", wanted, role.name));
  }
  const auto begin = table.names.begin();
  const auto found = std::find(begin, table.names.end(), wanted);
  if (found != table.names.end()) return static_cast<unsigned>(found - begin);
  const std::string key = name_key(wanted);
  const auto alike = std::find_if(begin, table.names.end(),
                                  [&](const std::string& name) { return !key.empty() && name_key(name) == key; });
  if (alike != table.names.end()) return static_cast<unsigned>(alike - begin);
  refuse_columns(table, table.names.empty()
                            ? fmt::format("cannot find column {} because there is no header", quote(wanted))
                            : fmt::format("there is no column {} for the {}", quote(wanted), role.name));
}

/// Does this hold for at least half of the fields of a column that are not empty? A few bad lines do not change what a
/// column is; they are errors when they are read.
bool mostly(const TableSample& table, unsigned column, bool (*holds)(std::string_view), bool if_empty = true) {
  std::size_t filled = 0;
  std::size_t held = 0;
  for (const Fields& fields : table.lines) {
    if (column >= fields.size() || fields[column].empty()) continue;
    ++filled;
    held += holds(fields[column]) ? 1 : 0;
  }
  return filled == 0 ? if_empty : 2 * held >= filled;
}

bool is_a_date(std::string_view field) {
  return parse_date(field).has_value();
}

/// Dates and numbers with decimals are no ids; "12.0" is a whole number that some programs write so.
bool is_no_id(std::string_view field) {
  const std::size_t point = field.find('.');
  const bool is_whole =
      point == std::string_view::npos || field.find_first_not_of('0', point + 1) == std::string_view::npos;
  return is_a_date(field) || (!is_whole && is_number(field) && !has_exponent(field));
}

bool are_times(const TableSample& table, unsigned column) {
  return mostly(table, column, is_a_date, false) || mostly(table, column, is_unix_time, false) ||
         mostly(table, column, is_compact_date, false);
}

/// True if the name of a list fits `known`, the name of one element. "item_ids", "item_id_list" and "events.item_id"
/// fit "itemid", and "items.id" fits "item".
bool names_list_of(std::string_view name, std::string_view known) {
  if (name.ends_with(".id")) name.remove_suffix(3);
  std::string key = name_key(name.substr(name.rfind('.') + 1));
  for (const std::string_view suffix : {"list", "seq", "sequence", "array", "s"}) {
    if (key != known && key.ends_with(suffix)) key.resize(key.size() - suffix.size());
  }
  return key == known;
}

/// The column of lists whose name fits a role. Some names mean items only if they are the names of lists.
unsigned column_of_list_name(const TableSample& table, ColumnRole role, const ColumnPlaces& taken) {
  constexpr auto kListsOfItems = std::to_array<std::string_view>(
      {"aid", "history", "sequence", "basket", "cart", "event", "interaction", "click", "view", "purchase"});
  const auto find = [&](std::span<const std::string_view> names) {
    for (const std::string_view known : names) {
      for (const unsigned column : table.lists) {
        if (column < table.names.size() && !taken.has(column) && names_list_of(table.names[column], known)) {
          return column;
        }
      }
    }
    return kNoColumn;
  };
  const unsigned column = find(known_names(role));
  return column == kNoColumn && role == ColumnRole::kItem ? find(kListsOfItems) : column;
}

/// True if the third column holds booleans, and its name says that they are feedback, unlike "is_mobile".
bool is_third_feedback(const TableSample& table) {
  constexpr auto kFeedback = std::to_array<std::string_view>(
      {"liked", "like", "likes", "clicked", "click", "purchased", "bought", "watched", "favorite", "favourite",
       "recommend", "recommended", "thumbsup", "votedup", "positive", "label"});
  if (table.is_in_memory || table.names.size() < 3) return false;
  std::string key = name_key(table.names[2]);
  if (key.starts_with("is")) key.erase(0, 2);
  return std::ranges::find(kFeedback, key) != kFeedback.end() && mostly(table, 2, is_boolean, false);
}

/// Where a date and a time of day have columns of their own, the date counts.
unsigned column_of_known_name(const TableSample& table, ColumnRole role, const ColumnPlaces& taken) {
  unsigned first = kNoColumn;
  for (const std::string_view known : known_names(role)) {
    for (unsigned column = 0; column < table.names.size(); ++column) {
      if (taken.has(column) || name_key(table.names[column]) != known) continue;
      if (role != ColumnRole::kTime || are_times(table, column)) return column;
      if (first == kNoColumn) first = column;
    }
  }
  return first != kNoColumn ? first : column_of_list_name(table, role, taken);
}

/// Times may count from the first entry. Where other columns have names, small numbers are places in a cart and the
/// like.
bool is_long_number(std::string_view field) {
  constexpr std::size_t kDigits = 3;
  return field.size() >= kDigits && is_digits(field);
}

bool is_named_time(const TableSample& table, unsigned column) {
  const std::string key = table.names.empty() ? std::string() : name_key(table.names[column]);
  return key == "t" || key.find("time") != std::string::npos || key.find("date") != std::string::npos;
}

/// A third column without a known name is a time where its name or its values say so, and a value if it has numbers.
/// Numbers under a name such as "category_id" are neither.
void take_third(const TableSample& table, ColumnPlaces& places) {
  const std::string key = table.names.empty() ? std::string() : name_key(table.names[2]);
  if (is_named_time(table, 2) || are_times(table, 2)) {
    if (places.time == kNoColumn) places.time = 2;
  } else if ((!key.ends_with("id") && mostly(table, 2, is_number)) ||
             (table.names.empty() && mostly(table, 2, is_boolean))) {
    places.value = 2;
  }
}

/// `user item [value [time]]`, where nothing speaks against it.
bool agrees_with_places(const TableSample& table, ColumnPlaces& places) {
  if (table.columns < 2 || table.columns > kMostByPlace) return false;
  for (const unsigned column : {0U, 1U}) {
    const auto may_be_id = [](std::string_view field) { return !is_no_id(field); };
    if (!mostly(table, column, may_be_id)) return false;
  }
  places = {};
  if (table.columns == 3) {
    take_third(table, places);
    if (!places.has(2) && is_third_feedback(table)) places.value = 2;
    return places.value == 2 || places.time == 2;
  }
  if (table.columns == 4) {
    places.value = 2;
    const bool are_values = mostly(table, 2, is_number, false) || mostly(table, 2, is_boolean, false);
    if (!are_values || (are_times(table, 2) && !are_times(table, 3))) return false;
    const bool is_time = is_named_time(table, 3) || are_times(table, 3) ||
                         mostly(table, 3, table.names.empty() ? is_digits : is_long_number);
    if (is_time) places.time = 3;
    return is_time || !mostly(table, 3, is_number);  // words behind a value are remarks
  }
  return true;
}

/// 1, 2, 3 ... or 0, 1, 2 ... in the first column.
bool counts_lines(const std::vector<Fields>& lines) {
  constexpr std::size_t kEnough = 3;
  const auto first = lines[0].empty() ? std::nullopt : digits_value(lines[0][0]);
  if (lines.size() < kEnough || !first || *first > 1) return false;
  for (std::size_t line = 1; line < lines.size(); ++line) {
    if (lines[line].empty() || digits_value(lines[line][0]) != std::optional(*first + line)) return false;
  }
  return true;
}

/// Is the first column the number or the name of each line? Ids would come more than once.
bool has_row_names(const TableSample& table) {
  if (table.names.empty()) {  // then ids stand in place of values, or values in place of times
    const auto is_large = [](std::string_view field) { return field.size() > 2 && is_digits(field); };
    const bool is_shifted =
        table.columns == 3 ? mostly(table, 2, is_large) : table.columns == 4 && !are_times(table, 3);
    return is_shifted && counts_lines(table.lines);
  }
  if (table.columns > 2 && counts_lines(table.lines)) return true;
  const std::string key = name_key(table.names[0]);
  const auto known = known_names(ColumnRole::kRowName);
  if (key.empty() ? !table.names[0].empty() : std::find(known.begin(), known.end(), key) == known.end()) return false;
  std::set<std::string_view> seen;
  return std::all_of(table.lines.begin(), table.lines.end(),
                     [&](const Fields& fields) { return fields.empty() || seen.insert(fields[0]).second; });
}

/// The user, the item, or both are not named. Places decide, unless a name stands elsewhere.
ColumnPlaces by_place(const TableSample& table, const ColumnPlaces& named) {
  ColumnPlaces places;
  bool agrees = !has_row_names(table) && agrees_with_places(table, places);
  for (const Role& role : kRoles)
    agrees = agrees && (named.*role.place == kNoColumn || named.*role.place == places.*role.place);
  places.is_by_place = named.user == kNoColumn && named.item == kNoColumn;
  if (agrees) return places;
  const char* missing = named.user == kNoColumn ? "user" : "item";
  const bool is_only_one = named.user != kNoColumn || named.item != kNoColumn;
  refuse_columns(table, fmt::format("cannot identify the {} column", missing), is_only_one ? missing : "");
}

void refuse_same_column(const TableSample& table, const ColumnPlaces& places) {
  for (const Role& one : kRoles) {
    for (const Role& other : kRoles) {
      if (one.role >= other.role || places.*one.place == kNoColumn || places.*one.place != places.*other.place)
        continue;
      refuse_columns(table, fmt::format("{} and {} are the same column", one.name, other.name));
    }
  }
}

ColumnPlaces place_columns(const TableSample& table, const ColumnNames& settings) {
  ColumnPlaces places{kNoColumn, kNoColumn, kNoColumn, kNoColumn, false};
  for (const Role& role : kRoles) {
    const std::string& wanted = settings.*role.setting;
    if (!wanted.empty()) places.*role.place = column_of_setting(table, role, wanted);
  }
  const bool has_settings = !(settings == ColumnNames{});
  refuse_same_column(table, places);
  for (const Role& role : kRoles) {
    if (places.*role.place == kNoColumn) places.*role.place = column_of_known_name(table, role.role, places);
  }
  if (!has_settings) {
    if (places.user == kNoColumn || places.item == kNoColumn) return by_place(table, places);
    const bool is_in_order = places.user == 0 && places.item == 1 && table.columns <= kMostByPlace;
    if (is_in_order && table.columns >= 3 && places.value == kNoColumn && places.time != 2) take_third(table, places);
    return places;
  }
  // What settings leave open stands where it does without them. A value does so only if neither id was placed.
  const bool may_guess = table.columns <= kMostByPlace;
  if (may_guess && places.user == kNoColumn) places.user = places.has(0) ? 1 : 0;
  if (may_guess && places.item == kNoColumn) places.item = places.has(1) ? 0 : 1;
  if (places.user == kNoColumn || places.item == kNoColumn) {
    refuse_columns(table, fmt::format("cannot identify the {} column", places.user == kNoColumn ? "user" : "item"));
  }
  refuse_same_column(table, places);
  const bool may_have_value = table.names.empty() && settings.user.empty() && settings.item.empty();
  if (may_have_value && places.value == kNoColumn && table.columns > 2 && !places.has(2)) take_third(table, places);
  return places;
}

ColumnPlaces find_among_all(const TableSample& table, const ColumnNames& settings) {
  const auto is_called_none = [](const std::string& name) { return name_key(name) == kNoValueColumn; };
  const bool has_no_value = settings.value == kNoValueColumn && std::ranges::none_of(table.names, is_called_none);
  ColumnNames wanted = settings;
  if (has_no_value) wanted.value.clear();
  ColumnPlaces places = place_columns(table, wanted);
  const bool may_guess_value = places.value == kNoColumn && !places.has(2) && !selects_columns(settings);
  if (may_guess_value && is_third_feedback(table)) places.value = 2;
  if (has_no_value) places.value = kNoColumn;
  return places;
}

/// Looks only at the `kept` columns. Settings that give a number must refer to one of them.
ColumnPlaces find_among(const TableSample& table, const std::vector<unsigned>& kept, ColumnNames settings) {
  const auto place_of = [&](unsigned column) {
    return static_cast<unsigned>(std::ranges::find(kept, column) - kept.begin());
  };
  std::vector<Fields> lines(table.lines.size());
  TableSample part{static_cast<unsigned>(kept.size()), {}, lines, table.where, false, table.is_in_memory};
  for (const unsigned column : kept) {
    if (!table.names.empty()) part.names.push_back(table.names[column]);
    if (std::ranges::count(table.lists, column) > 0) part.lists.push_back(place_of(column));
    for (std::size_t line = 0; line < lines.size(); ++line)
      lines[line].push_back(column < table.lines[line].size() ? table.lines[line][column] : std::string_view());
  }
  for (const Role& role : kRoles) {
    std::string& wanted = settings.*role.setting;
    if (!wanted.empty() && is_digits(wanted))
      wanted = std::to_string(place_of(column_of_setting(table, role, wanted)) + 1);
  }
  ColumnPlaces places = find_among_all(part, settings);
  for (const Role& role : kRoles) {
    if (places.*role.place != kNoColumn) places.*role.place = kept[places.*role.place];
  }
  return places;
}

/// The table's own columns, and the partitions that a setting selects or that alone have a name of a user, an item or
/// a value.
std::vector<unsigned> columns_before_partitions(const TableSample& table, const ColumnNames& settings) {
  const auto is_own = [&](unsigned column) { return std::ranges::count(table.partitions, table.names[column]) == 0; };
  std::vector<unsigned> kept;
  for (unsigned column = 0; column < table.columns; ++column) {
    if (is_own(column)) kept.push_back(column);
  }
  for (const Role& role : kRoles) {
    const std::string& wanted = settings.*role.setting;
    if (wanted == kNoValueColumn || (wanted.empty() && role.role == ColumnRole::kTime)) continue;
    const auto has_name = [&](unsigned column) {
      return std::ranges::count(known_names(role.role), name_key(table.names[column])) > 0;
    };
    if (wanted.empty() && std::ranges::any_of(kept, has_name)) continue;
    const unsigned column = wanted.empty() ? column_of_known_name(table, role.role, {kNoColumn, kNoColumn})
                                           : column_of_setting(table, role, wanted);
    if (column != kNoColumn && std::ranges::count(kept, column) == 0) kept.push_back(column);
  }
  return kept;
}

ColumnPlaces find_without_events(const TableSample& table, const ColumnNames& settings) {
  if (table.partitions.empty() || table.names.empty()) return find_among_all(table, settings);
  const std::vector<unsigned> kept = columns_before_partitions(table, settings);
  ColumnPlaces places;
  try {
    places = find_among(table, kept, settings);
  } catch (const Error&) {
    places = find_among_all(table, settings);  // An id may be a partition, and an error should list them too.
    if (std::ranges::count(kept, places.value) == 0) places.value = kNoColumn;
  }
  if (places.time == kNoColumn) places.time = column_of_known_name(table, ColumnRole::kTime, places);
  return places;
}

/// Finds the other columns as if the table did not have the column `event`.
ColumnPlaces find_beside_events(const TableSample& table, unsigned event, ColumnNames settings) {
  settings.value = kNoValueColumn;
  for (const Role& role : kRoles) {
    const std::string& wanted = settings.*role.setting;
    if (role.role != ColumnRole::kValue && !wanted.empty() && column_of_setting(table, role, wanted) == event)
      refuse_columns(table, fmt::format("{} and event are the same column", role.name));
  }
  if (table.columns < 3) refuse_columns(table, "expected columns for the user, the item and the event type");
  std::vector<unsigned> others(table.columns);
  std::iota(others.begin(), others.end(), 0U);
  if (!table.partitions.empty() && !table.names.empty()) others = columns_before_partitions(table, settings);
  std::erase(others, event);
  ColumnPlaces places;
  try {
    places = find_among(table, others, settings);
  } catch (const Error&) {  // Its message would number the columns without the event column.
    refuse_columns(table, "cannot identify the user and item columns");
  }
  places.value = event;
  places.has_events = true;
  if (places.time == kNoColumn) places.time = column_of_known_name(table, ColumnRole::kTime, places);
  return places;
}

bool selects_events(const ColumnNames& settings) {
  return !settings.event.empty() && settings.event != kNoValueColumn;
}

}  // namespace

ColumnPlaces find_columns(const TableSample& table, const ColumnNames& settings) {
  unsigned event = kNoColumn;
  if (selects_events(settings)) event = column_of_setting(table, kEventRole, settings.event);
  if (settings.event.empty() && !table.events.empty()) event = detect_event_column(table, table.events);
  ColumnNames others = settings;
  others.event.clear();
  return event == kNoColumn ? find_without_events(table, others) : find_beside_events(table, event, others);
}

bool selects_columns(const ColumnNames& settings) {
  const bool selects_value = !settings.value.empty() && settings.value != kNoValueColumn;
  return selects_value || selects_events(settings) || !settings.user.empty() || !settings.item.empty() ||
         !settings.time.empty();
}

bool is_named_by(const Fields& line, const ColumnNames& settings) {
  bool has_name =
      selects_events(settings) && !is_digits(settings.event) && std::ranges::count(line, settings.event) > 0;
  for (const Role& role : kRoles) {
    const std::string& wanted = settings.*role.setting;
    if (wanted.empty() || is_digits(wanted)) continue;
    if (role.role == ColumnRole::kValue && wanted == kNoValueColumn) {
      has_name = has_name || names_ids(line);  // elsewhere, "none" is more likely a missing value than a name
      continue;
    }
    const std::string key = name_key(wanted);
    const auto names = [&](std::string_view field) {
      return field == wanted || (!key.empty() && name_key(field) == key);
    };
    if (std::none_of(line.begin(), line.end(), names)) return false;
    has_name = true;
  }
  return has_name;
}

std::string column_name(const std::vector<std::string>& names, unsigned column) {
  return column < names.size() && !names[column].empty() ? names[column] : std::to_string(column + 1);
}

}  // namespace concerto::data

namespace concerto {

TableColumns find_table_columns(const std::vector<std::string>& names,
                                const std::vector<std::vector<std::string>>& rows, const ColumnNames& columns,
                                const std::string& where) {
  return data::find_columns_in_memory(names, rows, columns, where, {});
}

TableColumns data::find_columns_in_memory(const std::vector<std::string>& names,
                                          const std::vector<std::vector<std::string>>& rows, const ColumnNames& columns,
                                          const std::string& where, std::span<const std::string> partitions,
                                          const EventWeights& events) {
  std::vector<data::Fields> lines;
  lines.reserve(rows.size());
  for (const std::vector<std::string>& row : rows) lines.emplace_back(row.begin(), row.end());
  if (lines.empty()) throw Error(ErrorCode::kBadInput, "the data contains no interactions", where);
  data::TableSample table{
      static_cast<unsigned>(names.size()), names, lines, where, false, true, {}, partitions, events};
  const data::ColumnPlaces places = data::find_columns(table, columns);
  const auto if_there = [](unsigned column) {
    return column == data::kNoColumn ? std::nullopt : std::optional<std::uint32_t>(column);
  };
  return {places.user,
          places.item,
          if_there(places.value),
          if_there(places.time),
          places.is_by_place,
          places.has_events,
          event_hint(table, columns, places)};
}

}  // namespace concerto
