// Top-k search for a batch of query vectors, with NumPy arrays as input and output.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>

#include "arrays.hpp"

namespace concerto::python {

struct TopKArrays {
  Output<std::int32_t, 2> candidates;  ///< The best rows for each query, padded with -1.
  Output<float, 2> scores;
};

/// Returns, for each row of `queries`, the `k` rows of `candidates` with the highest dot product, or cosine similarity
/// if `cosine` is set. Among tied candidates, those with lower row numbers are selected. With `reverses_ties`, tied
/// rows are listed in descending order, as in the `implicit` library.
///
/// `exclude` has one row of excluded candidates for each query. `is_listed` is 0 for the candidates that are excluded
/// for all queries.
[[nodiscard]] TopKArrays rank_candidates(const FactorArray& queries, const FactorArray& candidates, std::uint32_t k,
                                         const std::optional<SparseRows>& exclude,
                                         const std::optional<Input<std::uint8_t, 1>>& is_listed, bool cosine,
                                         bool reverses_ties, unsigned threads);

}  // namespace concerto::python
