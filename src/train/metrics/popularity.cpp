// The popularity baseline: what one gets without a model. It shares the arithmetic of rankings with the model's
// metrics, so the two columns of a summary are comparable to the last bit.
#include <algorithm>
#include <cmath>
#include <numeric>
#include <vector>

#include "train/metrics/metrics.hpp"
#include "train/metrics/ranking.hpp"

namespace concerto {
namespace {

/// Entries of pretended mean rating that every item has, so that rare items stay near the mean.
constexpr double kDampingEntries = 5.0;

std::vector<RowIndex> items_by_popularity(RowIndex items, const auto& count, std::span<const RowIndex> item_order) {
  std::vector<RowIndex> order(items);
  std::iota(order.begin(), order.end(), RowIndex{0});
  std::ranges::sort(order, [&](RowIndex a, RowIndex b) {
    if (count(a) != count(b)) return count(a) > count(b);
    return item_order.empty() ? a < b : item_order[a] < item_order[b];
  });
  return order;
}

}  // namespace

ItemPopularity::ItemPopularity(const RowLengths& train_by_item, std::span<const double> value_sums,
                               std::span<const RowIndex> item_order)
    : ranking_(items_by_popularity(
          train_by_item.rows, [&](RowIndex item) { return train_by_item.count(item); }, item_order)),
      offsets_(train_by_item.rows) {
  if (value_sums.empty() || train_by_item.entries() == 0) return;
  const double total = std::accumulate(value_sums.begin(), value_sums.end(), 0.0);
  mean_ = total / static_cast<double>(train_by_item.entries());
  for (RowIndex item = 0; item < train_by_item.rows; ++item) {
    const auto count = static_cast<double>(train_by_item.count(item));
    offsets_[item] = (value_sums[item] - count * mean_) / (count + kDampingEntries);
  }
}

ItemPopularity::ItemPopularity(std::span<const float> scores, std::span<const RowIndex> item_order)
    : ranking_(items_by_popularity(
          static_cast<RowIndex>(scores.size()), [scores](RowIndex item) { return scores[item]; }, item_order)),
      offsets_(scores.size()) {}

void rank_by_popularity(const ItemPopularity& popularity, const HeldOut& part, const CompressedRows& train_by_user,
                        RankingSums& sums) {
  const std::vector<std::uint32_t> unknown = unknown_items_by_user(part);
  const CompressedRows known = part.known.view();
  std::vector<RowIndex> list;
  std::vector<RowIndex> seen_by(std::max<std::size_t>(popularity.ranking().size(), train_by_user.column_count), kNoRow);
  for (const RowIndex user : sums.users_to_rank(part, unknown)) {
    for (const RowIndex item : sums.masked(train_by_user, user)) seen_by[item] = user;
    list.clear();
    for (const RowIndex item : popularity.ranking()) {
      if (list.size() == sums.longest()) break;
      if (seen_by[item] != user) list.push_back(item);
    }
    sums.add(user, list, known, train_by_user, unknown);
  }
}

bool rank_by_scores(const MetricSums::ScoreItems& score, std::span<const RowIndex> item_order, const HeldOut& part,
                    const CompressedRows& train_by_user, RankingSums& sums, ThreadPool& pool,
                    const std::stop_token& stop) {
  constexpr std::size_t kUsersAtATime = 1024;
  const std::vector<std::uint32_t> unknown = unknown_items_by_user(part);
  const CompressedRows known = part.known.view();
  const std::vector<RowIndex> users = sums.users_to_rank(part, unknown);
  std::vector<std::vector<RowIndex>> lists(kUsersAtATime);
  const auto rank_user = [&](RowIndex user, std::vector<float>& scores, std::vector<RowIndex>& list) {
    scores.resize(known.column_count);
    score(user, scores);
    list.resize(scores.size());
    std::iota(list.begin(), list.end(), RowIndex{0});
    const auto seen = sums.masked(train_by_user, user);
    std::erase_if(list, [&](RowIndex item) { return std::ranges::binary_search(seen, item); });
    const std::size_t places = std::min<std::size_t>(list.size(), sums.longest());
    std::ranges::partial_sort(list, list.begin() + static_cast<std::ptrdiff_t>(places), [&](RowIndex a, RowIndex b) {
      if (scores[a] != scores[b]) return scores[a] > scores[b];
      return item_order.empty() ? a < b : item_order[a] < item_order[b];
    });
    list.resize(places);
    list.shrink_to_fit();
  };
  for (std::size_t first = 0; first < users.size(); first += kUsersAtATime) {
    if (stop.stop_requested()) return false;
    const std::span<const RowIndex> group =
        std::span(users).subspan(first, std::min(kUsersAtATime, users.size() - first));
    pool.parallel_for(group.size(), 16, [&](std::size_t begin, std::size_t end, unsigned /*worker*/) {
      std::vector<float> scores;
      for (std::size_t k = begin; k < end; ++k) rank_user(group[k], scores, lists[k]);
    });
    for (std::size_t k = 0; k < group.size(); ++k) {
      sums.add(group[k], lists[k], known, train_by_user, unknown);
    }
  }
  return true;
}

ErrorSums popularity_errors(const ItemPopularity& popularity, const HeldOut& part) {
  ErrorSums sums;
  const auto add = [&](RowIndex item, float value) {
    const double error = value - popularity.rating(item);
    sums.squared += error * error;
    sums.absolute += std::fabs(error);
  };
  const CompressedRows known = part.known.view();
  for (EntryIndex i = 0; i < known.entries(); ++i) add(known.columns[i], known.value(i));
  for (const UnknownEntry& entry : part.unknown) add(entry.item, entry.value);
  return sums;
}

}  // namespace concerto
