// Logs statistics and warnings about a data set after its matrices have been built.
#include "load/value_checks.hpp"

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/outliers/capping.hpp"
#include "load/data_record.hpp"
#include "load/entry_files.hpp"
#include "load/overlaps.hpp"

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
  if (counts.only_seen > 0)
    log.info(fmt::format("{} interactions have the weight 0 and are not learned", counts.only_seen));
  if (counts.below_min_value > counts.only_seen) {
    log.info(fmt::format("dropped {} interactions with a value below data.min_value",
                         counts.below_min_value - counts.only_seen));
  }
  if (counts.above_max_value > 0) {
    log.info(fmt::format("dropped {} interactions with a value above data.max_value", counts.above_max_value));
  }
}

/// Says what the values of the training data mean, if it has any.
void log_meaning_of_values(const DataRecord& record, const DataSpec& rules, const Log& log) {
  const std::vector<float>& extremes = record.summary.extremes;
  if (rules.use_values && !extremes.empty()) {
    log.info(fmt::format("the values, from {:g} to {:g}, are {}", extremes.front(), extremes.back(),
                         rules.is_implicit ? "weights of implicit feedback"
                                           : "fitted as ratings; for counts, pass --objective implicit"));
  } else if (!record.read_as.columns.value.empty()) {
    log.info(R"(each interaction with a value above 0 counts as 1; model.values = "weight" would use the values)");
  }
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

void check_held_out(const PreparedTestFacts& set, const std::string& file, bool expects_unknown, const DataSpec& rules,
                    const Log& log) {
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
}

}  // namespace

void check_data(const DataRecord& record, const DataConfig& data, const DataSpec& rules, const Log& log) {
  const bool expects_unknown = expects_cold_ids(data);
  check_held_out(record.test_facts, data.test.empty() ? data.train : data.test, expects_unknown, rules, log);
  check_held_out(record.validation_facts, data.validation_file, expects_unknown, rules, log);
  const TrainingSummary& train = record.summary;
  if (rules.wants_times && !train.latest_time.empty()) log.info(train.latest_time);
  const auto size_of = [](const PreparedTestFacts& set, const char* name) {
    return set.entries > 0 ? fmt::format(", {} {} interactions", set.entries, name) : std::string();
  };
  log.info(fmt::format("{} users, {} items, {} training interactions{}{}", train.users, train.items, train.entries,
                       size_of(record.test_facts, "test"), size_of(record.validation_facts, "validation")));
  log_counts(record.counts, log);
  for (const std::string& line : record.counts.outliers) log.warn(line);
  log_meaning_of_values(record, rules, log);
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

}  // namespace concerto
