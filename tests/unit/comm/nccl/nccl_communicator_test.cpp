// The communicator of devices against a fake NCCL that fails, hangs and lies when told to. Its operations on host
// memory are in the conformance suite.
#include <deque>
#include <future>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "concerto/base/error.hpp"

#include "base/gpu/device_counters.hpp"
#include "nccl_ranks.hpp"

namespace concerto {
namespace {

using ::testing::HasSubstr;

TEST_F(Nccl, EndsInOrderWhenNothingIsPending) {
  make_all(3);
  each([&](Rank rank) { EXPECT_TRUE(ranks[rank]->wait(ranks[rank]->barrier(tag(0)))); });
  ranks.clear();
  const FakeNcclReport seen = report();
  EXPECT_EQ(seen.made, 3);
  EXPECT_EQ(seen.destroyed, 3);
  EXPECT_EQ(seen.aborted, 0);
  EXPECT_EQ(seen.misused, 0);
}

TEST_F(Nccl, NothingIsCalledOnACommunicatorInProgress) {
  access([](FakeNcclOrders& orders, FakeNcclReport&) { orders.slow_polls = 20; });
  make_all(2);
  each([&](Rank rank) {
    for (std::uint64_t index = 0; index < 3; ++index) EXPECT_TRUE(GpuRound(*ranks[rank]).run(index));
  });
  ranks.clear();
  EXPECT_EQ(report().misused, 0);
  EXPECT_EQ(report().destroyed, 2);
}

TEST_F(Nccl, InputsAreTakenWhenTheirStreamHasMadeThem) {
  make_all(2);
  GpuRound late(*ranks[0]);
  GpuRound early(*ranks[1]);
  const Bytes result = std::exchange(late.given, Bytes(late.given.size()));
  std::promise<void> may_compute;
  FakeStream compute;
  compute.put([&, permission = may_compute.get_future().share()] {
    permission.wait();
    std::ranges::copy(result, late.given.begin());
  });
  late.ready.record(&compute);
  const OperationHandle of_late = late.start(0);
  const OperationHandle of_early = early.start(0);
  EXPECT_TRUE(ranks[0]->wait(of_late) && ranks[1]->wait(of_early)) << "a handle does not wait for the GPU";
  EXPECT_FALSE(early.done.mark().is_reached());
  may_compute.set_value();
  EXPECT_TRUE(late.finish(of_late));
  EXPECT_TRUE(early.finish(of_early));
}

std::uint64_t count_of(DeviceCount what) {
  return device_counts().at(std::to_underlying(what));
}

TEST_F(Nccl, AnnouncedRoundsTakeOneGroupEachAndOneExchangeBetweenTheHostsTogether) {
  constexpr Rank kWorkers = 4;
  constexpr std::uint32_t kRounds = 6;
  make_all(kWorkers);
  const std::uint64_t groups = count_of(DeviceCount::kNcclGroups);
  const std::uint64_t agreements = count_of(DeviceCount::kHostAgreements);
  each([&](Rank rank) {
    Communicator& own = *ranks[rank];
    std::vector<std::uint64_t> digests;
    for (Rank peer = 0; peer < kWorkers; ++peer) digests.insert(digests.end(), {10 * rank + peer, 10 * peer + rank});
    (void)device_collectives(own)->agree_on_rounds(tag(0), kRounds, digests);
    std::deque<GpuRound> rounds;
    std::vector<OperationHandle> operations(kRounds);
    for (std::uint32_t k = 0; k < kRounds; ++k) operations[k] = rounds.emplace_back(own, 1 + k).start(k);
    for (std::uint32_t k = 0; k < kRounds; ++k) EXPECT_TRUE(rounds[k].finish(operations[k]));
    EXPECT_EQ(own.counters().messages_sent, kWorkers - 1);
    EXPECT_EQ(own.counters().bytes_sent, (kWorkers - 1) * kRounds * (kRounds + 1) / 2);
    EXPECT_TRUE(GpuRound(own).run(kRounds));
    EXPECT_EQ(own.counters().messages_sent, 2 * (kWorkers - 1)) << "a further round is agreed on by itself";
  });
  EXPECT_EQ(count_of(DeviceCount::kNcclGroups) - groups, kWorkers * (kRounds + 1));
  EXPECT_EQ(count_of(DeviceCount::kHostAgreements) - agreements, kWorkers * 2);
  EXPECT_EQ(report().launches, kWorkers * (kRounds + 1));
  EXPECT_EQ(report().misused, 0);
}

TEST_F(Nccl, AnEmptyPieceTakesNoCall) {
  make_all(3);
  const std::uint64_t calls = count_of(DeviceCount::kSends) + count_of(DeviceCount::kReceives);
  each([&](Rank rank) { EXPECT_TRUE(GpuRound(*ranks[rank], 0).run(0)); });
  EXPECT_EQ(count_of(DeviceCount::kSends) + count_of(DeviceCount::kReceives), calls);
}

class NcclDisagreement : public Nccl {
 protected:
  /// Lets three workers start an operation each, and expects that NCCL sees none of them.
  void expect_mismatch(const std::function<OperationHandle(Communicator&, GpuRound&)>& start, const char* words) {
    make_all(3);
    each([&](Rank rank) {
      GpuRound round(*ranks[rank]);
      EXPECT_FALSE(ranks[rank]->wait(start(*ranks[rank], round)));
    });
    std::string mismatches;
    for (const auto& rank : ranks) {
      const Failure failure = rank->failure().value_or(CommFailure{}).failure;
      if (failure.kind == FailureKind::kMismatch) mismatches += failure.message;
    }
    EXPECT_THAT(mismatches, HasSubstr(words));
    EXPECT_EQ(report().launches, 0);
  }
};

TEST_F(NcclDisagreement, OfTwoWorkersOnADigestAlsoStopsTheThird) {
  expect_mismatch(
      [](Communicator& own, GpuRound& round) {
        std::vector<std::uint64_t> digests(6, 7);
        if (own.rank() == 1) digests[4] = 8;
        (void)device_collectives(own)->agree_on_rounds(tag(0), 2, digests);
        return round.start(1);
      },
      "have planned different sizes");
}

TEST_F(NcclDisagreement, OnTheNumberOfRounds) {
  expect_mismatch(
      [](Communicator& own, GpuRound& round) {
        (void)device_collectives(own)->agree_on_rounds(tag(0), own.rank() == 1 ? 3 : 2, std::vector<std::uint64_t>(6));
        return round.start(1);
      },
      "numbers of rounds");
}

TEST_F(NcclDisagreement, OnTheSizeOfARoundThatWasNotAnnounced) {
  expect_mismatch(
      [](Communicator& own, GpuRound& round) {
        if (own.rank() == 2) round.taken[0].resize(9);
        return round.start(0);
      },
      "have planned different sizes");
}

TEST_F(NcclDisagreement, OnTheTagOfARoundThatWasNotAnnounced) {
  expect_mismatch([](Communicator& own, GpuRound& round) { return round.start(own.rank() == 2 ? 6 : 5); },
                  "at GPU exchange (membership 1, step 0, user factors, operation 6)");
}

TEST_F(Nccl, AnErrorOfARemoteRankIsALossAndEverythingIsAborted) {
  limits.operation = milliseconds(2'000);
  make_all(3);
  access([](FakeNcclOrders& orders, FakeNcclReport&) { orders.error_after = {{1, 3}}; });
  each([&](Rank rank) {
    GpuRound round(*ranks[rank]);
    for (std::uint64_t index = 0; round.run(index);) ++index;
    ranks[rank]->abort("the buffers are about to be freed");
  });
  EXPECT_EQ(ranks[1]->failure()->failure.kind, FailureKind::kLost);
  EXPECT_THAT(ranks[1]->failure()->failure.message, HasSubstr("remote process"));
  EXPECT_EQ(ranks[0]->failure()->failure.kind, FailureKind::kTimeout) << "NCCL told it nothing";
  EXPECT_EQ(ranks[2]->failure()->failure.kind, FailureKind::kTimeout);
  ranks.clear();
  EXPECT_EQ(report().aborted, 3);
}

TEST_F(Nccl, AnErrorIsNoticedWhileNothingIsPending) {
  make_all(2);
  each([&](Rank rank) { EXPECT_TRUE(ranks[rank]->wait(ranks[rank]->barrier(tag(0)))); });
  access([](FakeNcclOrders& orders, FakeNcclReport&) { orders.error_after = {{0, -1}}; });
  const auto operation = ranks[1]->barrier(tag(1));
  // Rank 0 has nothing to tell of; that it has failed shows when it is asked.
  while (!ranks[0]->failure()) std::this_thread::yield();
  EXPECT_EQ(ranks[0]->failure()->failure.kind, FailureKind::kLost);
  EXPECT_EQ(ranks[0]->barrier(tag(1))->state(), OperationState::kFailed);
  ranks[1]->abort("rank 0 is gone");
  EXPECT_FALSE(ranks[1]->wait(operation));
}

TEST_F(Nccl, WorkThatIsTakenAndNeverDoneIsATimeout) {
  limits.operation = milliseconds(2'000);
  make_all(2);
  access([](FakeNcclOrders& orders, FakeNcclReport&) { orders.swallow_after = {{0, 0}}; });
  each([&](Rank rank) {
    EXPECT_FALSE(GpuRound(*ranks[rank]).run(0));
    EXPECT_EQ(ranks[rank]->failure()->failure.kind, FailureKind::kTimeout);
  });
}

/// Sends 10 bytes to the next rank and receives from the one before.
bool pass_on(Communicator& communicator, std::uint64_t pass, std::size_t expected_bytes = 10) {
  DeviceCollectives& devices = *device_collectives(communicator);
  const Rank self = communicator.rank();
  const Rank from = (self + communicator.size() - 1) % communicator.size();
  const OperationTag of_pass{1, Purpose::kItemRows, pass, 0};
  const Bytes given(10, static_cast<std::byte>(self + 1));
  Bytes taken(expected_bytes);
  FakeEvent event;
  const StreamOrder order{&event, &event};
  Pieces pieces = communicator.empty_pieces();
  pieces.to[(self + 1) % communicator.size()] = given;
  pieces.from[from] = taken;
  if (!communicator.wait(devices.exchange_in_place(of_pass, pieces, order))) return false;
  event.mark().await();
  return taken == Bytes(10, static_cast<std::byte>(from + 1));
}

TEST_F(Nccl, APassOfTheRingIsOneGroupOnOneCommunicator) {
  make_all(5);
  each([&](Rank rank) {
    for (std::uint64_t pass = 0; pass < 4; ++pass) EXPECT_TRUE(pass_on(*ranks[rank], pass));
  });
  EXPECT_EQ(report().made, 5);
  EXPECT_EQ(report().launches, 20) << "headers go between the hosts";
  EXPECT_EQ(report().two_way_launches, 20);
  EXPECT_EQ(report().misused, 0);
}

TEST_F(Nccl, APassOfAnotherSizeNeverReachesTheDevice) {
  make_all(2);
  each([&](Rank rank) { EXPECT_FALSE(pass_on(*ranks[rank], 0, 10 - rank)); });
  EXPECT_THAT(ranks[0]->failure()->failure.message + ranks[1]->failure()->failure.message,
              HasSubstr("different sizes of"));
  EXPECT_EQ(report().launches, 0);
}

TEST_F(Nccl, WhenOneRankAbortsAllDo) {
  make_all(4);
  each([&](Rank rank) {
    if (rank == 2) return ranks[rank]->abort("enough");
    const auto result = ranks[rank]->wait(ranks[rank]->barrier(tag(3)));
    ASSERT_FALSE(result);
    EXPECT_EQ(result.failure().kind, FailureKind::kLost);
    EXPECT_THAT(result.failure().message, HasSubstr("operation 3): the connection to rank"));
  });
  EXPECT_EQ(report().aborted, 4) << "one call a rank, so that none waits behind another";
}

TEST_F(Nccl, ThreadsHaveTheirDeviceBeforeTheyCall) {
  access([](FakeNcclOrders& orders, FakeNcclReport&) { orders.has_device = [] { return FakeDevice::is_current; }; });
  make_all(1);
  ranks[0]->abort("enough");
  EXPECT_EQ(report().aborted, 1);
  EXPECT_EQ(report().without_device, 0);
}

TEST_F(Nccl, ACallThatIsRefusedLeavesNoGroupOpenForTheAbort) {
  access([](FakeNcclOrders& orders, FakeNcclReport&) { orders.refuse_sends = true; });
  make_all(2);
  GpuRound round(*ranks[0]);
  const std::vector<std::uint64_t> digests(4);
  for (const auto& rank : ranks) (void)device_collectives(*rank)->agree_on_rounds(tag(0), 1, digests);
  EXPECT_FALSE(round.run(1));
  EXPECT_THAT(ranks[0]->failure()->failure.message, HasSubstr("NCCL cannot send"));
  EXPECT_GE(report().aborted, 1);
  EXPECT_EQ(report().aborts_beside_groups, 0);
}

TEST_F(Nccl, ACallThatHangsIsToldOfAndNoAbortIsMadeBesideIt) {
  EXPECT_EQ(options.abort_limit, milliseconds(10'000));
  options.abort_limit = milliseconds(50);
  options.on_hung_abort = [](const std::string&) {
    access([](FakeNcclOrders& orders, FakeNcclReport&) { orders.hang_launch = false; });
  };
  access([](FakeNcclOrders& orders, FakeNcclReport&) { orders.hang_launch = true; });
  make_all(2);
  GpuRound round(*ranks[0]);
  const std::vector<std::uint64_t> digests(4);
  for (const auto& rank : ranks) (void)device_collectives(*rank)->agree_on_rounds(tag(0), 1, digests);
  (void)round.start(1);
  while (report().launches == 0) std::this_thread::yield();
  ranks[0]->abort("enough");
  while (report().aborted == 0) std::this_thread::yield();
  EXPECT_EQ(report().aborts_beside_groups, 0);
  ranks.clear();
}

TEST_F(Nccl, AnAbortThatHangsIsToldOnce) {
  std::vector<std::string> told;
  options.abort_limit = milliseconds(50);
  options.on_hung_abort = [&](const std::string& what) { told.push_back(what); };
  make_all(2);
  access([](FakeNcclOrders& orders, FakeNcclReport&) { orders.hang_abort = true; });
  Bytes buffer(10);
  const auto operation = ranks[0]->receive(tag(0), 1, buffer);
  ranks[0]->abort("enough");
  EXPECT_FALSE(ranks[0]->wait(operation));
  ASSERT_EQ(told.size(), 1U);
  EXPECT_EQ(told[0], "NCCL did not abort a communicator within 50 ms of this failure: enough");
  access([](FakeNcclOrders& orders, FakeNcclReport&) { orders.hang_abort = false; });
  while (report().aborted < 1) std::this_thread::yield();
}

using NcclDeathTest = Nccl;

TEST_F(NcclDeathTest, AnAbortThatHangsEndsTheProcess) {
  testing::FLAGS_gtest_death_test_style = "threadsafe";
  EXPECT_DEATH(
      {
        options.abort_limit = milliseconds(50);
        make_all(1);
        access([](FakeNcclOrders& orders, FakeNcclReport&) { orders.hang_abort = true; });
        ranks[0]->abort("enough");
      },
      "NCCL did not abort a communicator within 50 ms of this failure: enough");
}

TEST_F(Nccl, AnEndThatHangsIsAborted) {
  options.finish_limit = milliseconds(50);
  access([](FakeNcclOrders& orders, FakeNcclReport&) { orders.hang_finalize = true; });
  make_all(2);
  ranks.clear();
  EXPECT_EQ(report().aborted, 2);
  EXPECT_EQ(report().destroyed, 0);
}

TEST_F(Nccl, RanksThatDoNotComeAreNamed) {
  limits.connect = milliseconds(50);
  const auto made = make(1, 3);
  ASSERT_FALSE(made);
  EXPECT_EQ(made.failure().kind, FailureKind::kTimeout);
  EXPECT_THAT(made.failure().message, HasSubstr("0, 2"));
}

TEST_F(Nccl, ConnectingThatGoesOnForeverIsATimeoutAndAborted) {
  limits.connect = milliseconds(300);
  access([](FakeNcclOrders& orders, FakeNcclReport&) { orders.never_connects = 0; });
  const auto made = make(0, 1);
  ASSERT_FALSE(made);
  EXPECT_EQ(made.failure().kind, FailureKind::kTimeout);
  EXPECT_EQ(report().made, report().aborted);
}

TEST_F(Nccl, ConnectingOfDevicesIsCalledOffAndAborted) {
  std::stop_source stop;
  options.formation.stop = stop.get_token();
  access([](FakeNcclOrders& orders, FakeNcclReport&) { orders.never_connects = 0; });
  auto making = std::async(std::launch::async, [&] { return make(0, 1); });
  while (report().made == 0 && making.wait_for(milliseconds(1)) == std::future_status::timeout) {
  }
  stop.request_stop();
  const auto made = making.get();
  ASSERT_FALSE(made);
  EXPECT_EQ(made.failure().kind, FailureKind::kAborted);
  EXPECT_EQ(report().aborted, 1);
}

TEST_F(Nccl, AConnectionThatIsRefusedIsSaid) {
  limits.connect = milliseconds(300);
  access([](FakeNcclOrders& orders, FakeNcclReport&) { orders.refused_rank = 0; });
  const auto made = make(0, 1);
  ASSERT_FALSE(made);
  EXPECT_EQ(made.failure().kind, FailureKind::kUnreachable);
  EXPECT_THAT(made.failure().message, HasSubstr("NCCL cannot connect: fake error"));
}

TEST_F(Nccl, AnOldVersionIsRefused) {
  access([](FakeNcclOrders& orders, FakeNcclReport&) { orders.version = 22'601; });
  try {
    const NcclLibrary library(CONCERTO_FAKE_NCCL);
    FAIL() << "it was taken";
  } catch (const Error& error) {
    EXPECT_EQ(error.code(), ErrorCode::kUnsupported);
    EXPECT_EQ(error.message(), "NCCL version 22601 is too old; version 22602 or later is required");
  }
}

TEST_F(Nccl, WhatIsNoNcclIsRefused) {
  try {
    const SharedLibrary library(CONCERTO_FAKE_NCCL);
    void (*function)() = nullptr;
    library.resolve("ncclOfNoVersion", function);
    FAIL() << "it has everything";
  } catch (const Error& error) {
    EXPECT_THAT(error.message(), HasSubstr("does not export ncclOfNoVersion"));
  }
  options.library = "/no/such/libnccl.so";
  EXPECT_THAT(nccl_obstacle(options), HasSubstr("cannot load '/no/such/libnccl.so'"));
  EXPECT_THROW((void)SharedLibrary::load("", {"libsuchlibraryisnowhere.so.2"}, "such"), Error);
}

// The table of functions against the real thing, where there is one. It needs no device.
TEST_F(Nccl, TheRealLibraryHasWhatIsUsed) {
  try {
    const NcclLibrary library("");
    EXPECT_GE(library.version(), nccl::kOldestVersion);
    nccl::UniqueId first{};
    nccl::UniqueId second{};
    ASSERT_EQ(library.api().get_unique_id(&first), nccl::Status::kSuccess);
    ASSERT_EQ(library.api().get_unique_id(&second), nccl::Status::kSuccess);
    EXPECT_NE(std::string(first.bytes, 128), std::string(second.bytes, 128));
    EXPECT_STRNE(library.api().error_string(nccl::Status::kRemoteError),
                 library.api().error_string(nccl::Status::kSuccess));
  } catch (const Error& error) {
    GTEST_SKIP() << "SKIPPED: " << error.message();
  }
}

}  // namespace
}  // namespace concerto
