// Arrays in large pages are arrays like others: what is checked is that nothing is lost on the way into them.
#include "base/system/large_array.hpp"

#include <memory>
#include <numeric>
#include <vector>

#include <gtest/gtest.h>

namespace concerto::test {
namespace {

TEST(LargeArray, BeginsWithZeros) {
  for (const std::size_t count : {std::size_t{0}, std::size_t{3}, std::size_t{3000000}}) {
    const std::vector<int> array = large_array<int>(count);
    EXPECT_EQ(array.size(), count);
    EXPECT_EQ(std::accumulate(array.begin(), array.end(), 0), 0);
  }
}

TEST(LargeArray, KeepsItsElementsWhenItGrows) {
  std::vector<std::unique_ptr<int>> array;
  for (int k = 0; k < 100; ++k) array.push_back(std::make_unique<int>(k));
  reserve_large(array, 2000000);
  EXPECT_GE(array.capacity(), 2000000U);
  ASSERT_EQ(array.size(), 100U);
  for (int k = 0; k < 100; ++k) EXPECT_EQ(*array[static_cast<std::size_t>(k)], k);
  const auto* const place = array.data();
  reserve_large(array, 10);  // there is room already
  EXPECT_EQ(array.data(), place);
}

}  // namespace
}  // namespace concerto::test
