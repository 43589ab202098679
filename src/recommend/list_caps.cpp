// Builds lists with category caps (see list_caps.hpp). A longer ranking usually fills a capped list. Otherwise the
// items are ranked again without the categories that are full.
#include "recommend/list_caps.hpp"

#include <algorithm>
#include <deque>
#include <utility>

namespace concerto {
namespace {

/// Sorts a list by descending score. An approximate ranking may find a better item in a later pass.
void sort_by_score(ItemList& list) {
  std::vector<std::pair<float, RowIndex>> pairs(list.items.size());
  for (std::size_t k = 0; k < pairs.size(); ++k) pairs[k] = {list.scores[k], list.items[k]};
  std::ranges::stable_sort(pairs, std::greater(), &std::pair<float, RowIndex>::first);
  for (std::size_t k = 0; k < pairs.size(); ++k) std::tie(list.scores[k], list.items[k]) = pairs[k];
}

/// Fills capped lists in rounds. Each round ranks many unfinished lists together.
class ListFiller {
 public:
  ListFiller(const Catalog& catalog, std::span<const ListRequest> requests)
      : catalog_(catalog), requests_(requests), deeper_(requests.begin(), requests.end()), lists_(requests.size()) {
    for (std::size_t k = 0; k < requests.size(); ++k) {
      if (is_capped(k)) request_more_items(k);
    }
  }

  [[nodiscard]] std::vector<ItemList> fill(const MakeLists& rank) && {
    std::vector<ItemList> first = rank(deeper_);
    for (std::size_t k = 0; k < first.size(); ++k) {
      lists_[k] = is_capped(k) ? ItemList{first[k].missing_factors, {}, {}, first[k].offset} : std::move(first[k]);
      if (is_capped(k)) extend_list(k, std::exchange(first[k], {}));
    }
    while (!unfinished_.empty()) rank_again(rank);
    for (std::size_t k = 0; k < lists_.size(); ++k) {
      if (is_capped(k)) sort_by_score(lists_[k]);
    }
    return std::move(lists_);
  }

 private:
  [[nodiscard]] bool is_capped(std::size_t k) const { return !catalog_.caps().empty() || !requests_[k].caps.empty(); }
  [[nodiscard]] RowIndex item_count() const { return catalog_.ids(Side::kItems).size(); }
  void request_more_items(std::size_t k) {
    constexpr std::uint64_t kDepth = 6;
    deeper_[k].top = static_cast<std::uint32_t>(std::min<std::uint64_t>(kDepth * deeper_[k].top, item_count()));
  }

  [[nodiscard]] CapCounter make_cap_counter(std::size_t k) const {
    CapCounter counter(catalog_, requests_[k]);
    for (const RowIndex item : lists_[k].items) (void)counter.try_add(item);
    return counter;
  }

  void extend_list(std::size_t k, const ItemList& ranked) {
    CapCounter counter = make_cap_counter(k);
    ItemList& list = lists_[k];
    for (std::size_t next = 0; next < ranked.items.size() && list.items.size() < requests_[k].top; ++next) {
      if (!counter.try_add(ranked.items[next])) continue;
      list.items.push_back(ranked.items[next]);
      list.scores.push_back(ranked.scores[next]);
    }
    if (list.items.size() < requests_[k].top && ranked.items.size() >= deeper_[k].top) unfinished_.push_back(k);
  }

  /// Returns, in ascending order, the items that list `k` already has or may not take.
  [[nodiscard]] std::vector<RowIndex> unavailable_items(std::size_t k) const {
    std::vector<bool> is_excluded(item_count());
    for (const RowIndex item : requests_[k].exclude) is_excluded[item] = true;
    for (const RowIndex item : lists_[k].items) is_excluded[item] = true;
    const std::vector<std::uint8_t> is_full = make_cap_counter(k).full_rows();
    std::vector<RowIndex> closed;
    for (RowIndex item = 0; item < is_excluded.size(); ++item) {
      const RowIndex row = catalog_.table_row(item);
      if (is_excluded[item] || (row != kNoRow && is_full[row] != 0)) closed.push_back(item);
    }
    return closed;
  }

  void rank_again(const MakeLists& rank) {
    constexpr std::uint32_t kSecondDepth = 2000;  // For more than 2,048 results, a GPU would sort all items.
    constexpr std::size_t kMostPlaces = std::size_t{1} << 22U;  // Limits the list items plus exclusions of a batch.
    std::vector<std::size_t> batch;
    std::vector<ListRequest> again;
    std::deque<std::vector<RowIndex>> exclusions;
    for (std::size_t places = 0; !unfinished_.empty() && places < kMostPlaces; unfinished_.pop_front()) {
      const std::size_t k = unfinished_.front();
      std::vector<RowIndex> closed = unavailable_items(k);
      if (closed.size() == item_count() || (catalog_.repeat_count_rule() && deeper_[k].top >= item_count())) continue;
      if (catalog_.repeat_count_rule()) {
        // If the user's own item counts are merged in, the scores depend on which items are excluded. So instead of
        // excluding more items, start again with a longer ranking.
        request_more_items(k);
        lists_[k] = {lists_[k].missing_factors, {}, {}, lists_[k].offset};
      } else {
        deeper_[k].top = std::max(deeper_[k].top, kSecondDepth);
        deeper_[k].exclude = exclusions.emplace_back(std::move(closed));
      }
      places += deeper_[k].top + deeper_[k].exclude.size();
      batch.push_back(k);
      again.push_back(deeper_[k]);
    }
    if (batch.empty()) return;
    const std::vector<ItemList> ranked = rank(again);
    for (std::size_t place = 0; place < batch.size(); ++place) extend_list(batch[place], ranked[place]);
  }

  const Catalog& catalog_;
  std::span<const ListRequest> requests_;
  std::vector<ListRequest> deeper_;  ///< The latest request for each list. Its exclusions are valid for one round.
  std::vector<ItemList> lists_;
  std::deque<std::size_t> unfinished_;
};

}  // namespace

std::vector<ItemList> capped_lists(const Catalog& catalog, std::span<const ListRequest> requests,
                                   const MakeLists& rank) {
  return ListFiller(catalog, requests).fill(rank);
}

}  // namespace concerto
