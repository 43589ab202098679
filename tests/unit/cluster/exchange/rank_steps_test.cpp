// Steps that all workers take together. The workers are threads of this process.
#include "cluster/exchange/rank_steps.hpp"

#include <numeric>
#include <thread>

#include <gmock/gmock.h>

#include "comm/communicators.hpp"
#include "support/inproc_communicator.hpp"

namespace concerto {
namespace {

TEST(RankSteps, AllWorkersLearnTheReasonOfAnError) {
  InprocGroup group = make_inproc_group(3, {});
  std::vector<ErrorReason> reasons(3, ErrorReason::kOther);
  std::vector<std::jthread> threads(3);
  for (Rank rank = 0; rank < 3; ++rank) {
    threads[rank] = std::jthread([&, rank] {
      RankSteps steps(*group.ranks[rank], kFirstMembership, Purpose::kConsistencyMetrics);
      try {
        steps.work_together([rank] {
          if (rank == 1) throw Error(ErrorCode::kIo, "any words").because(ErrorReason::kSuperseded);
        });
      } catch (const SharedError& error) {
        reasons[rank] = error.reason();
      }
    });
  }
  threads.clear();
  EXPECT_THAT(reasons, testing::Each(ErrorReason::kSuperseded));
}

TEST(RankSteps, TheRootSendsALongBroadcastOnlyOnce) {
  std::vector<std::uint32_t> whole(1'000'003);
  std::iota(whole.begin(), whole.end(), 0U);
  for (const Rank workers : {2U, 5U}) {
    InprocGroup group = make_inproc_group(workers, {});
    const Rank root = workers / 2;
    std::vector<std::jthread> threads(workers);
    for (Rank rank = 0; rank < workers; ++rank) {
      threads[rank] = std::jthread([&, rank] {
        std::vector<std::uint32_t> own = rank == root ? whole : std::vector<std::uint32_t>(whole.size());
        RankSteps(*group.ranks[rank], kFirstMembership, Purpose::kSnapshots)
            .broadcast(root, std::as_writable_bytes(std::span(own)));
        EXPECT_TRUE(own == whole);
      });
    }
    threads.clear();
    EXPECT_EQ(group.ranks[root]->counters().bytes_sent, std::span(whole).size_bytes());
    EXPECT_EQ(group.ranks[root]->counters().bytes_received, 0U);
  }
}

}  // namespace
}  // namespace concerto
