// A longer ranking usually fills a capped list. Otherwise the items are ranked again without the full categories.
#include "recommend/list_caps.hpp"

#include <algorithm>
#include <optional>
#include <utility>

namespace concerto {
namespace {

/// An approximate ranking may find a better item in a later pass.
void sort_by_score(ItemList& list) {
  std::vector<std::pair<float, RowIndex>> pairs(list.items.size());
  for (std::size_t k = 0; k < pairs.size(); ++k) pairs[k] = {list.scores[k], list.items[k]};
  std::ranges::stable_sort(pairs, std::greater(), &std::pair<float, RowIndex>::first);
  for (std::size_t k = 0; k < pairs.size(); ++k) std::tie(list.scores[k], list.items[k]) = pairs[k];
}

}  // namespace

std::vector<ItemList> capped_lists(const Catalog& catalog, std::span<const ListRequest> requests,
                                   const MakeLists& rank) {
  constexpr std::uint64_t kDepth = 6;
  constexpr std::uint32_t kSecondDepth = 4000;
  const RowIndex items = catalog.ids(Side::kItems).size();
  const auto is_capped = [&](const ListRequest& request) { return !catalog.caps().empty() || !request.caps.empty(); };
  std::vector<ListRequest> deeper(requests.begin(), requests.end());
  for (ListRequest& request : deeper) {
    if (is_capped(request))
      request.top = static_cast<std::uint32_t>(std::min<std::uint64_t>(kDepth * request.top, items));
  }
  std::vector<ItemList> lists = rank(deeper);
  for (std::size_t k = 0; k < lists.size(); ++k) {
    if (!is_capped(requests[k])) continue;
    std::optional<CapCounter> counter(std::in_place, catalog, requests[k]);
    ItemList& list = lists[k];
    for (ItemList ranked = std::exchange(list, {list.lack, {}, {}, list.offset});;) {
      for (std::size_t next = 0; next < ranked.items.size() && list.items.size() < requests[k].top; ++next) {
        if (!counter->take(ranked.items[next])) continue;
        list.items.push_back(ranked.items[next]);
        list.scores.push_back(ranked.scores[next]);
      }
      if (list.items.size() == requests[k].top || ranked.items.size() < deeper[k].top) break;
      std::vector<bool> is_excluded(items);
      for (const RowIndex item : requests[k].exclude) is_excluded[item] = true;
      for (const RowIndex item : list.items) is_excluded[item] = true;
      const std::vector<std::uint8_t> is_full = counter->full_rows();
      std::vector<RowIndex> excluded;
      for (RowIndex item = 0; item < items; ++item) {
        const RowIndex row = catalog.table_row(item);
        if (is_excluded[item] || (row != kNoRow && is_full[row] != 0)) excluded.push_back(item);
      }
      if (excluded.size() == items) break;
      if (catalog.days()) {  // Scores with own counts depend on what is excluded, so start again with a longer list.
        if (deeper[k].top >= items) break;
        deeper[k].top = static_cast<std::uint32_t>(std::min<std::uint64_t>(kDepth * deeper[k].top, items));
        list = {list.lack, {}, {}, list.offset};
        counter.emplace(catalog, requests[k]);
      } else {
        deeper[k].top = std::max(deeper[k].top, kSecondDepth);
        deeper[k].exclude = excluded;
      }
      ranked = std::move(rank({&deeper[k], 1}).front());
    }
    sort_by_score(list);
  }
  return lists;
}

}  // namespace concerto
