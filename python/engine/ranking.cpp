// Rankings by the cpu backend.
#include "ranking.hpp"

#include <algorithm>

#include "concerto/compute/ranking_index.hpp"

namespace concerto::python {

Ranked rank(const FactorArray& queries, const FactorArray& candidates, std::uint32_t k,
            const std::optional<SparseRows>& exclude, const std::optional<Input<std::uint8_t, 1>>& is_listed,
            bool cosine, unsigned threads) {
  const CompressedRows excluded = exclude ? exclude->view() : CompressedRows();
  ArrayRanking array{{candidates.data(), candidates.size()}, {}, exclude ? &excluded : nullptr, k, cosine};
  if (is_listed) array.is_listed = {is_listed->data(), is_listed->size()};
  TopKResult best = rank_array(table_of(queries), array, threads);
  const std::size_t count = queries.shape(0);
  for (std::size_t begin = 0, end = 1; begin < best.scores.size(); begin = end++) {
    while (end % k != 0 && best.scores[end] == best.scores[begin]) ++end;
    std::reverse(best.candidates.data() + begin, best.candidates.data() + end);
  }
  Ranked ranked{Output<std::int32_t, 2>(count, k), Output<float, 2>(count, k)};
  for (std::size_t place = 0; place < best.candidates.size(); ++place) {
    ranked.candidates.data()[place] =
        best.candidates[place] == kNoRow ? -1 : static_cast<std::int32_t>(best.candidates[place]);
    ranked.scores.data()[place] = best.scores[place];
  }
  return ranked;
}

}  // namespace concerto::python
