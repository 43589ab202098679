// Computes top-N lists (see lists.hpp). Requests with the same candidates are ranked together, so that a batch reads
// those items once.
#include "recommend/lists.hpp"

#include <algorithm>
#include <array>
#include <map>
#include <numeric>
#include <optional>
#include <tuple>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/aligned.hpp"

#include "base/thread_pool.hpp"
#include "model/adjustments.hpp"
#include "recommend/list_caps.hpp"

namespace concerto {
namespace {

void for_each_hidden(const Catalog& catalog, Side side, const ListRequest& request,
                     const std::function<void(std::span<const RowIndex>)>& hide) {
  if (side == Side::kUsers) {
    catalog.for_each_hidden(request.row, request.id, request.include_seen, hide);
  } else {
    hide({&request.row, 1});
  }
  hide(request.history);
  hide(request.exclude);
}

class ListMaker {
 public:
  ListMaker(const FactorSource& source, Side side, std::span<const ListRequest> requests,
            const std::function<void()>& before_step)
      : source_(source),
        catalog_(source.catalog()),
        side_(side),
        requests_(requests),
        before_step_(before_step),
        subjects_(gather_subject_factors(source, side, requests)),
        lists_(requests.size()),
        trained_(side == Side::kItems ? adjustments_of(catalog_.model()).trained_items.get() : nullptr) {}

  std::vector<ItemList> make() && {
    // Only lists of the same length are grouped. A longer one would slow down the others, and change approximate
    // results.
    std::map<std::tuple<const void*, ItemFilter, unsigned>, std::vector<RowIndex>> groups;
    for (RowIndex place = 0; place < requests_.size(); ++place) {
      const ListRequest& request = requests_[place];
      lists_[place].missing_factors = subjects_.missing_factors[place];
      if (lists_[place].missing_factors == MissingFactors::kNone) {
        if (side_ == Side::kUsers)
          lists_[place].offset = catalog_.model().objective.mean + subjects_.factors.bias(place);
        if (request.top > 0) groups[{request.allow, filter_of(request), request.top}].push_back(place);
      } else if (request.falls_back) {
        use_popular_items(place);
      }
    }
    for (const auto& [key, places] : groups) rank_together(places);
    return std::move(lists_);
  }

 private:
  static ItemFilter filter_of(const ListRequest& request) {
    return request.where != nullptr ? *request.where : ItemFilter();
  }

  /// Returns the candidates of a request, or null if they are all listed items.
  [[nodiscard]] std::shared_ptr<const ItemSubset> subset_of(const ListRequest& request) const {
    const ItemFilter filter = filter_of(request);
    return filter.empty() && request.allow == nullptr ? nullptr : source_.subset(side_, filter, request.allow);
  }

  template <class Body>
  void parallel_for_each(std::size_t count, const Body& body) const {
    constexpr std::size_t kPlacesOfTask = 256;
    const auto task = [&](std::size_t begin, std::size_t end, unsigned) {
      for (; begin < end; ++begin) body(static_cast<RowIndex>(begin));
    };
    ThreadPool* const pool = source_.threads();
    pool != nullptr&& count > kPlacesOfTask ? pool->parallel_for(count, kPlacesOfTask, task) : task(0, count, 0);
  }

  /// Returns a row for each of the requests at `places`, with the sorted items that its list must not contain. The
  /// result is valid until the next call.
  CompressedRows hidden_items(std::span<const RowIndex> places) {
    hidden_offsets_.assign(places.size() + 1, 0);
    parallel_for_each(places.size(), [&](RowIndex k) {
      for_each_hidden(catalog_, side_, requests_[places[k]],
                      [&](std::span<const RowIndex> more) { hidden_offsets_[k + 1] += more.size(); });
    });
    std::partial_sum(hidden_offsets_.begin(), hidden_offsets_.end(), hidden_offsets_.begin());
    hidden_.resize(hidden_offsets_.back());
    parallel_for_each(places.size(), [&](RowIndex k) {
      RowIndex* const begin = hidden_.data() + hidden_offsets_[k];
      RowIndex* end = begin;
      for_each_hidden(catalog_, side_, requests_[places[k]], [&](std::span<const RowIndex> more) {
        RowIndex* const middle = std::exchange(end, std::ranges::copy(more, end).out);
        std::inplace_merge(begin, middle, end);
      });
    });
    return {static_cast<RowIndex>(places.size()), catalog_.ids(Side::kItems).size(), hidden_offsets_, hidden_, {}};
  }

  void use_popular_items(RowIndex place) {
    if (before_step_) before_step_();
    const ListRequest& request = requests_[place];
    std::pair among(request.allow, filter_of(request));
    if (among != popular_among_) {
      popular_.reset();
      if (const auto subset = subset_of(request)) popular_.emplace(catalog_.model(), subset->rows, "fallback");
      popular_among_ = std::move(among);
    }
    const std::span<const RowIndex> hidden = hidden_items({&place, 1}).columns;
    PopularItems::List best = (popular_ ? *popular_ : catalog_.popular()).best(hidden, request.top);
    lists_[place].items = std::move(best.items);
    lists_[place].scores = std::move(best.scores);
  }

  void rank_together(std::span<const RowIndex> places) {
    const std::shared_ptr<const ItemSubset> subset = subset_of(requests_[places.front()]);
    const std::size_t listed = subset ? subset->rows.size() : catalog_.listed_count();
    if (listed == 0) return;
    const Candidates* const only = subset && subset->part ? subset->part.get()
                                   : trained_ != nullptr  ? &source_.unadjusted_part()
                                                          : nullptr;
    std::span<const std::uint8_t> is_listed = subset ? subset->is_listed : catalog_.is_listed();
    if (listed == is_listed.size()) is_listed = {};
    for (std::size_t first = 0; first < places.size(); first += source_.batch_size()) {
      const auto batch = places.subspan(first, std::min(source_.batch_size(), places.size() - first));
      FactorTable queries({static_cast<RowIndex>(batch.size()), subjects_.factors.rank(), false});
      const CompressedRows hidden = hidden_items(batch);
      parallel_for_each(batch.size(), [&](RowIndex k) {
        copy_factors(subjects_.factors, batch[k], queries, k);
        if (trained_ != nullptr) copy_factors(*trained_, requests_[batch[k]].row, queries, k);
      });
      const bool merges_counts = side_ == Side::kUsers && catalog_.repeat_count_rule();
      const std::uint32_t top = std::max(requests_[batch.front()].top, merges_counts ? kMergedPlaces : 0);
      const auto rank = [&](const Candidates& part) {
        if (before_step_) before_step_();
        const std::uint32_t count = std::min(top, part.size());
        const TopKResult best =
            part.best({queries, hidden, count, side_ == Side::kItems, is_listed, 2 * listed >= part.size()});
        parallel_for_each(batch.size(), [&](std::size_t k) {
          lists_[batch[k]].merge(best, k * count, (k + 1) * count, top, catalog_.ids(Side::kItems).rank_order());
        });
      };
      only != nullptr ? rank(*only) : source_.for_each_part(rank);
      if (merges_counts)
        parallel_for_each(batch.size(),
                          [&](RowIndex k) { add_own_counts(batch[k], subset.get(), hidden.row_columns(k)); });
    }
  }

  void add_own_counts(RowIndex place, const ItemSubset* subset, std::span<const RowIndex> hidden) {
    thread_local std::vector<WeightedItem> own;
    const RepeatSettings& settings = adjustments_of(catalog_.model()).repeats;
    const auto is_left_out = [&](RowIndex item) {
      return (subset != nullptr ? !std::ranges::binary_search(subset->rows, item) : catalog_.is_listed()[item] == 0) ||
             std::ranges::binary_search(hidden, item);
    };
    gather_own_counts(catalog_.model(), requests_[place], own);
    std::erase_if(own, [&](const WeightedItem& one) { return is_left_out(one.item); });
    std::array<RowIndex, kMergedPlaces> bestsellers{};
    std::size_t found = 0;
    for (const RowIndex item :
         settings.bestseller_weight > 0.0 ? catalog_.popular().ranking() : std::span<const RowIndex>()) {
      if (found == bestsellers.size()) break;
      if (!is_left_out(item)) bestsellers[found++] = item;
    }
    ItemList& list = lists_[place];
    merge_own_counts(settings, list.items, std::span(bestsellers).first(found), requests_[place].top,
                     catalog_.ids(Side::kItems).rank_order(), own);
    list.items.resize(own.size());
    list.scores.resize(own.size());
    for (std::size_t k = 0; k < own.size(); ++k)
      std::tie(list.items[k], list.scores[k]) = std::pair(own[k].item, own[k].weight);
    list.offset = 0.0;
  }

  const FactorSource& source_;
  const Catalog& catalog_;
  Side side_;
  std::span<const ListRequest> requests_;
  const std::function<void()>& before_step_;
  SubjectFactors subjects_;
  std::vector<ItemList> lists_;
  std::vector<EntryIndex> hidden_offsets_;
  std::vector<RowIndex, UninitializedAllocator<RowIndex>> hidden_;
  const FactorTable* trained_;  // The unadjusted item factors for finding similar items, or null.
  std::pair<const std::vector<RowIndex>*, ItemFilter> popular_among_;
  std::optional<PopularItems> popular_;
};

}  // namespace

void ItemList::merge(const TopKResult& best, std::size_t next, std::size_t end, std::uint32_t top,
                     std::span<const RowIndex> order) {
  const std::vector<RowIndex> old_items = std::exchange(items, {});
  const std::vector<float> old_scores = std::exchange(scores, {});
  while (end > next && best.candidates[end - 1] == kNoRow) --end;
  const std::size_t size = std::min<std::size_t>(old_items.size() + end - next, top);
  items.reserve(size);
  scores.reserve(size);
  for (std::size_t old = 0; items.size() < size;) {
    const bool takes_old =
        next == end || (old < old_items.size() &&
                        (old_scores[old] != best.scores[next] ? old_scores[old] > best.scores[next]
                                                              : order[old_items[old]] < order[best.candidates[next]]));
    items.push_back(takes_old ? old_items[old] : best.candidates[next]);
    scores.push_back(takes_old ? old_scores[old++] : best.scores[next++]);
  }
}

void gather_own_counts(const Model& model, const ListRequest& request, std::vector<WeightedItem>& own) {
  own.assign(request.counts.begin(), request.counts.end());
  if (request.has_stored_counts) append_counts(adjustments_of(model).own_counts.rows, request.row, own);
  if (!request.counts.empty()) std::ranges::stable_sort(own, {}, &WeightedItem::item);
}

std::vector<RowIndex> hidden_items(const Catalog& catalog, Side side, const ListRequest& request) {
  std::vector<RowIndex> items;
  for_each_hidden(catalog, side, request,
                  [&items](std::span<const RowIndex> more) { items.insert(items.end(), more.begin(), more.end()); });
  std::ranges::sort(items);
  return items;
}

SubjectFactors gather_subject_factors(const FactorSource& source, Side side, std::span<const ListRequest> requests) {
  SubjectFactors subjects{FactorTable(source.catalog().shape(requests.size())),
                          std::vector<MissingFactors>(requests.size())};
  std::vector<RowIndex> places;
  std::vector<RowIndex> rows;
  for (RowIndex place = 0; place < requests.size(); ++place) {
    const ListRequest& request = requests[place];
    if (request.folded != nullptr) {
      copy_factors(*request.folded, request.folded_row, subjects.factors, place);
    } else if (request.row != kNoRow && source.catalog().ids(side).is_used(request.row)) {
      places.push_back(place);
      rows.push_back(request.row);
    } else {
      subjects.missing_factors[place] = MissingFactors::kUnknownId;
    }
  }
  const FactorTable known = source.factors(side, rows);
  for (RowIndex k = 0; k < known.rows(); ++k) copy_factors(known, k, subjects.factors, places[k]);
  // A user whose factors and bias are all zero counts as having no factors, because the scores would be all equal or
  // just the item biases.
  for (RowIndex place = 0; place < requests.size() && side == Side::kUsers; ++place) {
    const auto is_zero = [](float value) { return value == 0.0F; };
    const bool has_none =
        is_zero(subjects.factors.bias(place)) && std::ranges::all_of(subjects.factors.row(place), is_zero);
    if (has_none && subjects.missing_factors[place] == MissingFactors::kNone)
      subjects.missing_factors[place] = MissingFactors::kNoInteractions;
  }
  return subjects;
}

std::vector<ItemList> make_lists(const FactorSource& source, Side side, std::span<const ListRequest> requests,
                                 const std::function<void()>& before_step) {
  const auto rank = [&](std::span<const ListRequest> some) {
    return ListMaker(source, side, some, before_step).make();
  };
  const bool has_caps = !source.catalog().caps().empty() ||
                        std::ranges::any_of(requests, [](const ListRequest& one) { return !one.caps.empty(); });
  std::vector<ListRequest> longer;  // The requests, extended by the items that they skip.
  if (std::ranges::any_of(requests, &ListRequest::skipped)) {
    longer.assign(requests.begin(), requests.end());
    for (ListRequest& request : longer) request.top += std::min(request.skipped, UINT32_MAX - request.top);
    requests = longer;
  }
  std::vector<ItemList> lists = has_caps ? capped_lists(source.catalog(), requests, rank) : rank(requests);
  for (std::size_t k = 0; k < longer.size(); ++k) {
    const auto skipped = std::min<std::ptrdiff_t>(longer[k].skipped, std::ssize(lists[k].items));
    lists[k].items.erase(lists[k].items.begin(), lists[k].items.begin() + skipped);
    lists[k].scores.erase(lists[k].scores.begin(), lists[k].scores.begin() + skipped);
  }
  return lists;
}

void for_each_batch_of_lists(
    const FactorSource& source, Side side, std::size_t count, std::size_t places,
    const std::function<ListRequest(std::size_t)>& request_of,
    const std::function<void(std::size_t, std::span<const ListRequest>, std::span<ItemList>)>& visit,
    const MakeLists& make) {
  constexpr std::size_t kPlaces = std::size_t{1} << 20;
  const std::size_t length = std::clamp<std::size_t>(source.catalog().ids(make ? Side::kUsers : Side::kItems).size(), 1,
                                                     std::max<std::size_t>(places, 1));
  const std::size_t batch = std::clamp<std::size_t>(kPlaces / length, 1, source.batch_size());
  std::vector<ListRequest> requests;
  for (std::size_t first = 0; first < count; first += batch) {
    requests.clear();
    for (std::size_t k = first; k < std::min(count, first + batch); ++k) requests.push_back(request_of(k));
    std::vector<ItemList> lists = make ? make(requests) : make_lists(source, side, requests);
    visit(first, requests, lists);
  }
}

void log_users_without_factors(std::size_t count, bool falls_back, const Log& log) {
  if (count == 0) return;
  const std::string who = fmt::format("{} users have no interactions that the model can use", count);
  if (falls_back) {
    log.info(who + "; they get the most popular items");
  } else {
    log.warn(who + " and are skipped; pass --fallback popular to give them the most popular items");
  }
}

void warn_of_rare_items(const FactorSource& source, const Log& log) {
  constexpr std::size_t kSampledUsers = 30;
  constexpr std::uint64_t kFewRatings = 10;
  const Model& model = source.catalog().model();
  const std::vector<std::uint32_t>& counts = model.item_counts;
  if (model.objective.is_implicit() || counts.empty() || model.user_ids.used() < kSampledUsers) return;
  const std::uint64_t mean =
      std::accumulate(counts.begin(), counts.end(), std::uint64_t{0}) / std::max<RowIndex>(model.item_ids.used(), 1);
  const std::uint64_t few = std::min(kFewRatings, mean / 4);
  const auto is_rare = [&](RowIndex item) { return counts[item] > 0 && counts[item] <= few; };
  const std::vector<RowIndex> listed = source.catalog().listed();
  if (std::ranges::none_of(listed, is_rare)) return;
  const auto top = static_cast<std::uint32_t>(std::clamp<std::size_t>(listed.size() / 10, 1, 10));
  std::vector<ListRequest> sample;  // Rows are in random order, so the first users are a random sample.
  for (RowIndex user = 0; sample.size() < kSampledUsers; ++user) {
    if (model.user_ids.is_used(user)) sample.push_back({.row = user, .top = top});
  }
  std::map<RowIndex, std::size_t> lists_of_item;
  std::size_t with_rare = 0;
  for (const ItemList& list : make_lists(source, Side::kUsers, sample)) {
    with_rare += std::ranges::any_of(list.items, is_rare) ? 1 : 0;
    for (const RowIndex item : list.items) lists_of_item[item] += is_rare(item) ? 1 : 0;
  }
  if (2 * with_rare <= kSampledUsers) return;
  const RowIndex example =
      std::ranges::max_element(lists_of_item, {}, [](const auto& one) { return one.second; })->first;
  log.warn(fmt::format(
      "most lists contain items with very few ratings, such as item {:.100} with {}, whose scores are unreliable; "
      "leave them out with --min-count {} (min_count={} in Python)",
      model.item_ids.text(example), counts[example], few + 1, few + 1));
}

}  // namespace concerto
