// Top-k ranking on the CPU without a `Buffer`: either directly on the caller's array, or with an index for a factor
// matrix that is queried repeatedly. Exact searches are bit-identical to `Backend::top_k` of the CPU backend.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>

#include "base/thread_pool.hpp"
#include "compute/backend.hpp"

namespace concerto {

/// The arguments for ranking candidates in the caller's array without copying them. The results equal those of a
/// `RankingIndex`.
struct ArrayRanking {
  /// Consecutive rows with the queries' number of factors. Needs no padding or alignment.
  std::span<const float> candidates;
  std::span<const std::uint8_t> is_listed;  ///< See `RankingIndex::Candidates::is_listed`.
  const CompressedRows* exclude = nullptr;  ///< `exclude`, `k` and `cosine` are as in `TopKQuery`.
  std::uint32_t k = 10;
  bool cosine = false;
};

/// The minimum number of multiplications that justifies another thread. A smaller task takes less time than waking a
/// thread.
inline constexpr std::size_t kProductsOfThread = 400'000;

/// Returns the top k candidates for each row of `queries`.
[[nodiscard]] TopKResult rank_array(const FactorTable& queries, const ArrayRanking& array, ThreadPool& pool);

class RankingIndex {
 public:
  /// The candidates to index. The referenced data must outlive the index.
  struct Candidates {
    const FactorTable* table = nullptr;
    std::span<const RowIndex> tie_order;  ///< `tie_order` and `cosine` are as in `TopKQuery`.
    /// One flag per row. A 0 excludes the row, unless `Search::is_listed` overrides these flags. If empty, all rows are
    /// allowed.
    std::span<const std::uint8_t> is_listed;
    bool cosine = false;
    /// The number of clusters for approximate search. Ignored if `cosine` is set or the index is built without a pool.
    RowIndex clusters = 0;
  };
  /// The `Search::margin` that gives exact results, because no two cosines differ by this much.
  static constexpr float kExact = 2.01F;
  struct Search {
    const CompressedRows* exclude = nullptr;
    std::uint32_t k = 10;
    std::span<const std::uint8_t> is_listed{};  ///< If not empty, overrides `Candidates::is_listed`.
    /// Trades speed for recall. A cluster is skipped if its members could not enter the list even with a cosine to the
    /// query that exceeds the center's cosine by this margin.
    float margin = kExact;
    ThreadPool* pool = nullptr;  ///< If null, the calling thread does all the work.
  };

  /// Builds the index. With a `pool`, it keeps an 8-bit copy of the matrix (a quarter of its size), which rules out
  /// most candidates without scoring them. Building that copy takes about as long as thirty queries without it.
  RankingIndex(const Candidates& candidates, ThreadPool* pool);
  ~RankingIndex();
  RankingIndex(const RankingIndex&) = delete;
  RankingIndex& operator=(const RankingIndex&) = delete;

  /// Returns the top candidates for each row of `queries`. Several threads may call this concurrently.
  [[nodiscard]] TopKResult search(const FactorTable& queries, const Search& how) const;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace concerto
