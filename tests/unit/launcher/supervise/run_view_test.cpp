// What a launcher reads in the store: records in any order and of any bytes, and the evidence of heartbeats.
#include "supervise/run_view.hpp"

#include <string>

#include <gmock/gmock.h>

#include "base/random/rng.hpp"
#include "comm/run_keys.hpp"
#include "supervise/witness.hpp"

namespace concerto {
namespace {

TEST(RunView, RecordsCountOnceAndInTheirOrder) {
  RunView view({.nodes = 2, .max_ranks = 3});
  view.ingest(ledger_key(2), "drop 0 1");
  EXPECT_EQ(view.expected_worker_count(), 2U);
  view.ingest(ledger_key(1), "unknown");
  for (int i = 0; i < 2; ++i) view.ingest(ledger_key(0), "restart 0 1");
  EXPECT_EQ(view.record_count(), 3U);
  EXPECT_EQ(view.restarts(), 1U);
  EXPECT_THAT(view.free_ranks(5), ::testing::ElementsAre(1, 2));
}

TEST(RunView, DamagedTextIsRefusedOrMeansWhatItSays) {
  Random random(1);
  const auto damaged = [&random](std::string text) {
    const std::string letters = "0123456789 -+/x\n";
    const auto at = random.below(text.size());
    const auto count = random.below(12);
    return text.replace(at, 1, count, letters[random.below(letters.size())]);
  };
  for (std::uint32_t i = 1; i < 2'000; ++i) {
    const LedgerRecord record{.kind = static_cast<LedgerRecord::Kind>(i % 4), .node = random(), .rank = random()};
    const JobPolicy policy{.nodes = i, .ranks_per_node = 2, .max_restarts = random(), .max_ranks = 3 * i};
    EXPECT_EQ(parse_record(encode_record(record)), record);
    EXPECT_EQ(parse_policy(encode_policy(policy)), policy);
    const std::string text = damaged(encode_record(record));
    const auto other = parse_record(text);
    EXPECT_TRUE(!other || encode_record(*other) == text);
    const JobPolicy read = parse_policy(damaged(encode_policy(policy))).value_or(policy);
    EXPECT_TRUE(read.world_size() > 0 && read.world_size() <= read.max_ranks);
  }
  for (const char* key : {"p/", "p/1/", "p//1", "p/-1", "p/4294967296", "q/1"}) {
    EXPECT_TRUE(numbers_in_key(key, "p/").empty()) << key;
  }
}

TEST(Witness, SharesASuspicionOnlyOnEvidenceOfItsOwn) {
  Roster roster;
  roster.members = {{.rank = 0, .incarnation = 1}, {.rank = 1, .incarnation = 2}};
  Witness witness;
  const auto review = [&](bool is_stopped) {
    const auto changes = witness.review_suspicions(roster, [is_stopped](const IncarnationId&) { return is_stopped; });
    return changes.empty() ? "" : changes.front().evidence.value_or("taken back");
  };
  witness.observe_key(run_keys::suspicion(0, 1, 1), false);
  witness.observe_key(run_keys::suspicion(5, 1, 2), false);
  EXPECT_EQ(review(true), "");
  witness.observe_key(run_keys::suspicion(0, 1, 2), false);
  for (const Rank rank : {0U, 1U, 0U, 0U}) witness.observe_key(run_keys::heartbeat(rank), false);
  EXPECT_EQ(review(false), "");
  witness.observe_key(run_keys::heartbeat(0), false);
  EXPECT_EQ(review(false), "no heartbeat in the store during the last 3 heartbeats of rank 0");
  witness.observe_key(run_keys::heartbeat(1), false);
  EXPECT_EQ(review(false), "taken back");
  EXPECT_EQ(review(true), "its process is stopped");
  witness.observe_key(run_keys::suspicion(0, 1, 2), true);
  EXPECT_EQ(review(true), "taken back");
}

}  // namespace
}  // namespace concerto
