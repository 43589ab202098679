// The baseline that ranks items by their likeness to those of a user. Two of its kind:
//   EASE: the linear model of each item by all others that explains the training data best, with a penalty; closed
//         form, but a matrix of items by items must be inverted. Source: Steck 2019.
//   cosine: how many users two items share, over the root of the product of their users, of each item's 200 nearest.
#pragma once

#include <cstdint>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/base/thread_pool.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/train/metrics.hpp"

#include "setup/memory.hpp"

namespace concerto {

class ItemToItem {
 public:
  enum class Kind : std::uint8_t { kEase, kCosine };

  /// Which of them fits in `memory_bytes`, and in minutes: EASE up to 30,000 items.
  [[nodiscard]] static Kind kind_for(RowIndex items, std::uint64_t memory_bytes) noexcept;

  /// Both orientations of the training entries, whose values do not count and which outlive this.
  ItemToItem(Kind kind, const CompressedRows& by_user, const CompressedRows& by_item, ThreadPool& pool);

  /// Only ranking metrics, of which there must be one. Nothing where a stop was requested before the end.
  [[nodiscard]] std::optional<MetricValues> measure(const HeldOut& held_out, const CompressedRows& excluded,
                                                    std::span<const RowIndex> item_order,
                                                    const std::vector<Metric>& metrics, ThreadPool& pool,
                                                    const std::stop_token& stop = {}) const;

 private:
  /// Visits each item of each user of an item, so that one they share n users with comes n times.
  template <class Visit>
  void for_each_shared(RowIndex item, const Visit& visit) const;
  void make_ease(ThreadPool& pool);
  void make_cosine(ThreadPool& pool);
  void score(RowIndex user, std::span<float> scores) const;

  CompressedRows by_user_;
  CompressedRows by_item_;
  std::vector<float> weights_;  // EASE: items by items
  CompressedMatrix nearest_;    // cosine
};

/// "EASE" or "cosine".
[[nodiscard]] std::string name_of(ItemToItem::Kind kind);

/// Error{kBadInput} at `where` unless there is a ranking metric.
void require_ranking(const std::vector<Metric>& metrics, const std::string& where);

/// The baseline on `held_out` by the ranking metrics among `metrics`, and `log` told which one it is. Nothing where a
/// stop was requested.
[[nodiscard]] std::optional<MetricValues> evaluate_item_to_item(
    const HeldOut& held_out, const CompressedRows& excluded, const CompressedRows& by_user,
    const CompressedRows& by_item, std::span<const RowIndex> item_order, const std::vector<Metric>& metrics,
    const MemoryBudget& budget, ThreadPool& pool, const Log& log, const std::stop_token& stop = {});

}  // namespace concerto
