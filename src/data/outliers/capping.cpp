// Replaces outliers with the nearest ordinary value, and formats the messages about them.
#include "data/outliers/capping.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

namespace concerto::data {
namespace {

Outliers build_value_outliers(EntryIndex count, float extreme, std::string user, std::string item,
                              const OrdinaryRange& range) {
  return {count,
          "value",
          fmt::format("{}", extreme),
          std::move(user),
          std::move(item),
          range.low == range.high ? fmt::format("which are {}", range.low)
                                  : fmt::format("which range from {} to {}", range.low, range.high)};
}

}  // namespace

std::string Outliers::describe() const {
  const std::string example = fmt::format("{} of user {:.100} and item {:.100}", extreme, user, item);
  if (count == 1) return fmt::format("the {} {} lies far outside all others, {}", column, example, others);
  return fmt::format("{} {}s, such as {}, lie far outside all others, {}", count, column, example, others);
}

void report_outliers(const Outliers& outliers, OutlierAction action, BuildCounts& counts) {
  if (outliers.count == 0 || action == OutlierAction::kKeep) return;
  const std::string drop = outliers.column == "value" ? "drop such lines with data.min_value or data.max_value, " : "";
  if (action == OutlierAction::kError) {
    throw Error(ErrorCode::kBadInput,
                fmt::format(R"({}; correct the data, {}or set data.outliers = "cap")", outliers.describe(), drop),
                "data.outliers");
  }
  counts.capped += outliers.count;
  if (outliers.column != "value") counts.late += outliers.count;
  counts.outliers.push_back(
      fmt::format("{}; {} capped at the nearest ordinary {}. Correct the data, {}or see data.outliers",
                  outliers.describe(), outliers.count == 1 ? "it is" : "they are", outliers.column, drop));
}

ValueCapping::ValueCapping(const DataSpec& options, EntryIndex entries, Team team)
    : options_(options), survey_(entries, !options.is_implicit), team_(std::move(team)) {}

void ValueCapping::survey(std::span<const float> values) {
  for (const float value : values) {
    if (options_.accepts(value)) survey_.add(value);
  }
}

bool ValueCapping::detect_outliers() {
  survey_.merge_across_team(team_);
  range_ = survey_.range();
  extreme_ = range_.low;
  return range_.has_outliers;
}

void ValueCapping::cap(std::span<const std::uint32_t> users, std::span<const std::uint32_t> items,
                       std::span<float> values) {
  for (std::size_t k = 0; k < values.size(); ++k) {
    const double excess = range_.excess(values[k]);
    if (excess == 0.0 || !options_.accepts(values[k])) continue;
    if (excess > range_.excess(extreme_)) {
      extreme_ = values[k];
      user_ = users[k];
      item_ = items[k];
    }
    values[k] = std::clamp(values[k], range_.low, range_.high);
    ++count_;
  }
}

void ValueCapping::report(const IdFormatter& id_text, BuildCounts& counts) const {
  const std::vector<float> extremes = team_.gather(extreme_);
  const auto most = std::ranges::max_element(extremes, {}, [this](float value) { return range_.excess(value); });
  const auto finder = static_cast<std::size_t>(most - extremes.begin());  // Only this worker knows the value's ids.
  const auto text_of = [&](Side side, std::uint32_t id) { return id_text(side, team_.gather(id)[finder]); };
  const EntryIndex count = team_.sum(count_);
  std::string user = text_of(Side::kUsers, user_);
  report_outliers(build_value_outliers(count, *most, std::move(user), text_of(Side::kItems, item_), range_),
                  options_.outliers, counts);
}

Outliers find_outliers(const CompressedRows& matrix, const IdMap& users, const IdMap& items, bool are_ratings) {
  const OrdinaryRange range = ordinary_range(matrix.values, are_ratings);
  if (!range.has_outliers) return {};
  const auto excess = [&range](float value) { return range.excess(value); };
  const auto count = std::ranges::count_if(matrix.values, [&](float value) { return excess(value) > 0.0; });
  const auto entry =
      static_cast<EntryIndex>(std::ranges::max_element(matrix.values, {}, excess) - matrix.values.begin());
  const auto user = static_cast<RowIndex>(std::ranges::upper_bound(matrix.offsets, entry) - matrix.offsets.begin() - 1);
  return build_value_outliers(static_cast<EntryIndex>(count), matrix.values[entry], users.text(user),
                              items.text(matrix.columns[entry]), range);
}

}  // namespace concerto::data
