// The note by which a rank that joins learns of the start.
#include "cluster/rendezvous/run_origin.hpp"

#include <cstdint>
#include <limits>
#include <random>
#include <string>
#include <vector>

#include <gtest/gtest.h>

namespace concerto {
namespace {

TEST(RunOrigin, ComesBackWholeOrNotAtAll) {
  for (std::uint32_t seed = 0; seed < 20; ++seed) {
    std::mt19937_64 draw(seed);
    const auto text = [&] {
      std::string bytes(draw() % 9, '\0');
      for (char& byte : bytes) byte = static_cast<char>(draw());
      return bytes;
    };
    const RunOrigin origin{seed / 7.0,
                           {draw(), text(), seed + 1, draw(), text(), seed + 2},
                           {seed / 3.0, seed / 5.0, text(), seed + 3, seed % 2 == 0}};
    const std::string bytes = encode_origin(origin);
    EXPECT_EQ(parse_origin(bytes), origin);
    EXPECT_THROW((void)parse_origin(bytes + '\0'), Error);
    for (std::size_t size = 0; size < bytes.size(); ++size) {
      EXPECT_THROW((void)parse_origin(bytes.substr(0, size)), Error);
    }
  }
}

}  // namespace
}  // namespace concerto
