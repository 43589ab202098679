// Computes item similarities from the users that items share (see item_to_item.hpp).
#include "run/baselines/item_to_item.hpp"

#include <algorithm>
#include <cmath>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "compute/dense.hpp"
#include "machine/machine.hpp"

namespace concerto {
namespace {

/// The L2 penalty of EASE. This value works well on data with a thousand to a hundred thousand items.
constexpr float kEasePenalty = 500.0F;
constexpr RowIndex kMaxEaseItems = 30'000;
constexpr std::size_t kNearest = 200;
/// With more than `kMaxEaseItems` items, users with more interactions than this are skipped. They say little about
/// similarity, and their cost is quadratic.
constexpr EntryIndex kMaxCosineUserEntries = 10'000;

}  // namespace

std::string name_of(ItemToItem::Kind kind) {
  return kind == ItemToItem::Kind::kEase ? "EASE" : "cosine";
}

ItemToItem::Kind ItemToItem::kind_for(RowIndex items, std::uint64_t memory_bytes) noexcept {
  const std::uint64_t needed = std::uint64_t{items} * items * sizeof(float);
  return items <= kMaxEaseItems && needed <= memory_bytes ? Kind::kEase : Kind::kCosine;
}

ItemToItem::ItemToItem(Kind kind, const CompressedRows& by_user, const CompressedRows& by_item, ThreadPool& pool)
    : by_user_(by_user), by_item_(by_item) {
  kind == Kind::kEase ? make_ease(pool) : make_cosine(pool);
}

template <class Visit>
void ItemToItem::for_each_cooccurrence(RowIndex item, const Visit& visit) const {
  for (const RowIndex user : by_item_.row_columns(item)) {
    if (by_item_.rows > kMaxEaseItems && by_user_.count(user) > kMaxCosineUserEntries) continue;
    std::ranges::for_each(by_user_.row_columns(user), visit);
  }
}

void ItemToItem::make_ease(ThreadPool& pool) {
  const std::size_t items = by_item_.rows;
  weights_.assign(items * items, 0.0F);
  pool.parallel_for(items, 16, [&](std::size_t begin, std::size_t end, unsigned /*worker*/) {
    for (std::size_t item = begin; item < end; ++item) {
      const std::span<float> row = std::span(weights_).subspan(item * items, items);
      for_each_cooccurrence(static_cast<RowIndex>(item), [&](RowIndex other) { row[other] += 1.0F; });
      row[item] += kEasePenalty;
    }
  });
  if (!invert_positive_definite(weights_, items, pool)) {
    throw Error(ErrorCode::kUnsupported, "the item co-occurrence matrix cannot be inverted", "item-to-item baseline");
  }
  std::vector<float> diagonal(items);
  for (std::size_t item = 0; item < items; ++item) diagonal[item] = weights_[item * items + item];
  pool.parallel_for(items, 16, [&](std::size_t begin, std::size_t end, unsigned /*worker*/) {
    for (std::size_t from = begin; from < end; ++from) {
      for (std::size_t to = 0; to < items; ++to) weights_[from * items + to] /= -diagonal[to];
      weights_[from * items + from] = 0.0F;
    }
  });
}

void ItemToItem::make_cosine(ThreadPool& pool) {
  struct Neighbor {
    RowIndex item;
    float similarity;
  };
  const RowIndex items = by_item_.rows;
  std::vector<std::vector<Neighbor>> lists(items);
  std::vector<std::vector<float>> counts(pool.size());
  pool.parallel_for(items, 16, [&](std::size_t begin, std::size_t end, unsigned worker) {
    std::vector<float>& shared = counts[worker];
    shared.resize(items);
    for (std::size_t at = begin; at < end; ++at) {
      const auto item = static_cast<RowIndex>(at);
      for_each_cooccurrence(item, [&](RowIndex other) { shared[other] += 1.0F; });
      const auto own = static_cast<float>(by_item_.count(item));
      std::vector<Neighbor>& list = lists[item];
      // Read and clear only the counted items, because few of all items share users with this one.
      for_each_cooccurrence(item, [&](RowIndex other) {
        const float both = std::exchange(shared[other], 0.0F);
        if (both == 0.0F || other == item) return;
        list.push_back({other, both / std::sqrt(own * static_cast<float>(by_item_.count(other)))});
      });
      const std::size_t kept = std::min(list.size(), kNearest);
      std::ranges::partial_sort(list, list.begin() + static_cast<std::ptrdiff_t>(kept), std::ranges::greater(),
                                &Neighbor::similarity);
      list.resize(kept);
      list.shrink_to_fit();
    }
  });
  nearest_ = {items, items, {0}, {}, {}};
  for (const std::vector<Neighbor>& list : lists) {
    for (const Neighbor& one : list) {
      nearest_.columns.push_back(one.item);
      nearest_.values.push_back(one.similarity);
    }
    nearest_.offsets.push_back(nearest_.columns.size());
  }
}

void ItemToItem::score(RowIndex user, std::span<float> scores) const {
  std::ranges::fill(scores, 0.0F);
  const CompressedRows nearest = nearest_.view();
  for (const RowIndex item : by_user_.row_columns(user)) {
    if (!weights_.empty()) {
      const float* const row = weights_.data() + std::size_t{item} * scores.size();
      for (std::size_t to = 0; to < scores.size(); ++to) scores[to] += row[to];
      continue;
    }
    const auto near = nearest.row_columns(item);
    const auto likeness = nearest.row_values(item);
    for (std::size_t k = 0; k < near.size(); ++k) scores[near[k]] += likeness[k];
  }
}

std::optional<MetricValues> ItemToItem::measure(const HeldOut& held_out, const CompressedRows& excluded,
                                                std::span<const RowIndex> item_order,
                                                const std::vector<Metric>& metrics, ThreadPool& pool,
                                                const std::stop_token& stop) const {
  MetricSums sums(metrics, held_out.facts());
  const auto score_user = [this](RowIndex user, std::span<float> scores) { score(user, scores); };
  if (!sums.measure(score_user, item_order, held_out, excluded, pool, stop)) return std::nullopt;
  return sums.values(held_out.facts());
}

void require_ranking(const std::vector<Metric>& metrics, const std::string& where) {
  if (has_ranking(metrics)) return;
  throw Error(ErrorCode::kBadInput, "the item-to-item baseline needs a ranking metric; specify one, such as recall@20",
              where);
}

std::optional<MetricValues> evaluate_item_to_item(const EvaluationTask& task, std::span<const RowIndex> item_order,
                                                  const MemoryBudget& budget, ThreadPool& pool, const Log& log,
                                                  const std::stop_token& stop) {
  const CompressedMatrix by_item = transpose(task.trained.value(), pool);
  std::uint64_t memory = available_memory_bytes() / 2;
  if (budget.configured_bytes > 0) {
    const std::uint64_t held = resident_bytes();
    memory = std::min(memory, budget.configured_bytes - std::min(budget.configured_bytes, held));
  }
  const ItemToItem::Kind kind = ItemToItem::kind_for(by_item.rows, memory);
  log.info(fmt::format("item-to-item baseline: {} on {} items", name_of(kind), by_item.rows));
  return ItemToItem(kind, task.trained.value(), by_item.view(), pool)
      .measure(task.test, task.hidden_pairs().value(), item_order, ranking_metrics(task.metrics), pool, stop);
}

}  // namespace concerto
