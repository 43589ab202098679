// Measures the share of new items in the lists of sampled users (see cold_exposure.hpp).
#include "recommend/adjust/cold_exposure.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <limits>
#include <numeric>

#include "data/partition.hpp"
#include "model/feature_map.hpp"
#include "model/losses.hpp"
#include "train/spread_rows.hpp"

namespace concerto {
namespace {

constexpr std::size_t kCalibratedPlaces = 20;
constexpr float kCosineOfListedItem = 0.5F;  // The typical cosine between a user and a recommended item.

float row_dot_product(std::span<const float> first, std::span<const float> second) {
  constexpr std::size_t kLanes = 8;  // Separate sums let the compiler use vector instructions.
  std::array<float, kLanes> sums{};
  const float* a = first.data();
  const float* b = second.data();
  for (std::size_t blocks = first.size() / kLanes; blocks > 0; --blocks, a += kLanes, b += kLanes) {
    for (std::size_t lane = 0; lane < kLanes; ++lane) sums[lane] += a[lane] * b[lane];
  }
  return std::inner_product(a, a + first.size() % kLanes, b, std::reduce(sums.begin(), sums.end()));
}

std::size_t count_warm_items(const Model& model) {
  return model.item_ids.used() - model.features_of(Side::kItems).cold_rows.size();
}

struct ListedItem {
  float score;
  float counts_above;  ///< The item owes its place to its features if the last score of the list is above this.
  auto operator<=>(const ListedItem&) const = default;
};

/// Moves the `count` best items to the front of `list`, with the worst of them last, and returns them.
std::span<const ListedItem> best_items(std::span<ListedItem> list, std::size_t count) {
  std::ranges::nth_element(list, list.first(count - 1).end(), std::greater());
  return list.first(count);
}

struct SampledUserInput {
  RowIndex row = 0;
  std::vector<float> factors;
  std::vector<RowIndex> hidden;
};

/// Returns the first trained users over all workers. Rows are in random order, so they are a random sample.
std::vector<SampledUserInput> sample_trained_users(const Model& model, std::size_t wanted,
                                                   const std::function<bool(RowIndex)>& is_trained,
                                                   const CompressedRows& seen, const data::OwnUsers& own) {
  constexpr RowIndex kReadUsers = 16'384;
  const RowIndex step = chunk_rows(model.users.rows());
  data::Message offered;
  std::size_t count = 0;
  for (const RowRange rows : own.rows(std::min(model.users.rows(), kReadUsers))) {
    for (RowIndex first = rows.begin; first < rows.end && count < wanted; first += step) {
      const FactorTable users = user_rows(model, {first, std::min(rows.end, first + step)});
      for (RowIndex user = first; user < first + users.rows() && count < wanted; ++user) {
        if (!is_trained(user)) continue;
        const RowIndex local = own.numbers.local(user);
        append_fields(offered, user, users.row(user - first),
                      local < seen.rows ? seen.row_columns(local) : std::span<const RowIndex>());
        ++count;
      }
    }
  }
  std::vector<SampledUserInput> sample;
  for (const data::Message& message : own.team.gather(offered)) {
    for (RecordDecoder reader(message); !reader.is_at_end();) {
      SampledUserInput& user = sample.emplace_back();
      reader.read_trusted(user.row, user.factors, user.hidden);
    }
  }
  std::ranges::sort(sample, {}, &SampledUserInput::row);
  sample.resize(std::min(sample.size(), wanted));
  return sample;
}

}  // namespace

ColdBlend::ColdBlend(const Model& model, std::vector<RareItem> rare, std::span<const RowRange> own)
    : items(std::move(rare)) {
  std::erase_if(items, [own](const RareItem& item) { return !has_rows(own, {item.row, item.row + 1}); });
  cold = FactorTable({static_cast<RowIndex>(items.size()), model.items.rank(), false});
  const SideFeatures& features = model.features_of(Side::kItems);
  const std::uint32_t reserved = loss_of(model.objective).reserved_factors;
  const auto length_of = [reserved](std::span<const float> row) {
    return std::sqrt(row_dot_product(row.first(row.size() - reserved), row));
  };
  popularity = reserved > 0 ? features.map->last_factor : 0.0F;
  for (RowIndex k = 0; k < cold.rows(); ++k) {
    apply_feature_map(*features.map, features.rows.rows, items[k].row, cold, k);
    calibrate_cold_factors(*features.map, model.objective, cold.row(k));
    cold_lengths_.push_back(length_of(cold.row(k)));
    const std::span<const float> trained = model.items.row(items[k].row);
    trained_reaches_.push_back(length_of(trained) +
                               (reserved > 0 ? trained.back() - popularity : 0.0F) / kCosineOfListedItem);
  }
}

std::vector<float> ColdBlend::weights_at(float scale) const {
  constexpr float kGapOfFullWeight = 1.0F / 3.0F;
  std::vector<float> weights(items.size(), 1.0F);
  for (std::size_t k = 0; k < items.size(); ++k) {
    const float gap = 1.0F - trained_reaches_[k] / std::max(scale * cold_lengths_[k], 1e-20F);
    if (!items[k].is_cold) weights[k] = items[k].coldness * std::clamp(gap / kGapOfFullWeight, 0.0F, 1.0F);
  }
  return weights;
}

bool ColdExposure::lists_have_most_items(const Model& model) {
  return count_warm_items(model) < 2 * kCalibratedPlaces;
}

ColdExposure::ColdExposure(const Model& model, std::vector<RareItem> rare,
                           const std::function<bool(RowIndex)>& is_trained, const CompressedRows& seen,
                           const data::OwnUsers& own)
    : own_items_(model.items.is_partial()
                     ? model.items.held()
                     : data::OwnUsers::divide_evenly(own.team, model.items.rows()).rows(model.items.rows())),
      blend_(model, std::move(rare), own_items_),
      top_(std::clamp<std::size_t>(count_warm_items(model) / 10, 1, kCalibratedPlaces)),
      team_(own.team) {
  constexpr std::size_t kScores = 4'000'000;
  const std::vector<SampledUserInput> sample = sample_trained_users(
      model, std::clamp<std::size_t>(kScores / model.items.rows(), 20, 300), is_trained, seen, own);
  const std::size_t scaled = model.users.rank() - loss_of(model.objective).reserved_factors;
  const std::vector<RowIndex> items = rows_where(own_items_, std::bind_front(&IdMap::is_used, &model.item_ids));
  std::vector<RowIndex> places(model.items.rows(), kNoRow);
  for (RowIndex k = 0; k < blend_.items.size(); ++k) places[blend_.items[k].row] = k;

  for (const SampledUserInput& user : sample) {
    const std::span<const float> factors = user.factors;
    SampledUser& sampled = users_.emplace_back();
    std::vector<float> others;
    for (const RowIndex item : items) {
      if (std::ranges::binary_search(user.hidden, item)) continue;
      const bool is_cold = places[item] != kNoRow && blend_.items[places[item]].is_cold;
      const float score = is_cold ? 0.0F : row_dot_product(factors, model.items.row(item));
      if (places[item] == kNoRow) {
        others.push_back(score);
      } else {
        sampled.rare.push_back(
            {places[item], score, row_dot_product(factors.first(scaled), blend_.cold.row(places[item]))});
      }
    }
    sampled.best_others.assign(top_, std::numeric_limits<float>::lowest());
    std::ranges::partial_sort_copy(others, sampled.best_others, std::greater());
  }
}

double ColdExposure::list_share_at(float scale) const {
  const std::vector<float> weights = blend_.weights_at(scale);
  constexpr float kNever = std::numeric_limits<float>::infinity();
  std::vector<ListedItem> own_lists;
  std::vector<ListedItem> list;
  for (const SampledUser& user : users_) {
    list.clear();
    for (const float score : user.best_others) list.push_back({score, kNever});
    for (const RareScore& rare : user.rare) {
      const float score = rare.trained + weights[rare.place] * (scale * rare.cold + blend_.popularity - rare.trained);
      if (score <= user.best_others.back()) continue;
      const RareItem& item = blend_.items[rare.place];
      const float without_features = item.is_cold || item.is_fixed ? -kNever : rare.trained;
      list.push_back({score, item.is_counted ? without_features : kNever});
    }
    own_lists.append_range(best_items(list, top_));
  }
  const std::vector<std::vector<ListedItem>> all_lists = team_.gather(own_lists);
  std::uint64_t places = 0;
  for (std::size_t first = 0; first < own_lists.size(); first += top_) {
    list.clear();
    for (const std::span<const ListedItem> lists : all_lists) list.append_range(lists.subspan(first, top_));
    const std::span<const ListedItem> best = best_items(list, top_);
    for (const ListedItem& item : best) places += item.counts_above < best.back().score ? 1 : 0;
  }
  return static_cast<double>(places) / static_cast<double>(std::max<std::size_t>(own_lists.size(), 1));
}

float ColdExposure::largest_scale(double share, float limit) const {
  float low = limit / 1000.0F;
  if (share == 0.0) return low;
  if (list_share_at(limit) <= share) return limit;
  for (float high = limit; high > 1.002F * low;) {
    const float middle = std::sqrt(low * high);
    (list_share_at(middle) <= share ? low : high) = middle;
  }
  return low;
}

}  // namespace concerto
