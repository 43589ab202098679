// First values that are drawn by rows and by threads are those that are drawn one by one.
#include "model/first_values.hpp"

#include <cmath>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"

namespace concerto {
namespace {

TEST(FirstValues, AreThoseOfNormalAtToTheLastBit) {
  constexpr std::uint64_t kSeed = 0x123456789abU;
  ThreadPool pool(3);
  for (const std::uint32_t rank : {1U, 7U, 32U, 33U, 256U}) {
    FactorTable table({2000, rank, false});
    initialize(table, Side::kItems, kSeed, 0.1, pool);
    const double scale = 0.1 / std::sqrt(static_cast<double>(rank));
    for (RowIndex row = 0; row < table.rows(); ++row) {
      for (std::uint32_t column = 0; column < table.stride(); ++column) {
        const double normal =
            column < rank ? normal_at(kSeed, static_cast<std::uint32_t>(Side::kItems), row, column) : 0.0F;
        ASSERT_EQ(table.data()[row * table.stride() + column], static_cast<float>(scale * normal));
      }
    }
  }
}

}  // namespace
}  // namespace concerto
