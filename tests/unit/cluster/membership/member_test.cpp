// The bytes that members exchange, and the words that they say. tests/sim/membership/group_run.cpp has their agreement.
#include "cluster/membership/member.hpp"

#include <string>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/random/rng.hpp"
#include "cluster/control/dial.hpp"
#include "comm/run_keys.hpp"

namespace concerto {
namespace {

Roster drawn_roster(Random& random) {
  Roster roster;
  roster.formed = 1 + random() % 1000;
  roster.epoch = roster.formed + random() % 3;
  roster.stage = static_cast<RunStage>(random() % 4);
  roster.change = static_cast<RosterChange>(random() % 10);
  for (Rank rank = random() % 9; rank < 20; rank += 1 + random() % 9)
    roster.members.push_back({rank, random(), random() % 2 == 0});
  roster.subject = {random(), random()};
  roster.took = Tick(random());
  for (std::string* text : {&roster.snapshot, &roster.note, &roster.evidence}) {
    while (random() % 6 != 0) text->push_back(static_cast<char>(random()));
  }
  if (roster.change == RosterChange::kLeased) roster.order = roster.note + roster.snapshot;
  if (roster.change == RosterChange::kDialed) roster.order = encode_dial_change({{}, roster.epoch});
  return roster;
}

TEST(RosterBytes, ComeBackAndNoOthersPassForThem) {
  Random random(1);
  for (int i = 0; i < 1000; ++i) {
    const Roster roster = drawn_roster(random);
    std::string bytes = encode_roster(roster);
    ASSERT_EQ(parse_roster(bytes), roster);
    ASSERT_FALSE(parse_roster(bytes.substr(0, random.below(bytes.size()))));
    ASSERT_FALSE(parse_roster(bytes + " "));
    char& changed = bytes[random.below(bytes.size())];
    changed = static_cast<char>(changed ^ (1 << random.below(8)));
    ASSERT_NE(parse_roster(bytes), roster);
  }
}

TEST(RosterBytes, NeedMembersInRisingOrder) {
  Roster roster;
  EXPECT_FALSE(parse_roster(encode_roster(roster)));
  roster.members = {{1, 1}, {1, 2}};
  EXPECT_FALSE(parse_roster(encode_roster(roster)));
  EXPECT_FALSE(parse_roster("roster1 1 1 0 0 0 4000000000 "));
}

TEST(BeatText, ComesBackAndIsNoneWhenCut) {
  Random random(2);
  for (int i = 0; i < 1000; ++i) {
    const Beat beat{{random(), random(), random(), random(), i % 2 == 0}, random(), i % 3 == 0, i % 5 == 0};
    const std::string text = to_text(beat);
    ASSERT_EQ(parse_beat(text), beat);
    ASSERT_FALSE(parse_beat(text.substr(0, random.below(text.size()))));
  }
}

/// Rank 2 of a run in training, over a store that answers at once.
class LoneMember {
 public:
  LoneMember(Rank ranks, Rank min_ranks, bool has_own_store = false, Rank least_workers = 1)
      : member(options_with(min_ranks, has_own_store, least_workers), RunRecords(first_of(ranks)), {}) {
    member.advance(1, RunStage::kTraining, "note");
    settle();
  }
  void put(const std::string& key, const std::string& value) {
    ++stored_.revision;
    stored_.entries.push_back({key, value, stored_.revision, stored_.revision});
    member.watched(StoreEvent{false, stored_.entries.back()});
  }
  void settle() {
    for (member.decide(); const auto call = member.take_call(); member.decide()) {
      if (call->kind == StoreCall::Kind::kRead) {
        member.listed(stored_);
      } else if (call->kind == StoreCall::Kind::kErase) {
        std::erase_if(stored_.entries, [key = call->key](const StoreEntry& entry) { return entry.key == key; });
        ++stored_.revision;
        member.call_ended(true);
      } else {
        put(call->key, call->value);
        member.call_ended(true);
      }
    }
  }
  void lose_first_two() {
    put(run_keys::death(0, 1), "killed");
    put(run_keys::death(1, 1), "killed");
    settle();
  }
  std::string answer_to(const std::string& request) {
    const std::string name = std::to_string(stored_.revision);
    put(run_keys::request(name), request);
    settle();
    const std::string* answer = member.records().value(run_keys::answer(name));
    return answer != nullptr ? *answer : describe(member.roster());
  }
  [[nodiscard]] std::string last_words() const { return member.end().value_or(GroupEnd{}).why.failure.message; }

  Member member;

 private:
  static MemberOptions options_with(Rank min_ranks, bool has_own_store, Rank least_workers) {
    MemberOptions options;
    options.self = {2, 1};
    options.min_ranks = min_ranks;
    options.has_own_store = has_own_store;
    options.least_workers = [least_workers](const std::string& /*note*/) { return least_workers; };
    return options;
  }
  static Roster first_of(Rank ranks) {
    Roster roster;
    for (Rank rank = 0; rank < ranks; ++rank) roster.members.push_back({rank, 1});
    return roster;
  }
  Store::Listing stored_;
};

TEST(MemberWords, TheNewFirstSaysTheLossesThatNobodyLivedToSay) {
  LoneMember rank(3, 1);
  rank.lose_first_two();
  const std::vector<MemberLine> lines = rank.member.take_lines();
  ASSERT_EQ(lines.size(), 2U);
  EXPECT_EQ(lines[0].text, "rank 0 is lost: killed; evicted after 0.00 s, the run has 2 workers");
  EXPECT_EQ(lines[1].text, "rank 1 is lost: killed; evicted after 0.00 s, the run has 1 worker");
  EXPECT_EQ(rank.member.roster().note, "note");
}

TEST(MemberWords, EachRefusalHasItsReason) {
  using ::testing::HasSubstr;
  LoneMember rank(5, 1);
  rank.lose_first_two();
  for (const char* nonsense : {"", "leave", "leave 3", "leave 3 1 1", "leave -3 1", "rollback ", "dance"}) {
    EXPECT_THAT(rank.answer_to(nonsense), HasSubstr("unrecognized request")) << nonsense;
  }
  EXPECT_THAT(rank.answer_to("leave 3 2"), HasSubstr("not a member"));
  EXPECT_THAT(rank.answer_to("leave 3 1"), HasSubstr("is handing over"));
  EXPECT_THAT(rank.answer_to("leave 3 1"), HasSubstr("already leaving"));
  rank.put(std::string(run_keys::kMinRanks), "2");
  EXPECT_THAT(rank.answer_to("leave 4 1"), HasSubstr("1 of the 2 workers that --min-ranks"));
  rank.put(run_keys::death(4, 1), "killed");
  EXPECT_THAT(rank.answer_to("leave 2 1"), HasSubstr("the last worker of the run"));
}

TEST(MemberWords, WorkersStayIfTheOthersLackMemory) {
  using ::testing::HasSubstr;
  LoneMember rank(6, 1, false, 3);
  rank.lose_first_two();
  EXPECT_THAT(rank.answer_to("leave 3 1"), HasSubstr("is handing over"));
  EXPECT_THAT(rank.answer_to("leave 4 1"), HasSubstr("not have enough memory for the model, which needs 3 workers"));
  rank.put(run_keys::death(5, 1), "killed");
  rank.settle();
  for (const RosterMember& member : rank.member.roster().members) EXPECT_FALSE(member.is_leaving);
  rank.put(run_keys::death(4, 1), "killed");
  EXPECT_THAT(rank.answer_to("rollback a"), HasSubstr("try again when a worker has joined"));
}

TEST(MemberOrders, FollowOnlyTheRosterThatTheyWereMadeFor) {
  LoneMember rank(4, 1);
  rank.member.offer(1, RosterChange::kLeased, "late", "a");
  rank.member.offer(2, RosterChange::kLeased, "rank 3 is slow", "b");
  rank.member.offer(2, RosterChange::kLeased, "second", "c");
  rank.settle();
  EXPECT_EQ(rank.member.roster().epoch, 3U);
  EXPECT_EQ(rank.member.roster().formed, 3U);
  EXPECT_EQ(rank.member.roster().order, "b");
  EXPECT_EQ(describe(rank.member.roster()), "leases: rank 3 is slow");
}

TEST(MemberOrders, GiveWayToVerdictsAndRequests) {
  LoneMember rank(4, 1);
  rank.member.offer(2, RosterChange::kLeased, "", "a");
  rank.lose_first_two();
  rank.member.offer(4, RosterChange::kLeased, "", "b");
  EXPECT_THAT(rank.answer_to("leave 3 1"), ::testing::HasSubstr("is handing over"));
  for (const Roster& roster : rank.member.records().rosters()) EXPECT_FALSE(is_order(roster.change));
}

TEST(MemberOrders, RequestsForALevelWaitInTurnAndHoldUpNoOther) {
  LoneMember rank(4, 1);
  rank.lose_first_two();
  const auto waiting = [&] { return rank.member.level_to_set().value_or(OperatorRequest{}).level; };
  rank.put(run_keys::request("z"), "level first");
  rank.put(run_keys::request("a"), "level second");
  EXPECT_THAT(rank.answer_to("leave 3 1"), ::testing::HasSubstr("is handing over"));
  EXPECT_EQ(waiting(), "first");
  rank.member.offer(5, RosterChange::kDialed, "why", encode_dial_change({{{}, DialCause::kOperator, "why", "z"}, 7}));
  rank.settle();
  EXPECT_EQ(rank.member.take_lines().back().text, "level is eventual from sweep 7: why");
  EXPECT_EQ(waiting(), "second");
  rank.member.answer("a", "no");
  rank.settle();
  EXPECT_THAT(rank.member.records().value(run_keys::answer("a")), ::testing::Pointee(std::string("no")));
  EXPECT_EQ(waiting(), "");
  rank.member.advance(6, RunStage::kPublishing, "");
  EXPECT_EQ(rank.answer_to("level third"), "training has already ended");
}

TEST(MemberWords, OfTheEndOfARun) {
  LoneMember rigid(3, 0);
  rigid.member.report({}, "in epoch 3");
  rigid.lose_first_two();
  EXPECT_EQ(rigid.last_words(), "rank 0 is dead: killed, while rank 2 was in epoch 3");
  LoneMember told(3, 1);
  told.put(run_keys::failure_of(1, 1), encode_failure({{FailureKind::kAborted, "no memory"}, 1}));
  EXPECT_EQ(told.last_words(), "rank 1 failed: no memory");
  LoneMember misled(3, 1);
  misled.put(run_keys::roster(3), "rubbish");
  EXPECT_EQ(misled.last_words(), "the rendezvous store contains an invalid membership view at run/rosters/0000000003");
}

TEST(MemberVerdicts, OfABrokenLinkTheNewcomerGoesThoughItIsTheLower) {
  for (const bool is_mutual : {false, true}) {
    LoneMember rank(3, 1);
    rank.lose_first_two();
    Roster joined = rank.member.roster();
    joined.formed = ++joined.epoch;
    joined.change = RosterChange::kJoined;
    joined.subject = {0, 2};
    joined.members.insert(joined.members.begin(), joined.subject);
    rank.put(run_keys::roster(joined.epoch), encode_roster(joined));
    rank.put(run_keys::suspicion(0, 2, 1), "nothing comes");
    for (Tick now{0}; now < Tick{6'000} && rank.member.roster() == joined; now += Tick{100}) {
      rank.member.pass_time(now);
      rank.member.renewed(now, false);
      if (!is_mutual || now == Tick{0}) rank.member.monitor().heard(0, {.node = {.incarnation = 2}});
      rank.settle();
    }
    EXPECT_EQ(rank.member.roster().ranks(), std::vector<Rank>{2}) << is_mutual;
  }
}

TEST(MemberVerdicts, FailedExchangesAreBlamedOnANewcomerOnlyUntilItHasTrained) {
  for (const std::uint32_t epochs : {1U, 10U}) {
    LoneMember rank(3, 1);
    rank.lose_first_two();
    Roster joined = rank.member.roster();
    joined.formed = ++joined.epoch;
    joined.change = RosterChange::kJoined;
    joined.subject = {3, 1};
    joined.members.push_back(joined.subject);
    rank.put(run_keys::roster(joined.epoch), encode_roster(joined));
    for (std::uint32_t epoch = 1; epoch <= epochs; ++epoch) rank.member.report({.epoch = epoch}, "");
    rank.member.collective_failed(joined.formed, {FailureKind::kUnreachable, "no route"}, {});
    for (Tick now{0}; now < Tick{3'000} && rank.member.roster() == joined; now += Tick{100}) {
      rank.member.pass_time(now);
      rank.member.renewed(now, false);
      rank.member.monitor().heard(3, {.node = {.incarnation = 1}});
      rank.settle();
    }
    EXPECT_EQ(rank.member.roster().change, epochs == 1 ? RosterChange::kLost : RosterChange::kReconnected);
  }
}

TEST(MemberLease, OnlyASoleMemberOutwaitsItsOwnLauncher) {
  for (const bool is_sole : {false, true}) {
    LoneMember rank(3, 1, true);
    if (is_sole) rank.lose_first_two();
    for (Tick now{0}; now < 2 * MemberOptions{}.store_silence; now += Tick{100}) {
      rank.member.pass_time(now);
      rank.member.decide();
    }
    EXPECT_TRUE(rank.member.is_paused());
    EXPECT_EQ(rank.member.is_over(), !is_sole);
  }
}

TEST(MemberPeers, InALargeRunAreItsNeighbours) {
  EXPECT_EQ(LoneMember(16, 1).member.monitor().peers().size(), 15U);
  const LoneMember rank(1000, 1);
  EXPECT_EQ(rank.member.monitor().peers().size(), 2U);
  EXPECT_EQ(rank.member.channel_peers(), (std::vector<RankLife>{{3, 1}, {4, 1}, {0, 1}, {1, 1}}));
}

}  // namespace
}  // namespace concerto
