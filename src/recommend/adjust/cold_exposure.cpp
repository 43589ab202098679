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

ColdBlend::ColdBlend(const Model& model, std::vector<RareItem> rare)
    : items(std::move(rare)), cold({static_cast<RowIndex>(items.size()), model.items.rank(), false}) {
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
    : blend_(model, std::move(rare)),
      top_(std::clamp<std::size_t>(count_warm_items(model) / 10, 1, kCalibratedPlaces)),
      team_(own.team) {
  constexpr std::size_t kScores = 4'000'000;
  const std::vector<SampledUserInput> sample = sample_trained_users(
      model, std::clamp<std::size_t>(kScores / model.items.rows(), 20, 300), is_trained, seen, own);
  sampled_ = sample.size();
  const std::size_t scaled = model.users.rank() - loss_of(model.objective).reserved_factors;
  std::vector<RowIndex> places(model.items.rows(), kNoRow);
  for (RowIndex k = 0; k < blend_.items.size(); ++k) places[blend_.items[k].row] = k;

  for (std::size_t k = team_.index(); k < sample.size(); k += team_.size()) {
    const std::span<const float> factors = sample[k].factors;
    SampledUser& sampled = users_.emplace_back();
    std::vector<float> others;
    for (RowIndex item = 0; item < places.size(); ++item) {
      if (!model.item_ids.is_used(item) || std::ranges::binary_search(sample[k].hidden, item)) continue;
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
  std::uint64_t places = 0;
  std::vector<std::pair<float, const RareScore*>> list;
  for (const SampledUser& user : users_) {
    list.clear();
    for (const float score : user.best_others) list.emplace_back(score, nullptr);
    for (const RareScore& rare : user.rare) {
      const float score = rare.trained + weights[rare.place] * (scale * rare.cold + blend_.popularity - rare.trained);
      if (score > user.best_others.back()) list.emplace_back(score, &rare);
    }
    const auto last = list.begin() + static_cast<std::ptrdiff_t>(top_ - 1);
    std::ranges::nth_element(list, last, std::greater());
    for (const auto& [score, rare] : std::span(list).first(top_)) {
      if (rare == nullptr) continue;
      const RareItem& item = blend_.items[rare->place];
      places += item.is_counted && (item.is_cold || item.is_fixed || rare->trained < last->first) ? 1 : 0;
    }
  }
  return static_cast<double>(team_.sum(places)) / static_cast<double>(std::max<std::size_t>(sampled_ * top_, 1));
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
