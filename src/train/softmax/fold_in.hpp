// Folding in users of a softmax model, at a cost for each user that does not grow with the number of items.
//
// Negatives are drawn once for a model. A user starts at the mean of their items, and takes a few steps against the
// sample of the anchor nearest to that mean. The result does not depend on who else is folded in.
#pragma once

#include <functional>
#include <span>

#include "concerto/compute/backend.hpp"

namespace concerto {

class SoftmaxFoldIn {
 public:
  /// Returns the factors of ascending items.
  using ReadItems = std::function<FactorTable(std::span<const RowIndex>)>;

  /// Negatives come from the first `items` rows, except for `cold_items`, which ascend.
  SoftmaxFoldIn(Backend& backend, RowIndex items, ReadItems read, const Objective& objective,
                std::span<const RowIndex> cold_items = {});

  /// One row for each of `histories`, whose columns are items. Thread-safe if `read` is, with a backend for each
  /// thread.
  [[nodiscard]] FactorTable users(Backend& backend, const CompressedRows& histories) const;

 private:
  [[nodiscard]] RowIndex anchor_of(const CompressedRows& histories, RowIndex user) const;
  void solve_group(Backend& backend, const CompressedRows& histories, RowIndex anchor, std::span<const RowIndex> group,
                   FactorTable& users) const;

  ReadItems read_;
  SoftmaxTerms terms_;
  NegativeSamples samples_;
};

}  // namespace concerto
