// Spreads the ranking of a finished model over the workers. Only the first worker has that model, so it sends the
// others its items once, and then a share of each batch of users.
#pragma once

#include <memory>
#include <span>
#include <vector>

#include "concerto/compute/backend.hpp"

#include "data/team/team.hpp"

namespace concerto {

/// All workers make the same calls. The pointers are null on all but the first.
class SharedRanking {
 public:
  explicit SharedRanking(Backend& backend) : backend_(&backend) {}

  void share_items(const data::Team& team, const FactorTable* items, std::span<const RowIndex> tie_order);
  /// Returns the candidates on the first worker, without their scores.
  [[nodiscard]] TopKResult rank(const data::Team& team, const FactorTable* users, const TopKQuery* query) const;

 private:
  Backend* backend_;
  std::unique_ptr<Buffer> items_;
  std::vector<RowIndex> tie_order_;
};

}  // namespace concerto
