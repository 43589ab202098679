// Merges the interactions of an update and assembles the new model (see update.hpp). touched_rows.cpp computes the
// factors.
#include "recommend/update/update.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <memory>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/model/model.hpp"

#include "base/system/pages.hpp"
#include "base/thread_pool.hpp"
#include "compute/backends.hpp"
#include "compute/device.hpp"
#include "compute/row_copies.hpp"
#include "config/parsing/gpu_name.hpp"
#include "config/parsing/period.hpp"
#include "data/build/repeats.hpp"
#include "data/build/selection.hpp"
#include "data/extended_ids.hpp"
#include "data/outliers/extremes.hpp"
#include "data/outliers/saturation.hpp"
#include "data/pair_sample.hpp"
#include "data/read_ahead.hpp"
#include "data/times/log_end.hpp"
#include "data/times/timeline.hpp"
#include "events/address.hpp"
#include "load/fitted_settings.hpp"
#include "load/more_rows.hpp"
#include "load/provenance.hpp"
#include "load/user_items.hpp"
#include "load/value_checks.hpp"
#include "machine/memory.hpp"
#include "model/lineage.hpp"
#include "recommend/adjust/adjust.hpp"
#include "recommend/histories.hpp"
#include "recommend/update/aging.hpp"
#include "recommend/update/known_input.hpp"
#include "recommend/update/stored_features.hpp"
#include "recommend/update/touched_rows.hpp"
#include "table/layout/events.hpp"
#include "table/reader.hpp"
#include "table/text/parse_number.hpp"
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

/// Warns if the known ids are padded with zeros and a new id is one of them without its padding. Spreadsheets and
/// pandas read "00034" as 34, which is a different id.
void warn_of_stripped_zeros(const IdMap& before, const IdMap& after, const char* noun, const std::string& name,
                            const Log& log) {
  const std::string first = before.size() > 0 ? before.text_at(0) : "";
  if (!first.starts_with('0') || !data::is_digits(first)) return;
  for (RowIndex row = before.size(); row < after.size(); ++row) {
    const std::string id = after.text(row);
    const std::string padded = fmt::format("{:0>{}}", id, first.size());
    if (!before.find(padded)) continue;
    return log.warn(fmt::format("{}: the new {} {} may be {} without its leading zeros; if so, read the ids as text",
                                name, noun, data::quote(id), data::quote(padded)));
  }
}

/// Returns `raw` as a matrix in the model's rows, filtered, merged and weighted as in training. With `keeps_returns`,
/// product returns may make the sum of a pair negative.
CompressedMatrix to_update_matrix(const Model& model, const RawRatings& raw, const std::string& name, ThreadPool& pool,
                                  bool keeps_returns = false) {
  if (raw.values.empty() && !model.objective.is_implicit()) {
    throw Error(ErrorCode::kBadInput, "a rating model needs ratings, but the data has no values", name);
  }
  DataSpec rules = history_rules(model, raw);
  if (keeps_returns) rules.nets_returns = false;
  if (!raw.values.empty() && std::ranges::none_of(raw.values, [&rules](float value) { return rules.accepts(value); })) {
    return {model.user_ids.size(), model.item_ids.size(), std::vector<EntryIndex>(model.user_ids.size() + 1), {}, {}};
  }
  CompressedMatrix matrix = build_held_out(raw, model.user_ids, model.item_ids, rules, pool).known;
  if (!keeps_returns) require_weights(matrix.view(), model.objective, name);
  return matrix;
}

/// Merges the earlier and the new interactions. `before` may have fewer rows and columns than `added`, whose values
/// count as the newer ones. With `has_returns`, a pair is dropped if product returns cancel its value.
CompressedMatrix merge_update_interactions(const CompressedRows& before, const CompressedRows& added, bool has_returns,
                                           const DecayFactors& aging, const Model& old, const Model& model) {
  const DataSpec rules = entry_rules(model, std::nullopt);
  constexpr float kRounding = 1e-6F;
  const Duplicates duplicates = rules.duplicates;
  const bool adds_up = duplicates == Duplicates::kSum && rules.use_values;
  const bool keeps_marks = rules.shows_events();
  const auto mark = [keeps_marks](float value, bool is_shown) {
    return keeps_marks ? EventWeights::marked(value, is_shown) : value;
  };
  const bool has_values = !before.values.empty() || !added.values.empty();
  CompressedMatrix all{added.rows, added.column_count, {0}, {}, {}};
  const std::size_t entry_bytes = (has_values ? 8 : 4) + (adjustments_of(old).uses_times() ? 8 : 0);
  require_memory(before.entries() * entry_bytes + all.rows * sizeof(EntryIndex), {}, "updating the interactions", "");
  all.offsets.reserve(all.rows + std::size_t{1});
  all.columns.reserve(before.entries() + added.entries());
  all.values.reserve(has_values ? all.columns.capacity() : 0);
  const auto copy = [&](const CompressedRows& from, EntryIndex begin, EntryIndex end, float weight) {
    const std::span<const RowIndex> columns = from.columns.subspan(begin, end - begin);
    all.columns.insert(all.columns.end(), columns.begin(), columns.end());
    for (EntryIndex e = begin; has_values && e < end; ++e)
      all.values.push_back(mark(weight * from.value(e), EventWeights::is_shown(from.value(e))));
  };
  const auto merge = [&](RowIndex row) {
    EntryIndex next = before.offsets[std::min(row, before.rows)];
    const EntryIndex end = before.offsets[std::min(row + 1, before.rows)];
    for (EntryIndex e = added.offsets[row]; e < added.offsets[row + 1]; ++e) {
      const EntryIndex begin = next;
      while (next < end && before.columns[next] <= added.columns[e]) ++next;
      copy(before, begin, next, aging.earlier_decay);
      if (next == begin || all.columns.back() != added.columns[e] || duplicates == Duplicates::kKeep) {
        copy(added, e, e + 1, aging.added_decay);
      } else if (duplicates == Duplicates::kError) {
        throw Error(ErrorCode::kBadInput,
                    fmt::format("the model already has the interaction of user {:.100} and item {:.100}; remove it",
                                model.user_ids.text(row), model.item_ids.text(added.columns[e])),
                    R"(data.duplicates = "error")");
      } else if (has_values) {
        const float earlier = all.values.back();
        const float value = aging.added_decay * added.value(e);
        // If the model ignores input values, `value` and `earlier` are time-decay weights, and the newer one is larger.
        all.values.back() = mark(rules.use_values ? value + (adds_up ? earlier : 0.0F) : std::max(value, earlier),
                                 EventWeights::is_shown(earlier) && EventWeights::is_shown(added.value(e)));
      }
      if (has_returns && added.value(e) <= 0.0F && all.values.back() <= -kRounding * added.value(e)) {
        all.columns.pop_back();
        all.values.pop_back();
      }
    }
    copy(before, next, end, aging.earlier_decay);
    all.offsets.push_back(all.columns.size());
  };
  stream_rows(before, [&](RowRange rows) {
    for (RowIndex row = rows.begin; row < rows.end; ++row) merge(row);
  });
  for (RowIndex row = before.rows; row < all.rows; ++row) merge(row);
  return all;
}

/// Applies data.outliers as training does, to the earlier and the new values together.
void handle_outliers(std::span<float> values, const Model& model, const std::string& name, const Log& log) {
  const std::string& action = model.config->data.outliers;
  if (action.empty() || action == "keep" || model.values_ignored || !entry_rules(model, std::nullopt).events.empty())
    return;
  data::OrdinaryRange range = data::ordinary_range(values, !model.objective.is_implicit());
  if (!range.has_outliers) return;
  const float worst = std::ranges::max(values, {}, [&range](float value) { return range.excess(value); });
  if (model.reference_time) {  // The other values have decayed, so compare with the model's largest value so far.
    constexpr float kFarAbove = 10.0F;
    if (std::fabs(worst) <= kFarAbove * model.highest_value) return;
    range.high = std::max(range.high, model.highest_value);
  }
  const std::string fact =
      fmt::format("the value {} lies far outside all others, which range from {} to {}", worst, range.low, range.high);
  if (action != "cap") throw Error(ErrorCode::kBadInput, fact + "; correct it", name);
  log.warn(fmt::format("{}: {}; such values are capped", name, fact));
  for (float& value : values) value = std::clamp(value, range.low, range.high);
}

/// Caps extreme sums of repeated pairs as training does. A weight that the model already has never counts as extreme.
void cap_extreme_sums(CompressedMatrix& all, const CompressedRows& before, const Model& model, const UpdateData& data,
                      const Log& log) {
  DataSpec rules = entry_rules(model, std::nullopt);
  const std::string& action = model.config->data.outliers;
  rules.outliers = action == "keep"    ? OutlierAction::kKeep
                   : action == "error" ? OutlierAction::kError
                                       : OutlierAction::kCap;
  rules.is_implicit = model.objective.is_implicit();
  if (!data::PairWeightCapping::is_enabled(rules)) return;
  data::PairWeightCapping saturation(rules);
  saturation.survey_lines(data.added.values);
  saturation.set_previous_sums(before, model.highest_value);
  saturation.survey_sums(all.view());
  if (!saturation.detect_extremes()) return;
  BuildCounts counts;
  const auto id_text = [&](Side side, RowIndex row) {
    return (side == Side::kUsers ? model.user_ids : model.item_ids).text(row);
  };
  saturation.report(saturation.cap(all.view(), all.values), id_text, counts);
  for (const std::string& line : counts.outliers) log.warn(fmt::format("{}: {}", data.name, line));
}

/// Returns `history` as a matrix in the model's rows. Warns if it is much smaller than the data that the model was
/// trained on.
CompressedMatrix earlier_interactions(const Model& old, const Model& model, const RawRatings& history,
                                      const CompressedRows& added, ThreadPool& pool, const Log& log) {
  std::vector<bool> is_added(added.column_count);
  for (const RowIndex item : added.columns) is_added[item] = true;
  // An id that was removed or filtered out has no factors, and gets none unless it has new interactions.
  const auto if_known = [&](RowIndex user, RowIndex item) {
    const auto knows = [](const IdMap& ids, RowIndex row) { return row < ids.size() && ids.is_used(row); };
    const bool has_user = added.count(user) > 0 || knows(old.user_ids, user);
    return has_user && (is_added[item] || knows(old.item_ids, item)) ? item : kNoRow;
  };
  CompressedMatrix given =
      select_entries(to_update_matrix(model, history, "history", pool).view(), added.column_count, if_known);
  const auto trained = static_cast<double>(old.trained.entries.value_or(old.user_ids.used()));
  if (static_cast<double>(given.columns.size()) < 0.95 * trained) {
    log.warn(
        fmt::format("the history has {} usable interactions, but the model was trained on {}; pass all of them, "
                    "because the updated users and items forget the others",
                    given.columns.size(), trained));
  }
  return given;
}

std::vector<EntryIndex> item_offsets_of(const CompressedRows& by_user) {
  std::vector<EntryIndex> offsets(by_user.column_count + std::size_t{1});
  for (const RowIndex item : by_user.columns) ++offsets[item + std::size_t{1}];
  for (std::size_t item = 1; item < offsets.size(); ++item) offsets[item] += offsets[item - 1];
  return offsets;
}

/// Marks the ids that have interactions as used. An id that was used before stays so, even if a given history lacks it.
void mark_used(IdMap& ids, const IdMap& before, const RowLengths& lengths) {
  std::vector<EntryIndex> offsets(ids.size() + std::size_t{1});
  for (RowIndex row = 0; row < ids.size(); ++row) {
    const bool is_used = lengths.count(row) > 0 || (row < before.size() && before.is_used(row));
    offsets[row + 1] = offsets[row] + (is_used ? 1 : 0);
  }
  ids.set_used({ids.size(), offsets});
}

/// Returns `SeenItems::untrained` for the updated `model`. With repeats, a dislike also hides a `trained` pair, until
/// the user interacts with the item again.
UserItems updated_untrained_pairs(const Model& old, const Model& model, const CompressedRows& trained,
                                  const CompressedRows& added, const UpdateData& data, ThreadPool& pool) {
  const DataSpec rules = entry_rules(old, std::nullopt);
  const bool shows_events = rules.shows_events();
  UserItems pairs = old.seen ? with_more_ids(old.seen->untrained, old.user_ids, model)
                    : rules.keeps_repeats || shows_events
                        ? UserItems()
                        : untrained_pairs(*data.history, model.user_ids, model.item_ids, pool);
  const auto add_rejected = [&](const RawRatings& raw) {
    if (rules.filters_values() || has_negative_returns(raw.values, rules))
      add_pairs(pairs, rejected_pairs(raw, rules, model.user_ids, model.item_ids, pool).view());
  };
  if (!old.seen) add_rejected(*data.history);
  if (pairs.items.rows > 0 && rules.hides_rejected())
    pairs.items = without_pairs(pairs.items.view(), shows_events ? pairs_not_shown(added).view() : added);
  add_rejected(data.added);
  if (rules.hides_rejected()) return pairs;
  if (shows_events) {
    add_pairs(pairs, pairs_not_shown(trained).view());
  } else if (pairs.items.rows > 0) {
    pairs.items = without_pairs(pairs.items.view(), trained);
  }
  return pairs;
}

/// Returns a model with the extended ids and the settings of `old`, but without factors, features or interactions.
Model model_with_extended_ids(const Model& old, const RawRatings& added) {
  Model model;
  model.objective = old.objective;
  model.user_ids = extended_ids(old.user_ids, added.users, added.shape_users);
  model.item_ids = extended_ids(old.item_ids, added.items, added.shape_items);
  model.values_ignored = old.values_ignored;
  model.lowest_value = old.lowest_value;
  model.highest_value = old.highest_value;
  model.config = old.config;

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
  const std::string digest = digest_of_input(data.added);
  if (skips_known_input(old, data, digest, pool, log)) {
    Model same = old;
    same.lineage = Lineage::derived_from(old.lineage);
    return same;
  }
  // Passing interactions of a removed user or item is the way to bring it back.
  Removals removals = old.trained.removed;
  const RawRatings& added = data.added;
  for (EntryIndex line = 0; line < added.size() && !removals.empty(); ++line) {
    removals.erase(removal_key(Side::kUsers, added.users.text(added.users.values[line])));
    removals.erase(removal_key(Side::kItems, added.items.text(added.items.values[line])));
  }
  Model model = learn_interactions(old, data, digest, pool, log);
  model.trained.removed = std::move(removals);
  return model;
}

Model learn_interactions(const Model& old, const UpdateData& given, const std::string& digest, ThreadPool& pool,
                         const Log& log) {
  require_updatable(old, given, pool);
  data::require_clear_events(given.added.read_as, given.name);
  drop_file_pages(std::as_bytes(*adjustments_of(old).seconds));  // `skips_known_input` has paged in the timestamps.
  const UpdatedLogEnd ending = log_end_after_update(old, given, log);
  const UpdateData data{ending.capped ? *ending.capped : given.added, given.name, given.history};
  Model model = model_with_extended_ids(old, data.added);
  require_integer_ids(old.user_id_type, old.user_ids, model.user_ids, "user", data.name);
  require_integer_ids(old.item_id_type, old.item_ids, model.item_ids, "item", data.name);
  warn_of_stripped_zeros(old.user_ids, model.user_ids, "user", data.name, log);
  warn_of_stripped_zeros(old.item_ids, model.item_ids, "item", data.name, log);
  const DataSpec rules = entry_rules(old, std::nullopt);
  const bool nets = rules.duplicates == Duplicates::kSum && has_negative_returns(data.added.values, rules);
  CompressedMatrix added = to_update_matrix(model, data.added, data.name, pool, nets);
  const bool has_only_new_ids = added.offsets[old.user_ids.size()] == 0 && !added.columns.empty() &&
                                std::ranges::min(added.columns) >= old.item_ids.size();
  if (has_only_new_ids)
    log.warn(data.name +
             ": the model knows none of these users and items; check that the ids are written as in training, with any "
             "leading zeros");
  if (old.seen && data.history != nullptr)
    log.warn("the history is ignored, because the model stores its interactions");
  const RawRatings history = old.seen ? RawRatings() : without_held_out(*data.history, old, pool);
  const CompressedMatrix earlier =
      old.seen ? CompressedMatrix{} : earlier_interactions(old, model, history, added.view(), pool, log);
  const CompressedRows before = old.seen ? old.seen->trained.rows : earlier.view();
  const DecayFactors aging = compute_decay_factors(old, {data.added, data.name, &history}, ending.end.seconds, log);
  model.reference_time = aging.reference_time;
  const auto all =
      std::make_shared<CompressedMatrix>(merge_update_interactions(before, added.view(), nets, aging, old, model));
  handle_outliers(all->values, model, data.name, log);
  cap_extreme_sums(*all, before, model, data, log);
  const CompressedRows by_user = all->view();
  if (nets) {  // A product return without a purchase changes no row.
    added = select_entries(added.view(), added.column_count, [&](RowIndex user, RowIndex item) {
      return data::entries_of_pair(by_user, user, item).empty() && data::entries_of_pair(before, user, item).empty()
                 ? kNoRow
                 : item;
    });
  }
  const std::vector<EntryIndex> item_offsets = item_offsets_of(by_user);
  const CompressedRows item_lengths{by_user.column_count, by_user.rows, item_offsets, {}, {}};
  mark_used(model.user_ids, old.user_ids, by_user);
  mark_used(model.item_ids, old.item_ids, item_lengths);
  std::shared_ptr<Backend> backend = make_cpu_backend(pool);
  const auto backend_for = [&](const MemoryShape& shape, double work) -> Backend& {
    backend = choose_update_backend(given.backend, backend, old.objective, shape, work, log);
    return *backend;
  };
  auto [users, items] = compute_touched_rows(old, {before, added.view(), by_user, item_lengths}, backend_for);
  const std::array<std::size_t, 2> touched{users.rows.size(),
                                           items.rows.size() - std::ranges::count(items.rows, kNoRow)};
  // The timestamps are built only now, so that they are not in memory at the same time as the users' factors.
  DatedRows dated{{by_user, all}, nullptr, {}, ending.end};
  std::vector<float> counts = update_times(old, model, {data.added, data.name, &history}, dated, pool, log);
  carry_over_features(old, by_user, Side::kUsers, users, model, log);
  carry_over_features(old, item_lengths, Side::kItems, items, model, log);
  model.items = with_changed_rows(trained_items(old), model.item_ids.size(), items);
  log.info(fmt::format("updated {} users and {} items, of which {} and {} are new", touched[0], touched[1],
                       model.user_ids.used() - old.user_ids.used(), model.item_ids.used() - old.item_ids.used()));

  constexpr RowIndex kMoreThanALaunch = 100;
  if (touched[1] >= kMoreThanALaunch && touched[1] == model.item_ids.used() - old.item_ids.used())
    log.warn(data.name +
             ": all items are new to the model; check that the ids are written as before, with any leading zeros");
  for (RowIndex item = 0; item < item_lengths.rows; ++item)
    model.item_counts.push_back(static_cast<std::uint32_t>(item_lengths.count(item)));
  if (old.adjustments) adjust_update(model, old, dated, added.view(), users, backend, pool);
  if (!counts.empty()) mutable_adjustments(model).set_repeat_counts(dated.by_user, std::move(counts));
  set_updated_users(model, old, users);
  for (const float value : all->values) {
    model.lowest_value = std::min(model.lowest_value, value);
    model.highest_value = std::max(model.highest_value, value);
  }
  if (!old.trained_pairs.empty()) {
    model.trained_pairs =
        sample_of_all(std::array{old.trained_pairs, sample_pairs(added.view(), model.user_ids, model.item_ids, pool)});
  }
  model.trained =
      provenance_of_update(old.trained, inspect_data_source(data.name), Dataset(by_user, item_lengths), digest);
  record_history_end(model.trained, dated.end, ending.far_updates);

  model.seen = std::make_shared<const SeenItems>(
      SeenItems{{by_user, all}, updated_untrained_pairs(old, model, by_user, added.view(), data, pool)});
  return model;
}

}  // namespace concerto
