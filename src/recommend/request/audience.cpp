// Finds the users who score highest for an item (see audience.hpp).
#include "recommend/request/audience.hpp"

#include <algorithm>
#include <numeric>

#include "compute/ranking_index.hpp"

namespace concerto {
namespace {

/// Returns, for each request, the users in the range `users` that it leaves out, numbered from the start of the range.
CompressedMatrix hidden_users(const Catalog& catalog, std::span<const ListRequest> requests, RowRange users) {
  std::vector<bool> is_asked(catalog.ids(Side::kItems).size());
  std::array<std::map<RowIndex, std::vector<RowIndex>>, 2> by_item;  // Indexed by `include_seen`.
  for (const ListRequest& request : requests) {
    if (request.row != kNoRow) is_asked[request.row] = true;
  }
  for (RowIndex user = users.begin; user < users.end; ++user) {
    for (const bool include_seen : {false, true}) {
      catalog.for_each_hidden(user, "", include_seen, [&](std::span<const RowIndex> items) {
        for (const RowIndex item : items) {
          if (is_asked[item]) by_item[include_seen ? 1 : 0][item].push_back(user);
        }
      });
    }
  }
  CompressedMatrix hidden{static_cast<RowIndex>(requests.size()), users.size(), {0}, {}, {}};
  for (const ListRequest& request : requests) {
    const std::span excluded(std::ranges::lower_bound(request.exclude, users.begin),
                             std::ranges::lower_bound(request.exclude, users.end));
    std::ranges::merge(by_item[request.include_seen ? 1 : 0][request.row], excluded,
                       std::back_inserter(hidden.columns));
    hidden.offsets.push_back(hidden.columns.size());
  }
  for (RowIndex& user : hidden.columns) user -= users.begin;
  return hidden;
}

}  // namespace

std::vector<ItemList> make_audiences(const FactorSource& source, std::span<const ListRequest> requests,
                                     const std::function<void()>& before_step) {
  constexpr RowIndex kUsersAtATime = 32'768;
  const Catalog& catalog = source.catalog();
  const IdMap& ids = catalog.ids(Side::kUsers);
  const SubjectFactors items = gather_subject_factors(source, Side::kItems, requests);
  std::vector<ItemList> lists;
  std::uint32_t top = 0;
  for (RowIndex k = 0; k < requests.size(); ++k) {
    lists.push_back({items.missing_factors[k], {}, {}, catalog.model().objective.mean + items.factors.bias(k)});
    top = std::max(top, std::min({requests[k].top, ids.size(), kUsersAtATime}));
  }
  for (RowRange range{0, 0}; range.end < ids.size();) {
    if (before_step) before_step();
    range = {range.end, range.end + std::min(kUsersAtATime, ids.size() - range.end)};
    std::vector<RowIndex> rows(range.size());
    std::iota(rows.begin(), rows.end(), range.begin);
    std::vector<std::uint8_t> is_used(rows.size());
    std::ranges::transform(rows, is_used.begin(), [&ids](RowIndex user) { return ids.is_used(user); });
    const FactorTable users = source.factors(Side::kUsers, rows);
    const CompressedMatrix hidden = hidden_users(catalog, requests, range);
    const CompressedRows exclude = hidden.view();
    const RankingIndex index({&users, ids.rank_order().subspan(range.begin), is_used}, nullptr);
    TopKResult best = index.search(items.factors, {.exclude = &exclude, .k = top, .pool = source.threads()});
    for (RowIndex& user : best.candidates) user += user == kNoRow ? 0 : range.begin;
    for (std::size_t k = 0; k < lists.size(); ++k) {
      if (lists[k].missing_factors == MissingFactors::kNone)
        lists[k].merge(best, k * top, (k + 1) * top, requests[k].top, ids.rank_order());
    }
  }
  return lists;
}

}  // namespace concerto
