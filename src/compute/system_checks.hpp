// What a backend holds the arguments of solve_systems to; a mismatch is the caller's bug.
#pragma once

#include <string>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "compute/backend.hpp"

namespace concerto {

/// Error{kUnsupported} beyond the rank of exact systems.
inline void check_system_rank(std::uint32_t rank) {
  if (rank <= kMaxCholeskyRank) return;
  throw Error(ErrorCode::kUnsupported,
              "exchanging Gram matrices is limited to rank " + std::to_string(kMaxCholeskyRank) +
                  "; set replication.collective = \"factors\"",
              "replication.collective");
}

/// The rank too.
inline void check_systems(const SystemsStep& step, const TableShape& target) {
  const SystemLayout layout{target.rank, step.objective.biases};
  CONCERTO_CHECK(step.rows.begin <= step.rows.end && step.rows.end <= target.rows, "rows outside the table");
  CONCERTO_CHECK(step.systems.size() == step.rows.size() * layout.floats() && step.counts.size() == step.rows.size(),
                 "systems of other rows than those to be solved");
  CONCERTO_CHECK(!step.objective.is_implicit() || step.gram.size() == layout.gram_floats(),
                 "implicit objectives need the Gram matrix");
  CONCERTO_CHECK(!step.objective.biases || target.biases, "biases need tables with biases");
  check_system_rank(target.rank);
}

/// The arguments of sum_products, for ratings of `rows` rows and tables of this `rank`.
inline void check_products(const ProductStep& step, RowIndex rows, std::uint32_t rank, std::span<const float> sums) {
  const std::size_t count = step.rows.size();
  CONCERTO_CHECK(step.rows.begin <= step.rows.end && step.rows.end <= rows, "rows outside the ratings");
  CONCERTO_CHECK(step.vectors.size() == count * rank &&
                     sums.size() == count * product_floats(step.form, rank, step.objective.biases),
                 "vectors and sums of other rows");
}

}  // namespace concerto
