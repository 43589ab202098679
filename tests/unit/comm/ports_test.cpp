// Ranges of ports as they are written, and shared out.
#include "comm/ports.hpp"

#include <cstdint>
#include <optional>
#include <string>

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "concerto/base/error.hpp"

#include "base/random/rng.hpp"
#include "comm/socket.hpp"

namespace concerto {
namespace {

TEST(Ports, ARangeIsReadExactlyWhereItIsOne) {
  Random random(19);
  for (int i = 0; i < 10'000; ++i) {
    const auto first = random.below(70'000);
    const auto last = random.below(70'000);
    const auto range = parse_port_range(fmt::format("{}-{}", first, last));
    ASSERT_EQ(range.has_value(), first >= 1 && first <= last && last <= 65'535) << first << "-" << last;
    if (!range) continue;
    EXPECT_EQ(range->first, first);
    EXPECT_EQ(range->size(), last - first + 1);
  }
  EXPECT_EQ(parse_port_range("80"), (PortRange{80, 80}));
  for (const char* text : {"", "-", "1-", "-1", "0-5", "1-2-3", "1:2", "a-b", "1,2", "+1-2"}) {
    EXPECT_FALSE(parse_port_range(text)) << text;
  }
}

TEST(Ports, OneThatIsListenedAtOrReservedIsNotGiven) {
  const Result<Socket> listener = Socket::listen("127.0.0.1:0");
  ASSERT_TRUE(listener);
  const std::string address = listener.value().address().text();
  const auto range = parse_port_range(address.substr(address.find(':') + 1));
  EXPECT_THROW(ReservedPort("127.0.0.1", range), Error);
  // The listener keeps other programs off the port, which is free at another address.
  std::optional<ReservedPort> first(std::in_place, "127.0.0.2", range);
  EXPECT_THROW(ReservedPort("127.0.0.2", range), Error);
  first.reset();
  EXPECT_EQ(ReservedPort("127.0.0.2", range).number(), range.value().first);
  EXPECT_EQ(ReservedPort("127.0.0.1", std::nullopt).number(), 0);
}

}  // namespace
}  // namespace concerto
