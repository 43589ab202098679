// What Recommender holds: the model, what computes with it, and its items in the form in which they are ranked.
#pragma once

#include <memory>
#include <mutex>
#include <optional>

#include "concerto/base/log.hpp"
#include "concerto/data/ratings.hpp"
#include "concerto/library/recommender.hpp"
#include "concerto/model/model.hpp"

#include "recommend/item_ranking.hpp"
#include "setup/engine.hpp"

namespace concerto {

struct Recommender::State {
  State(Model kept, const ComputeConfig& compute) : model(std::move(kept)), engine(compute, log) {}

  Log log;
  Model model;
  Engine engine;
  std::mutex lock;
  std::optional<ItemRanking> ranking;  ///< made when it is first needed

  CompressedMatrix trained;  ///< by users; without rows of an opened model

  CompressedMatrix seen;  ///< of the Ratings that were last left out
  std::uint64_t seen_version = 0;

  /// To be called with the lock, as what follows.
  template <class Build>
  void remember(std::uint64_t version, const Build& build) {
    if (version != seen_version) seen = build();
    seen_version = version;
  }
  const ItemRanking& items() {
    if (!ranking) ranking.emplace(model, model.item_ids.used_rows(), engine.backend());
    return *ranking;
  }
};

/// What `users` have met, in these rows and the model's of items. Pairs count as that, whatever their values.
[[nodiscard]] CompressedMatrix met_by(const IdMap& users, const Model& model, const RawRatings& entries,
                                      ThreadPool& pool);

/// So many lists are made at a time.
inline constexpr std::size_t kQueriesAtATime = 4096;

}  // namespace concerto
