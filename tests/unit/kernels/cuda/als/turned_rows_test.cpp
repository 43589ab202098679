// When short rows are solved in the eigenbasis, and that its batches change no result.
#include <algorithm>
#include <bit>

#include <gtest/gtest.h>

#include "als/rows/rotated_rows.hpp"
#include "conformance/backends_under_test.hpp"
#include "conformance/problems.hpp"
#include "conformance/sweep_case.hpp"
#include "core/cuda_backend.hpp"

namespace concerto::test {
namespace {

constexpr std::size_t kKiB = 1024;

TEST(TurnedRows, PayOnlyForManyShortRows) {
  for (const cuda::DeviceFacts& gpu : {cuda::DeviceFacts{"T4", 7, 5, 40, 4096 * kKiB, 64 * kKiB},
                                       cuda::DeviceFacts{"L4", 8, 9, 58, 49152 * kKiB, 99 * kKiB},
                                       cuda::DeviceFacts{"A100", 8, 0, 108, 40960 * kKiB, 163 * kKiB},
                                       cuda::DeviceFacts{"H100", 9, 0, 132, 51200 * kKiB, 227 * kKiB}}) {
    SCOPED_TRACE(gpu.name);
    for (const std::size_t stride : {64, 128, 256}) {
      EXPECT_TRUE(cuda::is_rotation_faster(gpu, {{11'000'000, 0.99, 9.0}, 100'000, stride}));
      EXPECT_FALSE(cuda::is_rotation_faster(gpu, {{10'000, 0.99, 9.0}, 1000, stride}))
          << "the decomposition costs more";
      EXPECT_FALSE(cuda::is_rotation_faster(gpu, {{11'000'000, 0.001, 9.0}, 100'000, stride})) << "most rows are empty";
      EXPECT_FALSE(cuda::is_rotation_faster(gpu, {{1'000'000, 0.99, 9.0}, 100'000'000, stride}))
          << "too many fixed rows";
      EXPECT_FALSE(cuda::is_rotation_faster(gpu, {{}, 1000, stride}));
    }
    EXPECT_FALSE(cuda::is_rotation_faster(gpu, {{480'189, 0.39, 28.0}, 17'770, 64})) << "the users of Netflix";
  }
}

/// The short rows fill one batch and a part of a second.
class TurnedBatches : public testing::Test {
 protected:
  static constexpr std::uint32_t kRank = 60;
  static constexpr RowRange kRows{20, 1300};

  static SweepCase sweep() {
    const NamedObjective named = unobserved_objective("Ignored", 0.1, 1.0, Values::kNone);
    const auto length = [](RowIndex row) { return row < kRows.begin ? 0 : row % 130 == 0 ? 280 : row % 7; };
    return {rows_of_lengths(kRows.end, 300, named.values, length), named.objective, kRank};
  }

  /// Solves the ranges with priors, and returns the rows of kRows.
  [[nodiscard]] FactorTable solve(const std::vector<RowRange>& ranges, bool is_turned) const {
    const auto backend = make_cuda_backend({.gather = Gather::kBf16});
    const auto target = upload(*backend, given_.start);
    const auto fixed = upload(*backend, given_.fixed);
    const auto ratings = backend->load_ratings(given_.matrix.view());
    const auto gram = backend->gram(*fixed);
    SolveStep step{ratings.get(), fixed.get(), gram.get(), target.get(), {}, given_.objective, InnerSolver::kCg, 2};
    step.variant.gram_weight = 0.1 * given_.objective.base_weight();
    step.prior = &prior_;
    step.short_rows.are_many = is_turned;
    for (const RowRange rows : ranges) {
      step.rows = rows;
      backend->solve_rows(step);
    }
    EXPECT_EQ(cuda::buffer_as<cuda::GramBuffer>(gram.get()).turned.table != nullptr, is_turned);
    const auto& table = cuda::buffer_as<cuda::TableBuffer>(target.get());
    for (std::size_t at = kRows.begin * table.stride; at < table.shadow.size(); ++at) {
      const float exact = table.master.data()[at];
      EXPECT_NEAR(std::bit_cast<float>(std::uint32_t{table.shadow.data()[at]} << 16U), exact, std::abs(exact) / 256);
    }
    FactorTable rows({kRows.size(), kRank});
    rows.copy_rows(download(*backend, *target, given_.start.shape()), kRows, 0);
    return rows;
  }

  SweepCase given_ = sweep();
  FactorTable prior_ = random_table(given_.start.shape(), 3);
};

TEST_F(TurnedBatches, GiveTheRowsOfTheModelsBasisHoweverTheyAreDivided) {
  ASSERT_EQ(cuda::rotated_batch_rows(0, 64), 1024U);
  const FactorTable whole = solve({kRows}, true);
  EXPECT_LT(largest_row_error(whole, solve({kRows}, false)), 1e-4);
  EXPECT_EQ(largest_row_error(whole, solve({{700, kRows.end}, {kRows.begin, 700}}, true)), 0.0);
}

}  // namespace
}  // namespace concerto::test
