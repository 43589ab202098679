// Implements the lazily computed parts of a `View`: the Gram matrix, the hidden items and the fold-in function.
#include "serve/views/view.hpp"

#include "base/check.hpp"
#include "model/adjustments.hpp"

namespace concerto::serve {

const std::vector<double>& View::gram(Backend& backend) const {
  const std::scoped_lock lock(gram_mutex_);
  if (!gram_.empty()) return gram_;
  const std::span<const RowIndex> cold_items = catalog().model().features_of(Side::kItems).cold_rows;
  if (const auto& trained = adjustments_of(catalog().model()).trained_items)
    return gram_ = gram_without_cold_items(*trained, cold_items, backend);
  std::vector<double> sum(SystemLayout{catalog().shape(0).rank}.gram_floats());
  for_each_segment([&](const Segment& segment) {
    const std::vector<double>& part = segment.gram(backend, cold_items);
    for (std::size_t k = 0; k < part.size(); ++k) sum[k] += part[k];
  });
  return gram_ = std::move(sum);
}

SharedItems View::cached_hidden_items(const std::shared_ptr<const OlderEvents>& events, EventPosition position) const {
  const std::scoped_lock lock(hidden_mutex_);
  if (const auto found = hidden_.find(events); found != hidden_.end()) return found->second;
  std::erase_if(hidden_, [](const auto& one) { return one.first.expired(); });
  return hidden_[events] = std::make_shared<const std::vector<RowIndex>>(hidden_items_of(*events, position, catalog()));
}

const FoldIn& View::fold_in(Backend& backend) const {
  constexpr std::uint64_t kFoldedBytes = std::uint64_t{32} << 20U;
  const std::scoped_lock lock(fold_in_mutex_);
  if (fold_in_) return fold_in_;
  using History = std::pair<std::vector<RowIndex>, std::vector<float>>;
  const auto cache = std::make_shared<LruCache<History, FactorTable>>(kFoldedBytes);
  const FoldIn solve = prepare_fold_in(*this, backend, [&](std::span<const RowIndex>) { return gram(backend); });
  return fold_in_ = [solve, cache](Backend& own, const CompressedRows& row, const FactorTable* center) {
    History history{{row.columns.begin(), row.columns.end()}, {row.values.begin(), row.values.end()}};
    CONCERTO_CHECK(row.rows == 1, "a view folds in one user at a time");
    if (center != nullptr) {  // The result depends on the prior mean `center`, so add it to the cache key.
      history.first.push_back(kNoRow);
      std::ranges::copy(center->row(0), std::back_inserter(history.second));
      history.second.push_back(center->bias(0));
    }
    if (std::optional<FactorTable> user = cache->find(history)) return *std::move(user);
    FactorTable user = solve(own, row, center);
    cache->put(history, user, 2 * row.columns.size_bytes() + 2 * FactorTable::bytes(user.shape()));
    return user;
  };
}

}  // namespace concerto::serve
