// An error in one worker's step reaches all workers, which are threads of this process.
#include "cluster/exchange/rank_steps.hpp"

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

}  // namespace
}  // namespace concerto
