// Folding in from files: which users there are is decided here, their factors come from the train layer.
#include "recommend/histories.hpp"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "compute/row_copies.hpp"
#include "data/build/repeats.hpp"
#include "data/times/age_weights.hpp"
#include "data/times/timeline.hpp"
#include "load/entry_files.hpp"
#include "load/fitted_settings.hpp"
#include "load/provenance.hpp"
#include "load/reading_rules.hpp"
#include "load/user_items.hpp"
#include "model/adjustments.hpp"
#include "recommend/cold_rows.hpp"
#include "recommend/own_counts.hpp"
#include "train/metrics/metrics.hpp"

namespace concerto {
namespace {

constexpr std::uint64_t kUserStream = 0;

/// Describes the timestamps and ratings that would distort the factors of these users.
std::vector<std::string> outliers_among(const RawRatings& raw, const DataSpec& rules, const Model& model) {
  std::vector<std::string> found;
  if (rules.half_life_seconds > 0.0) {
    std::vector<float> weights;
    const data::Outliers late = data::weigh_histories_by_age(raw, rules.half_life_seconds, weights);
    if (late.count > 0) found.push_back(late.describe() + "; ages are measured from that time");
  }
  const float width = model.highest_value - model.lowest_value;
  if (model.objective.is_implicit() || width <= 0.0F) return found;
  const auto far = std::ranges::find_if(raw.values, [&](float value) {
    return rules.accepts(value) && (value > model.highest_value + width || value < model.lowest_value - width);
  });
  if (far == raw.values.end()) return found;
  const auto line = static_cast<std::size_t>(far - raw.values.begin());
  found.push_back(fmt::format(
      "the rating {} of user {:.100} and item {:.100} lies far outside the model's range of {} to {}; correct it", *far,
      raw.users.text(raw.users.values[line]), raw.items.text(raw.items.values[line]), model.lowest_value,
      model.highest_value));
  return found;
}

/// Counts the days of the pairs that `seen` has with a positive weight.
CompressedMatrix counts_of_histories(std::vector<data::DatedPair> dated, const CompressedRows& seen,
                                     const data::RepeatCountRule& days) {
  std::ranges::sort(dated, {}, &data::DatedPair::user);
  CompressedMatrix counts{seen.rows, seen.column_count, {0}, {}, {}};
  auto next = dated.begin();
  for (RowIndex user = 0; user < seen.rows; ++user) {
    std::vector<std::pair<RowIndex, double>> own;
    for (; next != dated.end() && next->user == user; ++next) {
      const std::span<const RowIndex> pair = data::entries_of_pair(seen, user, next->item);
      if (!pair.empty() && seen.value(static_cast<EntryIndex>(pair.data() - seen.columns.data())) >= 0.0F)
        own.emplace_back(next->item, next->time);
    }
    for (const auto& [item, count] : count_days_of_history(std::move(own), days)) {
      counts.columns.push_back(item);
      counts.values.push_back(count);
    }
    counts.offsets.push_back(counts.columns.size());
  }
  return counts;
}

/// `build` puts the interactions into the rows of `ids`.
template <class Build>
FoldedUsers users_with(IdMap ids, const RawRatings& raw, const DataSpec& rules, const Model& model, ThreadPool& pool,
                       const Build& build) {
  FoldedUsers users;
  users.ids = std::move(ids);
  users.outliers = outliers_among(raw, rules, model);
  const bool shows_events = !rules.keeps_repeats && !raw.values.empty() && rules.shows_events();
  if (rules.keeps_repeats || shows_events) {
    users.hidden = rejected_pairs(raw, rules, users.ids, model.item_ids, pool);
  } else if (rules.filters_values() || has_returns_or_zeros(raw.values, rules)) {
    users.hidden = map_pairs_to_rows(raw, users.ids, model.item_ids, pool).known;
  }
  const double recency = raw.times.empty() ? 0.0 : adjustments_of(model).recency;
  std::vector<data::DatedPair> dated;  // `build` may consume `raw`.
  const std::optional<data::RepeatCountRule> days = day_counting_of(model);
  if (recency > 0.0 || days) dated = data::dated_pairs(raw, users.ids, model.item_ids, rules, data::kUndated, pool);
  HeldOut entries = build(users.ids);
  users.seen = std::move(entries.known);
  users.item_ids = entries.item_ids;
  if (rules.keeps_repeats && !rules.hides_rejected())
    users.hidden = without_pairs(users.hidden.view(), users.seen.view());
  if (shows_events) users.hidden = union_of_pairs(users.hidden.view(), pairs_not_shown(users.seen.view()).view());
  if (days) users.counts = counts_of_histories(dated, users.seen.view(), *days);
  if (recency > 0.0) {
    std::vector<double> seconds(users.seen.columns.size(), data::kUndated);
    for (const auto& [user, item, time] : dated) data::update_latest_time(users.seen.view(), user, item, time, seconds);
    data::weigh_by_recency(users.seen, seconds, recency);
  }
  return users;
}

double half_life_of(const Model& model) {
  const std::string& half_life = model.config->model.half_life;
  return half_life.empty() ? 0.0 : parse_duration(half_life, "model.half_life");
}

IdMap users_to_fold_in(const Model& model, const RawRatings& raw, bool only_unknown) {
  return id_map_of_column(raw.users, [&](const std::string& id) {
    const auto row = only_unknown ? model.user_ids.find(id) : std::nullopt;
    return row && is_warm(model, Side::kUsers, *row);
  });
}

FoldedUsers users_in_memory(IdMap users, const Model& model, const RawRatings& entries, ThreadPool& pool) {
  const DataSpec rules = history_rules(model, entries);
  return users_with(std::move(users), entries, rules, model, pool,
                    [&](const IdMap& ids) { return build_held_out(entries, ids, model.item_ids, rules, pool); });
}

FoldedUsers with_factors(FoldedUsers users, const Model& model, Backend& backend) {
  users.factors = FactorTable({0, model.items.rank(), model.objective.biases});
  if (users.seen.rows == 0) return users;
  const FoldIn solve = make_row_solver(fold_in_options_of(model))->fold_in(backend, fixed_items(model));
  users.factors = fold_in_with_priors(solve, backend, model, users.ids, users.seen.view());
  return users;
}

}  // namespace

void log_histories(const FoldedUsers& users, const std::string& name, const Log& log) {
  log_unknown_ids(name, {}, users.item_ids, log);
  for (const std::string& outliers : users.outliers) log.warn(fmt::format("{}: {}", name, outliers));
}

RawRatings read_recent(const std::string& file, FileRules rules, ThreadPool& pool) {
  rules.reading.keep_times = rules.reading.may_lack_times =
      !recognize(file, rules.layouts.options_for(rules.reading, file)).columns.time.empty();
  return read_entries(file, rules, pool);
}

FileRules of_pairs(FileRules rules) {
  rules.reading.need_values = false;
  rules.reading.may_lack_values = true;
  rules.building.accept_all_values();
  rules.building.by_time = rules.building.nets_returns = false;
  rules.only_pairs = true;
  return rules;
}

bool recommends_repeats(const Model& model) {
  return model.config->model.repeats;
}

std::optional<data::RepeatCountRule> day_counting_of(const Model& model) {
  const Adjustments& adjustments = adjustments_of(model);
  if (!adjustments.scores_repeats()) return std::nullopt;
  return data::RepeatCountRule{history_end_time(model).seconds, adjustments.repeats.half_life};
}

bool weighs_times(const Model& model) {
  return half_life_of(model) > 0.0 || adjustments_of(model).recency > 0.0 || adjustments_of(model).scores_repeats();
}

CompressedMatrix stored_history(const Model& model, RowIndex user) {
  const CompressedRows& all = model.seen->trained.rows;
  CompressedMatrix history = gather_rows(all, {&user, 1});
  if (const Adjustments& adjustments = adjustments_of(model); adjustments.recency > 0.0 && adjustments.seconds)
    data::weigh_by_recency(history, std::span(*adjustments.seconds).subspan(all.offsets[user]), adjustments.recency);
  return history;
}

DataSpec entry_rules(const Model& model, std::optional<double> min_value) {
  DataSpec rules;
  rules.use_values = !model.values_ignored;
  set_duplicates(rules, model.config->data.duplicates, model.objective.is_implicit());
  rules.min_value = min_value ? min_value : model.config->data.min_value;
  rules.max_value = model.config->data.max_value;
  rules.keeps_repeats = recommends_repeats(model);
  rules.nets_returns = !has_meaning(-1.0F, model.objective);
  rules.events = model.config->data.events;
  return rules;
}

FileRules file_rules(const Model& model, const DataConfig& layout, const std::vector<std::string>& files,
                     std::optional<double> min_value, const Log& log) {
  FileRules rules;
  rules.log = log;
  rules.reading = layout_options(layout);
  if (layout.missing.empty()) {
    rules.reading.missing = parse_missing(model.config->data.missing);
  }
  if (const double end = history_end_time(model).seconds; end > data::kUndated) rules.reading.dates.end_of_log = end;
  rules.reading.dates.earlier_order = model.config->data.date_order;
  rules.reading.expects_adjacency = model.config->data.format == "adjacency";
  rules.reading.need_values = !model.objective.is_implicit() || min_value.has_value();
  rules.building = entry_rules(model, min_value);
  DataConfig given = layout;
  if (given.events.empty() && !has_value_column_setting(given)) given.events = rules.building.events;
  if (!given.events.empty()) rules.building.events = given.events;
  rules.reading.events = EventWeights(given.events);
  rules.layouts = FileLayouts(given, model, files);
  rules.reading.may_lack_values = model.values_ignored && !rules.building.filters_values();
  if (model.user_ids.kind() == IdKind::kIndex) rules.first_user = model.user_ids.base();
  return rules;
}

DataSpec history_rules(const Model& model, const RawRatings& entries) {
  DataSpec rules = entry_rules(model, std::nullopt);
  if (entries.values.empty()) rules.accept_all_values();
  rules.half_life_seconds = half_life_of(model);
  return rules;
}

FoldedUsers histories_of(const Model& model, const RawRatings& entries, ThreadPool& pool) {
  return users_in_memory(id_map_of_column(entries.users), model, entries, pool);
}

FoldedUsers fold_in(const Model& model, const RawRatings& entries, bool only_unknown, Backend& backend,
                    ThreadPool& pool) {
  return with_factors(users_in_memory(users_to_fold_in(model, entries, only_unknown), model, entries, pool), model,
                      backend);
}

FileRules with_ages(const Model& model, FileRules rules, const std::filesystem::path& history) {
  rules.building.wants_times = rules.building.hides_rejected();  // They tell whether a purchase follows a dislike.
  if (!weighs_times(model)) return rules;
  if (recognize(history, rules.layouts.options_for(rules.reading, history)).columns.time.empty()) return rules;
  rules.reading.keep_times = true;
  rules.reading.may_lack_times = true;
  rules.building.half_life_seconds = half_life_of(model);
  return rules;
}

FoldedUsers fold_in_file(const Model& model, const std::filesystem::path& history, const FileRules& given_rules,
                         bool only_unknown, Backend& backend, ThreadPool& pool) {
  const FileRules rules = with_ages(model, given_rules, history);
  RawRatings raw = read_entries(history, rules, pool);
  const auto build = [&](const IdMap& ids) {
    return build_with_id_maps(history, std::move(raw), ids, model.item_ids, rules, pool);
  };
  return with_factors(users_with(users_to_fold_in(model, raw, only_unknown), raw, rules.building, model, pool, build),
                      model, backend);
}

Model with_users(Model model, const FoldedUsers& added) {
  if (added.ids.size() == 0) return model;
  std::vector<std::string> ids;
  ids.reserve(model.user_ids.used() + added.ids.size());
  for (const RowIndex row : model.user_ids.used_rows()) ids.push_back(model.user_ids.text(row));
  for (const RowIndex row : added.ids.used_rows()) ids.push_back(added.ids.text(row));
  std::sort(ids.begin(), ids.end());
  ids.erase(std::ranges::unique(ids).begin(), ids.end());  // A cold user may have a history.
  IdMap all = IdMap::labels(std::move(ids), kRowOrderSeed, kUserStream);

  FactorTable users({all.size(), model.users.rank(), model.users.shape().biases});
  const auto copy_rows = [&](const IdMap& from_ids, const FactorTable& from) {
    for (const RowIndex row : from_ids.used_rows()) {
      const RowIndex to = *all.find(from_ids.text(row));
      std::copy(from.row(row).begin(), from.row(row).end(), users.row(to).begin());
      if (users.shape().biases) users.biases()[to] = from.bias(row);
    }
  };
  copy_rows(model.user_ids, model.users);
  copy_rows(added.ids, added.factors);
  std::vector<RowIndex>& cold = model.features[static_cast<std::size_t>(Side::kUsers)].cold_rows;
  std::erase_if(cold, [&](RowIndex row) { return added.ids.find(model.user_ids.text(row)).has_value(); });
  for (RowIndex& row : cold) row = all.find(model.user_ids.text(row)).value();
  std::ranges::sort(cold);
  if (const CompressedRows before = adjustments_of(model).own_counts.rows; before.rows > 0) {
    CompressedMatrix counts{0, before.column_count, {0}, {}, {}};
    for (RowIndex row = 0; row < all.size(); ++row) {
      const std::optional<RowIndex> folded = added.ids.find(all.text(row));
      folded ? append_row(added.counts.view(), *folded, counts)
             : append_row(before, model.user_ids.find(all.text(row)).value(), counts);
    }
    mutable_adjustments(model).own_counts = SharedRows(std::move(counts));
  }
  model.users = std::move(users);
  model.user_ids = std::move(all);
  model.seen = nullptr;
  model.features[static_cast<std::size_t>(Side::kUsers)].rows = {};
  return model;
}

CompressedMatrix with_seen(const CompressedRows& seen, const IdMap& trained_ids, const Model& extended,
                           const FoldedUsers& added) {
  CompressedMatrix merged;
  merged.rows = extended.users.rows();
  merged.column_count = extended.items.rows();
  merged.offsets.reserve(merged.rows + std::size_t{1});
  merged.offsets.push_back(0);
  const CompressedRows histories = added.seen.view();
  const bool has_marks = entry_rules(extended, std::nullopt).shows_events();
  const bool has_ratings = !extended.objective.is_implicit() && !seen.values.empty();
  for (RowIndex row = 0; row < merged.rows; ++row) {
    const std::string id = extended.user_ids.text(row);
    const auto added_row = added.ids.find(id);
    const CompressedRows& from = added_row ? histories : seen;
    const RowIndex own = added_row ? *added_row : *trained_ids.find(id);
    for (EntryIndex e = from.offsets[own]; e < from.offsets[own + 1]; ++e) {
      merged.columns.push_back(from.columns[e]);
      if (has_ratings && !has_marks) merged.values.push_back(from.value(e));
      if (!has_marks) continue;
      // Recency may have changed the marks of the histories.
      const bool is_shown = added_row ? !std::ranges::binary_search(added.history(own), from.columns[e])
                                      : EventWeights::is_shown(from.value(e));
      merged.values.push_back(EventWeights::marked(from.value(e), is_shown));
    }
    merged.offsets.push_back(merged.columns.size());
  }
  return merged;
}

}  // namespace concerto
