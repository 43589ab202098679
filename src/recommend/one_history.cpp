// Filters and merges one user's interactions, and solves for the user's factors (see one_history.hpp).
#include "recommend/one_history.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

#include "concerto/base/error.hpp"

#include "compute/row_copies.hpp"
#include "data/build/columns.hpp"
#include "data/build/repeats.hpp"
#include "data/times/age_weights.hpp"
#include "data/times/timeline.hpp"
#include "load/fitted_settings.hpp"
#include "model/adjustments.hpp"
#include "recommend/cold_rows.hpp"
#include "recommend/histories.hpp"
#include "train/solvers/fold_in.hpp"

namespace concerto {
namespace {

/// Returns the timestamps of a history if the model needs them, or if the caller does (`are_wanted`) and every entry
/// has one. The result is empty otherwise, and for a history without timestamps.
std::vector<std::int64_t> times_of_history(const Model& model, std::span<const HistoryEntry> history, bool are_wanted) {
  const auto undated = std::ranges::count(history, "", &HistoryEntry::time);
  if (undated == std::ssize(history) || !(weighs_times(model) || (are_wanted && undated == 0))) return {};
  if (undated > 0) throw Error(ErrorCode::kBadInput, "give a time for every element, or for none", "history");
  std::vector<std::string_view> texts;
  for (const HistoryEntry& entry : history) texts.emplace_back(entry.time);
  return read_times(std::span<const std::string_view>(texts), "history");
}

/// Returns the time-decay weight of each interaction, or an empty vector if there are no times or no half-life.
std::vector<float> age_weights_of(const Model& model, const std::vector<std::int64_t>& times) {
  std::vector<float> weights;
  const double half_life = times.empty() ? 0.0 : history_rules(model, {}).half_life_seconds;
  if (half_life > 0.0)
    data::AgeWeights(data::TimeBatches::from_span(times), half_life, {.least_lines = times.size() + 1})
        .apply(times, weights);
  return weights;
}

}  // namespace

std::vector<float> net_values(const DataSpec& rules, Triples lines) {
  if (!has_returns_or_zeros(lines.values, rules)) return std::move(lines.values);
  lines.users.resize(lines.items.size());
  RawRatings raw = builder::as_ratings(std::move(lines));
  ThreadPool alone(1);
  const std::vector<Part> parts = apply_value_rules(raw, rules, alone);
  for (std::size_t k = 0; k < parts.size(); ++k) raw.values[k] = parts[k] == Part::kTrain ? raw.values[k] : 0.0F;
  return std::move(raw.values);
}

std::vector<double> gram_without_cold_items(FactorTable items, std::span<const RowIndex> cold_items, Backend& backend) {
  for (const RowIndex item : cold_items) std::ranges::fill(items.row(item), 0.0F);
  return gram_of_items(backend, items);
}

FoldIn prepare_fold_in(const FactorSource& source, Backend& backend,
                       const std::function<std::vector<double>(std::span<const RowIndex>)>& gram) {
  TrainOptions options = fold_in_options_of(source.catalog().model());
  options.rank = source.catalog().shape(0).rank;
  FixedItems items = fixed_items(source.catalog().model());
  items.table = nullptr;
  items.read = [&source](std::span<const RowIndex> rows) { return source.factors(Side::kItems, rows); };
  items.gram = std::bind_front(gram, items.cold_rows);
  if (const std::shared_ptr<const FactorTable>& trained = adjustments_of(source.catalog().model()).trained_items) {
    items.read = [trained](std::span<const RowIndex> rows) { return gather_factors(*trained, rows); };
  }
  return make_row_solver(options)->fold_in(backend, items);
}

FoldedUser fold_in_one(const Catalog& catalog, std::span<const HistoryEntry> history, const FoldIn& solve,
                       Backend& backend) {
  const DataSpec& rules = catalog.entry_rules();
  FoldedUser user{FactorTable(catalog.shape(1)), {}, 0};
  std::vector<std::pair<RowIndex, float>> entries;
  const std::vector<std::int64_t> times = times_of_history(catalog.model(), history, rules.hides_rejected());
  const std::vector<float> weights = age_weights_of(catalog.model(), times);
  const std::vector<double> seconds = data::times_to_seconds(times);
  std::vector<std::pair<RowIndex, double>> dated;
  std::vector<std::size_t> order(history.size());
  std::iota(order.begin(), order.end(), std::size_t{0});
  if (rules.hides_rejected() && !seconds.empty())
    std::ranges::stable_sort(order, {}, [&](std::size_t k) { return seconds[k]; });
  Triples lines{{}, {}, {}, times};
  for (const HistoryEntry& entry : history) {
    const std::optional<RowIndex> item = catalog.find(Side::kItems, entry.item);
    lines.items.push_back(item.value_or(catalog.ids(Side::kItems).size()));
    lines.values.push_back(entry.value.value_or(1.0F));
  }
  const std::vector<float> net = net_values(rules, lines);
  for (const std::size_t k : order) {
    std::optional<float> value = history[k].value;
    if (value && rules.shows_events()) value = EventWeights::marked(*value, false);  // A history has no event types.
    if (!value && !catalog.model().objective.is_implicit()) {
      throw Error(ErrorCode::kBadInput,
                  R"(this model requires ratings; POST a history whose elements are {"item": ID, "value": NUMBER})");
    }
    const float weight = weights.empty() ? 1.0F : weights[k];
    const RowIndex item = lines.items[k];
    if (item == catalog.ids(Side::kItems).size()) {
      ++user.unknown_items;
      continue;
    }
    const bool is_accepted = !value || rules.accepts(*value);
    const bool is_returned = rules.nets_returns && is_accepted && net[k] == 0.0F;
    const bool counts = is_accepted && !is_returned;
    if (hides_item(rules, value) || is_returned || (!counts && rules.events.empty())) user.items.push_back(item);
    if (cancels_dislike(rules, value)) std::erase(user.items, item);
    if (!counts) continue;
    if (value.value_or(1.0F) >= 0.0F) dated.emplace_back(item, seconds.empty() ? data::kUndated : seconds[k]);
    entries.emplace_back(item, weight * (rules.use_values ? net[k] : 1.0F));
  }
  std::ranges::sort(user.items);
  std::ranges::stable_sort(entries, {}, &std::pair<RowIndex, float>::first);
  CompressedMatrix& row = user.row;
  std::vector<RowIndex>& items = row.columns;
  for (const auto& [item, value] : entries) {
    if (items.empty() || items.back() != item || rules.duplicates == Duplicates::kKeep) {
      row.values.push_back(value);
      items.push_back(item);
    } else if (rules.duplicates == Duplicates::kError) {
      throw Error(ErrorCode::kBadInput,
                  "history contains a duplicate item, which this model's data.duplicates setting does not allow");
    } else if (!rules.use_values) {
      row.values.back() = std::max(row.values.back(), value);  // Keep the newest one's weight.
    } else {
      row.values.back() = rules.duplicates == Duplicates::kSum ? row.values.back() + value : value;
    }
  }
  if (!rules.use_values && weights.empty()) row.values.clear();
  row.rows = 1;
  row.column_count = catalog.ids(Side::kItems).size();
  row.offsets = {0, items.size()};
  if (rules.keeps_repeats && !rules.hides_rejected())
    std::erase_if(user.items, [&items](RowIndex item) { return std::ranges::binary_search(items, item); });
  if (const double recency = adjustments_of(catalog.model()).recency; recency > 0.0 && !seconds.empty()) {
    std::vector<double> latest(items.size(), data::kUndated);
    for (const auto& [item, time] : dated) data::update_latest_time(row.view(), 0, item, time, latest);
    data::weigh_by_recency(row, latest, recency);
  }
  if (const auto& days = catalog.repeat_count_rule()) user.counts = count_days_of_history(std::move(dated), *days);
  user.factors = solve(backend, row.view(), nullptr);
  return user;
}

}  // namespace concerto
