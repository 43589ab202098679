// What ranks the items when a finished model is evaluated: a backend, with the help of the other workers in a job.
#pragma once

#include <functional>
#include <span>
#include <utility>

#include "concerto/compute/backend.hpp"

namespace concerto {

struct Ranker {
  /// Returns the candidates of Backend::top_k. `users` is the host's copy of TopKQuery::queries.
  using TopK = std::function<TopKResult(const FactorTable& users, const TopKQuery& query)>;
  /// Gives the items to all workers. The result is valid until the next call.
  using Share = std::function<TopK(const FactorTable& items, std::span<const RowIndex> tie_order)>;

  Ranker(Backend& own, Share with_others = {})
      : backend(&own), share(std::move(with_others)) {}  // NOLINT: implicit by design

  Backend* backend;
  Share share;
};

}  // namespace concerto
