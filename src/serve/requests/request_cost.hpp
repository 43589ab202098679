// Estimates the work of a request, which decides on which thread it is answered.
#pragma once

#include <algorithm>
#include <atomic>
#include <chrono>

#include "recommend/cold_rows.hpp"
#include "serve/views/query.hpp"
#include "serve/views/view.hpp"

namespace concerto::serve {

/// Such requests have threads of their own, so that no small one waits for them.
[[nodiscard]] inline bool is_large(const Query& query) {
  constexpr std::size_t kMostSmallAsks = 4;
  constexpr std::size_t kMostSmallIds = 1'000;
  std::size_t ids = query.users.size() + query.items.size();
  const auto size_of = [](const auto&... given) { return ((given ? given->size() : 0) + ...); };
  for (const Ask& ask : query.asks)
    ids += ask.top + ask.offset + size_of(ask.items, ask.allow, ask.history, ask.recent);
  return query.kind >= Query::Kind::kAudience || query.asks.size() > kMostSmallAsks || ids > kMostSmallIds;
}

/// Whether this asks for one short list without filters. Levels other than eventual look at files.
[[nodiscard]] inline bool is_plain_query(const Query& query) {
  constexpr std::uint32_t kLongest = 100;
  if (query.kind != Query::Kind::kRecommend || query.level.kind != ReadLevel::Kind::kEventual || query.asks.size() != 1)
    return false;
  const Ask& ask = query.asks.front();
  return ask.top + ask.offset <= kLongest && !ask.history && !ask.recent && !ask.allow && !ask.where &&
         ask.caps.empty();
}

/// Whether a plain query is for a trained user of a model in memory. Nothing is read, solved or prepared for such a
/// list, so the last ones predict its time.
[[nodiscard]] inline bool is_plain_list(const Query& query, const Reading& reading) {
  if (!is_plain_query(query)) return false;
  const Ask& ask = query.asks.front();
  const Catalog& catalog = reading.view->catalog();
  if (!reading.view->is_prepared() || !catalog.caps().empty() || !reading.live.erased.empty()) return false;
  return ask.id && is_warm(catalog.model(), Side::kUsers, catalog.find(Side::kUsers, *ask.id).value_or(kNoRow)) &&
         reading.live.user(*ask.id).is_empty();
}

/// A moving average of the time of plain lists. Thread-safe; one of two simultaneous samples may be lost.
class PlainListTime {
 public:
  /// The first list finds the processor's caches empty, so its time is not counted.
  void add(std::chrono::duration<double> time) {
    if (has_begun_.exchange(true)) seconds_ = 0.9 * seconds_ + 0.1 * time.count();
  }
  /// Whether a list takes little longer than passing it to another thread and back.
  [[nodiscard]] bool is_short() const { return has_begun_ && seconds_ < kShortSeconds; }

 private:
  static constexpr double kShortSeconds = 300e-6;
  std::atomic<double> seconds_{0.0};
  std::atomic<bool> has_begun_{false};
};

}  // namespace concerto::serve
