// Looks at values once they are in rows (see value_checks.hpp).
#include "setup/data/value_checks.hpp"

#include <algorithm>
#include <cmath>
#include <functional>
#include <map>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/train/trainer.hpp"

#include "data/outliers/capping.hpp"

namespace concerto {

void log_equal_values(std::span<const float> values, const ReadingRules& rules, const Log& log) {
  const bool is_weighted = rules.is_implicit && rules.need_values;  // with model.alpha equal values have a meaning
  if (values.size() < 2 || (rules.is_implicit && !is_weighted)) return;
  if (std::ranges::adjacent_find(values, std::ranges::not_equal_to()) != values.end()) return;
  if (is_weighted) {
    log.info(fmt::format("all interactions have the weight {:g}, so the weights carry no information", values.front()));
    return;
  }
  log.warn(
      fmt::format("all ratings are {:g}, so there is nothing to learn from them; for implicit feedback such as clicks, "
                  "set model.objective = \"implicit\" (or use `concerto prepare --implicit`)",
                  values.front()));
}

void log_large_values(std::span<const float> values, const ReadingRules& rules, const Log& log) {
  constexpr float kLargeValue = 1e6F;  // ratings and counts are below; ids and times are not
  const auto is_large = [](float value) { return value > kLargeValue; };
  if (rules.is_implicit || std::ranges::count_if(values, is_large) == 0) return;  // counting is vector code
  const float largest = std::ranges::max(values);
  log.warn(
      fmt::format("the largest rating is {:g}, which looks like a timestamp or an id; select another column with "
                  "data.columns, or set model.objective = \"implicit\" if the values are counts",
                  largest));
}

void log_unrated_marks(std::span<const float> values, const ReadingRules& rules, const Log& log) {
  constexpr std::size_t kSampledValues = 100'000;
  constexpr std::size_t kMostLevels = 101;
  if (rules.is_implicit) return;
  std::map<float, double> counts;
  double sampled = 0.0;
  for (std::size_t k = 0; k < values.size() && counts.size() <= kMostLevels; k += values.size() / kSampledValues + 1) {
    ++counts[values[k]];
    ++sampled;
  }
  if (counts.size() < 4 || counts.size() > kMostLevels || counts.rbegin()->first < 3.0F) return;
  const auto [highest, of_highest] = *counts.rbegin();
  if (const float next = std::next(counts.rbegin())->first; next >= 3.0F && highest > 5.0F * next) {
    log.warn(fmt::format(
        R"({:.3g}% of the ratings are {:g}, which may mean "not rated"; if so, drop them with data.max_value = {:g} (--max-value {:g}))",
        100.0 * of_highest / sampled, highest, next, next));
  }
  const bool has_both = counts.size() > 4 && counts.begin()->first == -1.0F &&
                        std::next(counts.begin())->first == 0.0F && counts.rbegin()->first >= 5.0F;
  if (has_both) counts[0.0F] += counts.extract(-1.0F).mapped();
  const auto [mark, marked] = *counts.begin();
  const auto [lowest, of_lowest] = *std::next(counts.begin());
  const auto [second, of_second] = *std::next(counts.begin(), 2);
  if ((mark != 0.0F && mark != -1.0F) || lowest < 0.0F) return;
  // The mark lies off the scale, or it is a peak beside a scale whose counts do not simply fall, as those of events do.
  const bool is_apart = lowest - mark > 1.0F && lowest - mark > second - lowest;
  const bool is_peak = marked - of_lowest > 3.0 * std::sqrt(marked + of_lowest) && of_second > 0.8 * of_lowest;
  if (!is_apart && !is_peak && !has_both) return;
  log.warn(fmt::format(
      R"({:.3g}% of the ratings are {}, which may mean "not rated"; if so, drop them with data.min_value = {:g} (--min-value {:g}))",
      100.0 * marked / sampled, has_both ? "-1 or 0" : fmt::format("{:g}", mark), lowest, lowest));
}

void log_outliers(const CompressedRows& matrix, const IdMap& users, const IdMap& items, const DatasetOptions& options,
                  const std::string& name, const std::string& remedy, const Log& log) {
  if (options.outliers == OutlierAction::kKeep) return;
  const data::Outliers outliers = data::find_outliers(matrix, users, items, options.has_ratings);
  if (outliers.count == 0) return;
  const std::string line = fmt::format("{}: {}; {}", name, outliers.describe(), remedy);
  if (options.outliers == OutlierAction::kError) throw Error(ErrorCode::kBadInput, line, "data.outliers");
  log.warn(line);
}

void log_odd_users(const Dataset& train, const Log& log) {
  constexpr RowIndex kEnoughUsers = 100;
  const RowLengths users = train.lengths(Side::kUsers);
  if (users.rows_with_entries() < kEnoughUsers) return;
  RowIndex busiest = 0;
  EntryIndex second = 0;
  for (RowIndex user = 1; user < users.rows; ++user) {
    second = std::max(second, std::min(users.count(user), users.count(busiest)));
    if (users.count(user) > users.count(busiest)) busiest = user;
  }
  const EntryIndex most = users.count(busiest);
  if (most == 1) {
    log.warn(
        "every user has only one interaction, so there is nothing to learn; check that data.columns.user names the "
        "user and not the event");
  } else if (10 * most > users.entries() && most > 20 * second) {
    log.warn(
        fmt::format("user {:.100} has {} of the {} interactions, and no other user has more than {}; if this is a "
                    "bot or a guest account, remove its interactions",
                    train.users().text(busiest), most, users.entries(), second));
  }
}

void log_not_positive(EntryIndex count, const std::string& file, const Log& log) {
  if (count == 0) return;
  log.warn(
      fmt::format("{}: {} interactions have a value of 0 or less but still count as positive feedback; set "
                  "data.min_value = 1 (--min-value 1) to drop values below 1",
                  file, count));
}

void log_dislikes(EntryIndex count, const std::string& name, const Log& log) {
  if (count == 0) return;
  log.warn(fmt::format(
      "{} interactions in the {} set have a value of 0 or less, but ranking metrics count them as hits", count, name));
}

void log_ignored_weights(const DataConfig& data, const std::string& remedy, const Log& log) {
  if (!data.events.empty()) {
    log.warn("the event weights only select the events, which then all count as 1; to use the weights, " + remedy);
  } else if (names_values(data) && !data.min_value && !data.max_value) {
    log.warn(fmt::format(R"(the values in column "{}" are ignored, so every interaction counts as 1; to use them, {})",
                         data.columns.value, remedy));
  }
}

EntryIndex count_not_positive(const CompressedRows& entries) {
  return static_cast<EntryIndex>(std::ranges::count_if(entries.values, [](float value) { return value <= 0.0F; }));
}

void require_weights(const CompressedRows& entries, const Objective& objective, const std::string& file) {
  const auto bad = std::ranges::find_if_not(entries.values, [&](float value) { return has_meaning(value, objective); });
  if (bad == entries.values.end()) return;
  throw Error(ErrorCode::kBadInput,
              fmt::format("an interaction has the negative weight {:g}, which this model does not support; use "
                          "--min-value 0 to drop such interactions",
                          *bad),
              file);
}

}  // namespace concerto
