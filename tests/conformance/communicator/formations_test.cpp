// Communicators of some ranks of a run, made again and again while members die, stop, or never come.
#include <chrono>
#include <csignal>
#include <ctime>
#include <filesystem>
#include <future>
#include <iterator>
#include <memory>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include <gmock/gmock.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "comm/patient_calls.hpp"
#include "groups.hpp"

namespace concerto {
namespace {

/// A rank's part of one formation.
struct Seat {
  std::unique_ptr<Network> network;
  std::unique_ptr<Communicator> communicator;  ///< null: see `failure`
  Failure failure;
};

class Formations : public ::testing::TestWithParam<Kind> {
 protected:
  /// Gives the next formation a prefix of its own.
  void begin(std::vector<RankLife> members) {
    stop = {};
    formation = {std::move(members), stop.get_token()};
    prefix = "collectives/" + std::to_string(++count_);
  }

  Seat take_seat(Rank place) {
    Seat seat;
    auto made = make(place, seat.network);
    if (made) {
      seat.communicator = std::move(made).value();
    } else {
      seat.failure = made.failure();
    }
    return seat;
  }
  std::future<Seat> come(Rank place) {
    return std::async(std::launch::async, [this, place] { return take_seat(place); });
  }
  std::vector<Seat> form(std::vector<RankLife> members) {
    begin(std::move(members));
    std::vector<std::future<Seat>> coming(formation.members.size());
    for (Rank place = 0; place < coming.size(); ++place) coming[place] = come(place);
    std::vector<Seat> seats;
    for (auto& one : coming) {
      seats.push_back(one.get());
      CONCERTO_CHECK(seats.back().communicator != nullptr, seats.back().failure.message.c_str());
    }
    return seats;
  }
  void await_key_of(Rank rank) {
    EXPECT_TRUE(follow_until(store_, "ranks/" + std::to_string(rank) + "/" + prefix,
                             std::chrono::steady_clock::now() + patient().connect, [](const auto&) { return true; }));
  }

  static void expect_gathering(const std::vector<Seat>& seats) {
    const Layout layout = even_layout(static_cast<Rank>(seats.size()), 1'000);
    std::vector<Bytes> buffers(seats.size());
    std::vector<OperationHandle> operations;
    for (Rank place = 0; place < seats.size(); ++place) {
      buffers[place] = layout.part_of(place);
      operations.push_back(seats[place].communicator->all_gather(tag(0), buffers[place], layout.blocks));
    }
    for (Rank place = 0; place < seats.size(); ++place) {
      EXPECT_TRUE(seats[place].communicator->wait(operations[place]));
      EXPECT_EQ(buffers[place], layout.whole);
    }
  }

  std::stop_source stop;
  Formation formation;
  std::string prefix;
  CommLimits limits = patient();

 private:
  Result<std::unique_ptr<Communicator>> make(Rank place, std::unique_ptr<Network>& network) {
    const auto size = static_cast<Rank>(formation.members.size());
    if (GetParam() == Kind::kGloo) {
      return make_gloo_communicator(store_, place, size, {"", "127.0.0.1", prefix, {}, {}, formation}, limits);
    }
    if (GetParam() == Kind::kChannel) {
      const Identity self{"job", Role::kRank, formation.rank_at(place), formation.members[place].incarnation};
      network = make_tls_network(authority_.issue(self));
      return make_channel_communicator(*network, store_, {self, size, "127.0.0.1:0", "", prefix, {}, formation},
                                       limits);
    }
    NcclOptions options;
    options.address = "127.0.0.1";
    options.prefix = prefix;
    options.formation = formation;
    return connect_nccl(store_, NcclLibrary(CONCERTO_FAKE_NCCL), std::make_unique<FakeDevice>(), place, size, options,
                        limits);
  }

  JobAuthority authority_{"job"};
  TemporaryFolder folder_;
  FolderStore store_{folder_.path()};
  int count_ = 0;
};

TEST_P(Formations, MembersWorkByPlaceDownToOneAndUpAgain) {
  using Lives = std::vector<RankLife>;
  for (const Lives& members : {Lives{{1, 1}, {4, 1}, {6, 3}}, Lives{{4, 1}}, Lives{{1, 2}, {4, 1}}}) {
    const std::vector<Seat> seats = form(members);
    expect_gathering(seats);
    for (Rank place = 0; place < seats.size(); ++place) {
      Communicator& communicator = *seats[place].communicator;
      EXPECT_EQ(communicator.rank(), place);
      EXPECT_EQ(communicator.rank_at(place), members[place].rank);
      communicator.abort("another roster");
      EXPECT_EQ(communicator.counters().interrupted_operations, 0U);
    }
  }
}

TEST_P(Formations, FailuresNameRanksAndSuspectPlaces) {
  const std::vector<Seat> seats = form({{4, 1}, {6, 2}});
  expect_gathering(seats);
  seats[1].communicator->abort("it ends");
  Communicator& left = *seats[0].communicator;
  ASSERT_FALSE(left.wait(left.barrier(tag(1))));
  const CommFailure met = left.failure().value_or(CommFailure{});
  EXPECT_THAT(met.failure.message, ::testing::HasSubstr("the connection to rank 6 was closed"));
  EXPECT_THAT(met.suspects, ::testing::ElementsAre(1));
  EXPECT_EQ(left.counters().interrupted_operations, 1U);
}

TEST_P(Formations, WhoDoesNotComeIsNamedByRank) {
  begin({{4, 1}, {6, 1}, {9, 1}});
  limits.connect = milliseconds(20);
  EXPECT_THAT(take_seat(1).failure.message, ::testing::HasSubstr("4, 9"));
}

TEST_P(Formations, ALateMemberIsAwaitedUntilConnectingIsCalledOff) {
  begin({{4, 1}, {6, 1}});
  limits.connect = milliseconds(0);
  limits.arrival = std::chrono::hours(24);
  std::future<Seat> waiting = come(0);
  await_key_of(4);
  stop.request_stop();
  const Seat seat = waiting.get();
  EXPECT_EQ(seat.failure.kind, FailureKind::kAborted) << seat.failure.message;
}

/// One member is a process, the others are threads, of which none is left when the next process is forked.
class FormationsWithVictim : public Formations {
 protected:
  Seat gather_until_failure(Rank place) {
    Seat seat = take_seat(place);
    if (!seat.communicator) return seat;
    Communicator& communicator = *seat.communicator;
    const std::stop_callback verdict(stop.get_token(), [&] { communicator.abort("a member is lost"); });
    Bytes buffer = layout_.whole;
    for (std::uint64_t i = 0; communicator.wait(communicator.all_gather(tag(i), buffer, layout_.blocks));) ++i;
    return seat;
  }

  pid_t start_victim(Rank place, int signal, std::chrono::nanoseconds after) {
    const pid_t victim = fork();
    CONCERTO_CHECK(victim >= 0, "no process");
    if (victim > 0) return victim;
    prctl(PR_SET_PDEATHSIG, SIGKILL);  // If the test crashes, a stopped orphan would keep its output open.
    sigevent event{};
    event.sigev_notify = SIGEV_SIGNAL;
    event.sigev_signo = signal;
    timer_t timer{};
    const itimerspec moment{{}, {0, after.count()}};
    if (timer_create(CLOCK_MONOTONIC, &event, &timer) == 0 && timer_settime(timer, 0, &moment, nullptr) == 0) {
      (void)gather_until_failure(place);
    }
    _exit(1);
  }

  void lose_one_and_go_on(Rank place, int signal, std::chrono::nanoseconds after) {
    std::vector<RankLife> members{{1, 1}, {4, 2}, {6, 1}};
    begin(members);
    const pid_t victim = start_victim(place, signal, after);
    auto one = std::async(std::launch::async, [&] { return gather_until_failure((place + 1) % 3); });
    auto other = std::async(std::launch::async, [&] { return gather_until_failure((place + 2) % 3); });
    siginfo_t ending{};
    EXPECT_EQ(waitid(P_PID, victim, &ending, WEXITED | WSTOPPED | WNOWAIT), 0);
    EXPECT_EQ(ending.si_status, signal);
    stop.request_stop();
    one.wait();
    other.wait();
    members.erase(members.begin() + place);
    expect_gathering(form(members));
    (void)kill(victim, SIGKILL);
    (void)waitpid(victim, nullptr, 0);
  }

  static std::ptrdiff_t entries_of(const char* folder) {
    return std::distance(std::filesystem::directory_iterator(folder), {});
  }

 private:
  Layout layout_ = even_layout(3, 1'500'000);
};

TEST_P(FormationsWithVictim, SurvivorsGoOnWheneverItIsKilledOrStoppedAndNothingLeaks) {
  constexpr int kRounds = 18;
  limits.operation = limits.connect = limits.reach = std::chrono::hours(24);  // no limit comes to the rescue
  lose_one_and_go_on(0, SIGKILL, milliseconds(1));
  const auto descriptors = entries_of("/proc/self/fd");
  const auto threads = entries_of("/proc/self/task");
  Random random(20, 0);
  for (Rank round = 0; round < kRounds; ++round) {
    lose_one_and_go_on(round % 3, round % 2 == 0 ? SIGKILL : SIGSTOP,
                       std::chrono::microseconds(1 + random.below(60'000)));
  }
  EXPECT_EQ(entries_of("/proc/self/fd"), descriptors);
  EXPECT_LT(entries_of("/proc/self/task"), threads + kRounds);  // one that was joined is listed a little longer
}

INSTANTIATE_TEST_SUITE_P(All, Formations, ::testing::Values(Kind::kGloo, Kind::kChannel, Kind::kNccl),
                         [](const auto& one) { return name_of(one.param); });
INSTANTIATE_TEST_SUITE_P(OverSockets, FormationsWithVictim, ::testing::Values(Kind::kGloo, Kind::kChannel),
                         [](const auto& one) { return name_of(one.param); });

}  // namespace
}  // namespace concerto
