// An immutable set of items with their factors, ranked on a CPU. A list is computed by ranking one segment after
// another.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <mutex>
#include <vector>

#include "compute/ranking_index.hpp"
#include "recommend/factor_source.hpp"

namespace concerto {

/// Thread-safe. After enough queries, the calling thread builds a quantized index that speeds up ranking (see
/// ranking_index.hpp).
class Segment final : public Candidates {
 public:
  /// `items` are rows of the model in ascending order, and `factors` has one row for each. With a `pool`, ranking uses
  /// all its threads, and only one caller may rank at a time.
  Segment(std::vector<RowIndex> items, FactorTable factors, const Catalog& catalog, ThreadPool* pool = nullptr);
  /// Refers to `factors` instead of owning them. They must outlive this object.
  Segment(std::vector<RowIndex> items, const FactorTable* factors, const Catalog& catalog, ThreadPool* pool);
  /// Returns an upper bound on the memory of a segment of this shape, including the indexes that it builds on demand.
  [[nodiscard]] static std::uint64_t bytes(const TableShape& shape) noexcept;

  [[nodiscard]] const FactorTable& factors() const noexcept { return factors_; }
  /// Builds the quantized index now.
  void build_index(ThreadPool& pool, bool cosine) const;
  /// Clusters the items for approximate search (an inverted file). Then finds the smallest search effort at which the
  /// lists of `top` items for sampled users of `source` share the fraction `overlap` with their exact lists. Returns
  /// the overlap measured on other users, or 1 if the search stays exact, as it does for a small model. Not
  /// thread-safe.
  double calibrate_approximation(const FactorSource& source, double overlap, std::uint32_t top, ThreadPool& pool,
                                 const Log& log);
  /// Returns the Gram matrix of the items without `cold_items`, as `gram_of_items` does. The first call computes it.
  [[nodiscard]] const std::vector<double>& gram(Backend& backend, std::span<const RowIndex> cold_items) const;

 private:
  struct Ranking {
    std::mutex mutex;
    std::shared_ptr<const RankingIndex> index;
    std::uint64_t queries = 0;  ///< Counts queries toward building the quantized index.
  };
  [[nodiscard]] TopKResult rank(const CandidateQuery& task) const override;
  [[nodiscard]] std::shared_ptr<const RankingIndex> make_index(bool cosine, ThreadPool* pool) const;
  [[nodiscard]] std::shared_ptr<const RankingIndex> index_for(std::size_t queries, bool cosine) const;

  FactorTable owned_;
  const FactorTable& factors_ = owned_;
  ThreadPool* pool_;
  RowIndex clusters_ = 0;
  float margin_ = RankingIndex::kExact;
  mutable std::array<Ranking, 2> rankings_;  ///< One for dot products and one for cosines.
  mutable std::once_flag gram_once_;
  mutable std::vector<double> gram_;
};

}  // namespace concerto
