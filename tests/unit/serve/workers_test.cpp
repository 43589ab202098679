// The order in which waiting requests are taken.
#include <future>

#include <gmock/gmock.h>

#include "http/fair_thread_pool.hpp"

namespace concerto::serve {
namespace {

/// Negative jobs have been abandoned. All jobs arrive while the only thread is busy.
std::vector<std::vector<int>> batches_of(const std::vector<std::pair<std::string, int>>& jobs) {
  std::vector<std::vector<int>> batches;
  std::promise<void> busy;
  std::promise<void> queued;
  const auto work = [&](const std::vector<int>& batch, unsigned) {
    if (batch != std::vector{0}) return batches.push_back(batch);
    busy.set_value();
    queued.get_future().wait();
  };
  {
    FairThreadPool<int> workers(1, 3, {[](int job) { return job < 0; }, work});
    workers.push("", 0);
    busy.get_future().wait();
    for (const auto& [client, job] : jobs) workers.push(client, job);
    queued.set_value();
  }
  return batches;
}

TEST(FairThreadPool, ClientsTakeTurnsInEachBatch) {
  EXPECT_THAT(batches_of({{"a", 1}, {"a", 2}, {"a", 3}, {"b", 4}}),
              testing::ElementsAre(std::vector{1, 4, 2}, std::vector{3}));
}

TEST(FairThreadPool, TheNewestComeFirstOnceAClientHasLeft) {
  EXPECT_THAT(batches_of({{"a", -1}, {"a", 2}, {"a", 3}, {"a", 4}, {"a", -5}}),
              testing::ElementsAre(std::vector{4, 3, 2}));
}

}  // namespace
}  // namespace concerto::serve
