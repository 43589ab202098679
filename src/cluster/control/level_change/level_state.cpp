// Converts configurations and operators' requests to level settings (see level_state.hpp).
#include "cluster/control/level_change/level_state.hpp"

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <system_error>

#include <fmt/format.h>

#include "cluster/control/level_change/dial_history.hpp"
#include "cluster/metrics/level_names.hpp"
#include "comm/run_keys.hpp"

namespace concerto {
namespace {

TableLevel configured_level(const ReplicationConfig& run, const TableReplicationConfig& table) {
  const bool is_same = table.level == "same";
  return {level_from_string(is_same ? run.level : table.level).value_or(Level::kStrong),
          is_same ? run.max_lag : table.max_lag};
}

/// Returns a remark that explains why a relaxed level has no effect while the other matrix is strong. Returns an empty
/// string unless exactly one matrix is strong.
std::string mixed_levels_note(const DialSetting& setting) {
  const auto [users, items] = setting.levels;
  if ((users.level == Level::kStrong) == (items.level == Level::kStrong)) return {};
  return fmt::format(
      "; items are {} and users are {}, but while one factor matrix is strong, both are read at level strong",
      level_to_string(items.level), level_to_string(users.level));
}

}  // namespace

DialSetting initial_level_setting(const ReplicationConfig& config) {
  static_assert(static_cast<int>(Side::kUsers) == 0, "levels are by Side");
  DialSetting setting;
  setting.levels = {configured_level(config, config.users), configured_level(config, config.items)};
  const bool is_plainly_relaxed = config.level != "strong" && config.control == "fixed" && config.placement == "ring";
  if (config.rounds > 0 && !is_plainly_relaxed) setting.steps.fill(config.rounds);
  return setting;
}

DialSetting automatic_setting(const Config& config) {
  const auto is_bound = [](const std::string& key) {
    return key == "replication.level" || key == "replication.max_lag";
  };
  ReplicationConfig run = config.replication;
  run.level = std::ranges::any_of(config.named, is_bound) ? "bounded" : "eventual";
  return initial_level_setting(run);
}

bool is_relaxed(const DialSetting& setting) {
  return level_of_reads(setting, Side::kItems).level != Level::kStrong;
}

bool was_relaxed(std::span<const Roster> history) {
  LevelState position;
  return std::ranges::any_of(
      history, [&](const Roster& one) { return position.apply_roster(one) && is_relaxed(position.setting); });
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
                                                            bool is_automatic,
                                                            const std::optional<DialSetting>& automatic) {
  const std::optional<LevelRequest> request = parse_level_request(words);
  if (!request) return "unrecognized request; use the same version of concerto as the job";
  DialSetting setting = position.setting;
  if (!request->level) {
    if (!is_automatic)
      return R"(automatic level selection is not enabled; start the job with replication.control = "auto")";
    if (position.is_set_by_operator && automatic) setting.levels = automatic->levels;
    if (position.is_set_by_operator)
      return DialWish{setting, DialCause::kAuto, "an operator re-enabled automatic level selection"};
    return fmt::format("{}automatic level selection is already enabled; the level is {}", run_keys::kIsSoAlready,
                       describe(setting));
  }
  for (const Side side : {Side::kUsers, Side::kItems}) {
    TableLevel& level = setting.levels[static_cast<std::size_t>(side)];
    if (request->table.value_or(side) == side) level = {*request->level, request->max_lag.value_or(level.max_lag)};
  }
  // Overriding automatic selection counts as a change, even if the levels stay the same.
  if (setting == position.setting && (position.is_set_by_operator || !is_automatic)) {
    return fmt::format("{}level is already {}{}", run_keys::kIsSoAlready, describe(setting),
                       mixed_levels_note(setting));
  }
  return DialWish{setting, DialCause::kOperator, "an operator requested this change" + mixed_levels_note(setting)};
}

}  // namespace concerto
