// The best candidates of many queries, as arrays.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>

#include "arrays.hpp"

namespace concerto::python {

struct Ranked {
  Output<std::int32_t, 2> candidates;  ///< -1 where there are no more
  Output<float, 2> scores;
};

/// For each row of `queries` the `k` rows of `candidates` with the highest products, or cosines; of equal ones the
/// first, which `reverses_ties` lists in descending order as in implicit. `exclude` has a row for each query, and
/// `is_listed` is 0 for the candidates that all queries exclude.
[[nodiscard]] Ranked rank(const FactorArray& queries, const FactorArray& candidates, std::uint32_t k,
                          const std::optional<SparseRows>& exclude,
                          const std::optional<Input<std::uint8_t, 1>>& is_listed, bool cosine, bool reverses_ties,
                          unsigned threads);

}  // namespace concerto::python
