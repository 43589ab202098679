// Implements ranking.hpp on the CPU.
#include "ranking.hpp"

#include <algorithm>
#include <bit>
#include <map>
#include <mutex>

#include "base/system/processors.hpp"
#include "compute/ranking_index.hpp"

namespace concerto::python {
namespace {

/// Ranks on a cached thread pool, because starting threads would take longer than a small ranking. Pools of a few sizes
/// are kept between calls. A concurrent call starts threads of its own.
TopKResult rank_on_cached_pool(const FactorTable& queries, const ArrayRanking& array, unsigned threads) {
  struct Pools {
    const unsigned processors = default_threads();
    std::mutex mutex;
    std::map<unsigned, ThreadPool> by_size;
  };
  // Never freed, because a daemon thread may still be ranking when the interpreter exits.
  static Pools& pools = *new Pools;
  const std::size_t worth = std::bit_floor(queries.rows() * array.candidates.size() / kProductsOfThread | 1U);
  const auto size = static_cast<unsigned>(std::min<std::size_t>(worth, threads > 0 ? threads : pools.processors));
  const std::unique_lock lock(pools.mutex, std::try_to_lock);
  if (lock.owns_lock()) return rank_array(queries, array, pools.by_size.try_emplace(size, size).first->second);
  ThreadPool own(size);
  return rank_array(queries, array, own);
}

}  // namespace

TopKArrays rank_candidates(const FactorArray& queries, const FactorArray& candidates, std::uint32_t k,
                           const std::optional<SparseRows>& exclude,
                           const std::optional<Input<std::uint8_t, 1>>& is_listed, bool cosine, bool reverses_ties,
                           unsigned threads) {
  const CompressedRows excluded = exclude ? exclude->view() : CompressedRows();
  ArrayRanking array{{candidates.data(), candidates.size()}, {}, exclude ? &excluded : nullptr, k, cosine};
  if (is_listed) array.is_listed = {is_listed->data(), is_listed->size()};
  TopKResult best = rank_on_cached_pool(to_factor_table(queries), array, threads);
  const std::size_t count = queries.shape(0);
  for (std::size_t begin = 0, end = 1; reverses_ties && begin < best.scores.size(); begin = end++) {
    while (end % k != 0 && best.scores[end] == best.scores[begin]) ++end;
    std::reverse(best.candidates.data() + begin, best.candidates.data() + end);
  }
  TopKArrays ranked{Output<std::int32_t, 2>(count, k), Output<float, 2>(count, k)};
  for (std::size_t place = 0; place < best.candidates.size(); ++place) {
    ranked.candidates.data()[place] =
        best.candidates[place] == kNoRow ? -1 : static_cast<std::int32_t>(best.candidates[place]);
    ranked.scores.data()[place] = best.scores[place];
  }
  return ranked;
}

}  // namespace concerto::python
