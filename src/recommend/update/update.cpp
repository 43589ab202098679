// Assembles an updated model (see update.hpp). line_merging.cpp merges the interactions, and touched_rows.cpp computes
// the factors.
#include "recommend/update/update.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <memory>
#include <tuple>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/model/model.hpp"

#include "base/json.hpp"
#include "base/thread_pool.hpp"
#include "compute/backends.hpp"
#include "compute/device.hpp"
#include "compute/row_copies.hpp"
#include "config/parsing/gpu_name.hpp"
#include "config/parsing/period.hpp"
#include "data/build/id_ranks.hpp"
#include "data/build/selection.hpp"
#include "data/build/split.hpp"
#include "data/extended_ids.hpp"
#include "data/near_ids.hpp"
#include "data/pair_sample.hpp"
#include "data/times/log_end.hpp"
#include "data/times/timeline.hpp"
#include "events/address.hpp"
#include "load/fitted_settings.hpp"
#include "load/more_rows.hpp"
#include "load/provenance.hpp"
#include "load/user_items.hpp"
#include "load/value_meaning.hpp"
#include "machine/engine.hpp"
#include "model/lineage.hpp"
#include "recommend/adjust/adjust.hpp"
#include "recommend/histories.hpp"
#include "recommend/update/aging.hpp"
#include "recommend/update/caps.hpp"
#include "recommend/update/line_merging.hpp"
#include "recommend/update/stored_features.hpp"
#include "recommend/update/touched_rows.hpp"
#include "table/layout/events.hpp"
#include "table/reader.hpp"
#include "table/text/text_fields.hpp"
#include "train/metrics/metrics.hpp"

namespace concerto {
namespace {

/// Returns `history` without the interactions that the model's splits held out, unless it seems to lack them already.
RawRatings without_held_out(RawRatings history, const Model& model, ThreadPool& pool) {
  const DataConfig& stored = model.config->data;
  DataConfig settings;
  settings.split = stored.split;
  if (!model.config->solver.refit) {
    settings.validation_share = stored.validation_share;
    if (config::parse_period(stored.validation_file)) settings.validation_period = stored.validation_file;
  }
  const Splits splits = held_out_splits(settings);
  if (!splits.test && !splits.validation) return history;

  DataSpec rules = history_rules(model, history);
  rules.min_item_entries = stored.min_count;
  rules.splits = splits;
  RawRatings part = history;
  try {
    (void)data::cap_late_times(history, history.times);
    part = builder::training_lines(std::move(part), rules, pool);
  } catch (const Error&) {
    return history;  // The history has no timestamps, or lacks the held-out period.
  }
  const auto trained = static_cast<double>(model.trained.entries.value_or(0));
  const auto misfit = [&](const RawRatings& raw) {
    const HeldOut pairs = build_held_out(raw, model.user_ids, model.item_ids, rules, pool);
    return std::fabs(static_cast<double>(pairs.known.columns.size()) - trained);
  };
  return misfit(part) < misfit(history) ? std::move(part) : std::move(history);
}

void require_updatable(const Model& model, const UpdateData& data, ThreadPool& pool) {
  if (train_options_of(model).nonnegative && model.items.rank() > kMaxCholeskyRank) {
    throw Error(ErrorCode::kUnsupported,
                "an update cannot keep more than 1,024 factors non-negative; train again with a warm start",
                "model.nonnegative");
  }
  if (data.added.size() == 0) throw Error(ErrorCode::kBadInput, "there are no interactions", data.name);
  for (const RawRatings* lines : {&data.added, data.history}) {
    if (lines != nullptr && lines->values.empty() && !model.objective.is_implicit())
      throw Error(ErrorCode::kBadInput, "a rating model needs ratings, but the data has no values",
                  lines == data.history ? "history" : data.name);
  }
  if (!is_postgres_url(data.name) && Dataset::is_prepared(data.name) &&
      Dataset::open(data.name, pool).held_out.is_there()) {
    throw Error(ErrorCode::kBadInput, "the test set of this directory would be lost; prepare the data without one",
                data.name);
  }
  if (data.history == nullptr && !model.seen) {
    throw Error(ErrorCode::kBadInput,
                "the model does not contain its training data, because it was saved without keep_seen; pass all "
                "earlier interactions (--history, or history= in Python)",
                "history");
  }
}

/// Throws if many of the new ids are known ones with other leading zeros or in another case, as after a trip through a
/// spreadsheet. The ids of stored events are exact.
void require_known_spellings(const IdMap& before, const IdMap& after, Side side, std::span<const InputLine> lines,
                             const std::string& name) {
  std::vector<RowIndex> rows;
  for (const InputLine& line : lines) {
    const RowIndex row = side == Side::kUsers ? line.user : line.item;
    if (!line.is_event && row >= before.size()) rows.push_back(row);
  }
  sort_distinct(rows);
  std::vector<std::string> ids;
  ids.reserve(rows.size());
  for (const RowIndex row : rows) ids.push_back(after.text(row));
  const std::vector<NearId> near = find_near_ids(before, ids);
  if (near.size() < 3 || 10 * near.size() < ids.size()) return;
  throw Error(ErrorCode::kBadInput,
              fmt::format("{} of the {} new {} differ from known ones only in leading zeros or case, such as {} from "
                          "{}; write the ids as in training, and read them as text",
                          near.size(), ids.size(), side_name(side), data::quote(near.front().given),
                          data::quote(near.front().known)),
              name);
}

/// Throws if a file is large and shares no user and no item with the model, because nothing would relate the two.
void require_common_ids(const Model& old, std::span<const InputLine> lines, const std::string& name) {
  constexpr std::size_t kMoreThanANewcomer = 100;
  const auto is_apart = [&old](const InputLine& line) {
    return !line.is_event && line.user >= old.user_ids.size() && line.item >= old.item_ids.size();
  };
  if (lines.size() < kMoreThanANewcomer || !std::ranges::all_of(lines, is_apart)) return;
  throw Error(ErrorCode::kBadInput,
              "the model knows none of these users and items; write the ids and order the columns as in training, or "
              "train on all the data",
              name);
}

/// Returns whether `pairs` have neither the lines nor the times that timed lines are merged with. A model of an earlier
/// release has none, nor has one that was trained without times.
bool lacks_lines(const KnownPairs& pairs, const DataSpec& rules) {
  return !pairs.lines && (rules.needs_lines(true, false) || (rules.keeps_newest() && !pairs.seconds));
}

/// Throws if timed lines repeat most pairs of a model that sums their values, but does not know when its log ends.
void require_new_lines(const KnownPairs& known, const MergedPairs& merged, const DataSpec& rules,
                       const std::string& name) {
  const CompressedRows& trained = known.trained.rows;
  if (!lacks_lines(known, rules) || known.merged_until || !rules.use_values || rules.keeps_newest() ||
      trained.entries() < 100)
    return;
  const CompressedMatrix timed = without_pairs(merged.touched.view(), merged.fresh.view());
  if (2 * (timed.columns.size() - without_pairs(timed.view(), trained).columns.size()) <= trained.entries()) return;
  throw Error(
      ErrorCode::kBadInput,
      "this repeats most pairs of the model, which does not store its lines and so would count them twice; pass "
      "only new lines, or all earlier ones as --history (history= in Python)",
      name);
}

/// Returns the interactions that `old` stores.
KnownPairs stored_pairs(const Model& old, const DataSpec& rules) {
  if (!old.seen) return {};
  const Adjustments& adjustments = adjustments_of(old);
  KnownPairs pairs{old.seen->trained,
                   adjustments.seconds,
                   adjustments.own_counts,
                   old.seen->lines,
                   old.seen->untrained.items.view(),
                   old.reference_time,
                   old.trained.merged_until,
                   history_end_time(old).seconds};
  pairs.untrained.rows = std::min(pairs.untrained.rows, old.user_ids.size());
  if (lacks_lines(pairs, rules) && !pairs.merged_until && pairs.end > data::kUndated) pairs.merged_until = pairs.end;
  return pairs;
}

/// Builds the interactions that `old` was trained on from their lines. Throws unless `history` has them all.
KnownPairs pairs_of_history(const Model& old, const RawRatings& history, std::span<const InputLine> added,
                            MergeSettings settings, ThreadPool& pool) {
  if (history.times.empty() && adjustments_of(old).uses_times())
    throw Error(ErrorCode::kBadInput,
                "model.trend and model.recency need the times of the earlier interactions; add a time column",
                "history");
  // An id that was removed or filtered out has no factors, and gets none unless it has new interactions.
  std::vector<bool> has_user(settings.model.user_ids.size());
  std::vector<bool> has_item(settings.model.item_ids.size());
  for (const RowIndex user : old.user_ids.used_rows()) has_user[user] = true;
  for (const RowIndex item : old.item_ids.used_rows()) has_item[item] = true;
  for (const InputLine& line : added) has_user[line.user] = has_item[line.item] = true;
  std::vector<InputLine> lines = lines_in_rows(without_held_out(history, old, pool), settings.model, pool);
  std::erase_if(lines, [&](const InputLine& line) { return !has_user[line.user] || !has_item[line.item]; });
  settings.name = "history";
  KnownPairs pairs = merge_lines({}, lines, settings, pool).all;
  // A removal leaves the count of a model without seen items too high.
  const double share = old.trained.trained_at ? 0.95 : 1.0;
  const std::uint64_t trained = old.trained.entries.value_or(old.user_ids.used());
  if (static_cast<double>(pairs.trained.rows.entries()) >= share * static_cast<double>(trained)) return pairs;
  throw Error(
      ErrorCode::kBadInput,
      fmt::format("there are {} usable interactions, but the model was trained on {}; pass all of them, because "
                  "the model would forget the others",
                  pairs.trained.rows.entries(), trained),
      "history");
}

/// Returns the pairs whose rows must be computed again: those with another value, or with a line that is surely new.
/// With `weighs_order`, another time is enough.
CompressedMatrix changed_pairs(const KnownPairs& before, const MergedPairs& merged, bool weighs_order) {
  constexpr float kRounding = 1e-5F;
  const CompressedRows& old = before.trained.rows;
  const CompressedRows& all = merged.all.trained.rows;
  return select_entries(merged.touched.view(), all.column_count, [&](RowIndex user, RowIndex item) {
    const std::span<const RowIndex> was = data::entries_of_pair(old, user, item);
    const std::span<const RowIndex> is = data::entries_of_pair(all, user, item);
    bool differs =
        was.size() != is.size() || (!is.empty() && !data::entries_of_pair(merged.fresh.view(), user, item).empty());
    for (std::size_t k = 0; !differs && k < is.size(); ++k) {
      const auto e = static_cast<EntryIndex>(&was[k] - old.columns.data());
      const auto f = static_cast<EntryIndex>(&is[k] - all.columns.data());
      differs = std::fabs(merged.decay * old.value(e) - all.value(f)) > kRounding * std::fabs(all.value(f)) ||
                (weighs_order && before.seconds && (*before.seconds)[e] != (*merged.all.seconds)[f]);
    }
    return differs ? item : kNoRow;
  });
}

std::vector<EntryIndex> item_offsets_of(const CompressedRows& by_user) {
  std::vector<EntryIndex> offsets(by_user.column_count + std::size_t{1});
  for (const RowIndex item : by_user.columns) ++offsets[item + std::size_t{1}];
  for (std::size_t item = 1; item < offsets.size(); ++item) offsets[item] += offsets[item - 1];
  return offsets;
}

/// Marks the ids that have interactions as used. An id that was used without any, as by its features, stays so.
void mark_used(IdMap& ids, const IdMap& before, const RowLengths& earlier, const RowLengths& lengths) {
  std::vector<EntryIndex> offsets(ids.size() + std::size_t{1});
  for (RowIndex row = 0; row < ids.size(); ++row) {
    const bool stays = row < before.size() && before.is_used(row) && earlier.count(row) == 0;
    const bool is_used = lengths.count(row) > 0 || stays;
    offsets[row + 1] = offsets[row] + (is_used ? 1 : 0);
  }
  ids.set_used({ids.size(), offsets});
}

RowIndex newly_used(const IdMap& before, const IdMap& after) {
  return after.used() - std::min(before.used(), after.used());
}

/// Returns `SeenItems::untrained` for the updated `model`. With repeats, a dislike also hides a `trained` pair, until
/// the user interacts with the item again.
UserItems updated_untrained_pairs(const Model& old, const Model& model, const MergedPairs& merged,
                                  const UpdateData& data, ThreadPool& pool) {
  const DataSpec rules = entry_rules(old, std::nullopt);
  const CompressedRows& trained = merged.all.trained.rows;
  const bool shows_events = rules.shows_events();
  UserItems pairs;
  if (old.seen) {
    pairs = with_more_ids(old.seen->untrained, old.user_ids, model);
  } else if (rules.keeps_repeats || shows_events) {
    add_pairs(pairs, rejected_pairs(*data.history, rules, model.user_ids, model.item_ids, pool).view());
  } else {
    pairs = untrained_pairs(*data.history, model.user_ids, model.item_ids, pool);
  }
  if (pairs.items.rows > 0) pairs.items = without_pairs(pairs.items.view(), merged.touched.view());
  if (!merged.rejected.columns.empty()) add_pairs(pairs, merged.rejected.view());
  if (rules.hides_rejected()) return pairs;
  if (shows_events) {
    add_pairs(pairs, pairs_not_shown(trained).view());
  } else if (pairs.items.rows > 0) {
    pairs.items = without_pairs(pairs.items.view(), trained);
  }
  return pairs;
}

/// Returns whether `after` stores the same lines as `before`, and hides the same pairs.
bool has_same_lines(const SeenItems& before, const SeenItems& after) {
  if (after.untrained.items.columns.size() != before.untrained.items.columns.size()) return false;
  return !after.lines || (before.lines && before.lines->by_user.rows.entries() == after.lines->by_user.rows.entries() &&
                          (before.lines->by_user.rows.values.empty() ||
                           std::ranges::equal(before.lines->by_user.rows.values, after.lines->by_user.rows.values)));
}

/// Returns the settings of `old`, with what only `added` shows: the order of dates, or a mark for "not rated".
StoredConfig config_after_update(const Model& old, const RawRatings& added, ThreadPool& pool) {
  if (old.config.empty()) return old.config;
  Json config = Json::parse(old.config.json());
  Json& data = config["data"];
  if (old.config->data.date_order.empty() && !added.read_as.date_order.empty())
    data["date_order"] = added.read_as.date_order;
  if (!old.objective.is_implicit() && drops_marks(entry_rules(old, std::nullopt), added.read_as)) {
    const builder::Workspace space(pool);
    builder::Column<float> values(space);
    values.write(0, added.values);
    const auto [least, most] = limits_without_marks(count_levels(values, {}));
    if (least && *least < old.lowest_value) data["min_value"] = *least;
    if (most && *most > old.highest_value) data["max_value"] = *most;
  }
  return StoredConfig(config.dump());
}

/// Returns a model with the extended ids and the settings of `old`, but without factors, features or interactions.
Model model_with_extended_ids(const Model& old, const RawRatings& added, ThreadPool& pool) {
  Model model;
  model.objective = old.objective;
  model.user_ids = extended_ids(old.user_ids, added.users, added.shape_users);
  model.item_ids = extended_ids(old.item_ids, added.items, added.shape_items);
  if (old.config->data.min_count > 1 && old.seen && old.seen->lines) {
    InputLines rare = *old.seen->lines;  // An item that now passes the filter also has users who had no row.
    rare.keep_others([&](Side side, const std::string& id) {
      if (side == Side::kUsers) return true;
      const RowIndex item = model.item_ids.find(id).value_or(kNoRow);
      return item < old.item_counts.size() ? old.item_counts[item] == 0 : item != kNoRow;
    });
    model.user_ids = extended_ids(model.user_ids, rare.others.users, 0);
  }
  model.values_ignored = old.values_ignored;
  model.lowest_value = old.lowest_value;
  model.highest_value = old.highest_value;
  model.config = config_after_update(old, added, pool);
  model.trained = old.trained;
  model.reference_time = old.reference_time;
  model.adjustments = old.adjustments;
  model.key = old.key;
  model.user_id_type = old.user_id_type;
  model.item_id_type = old.item_id_type;
  model.given_keys = old.given_keys;
  model.lineage = Lineage::derived_from(old.lineage);
  return model;
}

/// Returns the backend for an update. Tries a GPU if `name` requests one, or if it is "auto" and the update is large
/// enough, because a GPU takes about a second to start. Returns `cpu` if no GPU is used.
std::shared_ptr<Backend> choose_update_backend(const std::string& name, const std::shared_ptr<Backend>& cpu,
                                               const Objective& objective, const MemoryShape& shape, double work,
                                               const Log& log) {
  const bool pays = name == "auto" && work >= cpu->work_per_second() && cuda_is_present();
  if (!pays && !parse_gpu_index(name)) return cpu;
  Engine engine({.backend = name, .threads = 1, .gather = "fp32"}, log);  // A GPU backend may outlive this engine.
  const std::shared_ptr<Backend> other = engine.solving_backend(shape, objective, "the update");
  return device_of(*other) != nullptr ? other : cpu;
}

}  // namespace

Model updated_model(const Model& old, const UpdateData& data, ThreadPool& pool, const Log& log) {
  // A new interaction of a removed user or item brings it back. One that an export only repeats does not.
  Removals removals = old.trained.removed;
  if (removals.empty()) return learn_interactions(old, data, pool, log);
  RawRatings added = data.added;
  const double end = history_end_time(old).seconds;
  const std::vector<double> seconds = data::times_to_seconds(added.times);
  const auto keys_of = [&added](EntryIndex line) {
    return std::array{removal_key(Side::kUsers, added.users.text(added.users.values[line])),
                      removal_key(Side::kItems, added.items.text(added.items.values[line]))};
  };
  for (EntryIndex line = 0; line < added.size(); ++line) {
    if (!seconds.empty() && seconds[line] > data::kUndated && seconds[line] <= end) continue;
    for (const std::string& key : keys_of(line)) removals.erase(key);
  }
  std::vector<Part> parts;
  for (EntryIndex line = 0; line < added.size(); ++line) {
    const auto [user, item] = keys_of(line);
    parts.push_back(removals.contains(user) || removals.contains(item) ? Part::kDropped : Part::kTrain);
  }
  keep_training_part(added, parts);
  drop_unused_labels(added, pool);
  Model model = learn_interactions(old, {added, data.name, data.history, data.backend}, pool, log);
  model.trained.removed = std::move(removals);
  return model;
}

Model learn_interactions(const Model& old, const UpdateData& data, ThreadPool& pool, const Log& log) {
  require_updatable(old, data, pool);
  data::require_clear_events(data.added.read_as, data.name);
  Model model = model_with_extended_ids(old, data.added, pool);
  require_integer_ids(old.user_id_type, old.user_ids, model.user_ids, "user", data.name);
  require_integer_ids(old.item_id_type, old.item_ids, model.item_ids, "item", data.name);
  std::vector<InputLine> lines = lines_in_rows(data.added, model, pool, data.events);
  require_known_spellings(old.user_ids, model.user_ids, Side::kUsers, lines, data.name);
  require_known_spellings(old.item_ids, model.item_ids, Side::kItems, lines, data.name);
  require_common_ids(old, lines, data.name);

  DataSpec rules = entry_rules(old, std::nullopt);
  rules.half_life_seconds = history_rules(old, data.added).half_life_seconds;
  rules.has_amounts = may_hold_amounts(data.added.read_as);
  KnownPairs known = stored_pairs(old, rules);
  if (known.lines && !known.merged_until) rules.min_item_entries = old.config->data.min_count;
  std::tie(rules.min_value, rules.max_value) = std::tie(model.config->data.min_value, model.config->data.max_value);
  const bool uses_history =
      data.history != nullptr &&
      (!old.seen || (!data.history->times.empty() && (known.merged_until || lacks_lines(known, rules))));
  if (data.history != nullptr && !uses_history)
    log.info("the history is not needed, because the model stores its interactions");

  const std::span<const float> earlier_values = uses_history                         ? data.history->values
                                                : known.lines && !known.merged_until ? known.lines->by_user.rows.values
                                                                                     : known.trained.rows.values;
  MergeSettings settings{model, rules, value_caps(model, earlier_values, data, log), known.end, data.name};
  if (uses_history) {
    settings.end = log_end_of_history(old, data.history).seconds;
    known = pairs_of_history(old, *data.history, lines, settings, pool);
  }
  UpdatedLogEnd ending = log_end_after_update(old, data, log);
  // Untimed lines are newer than all others.
  if (ending.end.seconds > data::kUndated && std::ranges::count(lines, data::kMissingTime, &InputLine::time) > 0)
    ending.end.seconds += 1.0;
  settings.end = ending.end.seconds;
  if (rules.half_life_seconds > 0.0 && !known.reference_time && settings.end > data::kUndated) {
    log.warn("the model does not record the time of its weights, so they age only from this update on");
    known.reference_time = settings.end;
  }
  const MergedPairs merged = merge_lines(known, std::exchange(lines, {}), settings, pool);
  if (!uses_history) require_new_lines(known, merged, rules, data.name);
  const CompressedRows& before = known.trained.rows;
  const CompressedRows& by_user = merged.all.trained.rows;
  cap_sums(model, before, *merged.matrix, data, log);
  model.reference_time = merged.all.reference_time;
  model.trained.merged_until = merged.all.merged_until;
  model.seen = std::make_shared<const SeenItems>(
      SeenItems{merged.all.trained, updated_untrained_pairs(old, model, merged, data, pool), merged.all.lines});
  const CompressedMatrix added = changed_pairs(known, merged, adjustments_of(old).recency > 0.0);
  if (added.columns.empty() && !uses_history && has_same_lines(*old.seen, *model.seen) &&
      std::ranges::equal(*known.seconds, *merged.all.seconds)) {
    log.info(data.name + ": the model already has these interactions");
    Model same = old;
    same.lineage = model.lineage;
    return same;
  }
  const std::vector<EntryIndex> item_offsets = item_offsets_of(by_user);
  const CompressedRows item_lengths{by_user.column_count, by_user.rows, item_offsets, {}, {}};
  mark_used(model.user_ids, old.user_ids, before, by_user);
  mark_used(model.item_ids, old.item_ids, {before.column_count, item_offsets_of(before)}, item_lengths);
  if (by_user.entries() == 0) throw Error(ErrorCode::kBadInput, "no interaction would remain", data.name);
  std::shared_ptr<Backend> backend = make_cpu_backend(pool);
  const auto backend_for = [&](const MemoryShape& shape, double work) -> Backend& {
    backend = choose_update_backend(data.backend, backend, old.objective, shape, work, log);
    return *backend;
  };
  auto [users, items] = compute_touched_rows(old, {before, added.view(), by_user, item_lengths}, backend_for);
  const std::array<std::size_t, 2> touched{users.rows.size(),
                                           items.rows.size() - std::ranges::count(items.rows, kNoRow)};
  carry_over_features(old, by_user, Side::kUsers, users, model, log);
  carry_over_features(old, item_lengths, Side::kItems, items, model, log);
  model.items = with_changed_rows(trained_items(old), model.item_ids.size(), items);
  log.info(fmt::format("updated {} users and {} items, of which {} and {} are new", touched[0], touched[1],
                       newly_used(old.user_ids, model.user_ids), newly_used(old.item_ids, model.item_ids)));

  for (RowIndex item = 0; item < item_lengths.rows; ++item)
    model.item_counts.push_back(static_cast<std::uint32_t>(item_lengths.count(item)));
  if (old.adjustments) {
    const DatedRows dated{
        merged.all.trained, adjustments_of(old).uses_times() ? merged.seconds : nullptr, {}, ending.end};
    adjust_update(model, old, dated, added.view(), users, backend, pool);
  } else if (!old.config->model.trend.empty() || old.config->model.recency > 0.0) {
    log.warn(
        "the trend and recency are not updated, because an earlier version has rewritten this model; train it again");
  }
  if (merged.all.seconds) mutable_adjustments(model).seconds = merged.all.seconds;
  if (merged.all.counts.owner) mutable_adjustments(model).own_counts = merged.all.counts;
  set_updated_users(model, old, users);
  for (const float value : by_user.values) {
    model.lowest_value = std::min(model.lowest_value, value);
    model.highest_value = std::max(model.highest_value, value);
  }
  if (!old.trained_pairs.empty()) {
    model.trained_pairs =
        sample_of_all(std::array{old.trained_pairs, sample_pairs(added.view(), model.user_ids, model.item_ids, pool)});
  }
  model.trained = provenance_of_update(model.trained, inspect_data_source(data.name), Dataset(by_user, item_lengths));
  record_history_end(model.trained, ending.end, ending.far_updates);
  return model;
}

}  // namespace concerto
