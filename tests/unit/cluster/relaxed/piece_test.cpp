// The messages of the relaxed levels as bytes and back. Bytes that no worker writes are refused.
#include "cluster/relaxed/piece.hpp"

#include <cstddef>
#include <cstdint>
#include <limits>
#include <memory>
#include <span>
#include <tuple>
#include <vector>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"

namespace concerto {
namespace {

PeerMessage drawn_message(Random& random) {
  const auto flag = [&] { return random.below(2) == 0; };
  const auto large = [&] { return random.below(std::uint64_t{1} << 60U); };
  PeerMessage message{
      {random(), 100 * random.uniform(), random(), flag(), large(), random.uniform(), random.uniform()}};
  if (random.below(4) == 0) return message;
  Piece& piece = message.piece.emplace();
  if (flag()) piece.payload = std::make_shared<std::vector<std::byte>>(random.below(3));
  piece.encoding = static_cast<RowEncoding>(random.below(4));
  piece.version = large();
  piece.at = {random(), random()};
  piece.slot = {static_cast<Side>(random.below(2)), static_cast<RoundKind>(random.below(8)), random(), random()};
  piece.epoch = random();
  if (piece.slot.kind == RoundKind::kTally)
    piece.tally = {100 * random.uniform(), random.uniform(), random.uniform(), flag(), flag(), random.uniform()};
  return message;
}

auto sent_fields(const PeerMessage& message) {
  const auto& [sweep, progress, barriers, is_closing, received, stamp, echo] = message.status;
  const Piece piece = message.piece.value_or(Piece{});
  const auto& [done, share, seconds, votes, closes, sweep_ratio] = piece.tally;
  return std::tuple(sweep, progress, barriers, is_closing, received, stamp, echo, message.piece.has_value(),
                    piece.payload, piece.encoding, piece.version, piece.at, piece.slot, piece.epoch, done, share,
                    seconds, votes, closes, sweep_ratio);
}

TEST(PeerMessageBytes, ComeBackWholeOrNotAtAll) {
  Random random(3);
  const Payload empty = std::make_shared<std::vector<std::byte>>();
  for (int i = 0; i < 1'000; ++i) {
    const PeerMessage message = drawn_message(random);
    const std::uint32_t run = random();
    std::vector<std::byte> head = encode_head(message, run);
    // A mailbox delivers an empty body in place of none.
    const Payload body = message.piece && message.piece->payload ? message.piece->payload : empty;
    const auto [parsed, parsed_run] = parse_message(head, body).value();
    ASSERT_TRUE(sent_fields(parsed) == sent_fields(message)) << i;
    ASSERT_EQ(parsed_run, run);
    for (std::size_t size = 0; size < head.size(); ++size)
      ASSERT_FALSE(parse_message(std::span(head).first(size), body));
    head.emplace_back();
    ASSERT_FALSE(parse_message(head, body));
  }
}

TEST(PeerMessageBytes, WithADamagedByteAreRefusedOrReadAsAnotherMessage) {
  Random random(4);
  for (int i = 0; i < 5'000; ++i) {
    std::vector<std::byte> head = encode_head(drawn_message(random), 1);
    head[random.below(head.size())] = static_cast<std::byte>(random());
    const auto parsed = parse_message(head, nullptr);
    if (!parsed) continue;
    const std::vector<std::byte> again = encode_head(parsed->first, parsed->second);
    ASSERT_EQ(again.size(), head.size());
    ASSERT_TRUE(sent_fields(parse_message(again, nullptr).value().first) == sent_fields(parsed->first)) << i;
  }
}

TEST(PeerMessageBytes, WithAValueOutOfRangeAreRefused) {
  const auto passes = [](const PeerStatus& status, const Piece& piece) {
    return parse_message(encode_head({status, piece}, 1), nullptr).has_value();
  };
  const PieceSlot of_tally{.kind = RoundKind::kTally};
  EXPECT_TRUE(passes({}, {.slot = of_tally}));
  for (const double wrong :
       {-1.0, 1e10, std::numeric_limits<double>::quiet_NaN(), std::numeric_limits<double>::infinity()}) {
    for (const PeerStatus& status : {PeerStatus{.progress = wrong}, {.stamp = wrong}, {.echo = wrong}})
      EXPECT_FALSE(passes(status, {})) << wrong;
    for (const Tally& tally : {Tally{.progress = wrong}, {.share = wrong}, {.seconds = wrong}, {.sweep_ratio = wrong}})
      EXPECT_FALSE(passes({}, {.slot = of_tally, .tally = tally})) << wrong;
  }
  EXPECT_FALSE(passes({}, {.encoding = static_cast<RowEncoding>(4)}));
  EXPECT_FALSE(passes({}, {.slot = {.side = static_cast<Side>(2)}}));
  EXPECT_FALSE(passes({}, {.slot = {.kind = static_cast<RoundKind>(8)}}));
}

}  // namespace
}  // namespace concerto
