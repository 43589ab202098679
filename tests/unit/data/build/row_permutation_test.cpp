// Workers that each hold a range of the rows compute the permutation of one process.
#include "data/build/row_permutation.hpp"

#include <ranges>

#include <gtest/gtest.h>

#include "concerto/data/id_map.hpp"

#include "base/random/rng.hpp"
#include "support/thread_team.hpp"

namespace concerto::test {
namespace {

TEST(RowPermutation, DoesNotDependOnTheWorkersOrTheirMemory) {
  using Counts = std::vector<RowIndex>;
  for (const Counts& counts : {Counts{1000}, Counts{300, 500, 200}, Counts{0, 1, 0, 998, 1, 0}}) {
    for (const std::uint64_t spare_bytes : {32U, 2000U, 4000U}) {
      std::vector<std::vector<RowIndex>> parts(counts.size());
      run_as_team(counts.size(), [&](const data::Team& team) {
        parts[team.index()] = builder::own_row_permutation(counts[team.index()], 1, team, spare_bytes);
      });
      EXPECT_EQ(parts | std::views::join | std::ranges::to<std::vector>(), random_permutation(1000, kRowOrderSeed, 1));
    }
  }
}

}  // namespace
}  // namespace concerto::test
