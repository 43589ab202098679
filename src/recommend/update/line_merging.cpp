// See line_merging.hpp.
#include "recommend/update/line_merging.hpp"

#include <algorithm>
#include <cmath>
#include <functional>
#include <iterator>
#include <map>
#include <ranges>
#include <set>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/system/pages.hpp"
#include "data/build/columns.hpp"
#include "data/build/grouping.hpp"
#include "data/build/repeats.hpp"
#include "data/build/row_ids.hpp"
#include "data/read_ahead.hpp"
#include "data/times/time_batches.hpp"
#include "data/times/timeline.hpp"
#include "machine/memory.hpp"
#include "recommend/update/aging.hpp"

namespace concerto {
namespace {

using data::kMissingTime;
using data::to_seconds;
using data::to_ticks;

constexpr auto kPairOfLine = [](const InputLine& line) { return std::pair(line.user, line.item); };
/// Lines with the same key, user and item are versions of each other.
constexpr auto kKeyOfLine = [](const InputLine& line) { return std::pair(line.time, line.value < 0.0F); };

[[nodiscard]] bool is_always_new(const InputLine& line) noexcept {
  return line.is_event || line.time == kMissingTime;
}

void append_line(Triples& lines, const InputLine& line) {
  lines.users.push_back(line.user);
  lines.items.push_back(line.item);
  lines.values.push_back(line.value);
  lines.times.push_back(line.time);
}

/// Returns the positions of the entries of a pair.
[[nodiscard]] auto positions_of_pair(const CompressedRows& rows, RowIndex user, RowIndex item) {
  const std::span<const RowIndex> pair = data::entries_of_pair(rows, user, item);
  const EntryIndex first = pair.empty() ? 0 : static_cast<EntryIndex>(pair.data() - rows.columns.data());
  return std::views::iota(first, first + pair.size());
}

/// Returns the value nearest to `value` that passes the model's filters.
[[nodiscard]] float accepted(float value, const Model& model) {
  const DataConfig& data = model.config->data;
  return static_cast<float>(
      std::min(std::max<double>(value, data.min_value.value_or(value)), data.max_value.value_or(HUGE_VAL)));
}

[[nodiscard]] std::vector<InputLine> map_lines(const RawRatings& raw, std::span<const std::int64_t> ticks,
                                               const Model& model, EntryIndex events, ThreadPool& pool) {
  const float usual = accepted(1.0F, model);
  const RowLookup users = builder::look_up(raw.users, model.user_ids, pool);
  const RowLookup items = builder::look_up(raw.items, model.item_ids, pool);
  std::vector<InputLine> lines;
  for (EntryIndex k = 0; k < raw.size(); ++k) {
    const InputLine line{users.row(raw.users.values[k]), items.row(raw.items.values[k]),
                         ticks.empty() ? kMissingTime : ticks[k], raw.values.empty() ? usual : raw.values[k],
                         k + events >= raw.size()};
    if (line.user != kNoRow && line.item != kNoRow) lines.push_back(line);
  }
  std::ranges::stable_sort(lines, {}, kPairOfLine);
  return lines;
}

/// Appends the entries from `begin` to `end` of the earlier or the new matrix to the arrays beside the columns.
using CopyEntries = std::function<void(bool are_new, EntryIndex begin, EntryIndex end)>;

/// Fills the offsets and columns of `all` with `before`, in which the `touched` pairs are replaced by those of `after`.
void replace_pairs(const CompressedRows& before, const CompressedRows& touched, const CompressedRows& after,
                   CompressedMatrix& all, const CopyEntries& copy) {
  all.rows = after.rows;
  all.column_count = after.column_count;
  all.offsets = {0};
  all.offsets.reserve(all.rows + std::size_t{1});
  all.columns.reserve(before.entries() + after.entries());
  const auto take = [&](const CompressedRows& from, EntryIndex begin, EntryIndex end) {
    all.columns.insert(all.columns.end(), from.columns.data() + begin, from.columns.data() + end);
    copy(&from == &after, begin, end);
  };
  const auto merge_rows = [&](RowRange rows) {
    for (RowIndex row = rows.begin; row < rows.end; ++row) {
      EntryIndex next = before.offsets[std::min(row, before.rows)];
      const EntryIndex end = before.offsets[std::min(row + 1, before.rows)];
      for (const RowIndex item : touched.row_columns(row)) {
        const EntryIndex begin = next;
        while (next < end && before.columns[next] < item) ++next;
        take(before, begin, next);
        while (next < end && before.columns[next] == item) ++next;
        const auto added = positions_of_pair(after, row, item);
        take(after, *added.begin(), *added.begin() + added.size());
      }
      take(before, next, end);
      all.offsets.push_back(all.columns.size());
    }
  };
  stream_rows(before, merge_rows);
  merge_rows({before.rows, all.rows});
}

class LineMerger {
 public:
  LineMerger(const KnownPairs& before, const MergeSettings& settings, ThreadPool& pool)
      : before_(before), settings_(settings), pool_(pool) {
    if (before.lines && before.lines->others.size() > 0)
      others_ = map_lines(before.lines->others, before.lines->others.times, model_, 0, pool);
  }

  /// Joins the new lines of one pair with its stored ones.
  void add_pair(std::span<const InputLine> added) {
    std::vector<InputLine> lines = stored_lines(added.front().user, added.front().item);
    const bool has_lines = !lines.empty();
    if (!has_lines) lines = lines_of_entries(added.front().user, added.front().item);
    if (has_counts_ && before_.merged_until) {
      for (const InputLine& line : lines) append_line(earlier_, line);
    }
    // An entry without amounts would outlast a return, although the lines that it stands for have come again.
    const auto is_earlier_purchase = [this](const InputLine& line) {
      return !is_always_new(line) && line.value > 0.0F &&
             (line.time <= to_ticks(before_.end) || before_.end <= data::kUndated);
    };
    if (!rules_.use_values && !has_lines && std::ranges::min(added, {}, &InputLine::value).value < 0.0F &&
        std::ranges::any_of(added, is_earlier_purchase))
      lines.clear();
    std::ranges::stable_sort(lines, {}, kKeyOfLine);
    const std::int64_t latest = lines.empty() ? kMissingTime : lines.back().time;
    const std::int64_t untimed = std::max(to_ticks(settings_.end), latest + (latest > kMissingTime ? 1 : 0));
    const auto after_merged = std::ranges::upper_bound(lines, last_merged_tick(), {}, &InputLine::time);
    std::vector<bool> is_replaced(lines.size());
    std::vector<InputLine> kept;
    for (InputLine line : added) {
      const auto same = std::ranges::equal_range(lines, kKeyOfLine(line), {}, kKeyOfLine);
      if (is_always_new(line)) {
        append_line(fresh_, line);
      } else if (!same.empty()) {
        if (!is_replaced[same.begin() - lines.begin()])
          std::fill_n(is_replaced.begin() + (same.begin() - lines.begin()), same.size(), true);
      } else if (after_merged != lines.begin() && is_in_merged_value(line, *std::prev(after_merged))) {
        continue;
      }
      if (line.time == kMissingTime) line.time = untimed;
      has_times_ = has_times_ || line.time > kMissingTime;
      kept.push_back(line);
    }
    for (std::size_t k = 0; k < lines.size(); ++k) {
      if (!is_replaced[k]) append_line(lines_, lines[k]);
    }
    for (const InputLine& line : kept) append_line(lines_, line);
  }

  /// Adds the stored lines of the items that may pass `data.min_count` with the `added` lines. An untrained item that
  /// has enough users already was held out, and its lines stay so.
  void add_rare_items(std::span<const InputLine> added) {
    is_rare_.resize(model_.item_ids.size());
    for (const InputLine& line : added) is_rare_[line.item] = true;
    for (const RowIndex item : before_.trained.rows.columns) is_rare_[item] = false;
    std::set<std::pair<RowIndex, RowIndex>> pairs;
    const auto add = [&](RowIndex user, RowIndex item) {
      if (is_rare_[item]) pairs.emplace(user, item);
    };
    const CompressedRows& stored = before_.lines->by_user.rows;
    for (RowIndex user = 0; user < stored.rows; ++user) {
      for (const RowIndex item : stored.row_columns(user)) add(user, item);
    }
    for (const InputLine& line : others_) add(line.user, line.item);
    std::vector<RowIndex> audiences(is_rare_.size());
    for (const auto& [user, item] : pairs) {
      if (rules_.accepts(stored_lines(user, item).back().value) && ++audiences[item] >= rules_.min_item_entries)
        is_rare_[item] = false;
    }
    for (const InputLine& line : added) pairs.erase(kPairOfLine(line));
    for (const auto& [user, item] : pairs) {
      if (!is_rare_[item]) continue;
      for (const InputLine& line : stored_lines(user, item)) append_line(lines_, line);
    }
  }

  [[nodiscard]] MergedPairs finish() && {
    MergedPairs merged;
    merged.touched = pairs_of(lines_);
    merged.fresh = pairs_of(fresh_);
    const bool has_returns = std::ranges::any_of(lines_.values, [](float value) { return value < 0.0F; });
    if (before_.lines || rules_.needs_lines(has_times_, has_returns))
      merged.all.lines = all_lines(merged.touched.view());
    reference_time_ = before_.reference_time;
    BuiltPairs built = build(std::move(lines_), &merged.rejected);
    if (reference_time_ && before_.reference_time) {
      const double gap = (*reference_time_ - *before_.reference_time) / rules_.half_life_seconds;
      if (gap > kLargestAgingGap)
        throw Error(ErrorCode::kBadInput,
                    fmt::format("the newest timestamp is {:.0f} half-lives after that of the model, which would forget "
                                "all earlier interactions; correct the timestamps, or train the model again",
                                gap),
                    settings_.name);
      merged.decay = static_cast<float>(std::exp2(-gap));
    }
    replace_trained(std::move(built), merged);
    merged.all.reference_time = reference_time_;
    merged.all.merged_until = before_.merged_until;
    merged.all.end = settings_.end;
    return merged;
  }

 private:
  /// Pairs that were built from their lines. The arrays have an element for each entry.
  struct BuiltPairs {
    CompressedMatrix rows;
    std::vector<double> seconds;
    std::vector<float> counts;
  };

  /// A merged value stands in as a line just after its time, so that no real line replaces it.
  [[nodiscard]] std::int64_t last_merged_tick() const {
    return before_.merged_until ? to_ticks(*before_.merged_until) + 1 : kMissingTime - 1;
  }

  [[nodiscard]] float weight_of_age(double seconds, double reference) const {
    return static_cast<float>(std::exp2(std::min(seconds - reference, 0.0) / rules_.half_life_seconds));
  }

  [[nodiscard]] float scaled(float value, float factor) const {
    return has_marks_ ? EventWeights::marked(value * factor, EventWeights::is_shown(value)) : value * factor;
  }

  [[nodiscard]] std::vector<InputLine> stored_lines(RowIndex user, RowIndex item) const {
    std::vector<InputLine> lines;
    if (const InputLines* input = before_.lines.get()) {
      for (const EntryIndex e : positions_of_pair(input->by_user.rows, user, item))
        lines.push_back(
            {user, item, input->times.empty() ? kMissingTime : input->times[e], input->by_user.rows.value(e)});
    }
    if (lines.empty())
      std::ranges::copy(std::ranges::equal_range(others_, std::pair(user, item), {}, kPairOfLine),
                        std::back_inserter(lines));
    return lines;
  }

  /// Returns lines that stand for the trained entries of a pair whose own lines are not stored.
  [[nodiscard]] std::vector<InputLine> lines_of_entries(RowIndex user, RowIndex item) const {
    std::vector<InputLine> lines;
    const CompressedRows& trained = before_.trained.rows;
    std::int64_t time = kMissingTime;
    for (const EntryIndex e : positions_of_pair(trained, user, item)) {
      double seconds = before_.seconds ? (*before_.seconds)[e]
                                       : before_.reference_time.value_or(before_.merged_until.value_or(data::kUndated));
      float value = rules_.use_values ? trained.value(e) : 1.0F;
      if (const std::optional<double>& reference = before_.reference_time; reference && rules_.use_values) {
        value = scaled(value, 1.0F / std::max(weight_of_age(seconds, *reference), 1e-30F));
      } else if (reference) {  // The weight tells the age.
        seconds = *reference + rules_.half_life_seconds * std::log2(std::max(trained.value(e), 1e-30F));
      }
      time = to_ticks(seconds) + (before_.merged_until && seconds > data::kUndated ? 1 : 0);
      // The value must pass the filters, so a large sum takes several lines.
      const double most = rules_.max_value.value_or(0.0);
      const int count =
          rules_.use_values && most > 0.0 ? static_cast<int>(std::clamp(std::ceil(value / most), 1.0, 1e6)) : 1;
      lines.insert(lines.end(), count,
                   {user, item, time, accepted(scaled(value, 1.0F / static_cast<float>(count)), model_)});
    }
    // A pair that is hidden for an unknown reason counts as disliked.
    if (!rules_.events.empty() && !data::entries_of_pair(before_.untrained, user, item).empty())
      lines.push_back({user, item, time, 0.0F});
    return lines;
  }

  /// Returns whether the pair's `merged` value surely has the effect of `line`. Throws if that cannot be known.
  [[nodiscard]] bool is_in_merged_value(const InputLine& line, const InputLine& merged) const {
    const bool is_early = line.time <= merged.time;
    if (!rules_.use_values || merged.value == 0.0F) return is_early && has_counts_ && line.value > 0.0F;
    const bool is_same_rating = rules_.duplicates == Duplicates::kLast && line.value == merged.value;
    const bool needs_amount = line.value < 0.0F && rules_.half_life_seconds > 0.0;
    if (!needs_amount && (!is_early || is_same_rating)) return false;
    throw Error(ErrorCode::kBadInput,
                fmt::format("the model does not store the earlier lines of user {:.100} and item {:.100}, so it cannot "
                            "tell what this {} changes; pass all earlier interactions (--history, or history= in "
                            "Python), or leave out such lines, or train again",
                            model_.user_ids.text(line.user), model_.item_ids.text(line.item),
                            needs_amount ? "return" : "line from the same period"),
                settings_.name);
  }

  [[nodiscard]] GroupedEntries group(Triples lines, const MergeRule& rule) const try {
    GroupedEntries grouped =
        group_stably({std::move(lines.users), std::move(lines.items), std::move(lines.values), std::move(lines.times)},
                     model_.user_ids.size(), model_.item_ids.size(), pool_);
    (void)sort_and_merge(grouped, rule, pool_);
    return grouped;
  } catch (const PairError& error) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("user {:.100}, item {:.100}{}", model_.user_ids.text(error.row),
                            model_.item_ids.text(error.column), error.message()),
                "data.duplicates");
  }

  [[nodiscard]] CompressedMatrix pairs_of(const Triples& lines) const {
    return group({lines.users, lines.items, {}, {}}, {.use_values = false}).matrix;
  }

  /// Drops the lines of the items that still have too few users. As in training, a user counts despite a later return.
  void drop_rare_items(const Triples& lines, std::vector<Part>& parts) const {
    std::map<RowIndex, std::set<RowIndex>> audiences;
    for (std::size_t k = 0; k < parts.size(); ++k) {
      if (is_rare_[lines.items[k]] && parts[k] != Part::kForgotten && rules_.accepts(lines.values[k]))
        audiences[lines.items[k]].insert(lines.users[k]);
    }

    for (std::size_t k = 0; k < parts.size(); ++k) {
      if (parts[k] == Part::kTrain && is_rare_[lines.items[k]] &&
          audiences[lines.items[k]].size() < rules_.min_item_entries)
        parts[k] = has_marks_ && EventWeights::is_shown(lines.values[k]) ? Part::kForgotten : Part::kDropped;
    }
  }

  /// Caps, filters, nets, ages and merges lines, as the builder does. With `rejected`, they may move `reference_time_`.
  [[nodiscard]] BuiltPairs build(Triples lines, CompressedMatrix* rejected = nullptr) {
    RawRatings raw = builder::as_ratings(is_rare_.empty() ? std::exchange(lines, {}) : lines);
    for (float& value : raw.values) value = rules_.accepts(value) ? settings_.caps.capped(value) : value;
    std::vector<Part> parts = apply_value_rules(raw, rules_, pool_);
    if (!is_rare_.empty()) drop_rare_items(lines, parts);
    Triples dropped;
    for (std::size_t k = 0; k < parts.size(); ++k) {
      if (parts[k] == Part::kDropped) append_line(dropped, {raw.users.values[k], raw.items.values[k], 0, 0.0F});
    }
    if (rejected != nullptr) *rejected = pairs_of(dropped);
    keep_training_part(raw, parts);
    if (!rules_.use_values) raw.values.clear();
    if (model_.objective.is_implicit() && settings_.end > data::kUndated) {
      for (std::int64_t& time : raw.times) time = std::min(time, to_ticks(settings_.end));
    }
    if (rules_.half_life_seconds > 0.0 && has_times_ && raw.size() > 0) {
      const double newest = to_seconds(std::ranges::max(raw.times));
      if (rejected != nullptr) reference_time_ = std::max(reference_time_.value_or(newest), newest);
      raw.values.resize(raw.size(), 1.0F);
      for (std::size_t k = 0; k < raw.size(); ++k)
        raw.values[k] =
            scaled(raw.values[k], weight_of_age(to_seconds(raw.times[k]), reference_time_.value_or(newest)));
    }
    MergeRule rule = MergeRule::of_training(rules_, false);
    rule.use_values = !raw.values.empty();
    rule.keeps_merged = has_counts_;
    GroupedEntries grouped = group(builder::take_triples(raw), rule);
    BuiltPairs built{std::move(grouped.matrix), {}, {}};
    std::ranges::transform(grouped.times.times, std::back_inserter(built.seconds), to_seconds);
    std::vector<data::EarlierTime> earlier;
    earlier.reserve(grouped.times.merged.size());
    for (const MergedEntry& one : grouped.times.merged) earlier.push_back({one.entry, to_seconds(one.time)});
    if (has_counts_) built.counts = days_.counts(built.rows.view(), built.seconds, earlier);
    return built;
  }

  [[nodiscard]] std::shared_ptr<const InputLines> all_lines(const CompressedRows& touched) const {
    const InputLines none(CompressedMatrix{0, 0, {0}, {}, {}}, {});
    const InputLines& before = before_.lines ? *before_.lines : none;
    const GroupedEntries after = group(lines_, {.duplicates = Duplicates::kKeep});
    const EntryIndex most = before.by_user.rows.entries() + lines_.size();
    require_memory(16 * most, {}, "updating the interactions", "");
    CompressedMatrix all;
    std::vector<std::int64_t> times;
    all.values.reserve(most);
    times.reserve(has_times_ ? most : 0);
    replace_pairs(before.by_user.rows, touched, after.matrix.view(), all,
                  [&](bool are_new, EntryIndex begin, EntryIndex end) {
                    const CompressedRows rows = are_new ? after.matrix.view() : before.by_user.rows;
                    const std::span<const std::int64_t> own = are_new ? after.times.times : before.times;
                    for (EntryIndex e = begin; e < end; ++e) {
                      all.values.push_back(rows.value(e));
                      if (has_times_) times.push_back(own.empty() ? kMissingTime : own[e]);
                    }
                  });
    drop_file_pages(std::as_bytes(before.times));
    return std::make_shared<const InputLines>(std::move(all), std::move(times), before.others);
  }

  /// Adds to the counts of `built` what the earlier counts have beyond the stored lines.
  void add_merged_counts(BuiltPairs& built, float faded) {
    const BuiltPairs earlier = build(std::move(earlier_));
    for (RowIndex user = 0; user < earlier.rows.rows; ++user) {
      for (EntryIndex e = earlier.rows.offsets[user]; e < earlier.rows.offsets[user + 1]; ++e) {
        const auto known = positions_of_pair(before_.counts.rows, user, earlier.rows.columns[e]);
        const auto now = positions_of_pair(built.rows.view(), user, earlier.rows.columns[e]);
        if (known.empty() || now.empty()) continue;
        built.counts[now.front()] +=
            std::max(faded * before_.counts.rows.values[known.front()] - earlier.counts[e], 0.0F);
      }
    }
  }

  void replace_trained(BuiltPairs built, MergedPairs& merged) {
    const CompressedRows& before = before_.trained.rows;
    const float faded = days_.weight(before_.end);
    if (earlier_.size() > 0) add_merged_counts(built, faded);
    const bool has_values = !before.values.empty() || !built.rows.values.empty();
    const bool has_seconds =
        before_.seconds || adjustments_.uses_times() || (has_times_ && rules_.keeps_newest() && !merged.all.lines);
    const EntryIndex most = before.entries() + built.rows.columns.size();
    require_memory(most * ((has_values ? 8 : 4) + (has_seconds ? 8 : 0)) + built.rows.rows * sizeof(EntryIndex), {},
                   "updating the interactions", "");
    CompressedMatrix& all = *(merged.matrix = std::make_shared<CompressedMatrix>());
    const auto seconds = std::make_shared<std::vector<double>>();
    std::vector<float> counts;
    all.values.reserve(has_values ? most : 0);
    seconds->reserve(has_seconds ? most : 0);
    const CompressedRows after = built.rows.view();
    const double merged_time = before_.merged_until.value_or(data::kUndated);
    replace_pairs(before, merged.touched.view(), after, all, [&](bool are_new, EntryIndex begin, EntryIndex end) {
      for (EntryIndex e = begin; has_values && e < end; ++e)
        all.values.push_back(are_new ? after.value(e) : scaled(before.value(e), merged.decay));
      for (EntryIndex e = begin; has_seconds && e < end; ++e)
        seconds->push_back(are_new ? built.seconds[e] : before_.seconds ? (*before_.seconds)[e] : merged_time);
      for (EntryIndex e = begin; has_counts_ && e < end; ++e)
        counts.push_back(are_new ? built.counts[e] : faded * before_.counts.rows.value(e));
    });
    drop_file_pages(std::as_bytes(*before_.seconds));
    merged.all.trained = {all.view(), merged.matrix};
    if (has_seconds) merged.all.seconds = merged.seconds = seconds;
    if (!has_counts_) return;
    Adjustments own;
    own.set_repeat_counts(merged.all.trained, std::move(counts));
    merged.all.counts = own.own_counts;
  }

  const KnownPairs& before_;
  const MergeSettings& settings_;
  ThreadPool& pool_;
  const Model& model_ = settings_.model;
  const DataSpec& rules_ = settings_.rules;
  const Adjustments& adjustments_ = adjustments_of(model_);
  const data::RepeatCountRule days_{settings_.end, adjustments_.repeats.half_life};
  const bool has_marks_ = rules_.shows_events();
  const bool has_counts_ = adjustments_.own_counts.owner || adjustments_.repeats.weight > 0.0;
  bool has_times_ = settings_.end > data::kUndated || (before_.lines && !before_.lines->times.empty());
  std::vector<InputLine> others_;  ///< Those of `InputLines::others` that have rows by now.
  Triples lines_;                  ///< All lines of the touched pairs.
  Triples earlier_;                ///< Their stored lines, if the own counts are not all from those.
  Triples fresh_;
  std::vector<bool> is_rare_;  ///< The items to which `data.min_count` applies, or empty without that filter.
  std::optional<double> reference_time_;
};

}  // namespace

std::vector<InputLine> lines_in_rows(const RawRatings& raw, const Model& model, ThreadPool& pool, EntryIndex events) {
  std::vector<std::int64_t> ticks;
  std::ranges::transform(data::times_to_seconds(raw.times), std::back_inserter(ticks), to_ticks);
  return map_lines(raw, ticks, model, events, pool);
}

MergedPairs merge_lines(const KnownPairs& before, std::span<const InputLine> added, const MergeSettings& settings,
                        ThreadPool& pool) {
  LineMerger merger(before, settings, pool);
  if (settings.rules.min_item_entries > 1) merger.add_rare_items(added);
  while (!added.empty()) {
    const auto next = std::ranges::find_if(
        added, [&](const InputLine& line) { return kPairOfLine(line) != kPairOfLine(added.front()); });
    merger.add_pair({added.begin(), next});
    added = {next, added.end()};
  }
  return std::move(merger).finish();
}

}  // namespace concerto
