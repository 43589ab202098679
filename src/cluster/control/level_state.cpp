// Converts configurations and operators' requests to level settings (see level_state.hpp).
#include "cluster/control/level_state.hpp"

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <system_error>

#include <fmt/format.h>

#include "cluster/metrics/level_names.hpp"
#include "comm/run_keys.hpp"

namespace concerto {
namespace {

TableLevel configured_level(const ReplicationConfig& run, const TableReplicationConfig& table) {
  const bool is_same = table.level == "same";
  return {level_from_string(is_same ? run.level : table.level).value_or(Level::kStrong),
          is_same ? run.max_lag : table.max_lag};
}

}  // namespace

DialSetting initial_level_setting(const ReplicationConfig& config) {
  static_assert(static_cast<int>(Side::kUsers) == 0, "levels are by Side");
  return {{configured_level(config, config.users), configured_level(config, config.items)}};
}

LevelState level_after(const DialSetting& initial, std::span<const Roster> history) {
  LevelState state{initial};
  for (const Roster& roster : history) state.apply_roster(roster);
  return state;
}

std::optional<DialChange> LevelState::apply_roster(const Roster& roster) {
  if (roster.change != RosterChange::kDialed) return std::nullopt;
  std::optional<DialChange> change = parse_dial_change(roster.order);
  if (change) *this = {change->wish.setting, change->wish.cause == DialCause::kOperator};
  return change;
}

std::string encode_level_request(const LevelRequest& request) {
  const char* const table = request.table == Side::kUsers ? "users" : "items";
  return fmt::format("{} {} {}", request.level ? level_to_string(*request.level) : "auto",
                     request.table ? table : "both", request.max_lag ? std::to_string(*request.max_lag) : "-");
}

std::optional<LevelRequest> parse_level_request(std::string_view words) {
  LevelRequest request{level_from_string(words.substr(0, words.find(' ')))};
  if (words.contains(" users ")) request.table = Side::kUsers;
  if (words.contains(" items ")) request.table = Side::kItems;
  const std::string_view last = words.substr(words.rfind(' ') + 1);
  std::uint32_t lag = 0;
  if (std::from_chars(last.begin(), last.end(), lag).ec == std::errc{} && lag <= kHighestMaxLag) request.max_lag = lag;
  if (encode_level_request(request) != words) return std::nullopt;  // Each request has only one spelling.
  return request;
}

std::variant<DialWish, std::string> interpret_level_request(std::string_view words, const LevelState& position,
                                                            const std::optional<DialSetting>& automatic) {
  const std::optional<LevelRequest> request = parse_level_request(words);
  if (!request) return "unrecognized request; use the same version of concerto as the job";
  DialSetting setting = position.setting;
  if (!request->level) {
    if (!automatic)
      return R"(automatic level selection is not enabled; start the job with replication.control = "auto")";
    if (position.is_set_by_operator)
      return DialWish{*automatic, DialCause::kAuto, "an operator re-enabled automatic level selection"};
    return fmt::format("{}automatic level selection is already enabled; the level is {}", run_keys::kIsSoAlready,
                       describe(setting));
  }
  for (const Side side : {Side::kUsers, Side::kItems}) {
    TableLevel& level = setting.levels[static_cast<std::size_t>(side)];
    if (request->table.value_or(side) == side) level = {*request->level, request->max_lag.value_or(level.max_lag)};
  }
  // Overriding automatic selection counts as a change, even if the levels stay the same.
  if (setting == position.setting && (position.is_set_by_operator || !automatic)) {
    return fmt::format("{}level is already {}", run_keys::kIsSoAlready, describe(setting));
  }
  return DialWish{setting, DialCause::kOperator, "an operator requested this change"};
}

}  // namespace concerto
