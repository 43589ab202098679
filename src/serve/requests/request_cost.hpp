// Estimates the cost of a request, which decides the thread that answers it.
#pragma once

#include <algorithm>
#include <atomic>
#include <chrono>

#include "recommend/cold_rows.hpp"
#include "serve/views/query.hpp"
#include "serve/views/view.hpp"

namespace concerto::serve {

/// Returns whether a query is expensive. Such queries run on a separate pool, so that they do not delay small ones.
[[nodiscard]] inline bool is_large_query(const Query& query) {
  constexpr std::size_t kMostSmallAsks = 4;
  constexpr std::size_t kMostSmallIds = 1'000;
  std::size_t ids = query.users.size() + query.items.size();
  const auto size_of = [](const auto&... given) { return ((given ? given->size() : 0) + ...); };
  for (const Subquery& ask : query.subqueries)
    ids += ask.top + ask.offset + size_of(ask.items, ask.allow, ask.history, ask.recent);
  return query.kind >= Query::Kind::kAudience || query.subqueries.size() > kMostSmallAsks || ids > kMostSmallIds;
}

/// Returns whether a query asks for one short recommendation list at the level `eventual`, without a history, recent
/// items, allow list, filter or cap. The other levels do not qualify, because they may need I/O.
[[nodiscard]] inline bool is_simple_query(const Query& query) {
  constexpr std::uint32_t kLongest = 100;
  if (query.kind != Query::Kind::kRecommend || query.level.kind != ReadLevel::Kind::kEventual ||
      query.subqueries.size() != 1)
    return false;
  const Subquery& ask = query.subqueries.front();
  return ask.top + ask.offset <= kLongest && !ask.history && !ask.recent && !ask.allow && !ask.where &&
         ask.caps.empty();
}

/// Returns whether the query satisfies `is_simple_query` and is for a trained user of an in-memory model. Such a list
/// needs no I/O, fold-in or preparation, so the durations of recent ones predict its duration.
[[nodiscard]] inline bool is_fast_list(const Query& query, const Reading& reading) {
  if (!is_simple_query(query)) return false;
  const Subquery& ask = query.subqueries.front();
  const Catalog& catalog = reading.view->catalog();
  if (!reading.view->is_prepared() || !catalog.caps().empty() || !reading.live.erased.empty()) return false;
  return ask.id && is_warm(catalog.model(), Side::kUsers, catalog.find(Side::kUsers, *ask.id).value_or(kNoRow)) &&
         reading.live.user(*ask.id).is_empty();
}

/// A moving average of the time to compute a list for which `is_fast_list` holds. Thread-safe, but one of two
/// simultaneous samples may be lost.
class FastListLatency {
 public:
  /// Adds a sample. The first one is ignored, because it was measured with cold CPU caches.
  void add(std::chrono::duration<double> time) {
    if (has_begun_.exchange(true)) seconds_ = 0.9 * seconds_ + 0.1 * time.count();
  }
  /// Returns whether lists are so fast that handing one to another thread and back is not worthwhile. Returns false
  /// until `add` has been called.
  [[nodiscard]] bool is_short() const { return has_begun_ && seconds_ < kShortSeconds; }

 private:
  static constexpr double kShortSeconds = 300e-6;
  std::atomic<double> seconds_{0.0};
  std::atomic<bool> has_begun_{false};
};

}  // namespace concerto::serve
