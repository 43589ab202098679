// See selection.hpp. The steps are collected and applied together, one batch at a time, until one of them needs a
// result from all interactions. Interactions are sent to the owners of their users, and grouped by user, only if a step
// depends on a user's other interactions.
#include "data/build/selection.hpp"

#include <algorithm>
#include <array>
#include <functional>
#include <limits>
#include <mutex>
#include <tuple>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "base/check.hpp"
#include "base/system/pages.hpp"
#include "data/build/buckets.hpp"
#include "data/build/repeats.hpp"
#include "data/outliers/capping.hpp"
#include "data/prepared/stored_lines.hpp"
#include "data/times/age_weights.hpp"
#include "data/times/time_batches.hpp"

namespace concerto::builder {
namespace {

constexpr std::array kFilterCounts{&BuildCounts::merged_duplicates, &BuildCounts::below_min_value,
                                   &BuildCounts::above_max_value,   &BuildCounts::only_seen,
                                   &BuildCounts::of_rare_items,     &BuildCounts::returned};

/// Returns the elements of a column that are in `part`. A column that is not there stays empty.
template <class T>
[[nodiscard]] std::vector<T> copy_part(const std::vector<T>& values, std::span<const Part> parts, Part part) {
  std::vector<T> copy;
  const auto count = static_cast<std::size_t>(std::ranges::count(parts.first(values.size()), part));
  copy.reserve(count);
  for (std::size_t begin = 0, end = 0; copy.size() < count; begin = end) {
    end = end_of_run(parts, begin);
    if (parts[begin] == part) copy.insert(copy.end(), values.data() + begin, values.data() + end);
  }
  return copy;
}

[[nodiscard]] Triples copy_entries(const RawRatings& raw, std::span<const Part> parts, Part part) {
  return {copy_part(raw.users.values, parts, part), copy_part(raw.items.values, parts, part),
          copy_part(raw.values, parts, part), copy_part(raw.times, parts, part)};
}

/// A batch on its way through the steps. The lines that are still `Part::kTrain` at the end stay in their set.
struct Batch {
  RawRatings lines;
  std::vector<Part> parts;
  BuildCounts counts;
  ThreadPool& pool;
};

class Selector {
 public:
  Selector(Lines& file, const DataSpec& options, const Workspace& space)
      : file_(file), options_(options), space_(space), team_(space.team()), result_(space) {
    kept_ = std::exchange(file.entries, EntryColumns(space));
    counts_.read = team_.sum(kept_.size);
    has_returns_ = (options.nets_returns || options.is_implicit) &&
                   team_.any(kept_.values.any_of([](float value) { return value <= 0.0F; }));
  }

  /// Drops the lines whose compact dates, such as 20250230, do not exist. Throws unless they are few.
  void drop_invalid_dates() {
    const data::TimeScale scale(times_of(kept_, team_).sample(/*with_extremes=*/false));
    EntryIndex invalid = 0;
    std::int64_t example = 0;
    kept_.times.for_each([&](std::span<const std::int64_t> times) {
      for (const std::int64_t time : scale.is_unix_time() ? times.first(0) : times) {
        if (!scale.is_valid(time) && ++invalid > 0) example = std::max(example, time);
      }
    });
    invalid = team_.sum(invalid);
    if (invalid == 0) return;
    example = team_.max(example);
    if (!data::are_few_bad_dates(invalid, counts_.read)) (void)scale.seconds(example);
    counts_.outliers.push_back(
        fmt::format("skipped {} of {} lines whose date, such as {}, does not exist", invalid, counts_.read, example));
    add_step(false, [scale](Batch& batch) {
      for (std::size_t i = 0; i < batch.parts.size(); ++i) {
        if (!scale.is_valid(batch.lines.times[i])) batch.parts[i] = Part::kForgotten;
      }
    });
    run_steps(kept_);
  }

  /// Fills `Selection::input` if an update will need it.
  void copy_input() {
    const bool has_times = team_.any(kept_.times.exists());
    // Few of the runs on a prepared directory count its lines if they have no values.
    const bool is_spare = options_.is_for_any_run && !team_.any(kept_.values.exists());
    if (!options_.is_updatable || !options_.needs_lines(has_times, has_returns_) || is_spare) return;
    const data::TimeScale scale(times_of(kept_, team_).sample(/*with_extremes=*/false));
    space_.for_each_batch(kept_.size, [&](EntryIndex begin, EntryIndex end) {
      Triples batch = kept_.read(begin, end);
      for (std::int64_t& time : batch.times)
        time = scale.is_valid(time) ? data::to_ticks(data::in_seconds(scale, time)) : data::kMissingTime;
      std::ranges::replace(batch.values, prepared::kMissingValue, 1.0F);
      result_.input.append(std::move(batch));
    });
  }

  [[nodiscard]] EntryColumns& kept() noexcept { return kept_; }

  void cap_late_times() {
    data::LateTimes late(times_of(kept_, team_), id_text_);
    if (!late.has_late_times()) return;
    rewrite([&](Triples& batch) { late.cap(batch.users, batch.items, batch.times); });
    data::report_outliers(late.outliers(team_), options_.outliers, counts_);
  }

  void cap_values() {
    if (!data::ValueCapping::is_enabled(options_) || !team_.any(kept_.values.exists())) return;
    data::ValueCapping capping(options_, counts_.read, team_);
    kept_.values.for_each([&](std::span<const float> values) { capping.survey(values); });
    if (!capping.detect_outliers()) return;
    rewrite([&](Triples& batch) { capping.cap(batch.users, batch.items, batch.values); });
    capping.report(id_text_, counts_);
  }

  void keep_only_newest() {
    add_step(true, [](Batch& batch) {
      batch.counts.merged_duplicates = keep_newest(batch.lines, batch.pool);
      batch.parts.resize(batch.lines.size());
    });
  }

  /// Removes the interactions that newer ones replace, if the options ask for that. Then drops those whose values are
  /// outside the limits.
  void filter() {
    const bool filters = options_.filters_values() || (has_returns_ && options_.nets_returns);
    if (!options_.use_values && !options_.filters_values() && !has_returns_) kept_.values.discard();
    if (options_.keeps_newest() && team_.any(kept_.values.exists()) && (filters || team_.any(kept_.times.exists())))
      keep_only_newest();
    if (!filters) return;
    add_step(options_.hides_rejected(), [this](Batch& batch) {
      drop_by_value(batch.lines.values, options_, batch.parts);
      count_dropped(batch);
      forget_overridden_dislikes(batch.lines, options_, batch.parts, batch.pool);
    });
  }

  void drop_rare_items() {
    if (options_.min_item_entries <= 1) return;
    file_.send_to_user_owners(kept_);
    const NamedIds items(kept_, Side::kItems, file_.borders(Side::kItems), space_);
    item_ranks_ = items.ranks();
    audiences_.resize(item_ranks_.size());
    std::mutex adding;
    add_step(true, [&](Batch& batch) {
      std::vector<std::uint64_t> pairs;  // A user who comes again counts once.
      pairs.reserve(batch.parts.size());
      for (std::size_t i = 0; i < batch.parts.size(); ++i) {
        if (batch.parts[i] == Part::kTrain)
          pairs.push_back(std::uint64_t{item_ranks_.rank(batch.lines.items.values[i])} << 32U |
                          batch.lines.users.values[i]);
      }
      sort_distinct(pairs);
      const std::scoped_lock lock(adding);
      for (const std::uint64_t pair : pairs) ++audiences_[pair >> 32U];
    });
    run_steps(kept_);
    items.add_up(audiences_);
    add_step(false, [this](Batch& batch) {
      for (std::size_t i = 0; i < batch.parts.size(); ++i) {
        if (audiences_[item_ranks_.rank(batch.lines.items.values[i])] >= options_.min_item_entries) continue;
        batch.parts[i] = Part::kDropped;
        ++batch.counts.of_rare_items;
      }
    });
  }

  /// Moves some of the remaining interactions to `part`. `split` must outlive this object.
  void hold_out(Part part, const SplitOptions& split) {
    require_valid_split(split, part);
    std::int64_t first_time = 0;
    if (split.by == SplitBy::kTime) {
      run_steps(kept_);
      if (!team_.any(kept_.size > 0)) return;
      const bool spares_some = first_spared_ < kept_.size && kept_.times.exists();
      first_time =
          first_held_out_time(spares_some ? data::TimeBatches::from_span(kept_.times.in_memory().first(first_spared_))
                                          : times_of(kept_, team_),
                              split, part);
    }
    needs_hashes_ = needs_hashes_ || split.by != SplitBy::kTime;
    add_step(split.by == SplitBy::kUser || split.by == SplitBy::kLast, [this, &split, first_time, part](Batch& batch) {
      const auto spared =
          std::span(batch.parts).subspan(std::min(batch.lines.first_never_held_out, batch.lines.size()));
      std::ranges::replace(spared, Part::kTrain, Part::kNeverHeldOut);
      if (split.by == SplitBy::kTime) {
        split_from(first_time, batch.lines.times, batch.parts, part);
      } else {
        split_off(batch.parts, part, batch.lines, *hashes_, split, batch.pool);
      }
      std::ranges::replace(spared, Part::kNeverHeldOut, Part::kTrain);
    });
  }

  /// Completes the earlier steps. Then subtracts product returns (negative values) from the purchases of each set. A
  /// dislike, which only a training set can keep, is no hit either, so it leaves a held-out set like a return.
  void net_returns(bool are_held_out = false) {
    run_steps(kept_);
    first_spared_ = kNoneSpared;
    for (EntryColumns* set : {&kept_, &result_.test, &result_.validation}) {
      const bool nets = has_returns_ && (options_.nets_returns || are_held_out || set != &kept_);
      if (nets && team_.any(set->values.any_of([](float value) { return value <= 0.0F; }))) {
        add_step(true, [](Batch& batch) {
          batch.counts.returned = subtract_returns(batch.lines, batch.lines.values, batch.parts, batch.pool);
        });
        run_steps(*set);
      }
      if (!options_.use_values) set->values.discard();
    }
  }

  void weigh_by_age(const data::AgeWeights& weights) {
    run_steps(kept_);
    Column<float> weighted(space_);
    EntryIndex first = 0;
    kept_.times.for_each([&](std::span<const std::int64_t> times) {
      std::vector<float> values = kept_.values.take(first, first + times.size());
      weights.apply(times, values, options_.shows_events());
      weighted.put(std::exchange(first, first + times.size()), std::move(values));
    });
    kept_.values = std::move(weighted);
    result_.reference_time = weights.newest();
  }

  [[nodiscard]] Selection finish() && {
    counts_.held_out = result_.test.size + result_.validation.size;
    std::apply([this](auto... count) { team_.add_up({&counts_.held_out, &(counts_.*count)...}); }, kFilterCounts);
    return std::move(result_);
  }

 private:
  static constexpr EntryIndex kNoneSpared = std::numeric_limits<EntryIndex>::max();

  /// Counts the lines whose values are outside the limits.
  void count_dropped(Batch& batch) const {
    auto& [raw, parts, counts, pool] = batch;
    for (std::size_t i = 0; i < parts.size(); ++i) {
      if (parts[i] == Part::kTrain) continue;
      const float value = raw.values.empty() ? 1.0F : raw.values[i];
      ++(options_.is_too_low(value) ? counts.below_min_value : counts.above_max_value);
      if (options_.is_only_seen(value)) ++counts.only_seen;
    }
  }

  void rewrite(const std::function<void(Triples&)>& change) {
    space_.for_each_batch(kept_.size, [&](EntryIndex begin, EntryIndex end) {
      Triples batch = kept_.take(begin, end);
      change(batch);
      kept_.put(begin, std::move(batch));
    });
  }

  void add_step(bool needs_users, std::function<void(Batch&)> step) {
    needs_users_ = needs_users_ || needs_users;
    steps_.push_back(std::move(step));
  }

  /// Applies the collected steps to `set` in one pass.
  void run_steps(EntryColumns& set) {
    if (steps_.empty()) return;
    EntryColumns all = std::exchange(set, EntryColumns(space_));
    if (needs_users_) file_.send_to_user_owners(all);
    std::array<NamedIds, 2> named;
    if (needs_hashes_) named = {file_.named_in(all, Side::kUsers), file_.named_in(all, Side::kItems)};
    std::optional<Buckets> users;
    if (std::exchange(needs_users_, false)) {
      users = bucket_by_user(all, space_);
      all.clear();
      if (space_.is_spilling()) release_freed_memory();
    }
    if (std::exchange(needs_hashes_, false))
      hashes_.emplace(file_.hashes(Side::kUsers, named[0]), file_.hashes(Side::kItems, named[1]));
    if (users) {
      space_.run_ordered(users->size(), users->capacity(),
                         [&](std::size_t bucket, ThreadPool& pool) { return select(users->take(bucket), set, pool); });
    } else {
      space_.run_batches_ordered(all.size, [&](EntryIndex begin, EntryIndex end, ThreadPool& pool) {
        return select(all.take(begin, end), set, pool);
      });
    }
    steps_.clear();
    hashes_.reset();
  }

  [[nodiscard]] Workspace::OrderedStep select(Triples entries, EntryColumns& set, ThreadPool& pool) {
    if (entries.size() == 0) return {};
    Batch batch{as_ratings(std::move(entries)), {}, {}, pool};
    RawRatings& lines = batch.lines;
    batch.parts.assign(lines.size(), Part::kTrain);
    lines.first_never_held_out = first_spared_;
    for (const auto& step : steps_) step(batch);

    std::vector<std::pair<EntryColumns*, Triples>> pieces;
    pieces.emplace_back(&result_.test, copy_entries(lines, batch.parts, Part::kTest));
    pieces.emplace_back(&result_.validation, copy_entries(lines, batch.parts, Part::kValidation));
    if (options_.keep_left_out || options_.names_unknown) {
      Triples dropped{copy_part(lines.users.values, batch.parts, Part::kDropped),
                      copy_part(lines.items.values, batch.parts, Part::kDropped),
                      {},
                      {}};
      if (options_.shows_events()) dropped.values = copy_part(lines.values, batch.parts, Part::kDropped);
      pieces.emplace_back(&result_.dropped, std::move(dropped));
    }
    keep_training_part(lines, batch.parts);
    if (first_spared_ != kNoneSpared) first_spared_ = lines.first_never_held_out;
    pieces.emplace_back(&set, take_triples(lines));
    return [this, counts = std::move(batch.counts), pieces = std::move(pieces)]() mutable {
      for (const auto count : kFilterCounts) counts_.*count += counts.*count;
      for (auto& [target, piece] : pieces) target->append(std::move(piece));
      return true;
    };
  }

  const Lines& file_;
  const DataSpec& options_;
  const Workspace& space_;
  const data::Team& team_;
  Selection result_;
  EntryColumns& kept_ = result_.kept;
  BuildCounts& counts_ = result_.counts;
  data::IdFormatter id_text_ = std::bind_front(&Lines::id_text, &file_);
  /// No split holds out the lines from this position on. Spilled lines lose their positions, so they have none.
  EntryIndex first_spared_ =
      space_.is_spilling() || space_.team().size() > 1 ? kNoneSpared : file_.metadata.first_never_held_out;
  std::vector<std::function<void(Batch&)>> steps_;
  bool has_returns_ = false;  ///< Whether implicit feedback has a value of 0 or less.
  bool needs_users_ = false;
  bool needs_hashes_ = false;
  std::optional<IdHashes> hashes_;
  IdRanks item_ranks_;
  std::vector<EntryIndex> audiences_;  ///< For each of `item_ranks_`, the number of its users.
};

Error all_values_dropped(const std::string& what, const DataSpec& options) {
  if (options.events.empty() && !options.filters_values())
    return {ErrorCode::kBadInput, what + R"( have the value 0; to count every line, set data.columns.value = "none")",
            "data.columns.value"};
  if (!options.min_value && !options.max_value)
    return {ErrorCode::kBadInput, what + " have the weight 0; give one of their types a higher weight", "data.events"};
  if (!options.max_value) return {ErrorCode::kBadInput, what + " are below the minimum value", "data.min_value"};
  return {ErrorCode::kBadInput,
          fmt::format("{} are {}above the maximum value", what, options.min_value ? "below the minimum or " : ""),
          "data.max_value"};
}

void require_training_part(EntryIndex entries, const BuildCounts& counts, const DataSpec& options) {
  const EntryIndex dropped = counts.below_min_value + counts.above_max_value;
  if (dropped + counts.merged_duplicates == counts.read) {
    throw all_values_dropped(fmt::format("all {} interactions", dropped), options);
  }
  if (counts.of_rare_items > 0 && entries + counts.held_out == 0) {
    throw Error(ErrorCode::kBadInput, fmt::format("no item has at least {} users", options.min_item_entries),
                "data.min_count");
  }
  if (counts.returned > 0 && entries == 0)
    throw Error(
        ErrorCode::kBadInput,
        R"(negative values cancel all interactions; to treat them as dislikes, set model.alpha, or to count every line, set data.columns.value = "none")",
        "model.values");
  if (entries == 0) throw Error(ErrorCode::kBadInput, "no interactions are left to train on", "data.split");
}

void require_held_out_part(EntryIndex entries, Part part) {
  if (entries > 0) return;
  const bool is_test = part == Part::kTest;
  throw Error(ErrorCode::kBadInput,
              fmt::format("the fraction is so small that the {} set is empty", is_test ? "test" : "validation"),
              is_test ? "data.split" : "data.validation");
}

}  // namespace

Selection select_training(Lines& file, const DataSpec& options, const Workspace& space) {
  const data::Team& team = space.team();
  const Splits& splits = options.splits;
  if (!team.any(file.entries.size > 0)) throw Error(ErrorCode::kBadInput, "the data contains no interactions");
  const auto is_by_time = [](const std::optional<SplitOptions>& split) { return split && split->by == SplitBy::kTime; };
  const bool keeps_times = options.keep_times || options.half_life_seconds > 0.0;
  Selector selector(file, options, space);
  EntryColumns& kept = selector.kept();

  const bool uses_times =
      (keeps_times && options.caps_late_times) || is_by_time(splits.test) || is_by_time(splits.validation);
  if (uses_times) selector.drop_invalid_dates();
  selector.copy_input();
  if (uses_times) selector.cap_late_times();
  selector.cap_values();
  selector.filter();
  selector.drop_rare_items();
  if (splits.test) selector.hold_out(Part::kTest, *splits.test);
  if (splits.validation) selector.hold_out(Part::kValidation, *splits.validation);
  selector.net_returns();
  if (!keeps_times) kept.times.discard();
  std::optional<data::PairWeightCapping> saturation;
  if (data::PairWeightCapping::is_enabled(options)) {
    saturation.emplace(options, team);
    if (kept.size > 0 && !kept.values.exists()) saturation->survey_lines({});
    kept.values.for_each([&](std::span<const float> values) { saturation->survey_lines(values); });
  }
  if (const data::TimeBatches times = times_of(kept, team); options.half_life_seconds > 0.0 && times.total > 0)
    selector.weigh_by_age({times, options.half_life_seconds});

  Selection result = std::move(selector).finish();
  result.saturation = std::move(saturation);
  if (!is_by_time(splits.test)) result.test.times.discard();
  if (!is_by_time(splits.validation)) result.validation.times.discard();
  require_training_part(team.sum(result.kept.size), result.counts, options);
  if (splits.test) require_held_out_part(team.sum(result.test.size), Part::kTest);
  if (splits.validation) require_held_out_part(team.sum(result.validation.size), Part::kValidation);
  return result;
}

RawRatings training_lines(RawRatings lines, DataSpec options, ThreadPool& pool) {
  options.use_values = options.keep_times = true;
  options.by_time = options.nets_returns = options.is_implicit = false;
  options.outliers = OutlierAction::kKeep;
  options.half_life_seconds = 0.0;
  const Workspace space(pool);
  Lines file(std::move(lines), space);
  file.entries = select_training(file, options, space).kept;
  return std::move(file).release();
}

void keep_rejected(Lines& file, DataSpec options, const Workspace& space) {
  options.keep_left_out = true;
  options.by_time = false;
  if (!file.entries.values.exists()) options.accept_all_values();
  Selector selector(file, options, space);
  selector.filter();
  selector.net_returns();
  file.entries = std::move(selector).finish().dropped;
}

Selection select_held_out(Lines& file, DataSpec options, const Workspace& space) {
  options.keep_left_out = options.names_unknown = options.keeps_repeats = false;
  Selector selector(file, options, space);
  std::optional<data::AgeWeights> weights;
  if (const EntryColumns& all = selector.kept(); options.half_life_seconds > 0.0 && all.times.exists()) {
    CONCERTO_CHECK(!space.is_spilling(), "histories with ages are in memory");
    weights = data::AgeWeights::for_histories(all.users.in_memory(), all.times.in_memory(), options.half_life_seconds);
  }
  selector.filter();
  selector.net_returns(/*are_held_out=*/true);
  if (weights && !options.use_values) selector.keep_only_newest();
  if (weights) selector.weigh_by_age(*weights);
  Selection result = std::move(selector).finish();
  if (!space.team().any(result.kept.size > 0) && result.counts.read > 0 && result.counts.returned == 0)
    throw all_values_dropped("all interactions in the held-out file", options);
  return result;
}

}  // namespace concerto::builder
