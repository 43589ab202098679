// Calibrates the share of new items in lists (see cold_share.hpp). The constants were chosen on validation sets of
// CiteULike-t and Online Retail.
#include "recommend/adjust/cold_share.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <numeric>

#include <fmt/format.h>

#include "base/checksum.hpp"
#include "data/times/timeline.hpp"
#include "model/adjustments.hpp"
#include "model/feature_map.hpp"
#include "model/losses.hpp"
#include "recommend/adjust/cold_exposure.hpp"
#include "recommend/cold_rows.hpp"
#include "recommend/histories.hpp"
#include "train/spread_rows.hpp"

namespace concerto {
namespace {

/// The norm toward which cold items are pulled, as a multiple of the average norm of the warm items. Unless the user
/// sets model.cold_share, calibration can only shrink the cold factors from this norm.
constexpr double kMaxColdNormRatio = 1.35;
/// The lower bound on the estimated fraction of list positions that new items should fill. It gives them a chance even
/// in a catalog that seems never to change.
constexpr double kLeastColdShare = 0.01;

/// Returns how well the features distinguish items. It is 1 if there are many features and no two items have the same
/// ones, and 0 if there are only a few features.
double feature_resolution(const CompressedRows& features, const FeatureEncoding& encoding) {
  const bool has_embedding = std::ranges::count(encoding.columns, FeatureRole::kEmbedding, &ColumnEncoding::role) > 0;
  std::vector<std::uint64_t> rows;
  for (RowIndex row = 0; row < features.rows; ++row) {
    if (features.count(row) > 0)
      rows.push_back(checksum(std::as_bytes(features.row_columns(row))) ^
                     checksum(std::as_bytes(features.row_values(row))));
  }
  std::ranges::sort(rows);
  const auto all = static_cast<double>(rows.size());
  const auto distinct = static_cast<double>(std::ranges::unique(rows).begin() - rows.begin());
  return distinct / std::max(all, 1.0) *
         (has_embedding ? 1.0 : std::clamp(std::log2(features.column_count / 16.0) / 2.0, 0.0, 1.0));
}

/// Calibrates `map` so that the norms of cold items are comparable to that of the average warm item. Coarse features,
/// such as a few genres, give many items the same direction, and these would fill a list together. Such items stay
/// closer to their predicted norm.
void match_warm_item_norms(const Model& model, bool calibrates, const data::Team& team, FeatureMap& map) {
  const std::uint32_t reserved = loss_of(model.objective).reserved_factors;
  std::array<double, 3> sums{};
  auto& [items, lengths, popularities] = sums;
  for (const RowIndex item : list_rows(model.items.held())) {
    if (model.item_counts[item] == 0) continue;
    const std::span<const float> row = model.items.row(item);
    items += 1.0;
    lengths += std::sqrt(std::inner_product(row.begin(), row.end() - reserved, row.begin(), 0.0));
    popularities += row.back();
  }
  if (model.items.is_partial()) team.reduce(std::span<double>(sums));
  if (reserved > 0) map.last_factor = static_cast<float>(popularities / items);
  if (!calibrates) return;
  const SideFeatures& features = model.features_of(Side::kItems);
  CompressedRows trained = features.rows.rows;
  trained.rows = features.trained_rows;
  map.length = static_cast<float>(kMaxColdNormRatio * lengths / items);
  map.pull = static_cast<float>(feature_resolution(trained, map.encoding));
}

struct DemandForNewItems {
  double share;
  const char* evidence;
  std::vector<RowIndex> young_items{};  ///< The items that have interactions only in the latest period.
};

/// Estimates the probability that the next interaction is with a new item. Without timestamps, this is the Good-Turing
/// estimate (Good 1953).
DemandForNewItems demand_for_new_items(const Model& model, const DatedRows& data) {
  const CompressedRows& by_user = data.by_user.rows;
  const data::Team& team = data.own.team;
  const std::span<const double> seconds = data.seconds ? *data.seconds : std::span<const double>();
  const double start = data.seconds ? data::latest_fraction_start(by_user, seconds, 0.1, data.own) : 0.0;
  const EntryIndex entries = team.sum(by_user.entries());
  const EntryIndex latest =
      team.sum(static_cast<EntryIndex>(std::ranges::count_if(seconds, [start](double time) { return time >= start; })));
  if (!data.seconds || 2 * latest >= entries) {
    return {static_cast<double>(std::ranges::count(model.item_counts, 1U)) / static_cast<double>(entries),
            "the number of items with a single interaction"};
  }
  std::vector<std::uint8_t> is_old(by_user.column_count);
  for (EntryIndex e = 0; e < by_user.entries(); ++e) {
    if (seconds[e] < start) is_old[by_user.columns[e]] = 1;
  }
  team.reduce(std::span(is_old), std::bit_or<>());
  DemandForNewItems demand{0.0, "their share of the latest interactions"};
  for (RowIndex item = 0; item < is_old.size(); ++item) {
    if (is_old[item] != 0 || model.item_counts[item] == 0) continue;
    demand.share += model.item_counts[item] / static_cast<double>(latest);
    demand.young_items.push_back(item);
  }
  return demand;
}

/// Returns the cold items, and the warm items that have so few interactions that their features still count.
std::vector<RareItem> rare_items(const Model& model) {
  constexpr float kCountOfGrownItem = 20.0F;
  constexpr float kCountOfUsualItem = 5.0F;  // A rare item that is not known to be new is more likely just unpopular.
  std::vector<RareItem> rare;
  const CompressedRows& features = model.features_of(Side::kItems).rows.rows;
  for (RowIndex item = 0; item < features.rows; ++item) {
    if (!model.item_ids.is_used(item) || features.count(item) == 0) continue;
    const bool is_new = std::ranges::binary_search(adjustments_of(model).new_items, item);
    const float grown = static_cast<float>(model.item_counts[item]) / (is_new ? kCountOfGrownItem : kCountOfUsualItem);
    if (grown < 1.0F)
      rare.push_back({item, is_new ? 1.0F - grown * grown : 1.0F - grown, !is_warm(model, Side::kItems, item), is_new});
  }
  return rare;
}

/// Recomputes those cold `items` that the model holds with `map`, in both the adjusted and the unadjusted factors.
void set_cold_items(Model& model, const FeatureMap& map, std::vector<RowIndex> items) {
  std::erase_if(items, [&model](RowIndex item) { return !model.items.holds({item, item + 1}); });
  for (const RowIndex item : items) {
    apply_feature_map(map, model.features_of(Side::kItems).rows.rows, item, model.items, item);
    calibrate_cold_factors(map, model.objective, model.items.row(item));
  }
  if (!adjustments_of(model).trained_items) return;
  FactorTable trained = trained_items(model);
  for (const RowIndex item : items) trained.copy_rows(model.items, {item, item + 1}, item);
  mutable_adjustments(model).trained_items = std::make_shared<const FactorTable>(std::move(trained));
}

void record_new_items(Model& model, std::span<const RowIndex> items) {
  std::vector<RowIndex> all;
  std::ranges::set_union(adjustments_of(model).new_items, items, std::back_inserter(all));
  mutable_adjustments(model).new_items = std::move(all);
}

/// Returns the largest multiplier of the cold item factors at which new items fill at most the target fraction of list
/// positions. It exceeds 1 only if model.cold_share is set.
float find_cold_scale(Model& model, const Config& config, const DatedRows& data, const Log& log) {
  constexpr float kLargestScale = 16.0F;
  const std::vector<RowIndex>& cold = model.features_of(Side::kItems).cold_rows;
  const DemandForNewItems demand = demand_for_new_items(model, data);
  const std::optional<SplitConfig>& split = config.data.split;
  const double held_out = split && split->by == "new_items" ? split->test : 0.0;
  const std::optional<double> given = config.model.cold_share;
  const double share = given.value_or(std::max({demand.share, held_out, kLeastColdShare}));
  mutable_adjustments(model).cold_share = share;
  record_new_items(model, cold);
  record_new_items(model, demand.young_items);
  if (!given && ColdExposure::lists_have_most_items(model)) return 1.0F;

  std::vector<RareItem> rare = rare_items(model);
  // If there are no cold items yet, calibrate on the items with few interactions instead.
  for (RareItem& item : rare) item.is_counted = item.is_counted || cold.empty();
  const CompressedRows& by_user = data.by_user.rows;
  const auto is_trained = [&](RowIndex user) { return by_user.count(data.own.numbers.local(user)) > 0; };
  const ColdExposure exposure(model, std::move(rare), is_trained, config.model.repeats ? CompressedRows() : by_user,
                              data.own);
  const float scale = exposure.largest_scale(share, given && !cold.empty() ? kLargestScale : 1.0F);
  if (cold.empty()) return scale;
  const std::string reason =
      given ? (config.model.automatic && std::ranges::count(config.named, "model.cold_share") == 0
                   ? "the validation set; set model.cold_share to change it"
                   : "model.cold_share")
            : fmt::format("{}; set model.cold_share to change it", share == held_out ? "the split" : demand.evidence);
  log.info(fmt::format("new items fill {:.1f} % of the lists of a sample of users; the aim of {:.1f} % follows from {}",
                       100.0 * exposure.list_share_at(scale * static_cast<float>(config.model.cold_scale)),
                       100.0 * share, reason));
  return scale;
}

}  // namespace

void calibrate_cold_items(Model& model, const Config& config, const DatedRows& data, const Log& log) {
  SideFeatures& features = model.features[static_cast<std::size_t>(Side::kItems)];
  if (!features.map) return;
  const auto map = std::make_shared<FeatureMap>(*features.map);
  features.map = map;
  match_warm_item_norms(model, config.model.calibrate, data.own.team, *map);
  if (config.model.calibrate) map->scale = find_cold_scale(model, config, data, log);
  map->scale *= static_cast<float>(config.model.cold_scale);
  set_cold_items(model, *map, features.cold_rows);
}

void blend_rare_items(Model& model) {
  if (!adjustments_of(model).cold_share) return;
  std::vector<RareItem> rare = rare_items(model);
  std::erase_if(rare, [](const RareItem& item) { return item.is_cold; });
  if (rare.empty()) return;
  if (!adjustments_of(model).trained_items)
    mutable_adjustments(model).trained_items = std::make_shared<const FactorTable>(model.items);
  const ColdBlend blend(model, std::move(rare), model.items.held());
  const std::vector<float> weights = blend.weights_at(1.0F);
  for (RowIndex k = 0; k < weights.size(); ++k) {
    const std::span<float> row = model.items.row(blend.items[k].row);
    for (std::size_t c = 0; c < row.size(); ++c) row[c] += weights[k] * (blend.cold.row(k)[c] - row[c]);
  }
}

void limit_added_items(Model& model, const Model& before) {
  const std::optional<double> share = adjustments_of(model).cold_share;
  const SideFeatures& features = model.features_of(Side::kItems);
  if (!share || !features.rows.owner) return;
  std::vector<RowIndex> rows;
  std::vector<RareItem> all_scaled;
  std::vector<RareItem> added_scaled;
  for (const RowIndex item : features.cold_rows) {
    const bool is_added =
        item >= before.items.rows() || !std::ranges::equal(model.items.row(item), before.items.row(item));
    if (is_added) rows.push_back(item);
    all_scaled.push_back({item, 1.0F, true, true});
    added_scaled.push_back(is_added ? all_scaled.back() : RareItem{item, 0.0F, false, true, true});
  }
  record_new_items(model, rows);
  if (rows.empty() || ColdExposure::lists_have_most_items(model)) return;
  const auto exposure_of = [&model](std::vector<RareItem> cold) {
    return ColdExposure(
        model, std::move(cold), [&model](RowIndex user) { return is_warm(model, Side::kUsers, user); },
        model.seen && !recommends_repeats(model) ? model.seen->trained.rows : CompressedRows());
  };
  // The target share of list positions holds before model.cold_scale multiplies the factors.
  const auto given = static_cast<float>(model.config->model.cold_scale);
  const float usual = given * exposure_of(std::move(all_scaled)).largest_scale(*share, 1.0F / given);
  // The earlier cold items may already fill the target share of list positions. So the total may grow toward
  // `kWithReserve` times that share, and each call may use `kPartOfReserve` of the remaining room.
  constexpr double kWithReserve = 1.25;
  constexpr double kPartOfReserve = 0.25;
  const ColdExposure exposure = exposure_of(std::move(added_scaled));
  const double filled = exposure.list_share_at(0.0F);
  const double allowed = std::max({*share, filled, filled + kPartOfReserve * (kWithReserve * *share - filled)});
  FeatureMap map = *features.map;
  map.scale *= given > 1.0F ? usual : exposure.largest_scale(allowed, usual);
  set_cold_items(model, map, rows);
}

}  // namespace concerto
