// Headers of operations: their bytes, and what is said when two workers do not agree.
#include "comm/collectives/operation_header.hpp"

#include <string>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace concerto {
namespace {

using ::testing::HasSubstr;

OperationHeader some_header(std::uint64_t gives, std::uint64_t takes) {
  return {{1, Purpose::kItemRows, std::uint64_t{1} << 40U, 4, OperationKind::kAllGather, 77},
          OperationRole::kRound,
          9,
          gives,
          takes};
}

std::string objection_to(const OperationHeader& theirs) {
  const auto failure = disagreement(some_header(10, 20), theirs, 2, 5, {});
  if (!failure) return "";
  EXPECT_EQ(failure->failure.kind, FailureKind::kMismatch);
  EXPECT_EQ(failure->suspects, std::vector<Rank>{5});
  return failure->failure.message;
}

TEST(OperationHeader, CarriesItsPieceOnlyIfThatIsShort) {
  for (const std::size_t bytes : {std::size_t{0}, kShortPieceBytes, kShortPieceBytes + 1}) {
    const OperationHeader header = some_header(bytes, std::uint64_t{1} << 33U);
    const std::vector<std::byte> message = encode(header, std::vector<std::byte>(bytes));
    EXPECT_EQ(message.size(), kHeaderBytes + (bytes > kShortPieceBytes ? 0 : bytes));
    EXPECT_EQ(decode(message), header);
  }
}

TEST(OperationHeader, RejectsAMessageOfAnotherLengthOrWithAnUnknownRole) {
  const std::vector<std::byte> piece(10);
  OperationHeader header = some_header(piece.size(), 0);
  std::vector<std::byte> message = encode(header, piece);
  for (std::size_t length = 0; length < message.size(); ++length)
    EXPECT_FALSE(decode(std::span(message).first(length))) << length;
  message.emplace_back();
  EXPECT_FALSE(decode(message));
  header.role = std::bit_cast<OperationRole>(std::uint8_t{3});
  EXPECT_FALSE(decode(encode(header, piece)));
}

TEST(OperationHeader, WorkersAgreeIfEachExpectsWhatTheOtherSends) {
  EXPECT_EQ(objection_to(some_header(20, 10)), "");
  EXPECT_THAT(objection_to(some_header(21, 10)), HasSubstr("the sizes are 20 and 21 bytes"));
  EXPECT_THAT(objection_to(some_header(20, 11)), HasSubstr("the sizes are 10 and 11 bytes"));
  OperationHeader theirs = some_header(20, 10);
  theirs.tag.layout = 0;
  EXPECT_THAT(objection_to(theirs), HasSubstr("partitioned differently"));
}

TEST(OperationHeader, AnotherTagOrKindIsNamedWithBothRanks) {
  OperationHeader theirs = some_header(20, 10);
  theirs.tag.index = 9;
  theirs.tag.kind = OperationKind::kBarrier;
  EXPECT_EQ(objection_to(theirs),
            "rank 2 is at all-gather (membership 1, step 1099511627776, item factors, operation 4), but rank 5 is at "
            "barrier (membership 1, step 1099511627776, item factors, operation 9)");
}

}  // namespace
}  // namespace concerto
