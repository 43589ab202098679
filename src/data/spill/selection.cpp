// See selection.hpp. Interactions are grouped by user only if a step depends on a user's other interactions.
#include "data/spill/selection.hpp"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "base/system/pages.hpp"
#include "data/build/repeats.hpp"
#include "data/build/split.hpp"
#include "data/build/time_cut.hpp"
#include "data/outliers/capping.hpp"
#include "data/spill/buckets.hpp"
#include "data/spill/id_counts.hpp"
#include "data/times/age_weights.hpp"

namespace concerto::spill {
namespace {

/// Removes the interactions that newer ones replace, if `options` asks for that. Returns the part of each remaining
/// one, which is `Part::kTrain` unless its value is outside the limits or it is a dislike that a later event overrides.
std::vector<Part> filter_batch(RawRatings& batch, const DatasetOptions& options, BuildCounts& counts,
                               ThreadPool& pool) {
  if (is_newest_kept(batch, options)) counts.merged_duplicates += keep_newest(batch, pool);
  std::vector<Part> parts(batch.size(), Part::kTrain);
  drop_by_value(parts, batch, options, counts);
  forget_overridden_dislikes(batch, options, parts, pool);
  return parts;
}

Triples copy_part_entries(const RawRatings& batch, const std::vector<Part>& parts, Part part,
                          const DatasetOptions& options, bool with_times) {
  Triples entries = copy_entries(batch, parts, part, options.use_values && part != Part::kDropped);
  if (with_times) entries.times = copy_part(batch.times, parts, part);
  return entries;
}

void cap_spilled_times(EntryFile& all, const SpilledRatings& file, const DatasetOptions& options, BuildCounts& counts,
                       const Workspace& space) {
  data::LateTimes late(times_of(all, space), std::bind_front(&SpilledRatings::id_text, &file));
  if (!late.has_late_times()) return;
  space.for_each_batch(all.size, [&](EntryIndex begin, EntryIndex end) {
    Triples batch = all.read(begin, end);
    late.cap(batch.users, batch.items, batch.times);
    all.times.write(begin, batch.times);
  });
  data::report_outliers(late.outliers(space.team()), options.outliers, counts);
}

/// Subtracts product returns (negative values) from the purchases in `part`, which is one of the files of `result`.
void net_spilled_returns(EntryFile& part, Selection& result, const DatasetOptions& options, const Workspace& space) {
  bool has_some = false;
  space.for_each_batch(options.nets_returns ? part.size : 0, [&](EntryIndex begin, EntryIndex end) {
    has_some = has_some || has_negative_returns(part.values.read(begin, end), options);
  });
  if (!space.team().any(has_some)) return;
  const Buckets users = bucket_by_user(std::exchange(part, EntryFile(space.spill_location())), space);
  for (std::size_t bucket = 0; bucket < users.size(); ++bucket) {
    RawRatings batch = as_ratings(users.read(bucket));
    std::vector parts(batch.size(), Part::kTrain);
    result.counts.returned += subtract_returns(batch, batch.values, parts, Part::kTrain, space.pool());
    part.append(copy_part_entries(batch, parts, Part::kTrain, options, true));
    if (options.keep_left_out || options.names_unknown)
      result.dropped.append(copy_part_entries(batch, parts, Part::kDropped, options, false));
  }
}

void cap_spilled_values(EntryFile& all, const SpilledRatings& file, const DatasetOptions& options, BuildCounts& counts,
                        const Workspace& space) {
  if (!data::ValueCapping::is_enabled(options) || !space.team().any(all.values.exists())) return;
  data::ValueCapping capping(options, space.team().sum(all.size), space.team());
  space.for_each_batch(all.size,
                       [&](EntryIndex begin, EntryIndex end) { capping.survey(all.values.read(begin, end)); });
  if (!capping.detect_outliers()) return;
  space.for_each_batch(all.size, [&](EntryIndex begin, EntryIndex end) {
    Triples batch = all.read(begin, end);
    capping.cap(batch.users, batch.items, batch.values);
    all.values.write(begin, batch.values);
  });
  capping.report(std::bind_front(&SpilledRatings::id_text, &file), counts);
}

void weigh_kept_by_age(Selection& selection, const DatasetOptions& options, const Workspace& space) {
  EntryFile& kept = selection.kept;
  const data::TimeBatches times = times_of(kept, space);
  if (times.total == 0) return;
  const data::AgeWeights weights(times, options.half_life_seconds);
  Column<float> weighted(space.spill_location());
  space.for_each_batch(kept.size, [&](EntryIndex begin, EntryIndex end) {
    std::vector<float> values = kept.values.read(begin, end);
    weights.apply(kept.times.read(begin, end), values, options.shows_events());
    weighted.write(begin, values);
  });
  kept.values = std::move(weighted);
  selection.reference_time = weights.newest();
}

constexpr std::array kFilterCounts{&BuildCounts::merged_duplicates, &BuildCounts::below_min_value,
                                   &BuildCounts::above_max_value,   &BuildCounts::only_seen,
                                   &BuildCounts::of_rare_items,     &BuildCounts::not_positive,
                                   &BuildCounts::returned};

/// One pass over the kept interactions that filters them, splits them, or both.
class SelectionPass {
 public:
  /// If `splits` has a split by time, it must come first and `filters` must be false, because its cutoff time depends
  /// on all interactions that remain after the earlier steps.
  SelectionPass(const SpilledRatings& file, DatasetOptions options, bool filters, std::span<const HeldOutSplit> splits,
                const Workspace& space)
      : options_(std::move(options)), filters_(filters), splits_(splits), file_(&file), space_(&space) {}

  void run(Selection& result, bool keeps_newest) {
    EntryFile all = std::exchange(result.kept, EntryFile(space_->spill_location()));
    bool needs_users = filters_ && (keeps_newest || options_.min_item_entries > 1 || options_.hides_rejected());
    for (const auto& [part, split] : splits_) {
      needs_users = needs_users || split.by == SplitBy::kUser || split.by == SplitBy::kLast;
      if (split.by == SplitBy::kTime) first_time_ = first_held_out_time(times_of(all, *space_), split, part);
    }
    if (!needs_users) {
      compute_id_hashes();
      return space_->run_batches_ordered(
          all.size, [&](EntryIndex begin, EntryIndex end) { return select(all.read(begin, end), result); });
    }
    if (filters_ && options_.min_item_entries > 1)
      audiences_.emplace(
          IdRanks::of_ascending(distinct_ids(all.items, all.size, *space_, space_->team()), space_->pool()));
    const Buckets users = bucket_by_user(all, *space_);
    all.clear();
    release_freed_memory();
    compute_id_hashes();
    EntryIndex most = 1;
    for (std::size_t bucket = 0; bucket < users.size(); ++bucket) most = std::max(most, users.entries(bucket));
    if (audiences_) count_item_users(users, most, *audiences_);
    space_->run_ordered(users.size(), most,
                        [&](std::size_t bucket, ThreadPool& /*pool*/) { return select(users.read(bucket), result); });
  }

 private:
  void compute_id_hashes() {
    if (!splits_.empty() && splits_.back().options.by != SplitBy::kTime)
      hashes_.emplace(file_->hashes(Side::kUsers), file_->hashes(Side::kItems));
  }

  void count_item_users(const Buckets& users, EntryIndex most, ItemAudiences& audiences) const {
    space_->run_ordered(users.size(), most, [&](std::size_t bucket, ThreadPool& pool) {
      RawRatings batch = as_ratings(users.read(bucket));
      BuildCounts counted_later;
      return [&audiences, pairs = audiences.pairs_of(filter_batch(batch, options_, counted_later, pool), batch)] {
        audiences.add(pairs);
        return true;
      };
    });
    space_->team().reduce(audiences.counts());
  }

  [[nodiscard]] Workspace::OrderedStep select(Triples entries, Selection& result) const {
    if (entries.size() == 0) return {};
    ThreadPool alone(1);
    RawRatings batch = as_ratings(std::move(entries));
    BuildCounts counts;
    std::vector<Part> parts =
        filters_ ? filter_batch(batch, options_, counts, alone) : std::vector(batch.size(), Part::kTrain);
    if (audiences_) counts.of_rare_items = audiences_->drop_rare(parts, batch, options_.min_item_entries);
    std::vector<std::pair<EntryFile*, Triples>> pieces;
    for (const HeldOutSplit& split : splits_) {
      if (split.options.by == SplitBy::kTime) {
        split_from(first_time_, batch.times, parts, split.part);
      } else if (hashes_) {
        split_off(parts, split.part, batch, *hashes_, split.options, alone);
      }
      pieces.emplace_back(split.part == Part::kTest ? &result.test : &result.validation,
                          copy_part_entries(batch, parts, split.part, options_, split.options.by == SplitBy::kTime));
    }
    if (options_.keep_left_out || options_.names_unknown)
      pieces.emplace_back(&result.dropped, copy_part_entries(batch, parts, Part::kDropped, options_, false));
    pieces.emplace_back(&result.kept, copy_part_entries(batch, parts, Part::kTrain, options_, options_.keep_times));
    return [&result, counts, pieces = std::move(pieces)] {
      for (const auto count : kFilterCounts) result.counts.*count += counts.*count;
      for (const auto& [file, piece] : pieces) file->append(piece);
      return true;
    };
  }

  DatasetOptions options_;
  bool filters_;
  std::span<const HeldOutSplit> splits_;
  const SpilledRatings* file_;
  const Workspace* space_;
  std::int64_t first_time_ = 0;
  std::optional<ItemAudiences> audiences_;
  std::optional<IdHashes> hashes_;
};

}  // namespace

data::TimeBatches times_of(const EntryFile& entries, const Workspace& space) {
  const auto for_each = [&entries, &space](const data::TimeBatches::Visit& visit) {
    space.for_each_batch(entries.size,
                         [&](EntryIndex begin, EntryIndex end) { visit(entries.times.read(begin, end)); });
  };
  return {space.team().sum(entries.times.exists() ? entries.size : 0), for_each, space.team()};
}

Selection select_entries(SpilledRatings& ratings, const DatasetOptions& options, std::span<const HeldOutSplit> splits,
                         const Workspace& space, bool is_training) {
  const data::Team& team = space.team();
  Selection result(space.spill_location());
  EntryFile& kept = result.kept = std::move(ratings.entries);
  BuildCounts& counts = result.counts;
  counts.read = team.sum(kept.size);
  if (!options.use_values || options.counts_not_positive) {
    space.for_each_batch(kept.size, [&](EntryIndex begin, EntryIndex end) {
      counts.not_positive += count_not_positive(kept.values.read(begin, end), options);
    });
  }
  if (!options.use_values && !options.filters_values()) kept.values.discard();
  const bool keeps_times = options.keep_times || options.half_life_seconds > 0.0;
  const auto is_by_time = [](const HeldOutSplit& split) { return split.options.by == SplitBy::kTime; };
  if (is_training && (keeps_times || std::ranges::any_of(splits, is_by_time)))
    cap_spilled_times(kept, ratings, options, counts, space);
  cap_spilled_values(kept, ratings, options, counts, space);
  const bool keeps_newest = team.any(kept.size > 0 && is_newest_kept(as_ratings(kept.read(0, 1)), options));
  bool filters = keeps_newest || options.filters_values() || options.min_item_entries > 1;
  while ((filters || !splits.empty()) && team.any(kept.size > 0)) {
    std::size_t count = filters ? 0 : 1;
    while (count < splits.size() && splits[count].options.by != SplitBy::kTime) ++count;
    DatasetOptions of_pass = options;
    of_pass.keep_times = keeps_times || count < splits.size();
    SelectionPass(ratings, of_pass, std::exchange(filters, false), splits.first(count), space)
        .run(result, keeps_newest);
    splits = splits.subspan(count);
  }
  for (EntryFile* part : {&kept, &result.test, &result.validation}) net_spilled_returns(*part, result, options, space);
  if (!keeps_times) kept.times.discard();
  if (data::PairWeightCapping::is_enabled(options)) {
    data::PairWeightCapping& saturation = result.saturation.emplace(options, team);
    space.for_each_batch(
        kept.size, [&](EntryIndex begin, EntryIndex end) { saturation.survey_lines(kept.values.read(begin, end)); });
  }
  if (options.half_life_seconds > 0.0) weigh_kept_by_age(result, options, space);
  for (const auto count : kFilterCounts) counts.*count = team.sum(counts.*count);
  counts.held_out = team.sum(result.test.size + result.validation.size);
  return result;
}

}  // namespace concerto::spill
