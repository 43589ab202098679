// Of every store: calls and watches that were given an hour end when their process wants to.
#include <chrono>
#include <future>
#include <string>

#include <gtest/gtest.h>

#include "stores_under_test.hpp"

namespace concerto::test {
namespace {

using namespace std::chrono_literals;

class EndingClient : public ::testing::TestWithParam<StoreCase> {};

TEST_P(EndingClient, AProcessThatEndsDoesNotWaitForASilentStore) {
  const std::string reason = GetParam().why_not();
  if (!reason.empty()) GTEST_SKIP() << reason;
  const auto site = GetParam().make();
  const auto connected = site->client({1h, 1h});
  const auto fresh = site->client({1h, 1h});
  must(connected->put("a", "1"));
  site->freeze();
  for (Store* store : {connected.get(), fresh.get()}) {
    const auto watching = must(store->watch("w/", 0));
    auto call = std::async(std::launch::async, [&] { return store->get("a"); });
    auto next = std::async(std::launch::async, [&] { return watching->next(1h); });
    EXPECT_EQ(call.wait_for(50ms), std::future_status::timeout);
    store->limit_calls(10ms);
    store->limit_calls(1h);
    watching->interrupt();
    EXPECT_TRUE(next.get().ok());
    for (const Failure& failure : {call.get().failure(), store->keep_alive(1).failure(), store->list("").failure()})
      EXPECT_TRUE(failure.kind == FailureKind::kTimeout || failure.kind == FailureKind::kUnreachable)
          << failure.message;
  }
  site->thaw();
}

INSTANTIATE_TEST_SUITE_P(Stores, EndingClient, ::testing::ValuesIn(store_cases()),
                         [](const auto& instance) { return instance.param.name; });

}  // namespace
}  // namespace concerto::test
