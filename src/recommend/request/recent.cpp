// Blends users with their recent interactions (see recent.hpp). The constants were chosen with `bench/recent-clicks
// --validate`.
#include "recommend/request/recent.hpp"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <set>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/times/timeline.hpp"
#include "load/user_items.hpp"
#include "model/adjustments.hpp"
#include "model/losses.hpp"

namespace concerto {
namespace {

/// Records which items `entries` hide or allow again, and adds up the user's own item counts. `entries` must be sorted
/// by time.
void record_recent_items(const Catalog& catalog, std::span<const RecentEntry> entries, BlendedUser& blend) {
  const DataSpec& rules = catalog.entry_rules();
  std::set<RowIndex> hidden(blend.user.items.begin(), blend.user.items.end());
  std::set<RowIndex> brought_back;
  std::vector<std::pair<RowIndex, double>> dated;
  for (const auto& [item, value, seconds, may_hide, is_learned, is_folded] : entries) {
    if (is_learned) continue;
    if (cancels_dislike(rules, value)) {
      hidden.erase(item);
      brought_back.insert(item);
    } else if (may_hide && hides_item(rules, value)) {
      hidden.insert(item);
    }
    const auto& days = catalog.repeat_count_rule();
    if (days && is_folded && (!value || (rules.accepts(*value) && *value >= 0.0F)))
      dated.emplace_back(item, seconds == RecentEntry::kNow ? days->end : seconds);
  }
  blend.user.items.assign(hidden.begin(), hidden.end());
  blend.unhidden_items.assign(brought_back.begin(), brought_back.end());
  if (const auto& days = catalog.repeat_count_rule()) blend.user.counts = count_days(std::move(dated), *days);
}

/// Merges the recent `entries` by item, and fills in everything in `blend` except the factors and their weights.
void merge_recent(const Catalog& catalog, std::vector<RecentEntry> entries, BlendedUser& blend) {
  constexpr std::size_t kMostRecentItems = 100;
  FoldedUser& user = blend.user;
  const DataSpec& rules = catalog.entry_rules();
  const bool is_implicit = catalog.model().objective.is_implicit();
  user.unknown_items = std::erase_if(entries, [](const RecentEntry& entry) { return entry.item == kNoRow; });
  std::ranges::stable_sort(entries, {}, &RecentEntry::seconds);
  record_recent_items(catalog, entries, blend);
  std::map<RowIndex, std::pair<float, double>> merged;  // Each item's value and position in time.
  Triples lines;
  for (const RecentEntry& entry : entries) {
    lines.items.push_back(entry.item);
    lines.values.push_back(entry.is_folded ? entry.value.value_or(1.0F) : 0.0F);
  }
  const std::vector<float> net = net_values(rules, std::move(lines));
  double place = 0.0;
  for (std::size_t k = entries.size(); k-- > 0;) {
    const auto& [item, value, seconds, may_hide, is_learned, is_folded] = entries[k];
    if (!is_implicit && !value)
      throw Error(ErrorCode::kBadInput, "a rating model needs a value for each interaction", "recent");
    if (k + 1 < entries.size() && (seconds == RecentEntry::kNow || seconds < entries[k + 1].seconds)) --place;
    const bool counts = is_folded && (!value || rules.accepts(*value)) && (net[k] > 0.0F || !rules.nets_returns);
    if (!counts || (is_implicit && merged.size() == kMostRecentItems)) continue;
    const float weight = rules.use_values ? net[k] : 1.0F;
    const auto [at, is_new] = merged.try_emplace(item, weight, place);
    if (!is_new && rules.use_values && rules.duplicates == Duplicates::kSum) at->second.first += weight;
  }
  user.row = {1, catalog.ids(Side::kItems).size(), {0, merged.size()}, {}, {}};
  std::vector<double> places;
  for (const auto& [item, entry] : merged) {
    user.row.columns.push_back(item);
    user.row.values.push_back(entry.first);
    places.push_back(entry.second);
  }
  const double recency = adjustments_of(catalog.model()).recency;
  if (is_implicit) data::weigh_by_recency(user.row, places, recency > 0.0 ? recency : 1.0);
}

float euclidean_length(std::span<const float> row) {
  return static_cast<float>(std::sqrt(std::inner_product(row.begin(), row.end(), row.begin(), 0.0)));
}

}  // namespace

BlendedUser blend_recent(const Catalog& catalog, FactorTable earlier, std::span<const RowIndex> history,
                         std::vector<RecentEntry> entries, const FoldIn& solve, Backend& backend) {
  constexpr float kLargestWeight = 2.0F;
  constexpr float kRatingsOfHalfWeight = 10.0F;
  BlendedUser blend{{std::move(earlier), {history.begin(), history.end()}}};
  merge_recent(catalog, std::move(entries), blend);
  const auto count = static_cast<float>(blend.user.row.columns.size());
  if (count == 0.0F) return blend;

  const Objective& objective = catalog.model().objective;
  FactorTable& factors = blend.user.factors;
  const std::span<float> own = factors.row(0).first(factors.rank() - loss_of(objective).reserved_factors);
  const float length = euclidean_length(own);
  if (length == 0.0F) {
    factors = solve(backend, blend.user.row.view(), nullptr);
    blend.recent_weight = 1.0F;
    return blend;
  }
  // Ratings are folded in with the earlier factors as the prior, which keeps the scores on the scale of the ratings.
  // For implicit feedback, the two directions are added, and the user's vector keeps its norm.
  const FactorTable folded = solve(backend, blend.user.row.view(), objective.is_implicit() ? nullptr : &factors);
  const float folded_length = euclidean_length(folded.row(0).first(own.size()));
  if (folded_length == 0.0F) return blend;
  const float weight = objective.is_implicit() ? std::min(std::sqrt(count), kLargestWeight) * length / folded_length
                                               : count / kRatingsOfHalfWeight;
  for (std::size_t k = 0; k < own.size(); ++k) own[k] += weight * folded.row(0)[k];
  blend.earlier_weight =
      objective.is_implicit() ? length / std::max(euclidean_length(own), 1e-6F * length) : 1.0F / (1.0F + weight);
  blend.recent_weight = weight * blend.earlier_weight;
  for (float& value : own) value *= blend.earlier_weight;
  for (float& bias : factors.biases()) bias = blend.earlier_weight * bias + blend.recent_weight * folded.bias(0);
  return blend;
}

RecentByUser::RecentByUser(const Catalog& catalog, const RawRatings& recent, const std::string& name, const Log& log)
    : catalog_(catalog),
      ids_(id_map_of_column(recent.users)),
      stored_(catalog.shape(ids_.size())),
      entries_(ids_.size()) {
  const std::vector<double> seconds = data::times_to_seconds(recent.times);
  std::size_t unknown = 0;
  for (std::size_t k = 0; k < recent.size(); ++k) {
    const std::string id = recent.users.text(recent.users.values[k]);
    RowIndex user = ids_.find(id).value();
    if (const auto row = catalog.find(Side::kUsers, id)) user = known_.emplace(*row, user).first->second;
    RecentEntry& entry = entries_[user].emplace_back();
    entry.item = catalog.find(Side::kItems, recent.items.text(recent.items.values[k])).value_or(kNoRow);
    if (!recent.values.empty()) entry.value = recent.values[k];
    if (!seconds.empty() && seconds[k] > data::kUndated) entry.seconds = seconds[k];
    unknown += entry.item == kNoRow ? 1 : 0;
  }
  if (unknown > 0)
    log.warn(fmt::format("{}: {} of {} interactions are ignored, because the model does not know their items", name,
                         unknown, recent.size()));
  std::vector<RowIndex> rows;
  rows.reserve(known_.size());
  for (const auto& [row, user] : known_) rows.push_back(row);
  const FactorTable known = gather_users(catalog.model(), rows);
  for (RowIndex k = 0; k < known.rows(); ++k) copy_factors(known, k, stored_, known_[rows[k]]);
}

std::optional<RowIndex> RecentByUser::find(RowIndex row, std::string_view id) const {
  if (const auto known = known_.find(row); known != known_.end()) return known->second;
  return row != kNoRow ? ids_.find(catalog_.ids(Side::kUsers).text(row)) : ids_.find(id);
}

FoldIn prepare_model_fold_in(const FactorSource& source, Backend& backend) {
  return prepare_fold_in(source, backend, [&](std::span<const RowIndex> cold_items) {
    return gram_without_cold_items(trained_items(source.catalog().model()), cold_items, backend);
  });
}

}  // namespace concerto
