// Logs statistics and warnings about a data set after its matrices have been built.
#include "load/value_checks.hpp"

#include <algorithm>
#include <cmath>
#include <map>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/outliers/capping.hpp"
#include "load/data_record.hpp"
#include "load/entry_files.hpp"
#include "load/overlaps.hpp"
#include "train/trainer.hpp"

namespace concerto {
namespace {

using prepared::TrainingSummary;

void log_counts(const BuildCounts& counts, const Log& log) {
  if (counts.merged_duplicates > 0) {
    log.info(fmt::format("merged {} duplicate interactions", counts.merged_duplicates));
  }
  if (counts.held_out_known > 0) {
    log.info(fmt::format(
        "dropped {} held-out interactions that are also in the training set; model.repeats = true keeps them",
        counts.held_out_known));
  }
  if (counts.of_rare_items > 0) {
    log.info(fmt::format("dropped {} interactions with items that occur fewer than data.min_count times",
                         counts.of_rare_items));
  }
  if (counts.returned > 0)
    log.info(fmt::format("dropped {} interactions that are returns or were returned completely", counts.returned));
  if (counts.only_seen > 0) log.info(fmt::format("{} events have the weight 0 and are not learned", counts.only_seen));
  if (counts.below_min_value > counts.only_seen) {
    log.info(fmt::format("dropped {} interactions with a value below data.min_value",
                         counts.below_min_value - counts.only_seen));
  }
  if (counts.above_max_value > 0) {
    log.info(fmt::format("dropped {} interactions with a value above data.max_value", counts.above_max_value));
  }
}

void log_equal_weights(const TrainingSummary& train, const DataSpec& rules, const Log& log) {
  // With `model.alpha`, values matter even if they are all equal.
  if (rules.is_implicit && rules.need_values && train.has_equal_values())
    log.info(fmt::format("all interactions have the weight {:g}, so the weights carry no information",
                         train.extremes.front()));
}

void log_large_rating(float largest, const Log& log) {
  // Ratings and counts are usually below this, while ids and timestamps are often above.
  constexpr float kLargeValue = 1e6F;
  if (largest <= kLargeValue) return;
  log.warn(
      fmt::format("the largest rating is {:g}, which looks like a timestamp or an id; select another column with "
                  "data.columns, or set model.objective = \"implicit\" if the values are counts",
                  largest));
}

/// Warns if a rating such as 0, -1 or 99 looks like a mark for "not rated".
void log_unrated_marks(const TrainingSummary& train, const Log& log) {
  std::map<float, double> counts(train.levels.begin(), train.levels.end());
  double sampled = 0.0;
  for (const auto& [value, count] : counts) sampled += count;
  if (counts.size() < 4 || counts.size() > TrainingSummary::kMostLevels || counts.rbegin()->first < 3.0F) return;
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
  // The lowest value is suspicious if a gap separates it from the scale, or if it is a peak in the histogram. A peak is
  // ignored if the frequencies keep falling after it, as they do for event counts.
  const bool is_apart = lowest - mark > 1.0F && lowest - mark > second - lowest;
  const bool is_peak = marked - of_lowest > 3.0 * std::sqrt(marked + of_lowest) && of_second > 0.8 * of_lowest;
  if (!is_apart && !is_peak && !has_both) return;
  log.warn(fmt::format(
      R"({:.3g}% of the ratings are {}, which may mean "not rated"; if so, drop them with data.min_value = {:g} (--min-value {:g}))",
      100.0 * marked / sampled, has_both ? "-1 or 0" : fmt::format("{:g}", mark), lowest, lowest));
}

void warn_of_dominant_user(const TrainingSummary& train, const Log& log) {
  constexpr RowIndex kEnoughUsers = 100;
  if (train.users >= kEnoughUsers && train.has_dominant_user()) {
    log.warn(
        fmt::format("user {:.100} has {} of the {} interactions, and no other user has more than {}; if this is a "
                    "bot or a guest account, remove its interactions",
                    train.busiest_user, train.largest_user_count, train.entries, train.second_largest_user_count));
  }
}

void check_held_out(const PreparedTestFacts& set, const char* name, const std::string& file, bool expects_unknown,
                    const DataSpec& rules, const Log& log) {
  const bool has_ids = set.user_ids.ids > 0;
  if (has_ids && expects_unknown && set.known < set.entries) {
    log.info(fmt::format("{}: {} of {} interactions have a user or an item that is not in the training data", file,
                         set.entries - set.known, set.entries));
  } else if (has_ids) {
    log_unknown_ids(file, set.user_ids, set.item_ids, log);
    log_known_fraction(file, set.known, set.entries, "the training data", MismatchReporter(log));
  }
  if (!rules.keeps_repeats && set.trained > 0)
    log.warn(fmt::format(
        "{} of {} interactions in {} are also in the training data, so error metrics are too optimistic and "
        "ranking metrics exclude these interactions; remove them from one of the files, or set model.repeats "
        "= true to recommend and score repeats",
        set.trained, set.known, file));
  if (!rules.use_values) log_not_positive(set.not_positive, file, log);
  if (rules.is_implicit && rules.use_values && set.dislikes > 0)
    log.warn(
        fmt::format("{} interactions in the {} set have a value of 0 or less, but ranking metrics count them as hits",
                    set.dislikes, name));
}

}  // namespace

void check_data(const DataRecord& record, const DataConfig& data, const DataSpec& rules, const Log& log) {
  const bool expects_unknown = expects_cold_ids(data);
  check_held_out(record.test_facts, "test", data.test.empty() ? data.train : data.test, expects_unknown, rules, log);
  check_held_out(record.validation_facts, "validation", data.validation_file, expects_unknown, rules, log);
  const TrainingSummary& train = record.summary;
  if (rules.wants_times && !train.latest_time.empty()) log.info(train.latest_time);
  const auto size_of = [](const PreparedTestFacts& set, const char* name) {
    return set.entries > 0 ? fmt::format(", {} {} interactions", set.entries, name) : std::string();
  };
  log.info(fmt::format("{} users, {} items, {} training interactions{}{}", train.users, train.items, train.entries,
                       size_of(record.test_facts, "test"), size_of(record.validation_facts, "validation")));
  log_counts(record.counts, log);
  for (const std::string& line : record.counts.outliers) log.warn(line);
  if (!rules.use_values) log_not_positive(record.counts.not_positive, data.train, log);
  log_equal_weights(train, rules, log);
  if (!train.extremes.empty() && !rules.is_implicit) {
    log_large_rating(train.extremes.back(), log);
    log_unrated_marks(train, log);
  }
  warn_of_dominant_user(train, log);
  if (rules.keep_left_out && record.lacks_unknown_left_out) {
    log.warn(
        "the data exceeds the memory, so dropped and held-out interactions of unknown users or items are not stored as "
        "seen; to leave them out of recommendations, pass the original file as --exclude");
  }
}

void log_outliers(const CompressedRows& matrix, const IdMap& users, const IdMap& items, const DataSpec& options,
                  const std::string& name, const std::string& remedy, const Log& log) {
  if (options.outliers == OutlierAction::kKeep) return;
  const data::Outliers outliers = data::find_outliers(matrix, users, items, !options.is_implicit);
  if (outliers.count == 0) return;
  const std::string line = fmt::format("{}: {}; {}", name, outliers.describe(), remedy);
  if (options.outliers == OutlierAction::kError) throw Error(ErrorCode::kBadInput, line, "data.outliers");
  log.warn(line);
}

void log_not_positive(EntryIndex count, const std::string& file, const Log& log) {
  if (count == 0) return;
  log.warn(
      fmt::format("{}: {} interactions have a value of 0 or less but still count as positive feedback; set "
                  "data.min_value = 1 (--min-value 1) to drop values below 1, or model.values = \"weight\" to net "
                  "returns against purchases",
                  file, count));
}

void log_ignored_weights(const DataConfig& data, const std::string& remedy, const Log& log) {
  if (!data.events.empty()) {
    log.warn("the event weights only select the events, which then all count as 1; to use the weights, " + remedy);
  } else if (has_value_column_setting(data) && !data.min_value && !data.max_value) {
    log.warn(fmt::format(R"(the values in column "{}" are ignored, so every interaction counts as 1; to use them, {})",
                         data.columns.value, remedy));
  }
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
