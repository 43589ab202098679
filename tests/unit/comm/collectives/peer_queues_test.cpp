// The order of the messages to one peer, and messages that no worker sends.
#include "comm/collectives/peer_queues.hpp"

#include <algorithm>
#include <cstddef>
#include <memory>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace concerto {
namespace {

using ::testing::ElementsAre;

class PeerQueuesTest : public ::testing::Test {
 protected:
  void start(std::uint64_t round, std::span<const std::byte> to, std::span<std::byte> from) {
    queues.start({book.open({}), {{}, OperationRole::kRound, round, to.size(), from.size()}, to, from}, true, false);
  }
  void hear(const std::vector<std::byte>& message, MessageKind kind = MessageKind::kHeader) {
    std::ranges::copy(message, queues.place_for(kind, message.size()).begin());
    queues.on_received(kind);
  }
  /// Returns the first message of a letter whose body has so many bytes.
  [[nodiscard]] static std::vector<std::byte> opening_of_letter(std::size_t bytes) {
    OperationBook senders_book{CommLimits{}};
    PeerQueues sender(senders_book, 1, 0);
    sender.post({0, std::vector<std::byte>(3), std::make_shared<std::vector<std::byte>>(bytes)});
    std::vector<TransportMessage> messages;
    sender.release(messages);
    return {messages.front().bytes.begin(), messages.front().bytes.end()};
  }
  std::vector<MessageKind> released() {
    std::vector<TransportMessage> messages;
    queues.release(messages);
    std::vector<MessageKind> kinds(messages.size());
    std::ranges::transform(messages, kinds.begin(), &TransportMessage::kind);
    return kinds;
  }
  [[nodiscard]] bool is_rejected() const {
    const auto failure = book.failure();
    return failure && failure->failure.kind == FailureKind::kCorrupt && failure->suspects == std::vector<Rank>{1};
  }

  OperationBook book{CommLimits{}};
  PeerQueues queues{book, 0, 1};
  std::vector<std::byte> piece = std::vector<std::byte>(5 * PeerQueues::kSegmentBytes);
};

TEST_F(PeerQueuesTest, SegmentsWaitForTheReceiverAndLetHeadersPass) {
  start(1, piece, {});
  EXPECT_THAT(released(), ElementsAre(MessageKind::kHeader));
  queues.on_sent();
  EXPECT_THAT(released(), ElementsAre());
  hear(encode({{}, OperationRole::kRound, 1, 0, piece.size()}, {}));
  EXPECT_THAT(released(), ElementsAre(MessageKind::kRoundSegment, MessageKind::kRoundSegment));
  start(2, {}, {});
  queues.on_sent();
  EXPECT_THAT(released(), ElementsAre(MessageKind::kHeader, MessageKind::kRoundSegment));
}

TEST_F(PeerQueuesTest, ASegmentGetsNoPlaceBeforeItsHeaderHasMatched) {
  start(1, {}, piece);
  EXPECT_TRUE(queues.place_for(MessageKind::kRoundSegment, PeerQueues::kSegmentBytes).empty());
  EXPECT_TRUE(is_rejected());
}

TEST_F(PeerQueuesTest, ASegmentOfAnotherSizeGetsNoPlace) {
  start(1, {}, piece);
  hear(encode({{}, OperationRole::kRound, 1, piece.size(), 0}, piece));
  EXPECT_EQ(queues.place_for(MessageKind::kRoundSegment, PeerQueues::kSegmentBytes).data(), piece.data());
  EXPECT_TRUE(queues.place_for(MessageKind::kRoundSegment, PeerQueues::kSegmentBytes + 1).empty());
  EXPECT_TRUE(is_rejected());
}

TEST_F(PeerQueuesTest, AnOversizedHeaderGetsNoPlace) {
  EXPECT_TRUE(queues.place_for(MessageKind::kHeader, kHeaderBytes + kShortPieceBytes + 1).empty());
  EXPECT_TRUE(is_rejected());
}

TEST_F(PeerQueuesTest, AHeaderWithoutItsShortPieceIsRejected) {
  hear(encode({{}, OperationRole::kRound, 1, 10, 0}, {}));
  EXPECT_TRUE(is_rejected());
}

TEST_F(PeerQueuesTest, ALongLetterLetsHeadersPass) {
  queues.post({1, {}, std::make_shared<std::vector<std::byte>>(piece)});
  EXPECT_THAT(released(), ElementsAre(MessageKind::kLetter, MessageKind::kLetterSegment, MessageKind::kLetterSegment));
  start(1, {}, {});
  queues.on_sent();
  queues.on_sent();
  EXPECT_THAT(released(), ElementsAre(MessageKind::kHeader, MessageKind::kLetterSegment));
}

TEST_F(PeerQueuesTest, ALetterThatLacksAByteIsRejected) {
  std::vector<std::byte> message = opening_of_letter(10);
  message.pop_back();
  hear(message, MessageKind::kLetter);
  EXPECT_TRUE(is_rejected());
  EXPECT_FALSE(queues.has_letters());
}

TEST_F(PeerQueuesTest, ASegmentWithoutALetterGetsNoPlace) {
  EXPECT_TRUE(queues.place_for(MessageKind::kLetterSegment, PeerQueues::kSegmentBytes).empty());
  EXPECT_TRUE(is_rejected());
}

TEST_F(PeerQueuesTest, ALetterGetsNoPlaceBeforeThePreviousOneIsWhole) {
  const std::vector<std::byte> message = opening_of_letter(piece.size());
  hear(message, MessageKind::kLetter);
  EXPECT_FALSE(is_rejected() || queues.has_letters());
  EXPECT_TRUE(queues.place_for(MessageKind::kLetter, message.size()).empty());
  EXPECT_TRUE(is_rejected());
}

}  // namespace
}  // namespace concerto
