// Rankings by the cpu backend without a Buffer: of an array where it lies, and of a table that is ranked again and
// again. Lists and scores are those of its Backend::top_k, to the bit.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>

#include "concerto/base/thread_pool.hpp"
#include "concerto/compute/backend.hpp"

namespace concerto {

/// A ranking of candidates that stay in the caller's array. The lists are those of a RankingIndex.
struct ArrayRanking {
  std::span<const float> candidates;        ///< rows of the queries' rank, without padding or alignment
  std::span<const std::uint8_t> is_listed;  ///< as in RankingIndex::Candidates
  const CompressedRows* exclude = nullptr;  ///< as in TopKQuery, like the rest
  std::uint32_t k = 10;
  bool cosine = false;
};

/// Fewer multiplications are done sooner than another thread wakes up.
inline constexpr std::size_t kProductsOfThread = 400'000;

/// Ranks for all rows of `queries`.
[[nodiscard]] TopKResult rank_array(const FactorTable& queries, const ArrayRanking& array, ThreadPool& pool);

class RankingIndex {
 public:
  /// What is referred to outlives the index.
  struct Candidates {
    const FactorTable* table = nullptr;
    std::span<const RowIndex> tie_order;      ///< as in TopKQuery, like `cosine`
    std::span<const std::uint8_t> is_listed;  ///< by row: 0 keeps it out of all lists; empty: all are
    bool cosine = false;
    /// With a pool and without `cosine`, the candidates are divided into so many clusters for approximate search.
    RowIndex clusters = 0;
  };
  /// No two cosines differ by this much.
  static constexpr float kExact = 2.01F;
  struct Search {
    const CompressedRows* exclude = nullptr;
    std::uint32_t k = 10;
    std::span<const std::uint8_t> is_listed{};  ///< Unless it is empty, it replaces that of the candidates.
    /// A cluster is skipped unless its center could enter the list with a cosine to the query that is higher by this
    /// much.
    float margin = kExact;
    ThreadPool* pool = nullptr;  ///< Without it, the calling thread does the work.
  };

  /// With a pool it keeps a copy in bytes, a quarter of the table, by which most candidates need not be scored. Making
  /// that takes as long as some thirty queries without it.
  RankingIndex(const Candidates& candidates, ThreadPool* pool);
  ~RankingIndex();
  RankingIndex(const RankingIndex&) = delete;
  RankingIndex& operator=(const RankingIndex&) = delete;

  /// For all rows of `queries`, on the calling thread; from several at once. `exclude` may be null.
  [[nodiscard]] TopKResult top_k(const FactorTable& queries, const CompressedRows* exclude, std::uint32_t k) const;
  /// The same with more options.
  [[nodiscard]] TopKResult search(const FactorTable& queries, const Search& how) const;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace concerto
