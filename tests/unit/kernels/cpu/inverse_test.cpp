// Inverses of symmetric positive definite matrices, around the sizes of blocks.
#include <cmath>
#include <vector>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"
#include "compute/dense.hpp"

namespace concerto {
namespace {

/// B^T B / size + identity, of a drawn B.
std::vector<float> drawn(std::size_t size) {
  Random random(size);
  std::vector<double> b(size * size);
  for (double& value : b) value = random.normal();
  std::vector<float> matrix(size * size);
  for (std::size_t r = 0; r < size; ++r) {
    for (std::size_t c = 0; c < size; ++c) {
      double sum = r == c ? 1.0 : 0.0;
      for (std::size_t k = 0; k < size; ++k) sum += b[k * size + r] * b[k * size + c] / static_cast<double>(size);
      matrix[r * size + c] = static_cast<float>(sum);
    }
  }
  return matrix;
}

TEST(Inverse, TimesTheMatrixIsTheIdentity) {
  ThreadPool pool(2);
  for (const std::size_t size : {1U, 2U, 17U, 127U, 128U, 129U, 300U, 385U}) {
    const std::vector<float> matrix = drawn(size);
    std::vector<float> inverse = matrix;
    for (std::size_t r = 0; r < size; ++r) {  // only the lower half is read
      for (std::size_t c = r + 1; c < size; ++c) inverse[r * size + c] = std::nanf("");
    }
    ASSERT_TRUE(invert_positive_definite(inverse, size, pool)) << size;
    double worst = 0.0;
    for (std::size_t r = 0; r < size; ++r) {
      for (std::size_t c = 0; c < size; ++c) {
        double sum = r == c ? -1.0 : 0.0;
        for (std::size_t k = 0; k < size; ++k) {
          sum += static_cast<double>(matrix[r * size + k]) * static_cast<double>(inverse[k * size + c]);
        }
        worst = std::max(worst, std::fabs(sum));
      }
    }
    EXPECT_LT(worst, 2e-5) << size;
  }
}

TEST(Inverse, DoesNotDependOnThreads) {
  ThreadPool one(1);
  ThreadPool three(3);
  std::vector<float> a = drawn(300);
  std::vector<float> b = a;
  ASSERT_TRUE(invert_positive_definite(a, 300, one));
  ASSERT_TRUE(invert_positive_definite(b, 300, three));
  EXPECT_EQ(a, b);
}

TEST(Inverse, RefusesWhatIsNotPositiveDefinite) {
  ThreadPool pool(1);
  std::vector<float> matrix(200 * 200);
  for (std::size_t r = 0; r < 200; ++r) matrix[r * 200 + r] = r == 150 ? -1.0F : 1.0F;
  EXPECT_FALSE(invert_positive_definite(matrix, 200, pool));
  std::vector<float> singular = {1.0F, 1.0F, 1.0F, 1.0F};
  EXPECT_FALSE(invert_positive_definite(singular, 2, pool));
  EXPECT_TRUE(invert_positive_definite({}, 0, pool));
}

}  // namespace
}  // namespace concerto
