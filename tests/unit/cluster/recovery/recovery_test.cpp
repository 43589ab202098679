// What members tell each other after a change, and where replicas go. Plans are judged by the simulation.
#include "cluster/recovery/recovery.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"

namespace concerto {
namespace {

TEST(Inventory, IsReadBackAndNoOtherBytesPassForIt) {
  Random random(1);
  for (std::uint32_t trial = 0; trial < 300; ++trial) {
    Inventory inventory;
    if (trial % 4 > 0) inventory.standing = {static_cast<Standing::Phase>(trial % 2), trial, trial / 2, trial % 5 == 0};
    for (std::uint32_t b = 0; b < trial % 7; ++b)
      inventory.blocks.push_back({b < 3 ? Side::kUsers : Side::kItems, b, random()});
    std::vector<std::byte> bytes = encode_inventory(inventory);
    EXPECT_EQ(parse_inventory(bytes), inventory);
    EXPECT_FALSE(parse_inventory(std::span(bytes).first(random.below(bytes.size()))));
    bytes[random.below(bytes.size())] ^= static_cast<std::byte>(1 + random.below(255));
    if (const auto other = parse_inventory(bytes)) {
      EXPECT_EQ(encode_inventory(*other), bytes);
    }
  }
}

TEST(Successors, AreOnOtherHostsWhereThereAreAny) {
  using Hosts = std::vector<std::string>;
  using Distances = std::vector<Rank>;
  EXPECT_EQ(successor_distances(Hosts{"a", "a", "b", "b"}, 2), Distances{2});
  EXPECT_EQ(successor_distances(Hosts{"a", "b", "a", "b"}, 3), (Distances{1, 3}));
  EXPECT_EQ(successor_distances(Hosts(3), 1024), (Distances{1, 2}));
  EXPECT_EQ(successor_distances(Hosts(3), 1), Distances{});
  EXPECT_EQ(successor_distances(Hosts(1), 2), Distances{});
}

}  // namespace
}  // namespace concerto
