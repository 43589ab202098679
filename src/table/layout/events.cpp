// Parses the weights of event types, and detects their column by its name and contents.
#include "table/layout/events.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <optional>
#include <set>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "table/layout/column_names.hpp"
#include "table/text/ids.hpp"
#include "table/text/missing.hpp"
#include "table/text/values.hpp"

namespace concerto::data {
namespace {

// docs/events.md lists these names too.
constexpr auto kEventColumns =
    std::to_array<std::string_view>({"event", "action", "behavior", "behaviour", "interaction", "activity"});
constexpr auto kCommonEvents = std::to_array<std::string_view>({"view", "pageview", "viewitem", "pv", "click", "clicks",
                                                                "cart", "carts", "addtocart", "purchase", "buy",
                                                                "order", "orders", "transaction", "like", "dislike"});
constexpr std::string_view kNegativeEvents = "dislike disliked thumbsdown downvote return returned refund impression";

bool is_common_event(std::string_view type) {
  return std::ranges::count(kCommonEvents, name_key(type)) > 0;
}

std::set<std::string_view> sampled_types(const TableSample& table, unsigned column) {
  std::set<std::string_view> types;
  for (const Fields& fields : table.lines) {
    if (cell_kind(cell_at(fields, column)) == CellKind::kData) types.insert(fields[column]);
  }
  return types;
}

/// Returns 0 for a column that does not look like event types, and a higher number for stronger evidence.
int event_evidence(const TableSample& table, unsigned column, const EventWeights& events) {
  const std::set<std::string_view> types = sampled_types(table, column);
  const std::string name = column_name(table.names, column);
  const auto is_listed = [&](std::string_view type) { return events.listed(type).has_value(); };
  const auto is_event_word = [&](std::string_view type) {
    return !is_number(type) && (is_listed(type) || is_common_event(type));
  };
  const auto words = static_cast<std::size_t>(std::ranges::count_if(types, is_event_word));
  const bool has_event_words = words > 0 && 2 * words >= types.size();
  // A column that is only called "type" may as well describe the item.
  const bool has_clear_name = is_event_column_name(name) && name_key(name) != "type";
  const bool has_listed = (has_event_words || is_event_column_name(name)) && std::ranges::any_of(types, is_listed);
  return (has_listed ? 4 : 0) + (has_clear_name ? 2 : 0) + (has_event_words ? 1 : 0);
}

}  // namespace

bool is_event_column_name(std::string_view name) {
  std::string key = name_key(innermost_name(name));
  if (key == "type") return true;
  if (key.ends_with("type") || key.ends_with("name")) key.resize(key.size() - 4);
  return std::ranges::count(kEventColumns, key) > 0;
}

unsigned detect_event_column(const TableSample& table, const EventWeights& events) {
  unsigned best = kNoColumn;
  int strongest = 0;
  for (unsigned column = 0; column < table.columns && table.columns > 2; ++column) {
    const int evidence = event_evidence(table, column, events);
    if (evidence > strongest) best = column;
    strongest = std::max(strongest, evidence);
  }
  return best;
}

std::string event_hint(const TableSample& table, const ColumnNames& settings, const ColumnAssignment& places) {
  if (places.value != kNoColumn || !settings.event.empty() || !settings.value.empty()) return {};
  const auto setting = [&](std::string_view column) {
    return table.is_in_memory ? fmt::format(R"(columns={{"event": "{}"}})", column)
                              : fmt::format("--columns event={}", column);
  };
  for (unsigned column = 0; column < table.columns; ++column) {
    if (places.uses_column(column) || std::ranges::count(table.partitions, column_name(table.names, column)) > 0)
      continue;
    if (!table.events.empty()) {
      return fmt::format("no event column found; select it with {}, or give every line the weight 1 with {}",
                         setting("COLUMN"), setting("none"));
    }
    if (event_evidence(table, column, {}) == 0) continue;
    for (const std::string_view type : sampled_types(table, column)) {
      if (!is_in_word_list(name_key(type), kNegativeEvents)) continue;
      return fmt::format(
          "events of the type {} would count in favor of their items; weight the types with {}, or ignore them with {}",
          quote(type), table.is_in_memory ? "events={TYPE: WEIGHT, ...}" : "--events TYPE=WEIGHT,... (data.events)",
          setting("none"));
    }
  }
  return {};
}

void require_clear_events(const ReadAs& read_as, const std::string& where) {
  if (!read_as.event_hint.empty()) throw Error(ErrorCode::kBadInput, read_as.event_hint, where);
}

std::string unlisted_event_message(std::string_view type, bool is_in_memory) {
  return fmt::format(R"(the event type {} has no weight; list it in {} with a weight, or with "skip" to leave it out)",
                     quote(type), is_in_memory ? "events" : "--events (data.events)");
}

}  // namespace concerto::data

namespace concerto {

EventWeights::EventWeights(std::string_view text, const std::string& where) {
  constexpr std::string_view kShow = ":show";
  std::vector<bool> is_shown;
  for (std::size_t begin = 0; begin < text.size();) {
    const std::string_view part = text.substr(begin, text.find(',', begin) - begin);
    begin += part.size() + 1;
    const auto refuse = [&](const char* problem) {
      throw Error(ErrorCode::kBadInput, fmt::format("{} {}", data::quote(part), problem), where);
    };
    const std::size_t equals = part.rfind('=');
    const std::string_view type = data::trimmed(part.substr(0, equals));
    if (equals == std::string_view::npos || type.empty())
      refuse(
          "is not an event type with a weight; write a list such as view=1,cart=3,purchase=10, or name an event store "
          "with --event-store");
    std::string_view weight = data::trimmed(part.substr(equals + 1));
    is_shown.push_back(weight.ends_with(kShow));
    if (is_shown.back()) weight = data::trimmed(weight.substr(0, weight.size() - kShow.size()));
    const data::ParsedFloat number = data::parse_float(weight);
    if (weight != "skip" && (number.kind != data::NumberKind::kFinite || number.value < 0.0F))
      refuse(R"(has an invalid weight; use a number that is 0 or more, or "skip")");
    if (is_shown.back() && (weight == "skip" || number.value == 0.0F))
      refuse(R"(needs a weight above 0 for ":show"; to ignore the type, use "skip")");
    if (listed(type)) refuse("repeats an event type; list each type once");
    weights_.emplace_back(type, weight == "skip" ? kSkip : number.value);
  }
  shows_some_ = std::ranges::count(is_shown, true) > 0;
  for (std::size_t k = 0; shows_some_ && k < weights_.size(); ++k)
    weights_[k].second = marked(weights_[k].second, is_shown[k]);
  std::ranges::sort(weights_);
}

std::optional<float> EventWeights::listed(std::string_view type) const {
  for (const auto& [name, weight] : weights_) {
    if (name == type) return weight;
  }
  // Some programs write the code 2 as "2.0".
  const std::string_view code = data::whole_number(type);
  return code.empty() || code == type ? std::nullopt : listed(code);
}

std::optional<float> EventWeights::weight_of(std::string_view type) const {
  const std::optional<float> weight = listed(type);
  return weight ? weight : listed("*");
}

}  // namespace concerto
