// Building training data from what was read: filter, split, rows, both orientations. The steps are functions of their
// own, each freeing what the next does not need, because peak memory is the point.
#include "data/dataset.hpp"

#include <algorithm>
#include <utility>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "data/build/grouping.hpp"
#include "data/build/held_out.hpp"
#include "data/build/repeats.hpp"
#include "data/build/row_assignment.hpp"
#include "data/build/split.hpp"
#include "data/outliers/saturation.hpp"
#include "data/times/age_weights.hpp"

namespace concerto {
namespace {

/// Returns the pairs that are not trained on, but count as seen.
[[nodiscard]] RawRatings left_out_pairs(const RawRatings& raw, std::vector<Part> parts, const DatasetOptions& options) {
  const bool shows_events = options.shows_events();
  for (std::size_t i = 0; shows_events && i < raw.values.size(); ++i) {
    if (EventWeights::is_shown(raw.values[i])) parts[i] = Part::kForgotten;
  }
  const auto is_seen = [&options](Part part) {
    return part == Part::kDropped || (!options.keeps_repeats && (part == Part::kTest || part == Part::kValidation));
  };
  const auto column_of = [&](const IdColumn& all) {
    return IdColumn{copy_parts(all.values, parts, is_seen), all.is_label, all.labels, all.first_index};
  };
  RawRatings pairs;
  pairs.users = column_of(raw.users);
  pairs.items = column_of(raw.items);
  return pairs;
}

/// Returns the sorted ids that have dropped entries and no training entries.
[[nodiscard]] std::vector<std::string> filtered_ids(const IdColumn& column, const std::vector<Part>& parts,
                                                    ThreadPool& pool) {
  if (std::ranges::count(parts, Part::kDropped) == 0) return {};
  const IdRanks ranks = IdRanks::of(column.values, pool);
  std::vector<bool> is_settled(ranks.size());
  std::vector<std::string> ids;
  for (const Part part : {Part::kTrain, Part::kDropped}) {
    for (std::size_t i = 0; i < parts.size(); ++i) {
      if (parts[i] != part || is_settled[ranks.rank(column.values[i])]) continue;
      is_settled[ranks.rank(column.values[i])] = true;
      if (part == Part::kDropped) ids.push_back(column.text(column.values[i]));
    }
  }
  std::ranges::sort(ids);
  return ids;
}

/// The entries of each part, still in the ids of the file; what is left of `raw` is the training part.
struct SplitRatings {
  std::optional<Triples> test;
  std::optional<Triples> validation;
  BuildCounts counts;
  RawRatings left_out;
  std::optional<double> reference_time;
};

[[nodiscard]] SplitRatings filter_and_split(RawRatings& raw, const DatasetOptions& options,
                                            const std::optional<SplitOptions>& test,
                                            const std::optional<SplitOptions>& validation,
                                            data::PairWeightCapping& saturation, ThreadPool& pool) {
  SplitRatings result;
  const bool keeps_times = options.keep_times || options.half_life_seconds > 0.0;
  result.counts.read = raw.size();
  if (raw.size() == 0) throw Error(ErrorCode::kBadInput, "the data contains no interactions");
  result.counts.not_positive = count_not_positive(raw.values, options);
  const auto is_by_time = [](const std::optional<SplitOptions>& split) { return split && split->by == SplitBy::kTime; };
  if (keeps_times || is_by_time(test) || is_by_time(validation))
    data::report_outliers(data::cap_late_times(raw, raw.times), options.outliers, result.counts);
  data::cap_values(raw, options, result.counts);
  if (!options.use_values && !options.filters_values()) std::vector<float>().swap(raw.values);
  if (is_newest_kept(raw, options)) result.counts.merged_duplicates = keep_newest(raw, pool);
  const bool nets_returns = has_negative_returns(raw.values, options);
  if (options.filters_values() || options.min_item_entries > 1 || test || validation || nets_returns) {
    std::vector<Part> parts = assign_parts(raw, options, result.counts, test, validation, pool);
    forget_overridden_dislikes(raw, options, parts, pool);
    for (const Part part : {Part::kTrain, Part::kTest, Part::kValidation}) {
      if (nets_returns) result.counts.returned += subtract_returns(raw, raw.values, parts, part, pool);
    }
    const auto held_out = [&](Part part, const SplitOptions& split) {
      Triples entries = copy_entries(raw, parts, part, options.use_values);
      if (split.by == SplitBy::kTime) entries.times = copy_part(raw.times, parts, part);
      return entries;
    };
    if (test) result.test = held_out(Part::kTest, *test);
    if (validation) result.validation = held_out(Part::kValidation, *validation);
    if (!keeps_times) std::vector<std::int64_t>().swap(raw.times);
    if (!options.use_values) std::vector<float>().swap(raw.values);
    if (options.names_unknown) result.counts.filtered_items = filtered_ids(raw.items, parts, pool);
    if (options.keep_left_out) result.left_out = left_out_pairs(raw, parts, options);
    keep_training_part(raw, parts);
  }
  if (!keeps_times) std::vector<std::int64_t>().swap(raw.times);
  if (data::PairWeightCapping::is_enabled(options)) saturation.survey_lines(raw.values);
  if (options.half_life_seconds > 0.0 && !raw.times.empty()) {
    const data::AgeWeights weights(data::TimeBatches::from_span(raw.times), options.half_life_seconds);
    weights.apply(raw.times, raw.values, options.shows_events());
    result.reference_time = weights.newest();
  }
  if (result.test) result.counts.held_out += result.test->users.size();
  if (result.validation) result.counts.held_out += result.validation->users.size();

  require_training_part(raw.size(), result.counts, options);
  if (result.test) require_held_out_part(result.test->users.size(), Part::kTest);
  if (result.validation) require_held_out_part(result.validation->users.size(), Part::kValidation);
  return result;
}

}  // namespace

Dataset::Dataset(IdMap users, IdMap items, CompressedMatrix by_user, CompressedMatrix by_item, EntryTimes times)
    : users_(std::move(users)),
      items_(std::move(items)),
      by_user_(std::move(by_user)),
      by_item_(std::move(by_item)),
      times_(std::move(times)),
      by_user_view_(by_user_.view()),
      by_item_view_(by_item_.view()),
      has_values_(!by_user_.values.empty()) {
  CONCERTO_CHECK(by_user_.rows == users_.size() && by_user_.column_count == items_.size(), "a row for each user");
  CONCERTO_CHECK(by_item_.rows == items_.size() && by_item_.column_count == users_.size(), "a row for each item");
  CONCERTO_CHECK(by_user_.columns.size() == by_item_.columns.size(), "both orientations hold the same entries");
  CONCERTO_CHECK(times_.places.empty() || times_.times.size() == times_.places.size(), "a time has a place");
  CONCERTO_CHECK(times_.empty() || times_.times.size() == by_user_.columns.size(), "all or no times");
  users_.set_used(by_user_view_);
  items_.set_used(by_item_view_);
}

CompressedMatrix Dataset::take_by_user() && {
  CONCERTO_CHECK(source_ == nullptr && mappings_.empty(), "the entries lie in files");
  if (!has_values_) by_user_.values = {};
  return std::move(by_user_);
}

SharedRows Dataset::share_by_user() && {
  if (mappings_.empty()) return SharedRows(Dataset(std::move(*this)).take_by_user());
  return {by_user(), std::make_shared<const std::vector<MappedFile>>(std::move(mappings_))};
}

BuiltDataset build_dataset(RawRatings raw, const DatasetOptions& options, const std::optional<SplitOptions>& test,
                           const std::optional<SplitOptions>& validation, ThreadPool& pool) {
  data::PairWeightCapping saturation(options);
  SplitRatings split = filter_and_split(raw, options, test, validation, saturation, pool);
  const bool is_split = split.test || split.validation;  // messages about held-out entries name their ids
  AssignedRows users =
      assign_rows(raw.users, raw.size(), !is_split, id_column_settings(Side::kUsers, raw, options), pool);
  replace_by_rows(raw.users.values, users.lookup, pool);
  AssignedRows items =
      assign_rows(raw.items, raw.size(), !is_split, id_column_settings(Side::kItems, raw, options), pool);
  replace_by_rows(raw.items.values, items.lookup, pool);

  MergeRule rule{options.duplicates, options.use_values, [&](RowIndex user, RowIndex item) {
                   return "user " + users.map.text(user) + ", item " + items.map.text(item);
                 }};
  rule.keeps_marks = options.shows_events();
  RowEntries entries{std::move(raw.users.values), std::move(raw.items.values), std::move(raw.values),
                     std::move(raw.times)};
  GroupedEntries grouped = group_by_row(std::move(entries), users.map.size(), items.map.size(), pool);
  if (options.keep_times && options.keeps_places)
    grouped.times.places = large_array<std::uint32_t>(grouped.times.times.size(), pool);
  split.counts.merged_duplicates += sort_and_merge(grouped, rule_of_training(rule, options), pool);
  CompressedMatrix by_user = std::move(grouped.matrix);
  if (data::PairWeightCapping::is_enabled(options) && split.counts.merged_duplicates > 0) {
    saturation.survey_sums(by_user.view());
    const auto id_text = [&](Side side, RowIndex row) { return (side == Side::kUsers ? users : items).map.text(row); };
    if (saturation.detect_extremes())
      saturation.report(saturation.cap(by_user.view(), by_user.values), id_text, split.counts);
  }
  if (!options.keep_times) grouped.times = {};
  // Held-out parts are built in their room; where entries were taken out, they are larger than they seem.
  if (is_split || split.counts.merged_duplicates > 0) grouped.spare = {};

  const auto finish_held_out = [&](std::optional<Triples>& source, const char* key) -> std::optional<HeldOut> {
    if (!source) return std::nullopt;
    HeldOut part = make_held_out({std::move(*source), &users.lookup, &items.lookup, users.map.size(), items.map.size(),
                                  data::make_id_formatter(raw), options.names_unknown},
                                 rule, pool);
    split.counts.held_out_merged += part.merged;
    if (options.duplicates != Duplicates::kKeep && !options.keeps_repeats) {
      const EntryIndex dropped = drop_known_pairs(part, by_user.view(), options.shows_events());
      split.counts.held_out_known += dropped;
      check_dropped_pairs(dropped, part.entries(), options.duplicates, key);
    }
    return part;
  };
  std::optional<HeldOut> test_part = finish_held_out(split.test, "data.split");
  std::optional<HeldOut> validation_part = finish_held_out(split.validation, "data.validation");
  CompressedMatrix by_item = transpose(by_user.view(), std::move(grouped.spare), pool);
  return {Dataset(std::move(users.map), std::move(items.map), std::move(by_user), std::move(by_item),
                  std::move(grouped.times)),
          std::move(test_part),
          std::move(validation_part),
          std::move(split.counts),
          std::move(split.left_out),
          split.reference_time};
}

}  // namespace concerto
