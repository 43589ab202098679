// Ranks items by the counts that the model stores (see popular_items.hpp).
#include "recommend/items/popular_items.hpp"

#include <algorithm>

#include "concerto/base/error.hpp"

#include "model/adjustments.hpp"

namespace concerto {

void require_item_counts(const Model& model, const std::string& option) {
  if (!model.item_counts.empty()) return;
  throw Error(ErrorCode::kBadInput,
              "the model has no item counts because it was imported or an older version of Concerto wrote it; train "
              "the model again",
              option);
}

PopularItems::PopularItems(const Model& model, std::span<const RowIndex> items, const std::string& option)
    : model_(model), ranking_(items.begin(), items.end()) {
  require_item_counts(model, option);
  const std::span<const RowIndex> order = model.item_ids.rank_order();
  std::ranges::sort(ranking_, [&](RowIndex a, RowIndex b) {
    if (count_of(a) != count_of(b)) return count_of(a) > count_of(b);
    return order[a] < order[b];
  });
}

double PopularItems::count_of(RowIndex item) const {
  const std::vector<float>& trend = adjustments_of(model_).trend;
  return trend.empty() ? static_cast<double>(model_.item_counts[item]) : trend[item];
}

PopularItems::List PopularItems::best(std::span<const RowIndex> seen, std::uint32_t k) const {
  List list;
  const auto users = static_cast<float>(std::max<RowIndex>(model_.user_ids.used(), 1));
  for (const RowIndex item : ranking_) {
    if (list.items.size() == k) break;
    if (std::ranges::binary_search(seen, item)) continue;
    list.items.push_back(item);
    list.scores.push_back(static_cast<float>(count_of(item)) / users);
  }
  return list;
}

}  // namespace concerto
