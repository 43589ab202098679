// Letters arrive whole and in order, beside collectives, and a connection that ends is reported.
#include "comm/mailbox.hpp"

#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <memory>
#include <semaphore>
#include <utility>
#include <vector>

#include <gmock/gmock.h>

#include "comm/collectives/operation_header.hpp"
#include "comm/collectives/peer_queues.hpp"
#include "groups.hpp"

namespace concerto {
namespace {

class Mailboxes : public Communicators {
 protected:
  /// Returns whether `is_done` has become true. It is asked only at first and after a notification.
  static bool await(Mailbox& mailbox, const auto& is_done) {
    const auto bell = std::make_shared<std::counting_semaphore<>>(0);
    mailbox.on_letter([bell] { bell->release(); });
    while (!is_done()) {
      if (!bell->try_acquire_for(std::chrono::seconds(60))) return false;
    }
    return true;
  }

  static std::vector<Letter> await_letters(Mailbox& mailbox, std::size_t count) {
    std::vector<Letter> letters;
    EXPECT_TRUE(await(mailbox, [&] {
      letters.append_range(mailbox.take_letters());
      return letters.size() >= count;
    }));
    return letters;
  }

  /// The first letter has no body, and the second an empty one.
  static Letter numbered_letter(Rank from, Rank to, std::size_t number) {
    const std::size_t salt = 100 * from + 10 * to + number;
    const auto body = std::make_shared<Bytes>(pattern(kBodySizes.at(number), salt));
    return {to, pattern(40 * number, salt + 1), number == 0 ? nullptr : body};
  }

  static void post_to_all(Communicator& communicator) {
    for (std::size_t number = 0; number < kBodySizes.size(); ++number) {
      std::vector<Letter> letters;
      for (Rank to = 0; to < communicator.size(); ++to) {
        if (to != communicator.rank()) letters.push_back(numbered_letter(communicator.rank(), to, number));
      }
      communicator.mailbox().post(std::move(letters));
    }
  }

  static void expect_letters_of_all(Communicator& communicator) {
    std::vector<std::size_t> counts(communicator.size());
    for (const Letter& letter : await_letters(communicator.mailbox(), (counts.size() - 1) * kBodySizes.size())) {
      const std::size_t number = counts.at(letter.peer)++;
      const Letter posted = numbered_letter(letter.peer, communicator.rank(), number);
      EXPECT_EQ(letter.head, posted.head);
      EXPECT_TRUE(letter.body && *letter.body == (posted.body ? *posted.body : Bytes())) << "letter " << number;
    }
    EXPECT_EQ(counts[communicator.rank()], 0U);
  }

  static constexpr std::size_t kSegment = PeerQueues::kSegmentBytes;
  static constexpr std::array<std::size_t, 8> kBodySizes{
      0, 0, 3 * kSegment + 5, 1, kShortPieceBytes, kShortPieceBytes + 1, kSegment, 100};
};

TEST_P(Mailboxes, DeliverLettersOfAnySizeWholeAndInOrder) {
  const Group group(GetParam(), patient());
  group.each([](Communicator& communicator) {
    post_to_all(communicator);
    expect_letters_of_all(communicator);
    EXPECT_TRUE(communicator.mailbox().take_letters().empty());
    EXPECT_FALSE(communicator.mailbox().lost_peer());
  });
}

TEST_P(Mailboxes, ShareTheConnectionsWithCollectives) {
  const Group group(GetParam(), patient());
  const Layout layout = uneven_layout(size(), 5);
  group.each([&](Communicator& communicator) {
    Bytes buffer = layout.part_of(communicator.rank());
    const bool posts_first = communicator.rank() % 2 == 0;
    if (posts_first) post_to_all(communicator);
    const OperationHandle operation = communicator.all_gather(tag(0), buffer, layout.blocks);
    if (!posts_first) post_to_all(communicator);
    ASSERT_TRUE(communicator.wait(operation));
    ASSERT_TRUE(communicator.wait(communicator.barrier(tag(1)))) << "letters that nobody takes hold nothing up";
    EXPECT_TRUE(buffer == layout.whole);
    expect_letters_of_all(communicator);
  });
}

TEST_P(Mailboxes, ReportAPeerWhoseConnectionHasEnded) {
  Group group(GetParam(), patient());
  group.ranks[0]->mailbox().post({numbered_letter(0, 1, 2)});
  group.ranks[1]->abort("a test");
  Communicator& survivor = *group.ranks[0];
  ASSERT_TRUE(await(survivor.mailbox(), [&] { return survivor.mailbox().lost_peer().has_value(); }));
  EXPECT_EQ(survivor.mailbox().lost_peer(), 1U);
  survivor.mailbox().post({numbered_letter(0, 1, 2)});
  EXPECT_FALSE(survivor.failure()) << "only an operation fails the communicator";
  EXPECT_FALSE(survivor.wait(survivor.receive(tag(0), 1, {})));
  EXPECT_THAT(survivor.failure().value().suspects, ::testing::ElementsAre(1));
}

TEST_P(Mailboxes, TreatAPeerThatIsGivenUpAsLost) {
  const Group group(GetParam(), patient());
  Communicator& communicator = *group.ranks[0];
  const auto notices = std::make_shared<std::atomic<int>>(0);
  communicator.mailbox().on_letter([notices] { ++*notices; });
  communicator.mailbox().give_up_on(size() - 1, "it has been silent");
  EXPECT_EQ(*notices, 1);
  EXPECT_EQ(communicator.mailbox().lost_peer(), size() - 1);
  const auto result = communicator.wait(communicator.receive(tag(0), size() - 1, {}));
  ASSERT_FALSE(result);
  EXPECT_THAT(result.failure().message, ::testing::HasSubstr("it has been silent"));
}

INSTANTIATE_TEST_SUITE_P(Groups, Mailboxes, ::testing::ValuesIn(cases_of({2, 3})), ::testing::PrintToStringParamName());

}  // namespace
}  // namespace concerto
