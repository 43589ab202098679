// Some items with their factors, which never change: what a list is made of, one segment after another.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <mutex>
#include <vector>

#include "concerto/compute/ranking_index.hpp"

#include "recommend/factor_source.hpp"

namespace concerto {

/// Thread-safe. Once it has been asked often enough it makes a screen (ranking_index.hpp), on the thread that asks.
class Segment final : public Candidates {
 public:
  /// `items` are ascending rows of the model; `factors` has one row for each.
  /// With a `pool`, it ranks on all of its threads, for one caller at a time.
  Segment(std::vector<RowIndex> items, FactorTable factors, const Catalog& catalog, ThreadPool* pool = nullptr);
  /// The same for factors that outlive it.
  Segment(std::vector<RowIndex> items, const FactorTable* factors, const Catalog& catalog, ThreadPool* pool);
  /// The most that one of so many items takes, with all that it makes when it is asked.
  [[nodiscard]] static std::uint64_t bytes(const TableShape& shape) noexcept;

  [[nodiscard]] const FactorTable& factors() const noexcept { return factors_; }
  /// Makes the screen now.
  void prepare(ThreadPool& pool, bool cosine) const;
  /// Builds an inverted file, and finds the smallest effort at which lists of `top` items for sampled users of `source`
  /// share the fraction `overlap` with their exact lists. Returns the overlap on other users. Not thread-safe.
  double approximate(const FactorSource& source, double overlap, std::uint32_t top, ThreadPool& pool, const Log& log);
  /// gram_of_items without the model's `cold_items`; made by the first call.
  [[nodiscard]] const std::vector<double>& gram(Backend& backend, std::span<const RowIndex> cold_items) const;

 private:
  struct Ranking {
    std::mutex mutex;
    std::shared_ptr<const RankingIndex> index;
    std::uint64_t queries = 0;  ///< so far
  };
  [[nodiscard]] TopKResult rank(const PartRanking& task) const override;
  [[nodiscard]] std::shared_ptr<const RankingIndex> make_index(bool cosine, ThreadPool* pool) const;
  [[nodiscard]] std::shared_ptr<const RankingIndex> index_for(std::size_t queries, bool cosine) const;

  FactorTable owned_;
  const FactorTable& factors_ = owned_;
  ThreadPool* pool_;
  RowIndex clusters_ = 0;
  float margin_ = RankingIndex::kExact;
  mutable std::array<Ranking, 2> rankings_;  ///< by scores, by cosines
  mutable std::once_flag summing_;
  mutable std::vector<double> gram_;
};

}  // namespace concerto
