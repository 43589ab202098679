// Seeded properties of the codec for 8-bit changes.
#include "compute/row_changes.hpp"

#include <algorithm>
#include <cmath>
#include <limits>
#include <vector>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"

namespace concerto {
namespace {

std::vector<float> after_transfer(const RowDeltaCodec& codec, std::size_t rows, std::vector<float> before,
                                  const std::vector<float>& after) {
  std::vector<std::byte> change(codec.row_bytes());
  const std::size_t floats = before.size() / rows;
  for (std::size_t first = 0; first < before.size(); first += floats) {
    const std::span<float> row = std::span(before).subspan(first, floats);
    codec.encode(row, std::span(after).subspan(first, floats), change);
    codec.apply(change, row);
  }
  return before;
}

TEST(RowDeltaCodec, TheErrorIsHalfAStepAndDoesNotAccumulate) {
  constexpr std::size_t kRows = 3;
  for (std::uint32_t seed = 0; seed < 600; ++seed) {
    SCOPED_TRACE(seed);
    Random random(seed);
    Objective objective;
    objective.biases = seed % 3 == 1;
    if (seed % 3 == 2) objective.kind = ObjectiveKind::kImplicitSoftmax;
    const bool is_nonnegative = seed % 2 == 1;
    const std::uint32_t rank = 2 + seed % 67;
    const std::size_t floats = rank + (objective.biases ? 1 : 0);
    const std::size_t rounded = rank - (objective.is_softmax() ? 1 : 0);
    const RowDeltaCodec codec(rank, objective, is_nonnegative);
    ASSERT_EQ(codec.row_bytes(), 2 + rounded + 4 * (floats - rounded));
    const double scale = std::exp2(120 * random.uniform() - 60);
    std::vector<float> held(kRows * floats);
    std::vector<float> wanted = held;
    for (int sweep = 0; sweep < 12; ++sweep) {
      for (float& value : wanted) {
        value += static_cast<float>(std::ldexp(scale * (random.uniform() - 0.5), -sweep));
        if (is_nonnegative) value = std::max(value, 0.0F);
      }
      const std::vector<float> next = after_transfer(codec, kRows, held, wanted);
      for (std::size_t first = 0; first < held.size(); first += floats) {
        float largest = 0.0F;
        for (std::size_t k = first; k < first + rounded; ++k)
          largest = std::max(largest, std::abs(wanted[k] - held[k]));
        for (std::size_t k = first; k < first + floats; ++k) {
          ASSERT_LE(std::abs(next[k] - wanted[k]),
                    k < first + rounded ? largest / 251 + std::abs(wanted[k]) * 0x1p-23F : 0.0F);
          ASSERT_TRUE(!is_nonnegative || next[k] >= 0.0F);
        }
      }
      held = next;
      ASSERT_EQ(after_transfer(codec, kRows, held, held), held);
    }
  }
}

TEST(RowDeltaCodec, AChangeThatIsNotFiniteSpoilsOnlyItsRow) {
  for (const float bad : {std::numeric_limits<float>::quiet_NaN(), -std::numeric_limits<float>::infinity()}) {
    for (const bool is_nonnegative : {false, true}) {
      const auto rows = after_transfer(RowDeltaCodec(2, {}, is_nonnegative), 2, {1, 1, 0, 0}, {1, bad, 127, 0});
      EXPECT_TRUE(std::isnan(rows[0]) && std::isnan(rows[1]));
      EXPECT_EQ(rows[2], 127.0F);
      EXPECT_EQ(rows[3], 0.0F);
    }
  }
}

}  // namespace
}  // namespace concerto
