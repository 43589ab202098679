// The item-to-item baseline, which ranks items by their similarity to a user's items. There are two variants:
// - EASE (Steck 2019) predicts each item from all others with a regularized linear model. It has a closed form, but
//   must invert a matrix of items by items.
// - Cosine divides the number of users that two items share by the square root of the product of their user counts. It
//   keeps the 200 nearest neighbors of each item.
#pragma once

#include <cstdint>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "concerto/base/log.hpp"

#include "base/thread_pool.hpp"
#include "machine/memory.hpp"
#include "run/evaluation/evaluation.hpp"
#include "train/metrics/metrics.hpp"

namespace concerto {

class ItemToItem {
 public:
  enum class Kind : std::uint8_t { kEase, kCosine };

  /// Returns `kEase` if its matrix fits in `memory_bytes` and there are at most 30,000 items, so that it finishes in
  /// minutes. Returns `kCosine` otherwise.
  [[nodiscard]] static Kind kind_for(RowIndex items, std::uint64_t memory_bytes) noexcept;

  /// Trains the baseline. `by_user` and `by_item` are the training set in CSR and CSC form, and must outlive this
  /// object. Their values are ignored.
  ItemToItem(Kind kind, const CompressedRows& by_user, const CompressedRows& by_item, ThreadPool& pool);

  /// Evaluates the baseline. `metrics` must be nonempty and contain only ranking metrics. Returns nothing if a stop is
  /// requested before the end.
  [[nodiscard]] std::optional<MetricValues> measure(const HeldOut& held_out, const CompressedRows& excluded,
                                                    std::span<const RowIndex> item_order,
                                                    const std::vector<Metric>& metrics, ThreadPool& pool,
                                                    const std::stop_token& stop = {}) const;

 private:
  /// Calls `visit` for each item of each user of `item`, so an item that shares n users with it is visited n times. If
  /// there are many items, very active users are skipped.
  template <class Visit>
  void for_each_cooccurrence(RowIndex item, const Visit& visit) const;
  void make_ease(ThreadPool& pool);
  void make_cosine(ThreadPool& pool);
  void score(RowIndex user, std::span<float> scores) const;

  CompressedRows by_user_;
  CompressedRows by_item_;
  std::vector<float> weights_;  // For EASE, a dense matrix of items by items.
  CompressedMatrix nearest_;    // For cosine, the nearest neighbors of each item.
};

/// Returns "EASE" or "cosine".
[[nodiscard]] std::string name_of(ItemToItem::Kind kind);

/// Throws Error{kBadInput} unless there is a ranking metric, with `where` as the location of the error.
void require_ranking(const std::vector<Metric>& metrics, const std::string& where);

/// Trains the baseline on `task.trained`, logs which variant it uses, and evaluates it with the task's ranking metrics.
/// Returns nothing if a stop was requested.
[[nodiscard]] std::optional<MetricValues> evaluate_item_to_item(const EvaluationTask& task,
                                                                std::span<const RowIndex> item_order,
                                                                const MemoryBudget& budget, ThreadPool& pool,
                                                                const Log& log, const std::stop_token& stop = {});

}  // namespace concerto
