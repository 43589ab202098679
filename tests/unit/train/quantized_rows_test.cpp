// What rounding to 16 bits a value keeps, and that what was rounded once travels without loss.
#include "compute/quantized_rows.hpp"

#include <algorithm>
#include <cmath>
#include <limits>
#include <vector>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"

namespace concerto {
namespace {

constexpr float kNaN = std::numeric_limits<float>::quiet_NaN();
constexpr float kInfinity = std::numeric_limits<float>::infinity();

std::vector<float> travelled(const QuantizedRows& rows, const std::vector<float>& from) {
  std::vector<std::byte> packed(rows.row_bytes());
  rows.pack(from, packed);
  std::vector<float> to(from.size(), kNaN);
  rows.unpack(packed, to);
  return to;
}

TEST(QuantizedRows, IsOffByLittleOfARowsLargestValueWhateverItsScale) {
  const QuantizedRows rows(7, true);
  Random random(3);
  for (int exponent = -90; exponent <= 127; ++exponent) {
    std::vector<float> row(8);
    for (float& value : row) value = std::ldexp(2.0F * static_cast<float>(random.uniform()) - 1.0F, exponent);
    const std::vector<float> exact = row;
    const float largest = std::abs(
        *std::max_element(exact.begin(), exact.end() - 1, [](float a, float b) { return std::abs(a) < std::abs(b); }));
    row = travelled(rows, row);
    for (std::size_t i = 0; i < 7; ++i) EXPECT_LE(std::abs(row[i] - exact[i]), std::ldexp(largest, -15)) << exponent;
    EXPECT_EQ(row[7], exact[7]) << "the bias";
    EXPECT_EQ(travelled(rows, row), row) << exponent;
  }
}

TEST(QuantizedRows, KeepsWhatIsAtTheEdges) {
  const QuantizedRows rows(3, false);
  constexpr float kLargest = std::numeric_limits<float>::max();
  const float next_to_one = std::nextafter(1.0F, 0.0F);  // not to be rounded up to a step more than there is
  for (std::vector<float> row : {std::vector<float>{0.0F, -0.0F, 0.0F},
                                 {1.0F, -1.0F, 0.5F},
                                 {next_to_one, -1e-9F, 0.1F},
                                 {kLargest, -kLargest, 1.0F},
                                 {1e-38F, -1e-45F, 0.0F}}) {
    const std::vector<float> exact = row;
    row = travelled(rows, row);
    EXPECT_NEAR(row[0], exact[0], std::ldexp(std::max(exact[0], 1e-30F), -15));
    EXPECT_EQ(travelled(rows, row), row);
  }
}

TEST(QuantizedRows, ARowThatIsNotFiniteBecomesNaN) {
  const QuantizedRows rows(2, false);
  for (const float wrong : {kNaN, kInfinity, -kInfinity}) {
    const std::vector<float> got = travelled(rows, {1.0F, wrong});
    EXPECT_TRUE(std::isnan(got[0]) && std::isnan(got[1]));
  }
}

}  // namespace
}  // namespace concerto
