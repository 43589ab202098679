// A reader's replica in a seeded world of ranks, which make versions, hand blocks over, roll back and fail to answer
// between any two of its questions. A row's factors say which state they are of.
#include "serve/sources/replica.hpp"

#include <random>

#include <gtest/gtest.h>

#include "base/codec/little_endian.hpp"

namespace concerto::serve {
namespace {

constexpr RowIndex kRowsOfTable = 6;
constexpr std::uint32_t kBlocksOfJob = 4;  // two of users, two of items
constexpr Rank kRanksOfJob = 3;

class SimulatedRanks final : public ReaderLinks {
 public:
  explicit SimulatedRanks(unsigned seed) : draw(seed) {
    description.rank = 4;

    description.model.user_ids = description.model.item_ids = IdMap::indices(kRowsOfTable, seed, 0);
    description.model.item_counts.assign(kRowsOfTable, 1);
    for (const Side side : {Side::kUsers, Side::kItems}) {
      for (const RowIndex first : {0U, 3U}) description.blocks.push_back({side, {{first, first + 3}}});
    }
    stamps.fill({1, 1, 0, 0});
  }

  std::vector<Rank> ranks() override { return {0, 1, 2}; }
  std::vector<ReadResponse> ask(std::vector<WorkerRequest> questions, Deadline) override {
    std::vector<ReadResponse> answers;
    for (const auto& [rank, question] : questions) {
      go_on();
      answers.push_back(is_calm || draw() % 12 != 0 ? answer(rank, question) : ReadResponse{});
    }
    return answers;
  }

  void go_on() {
    const auto block = static_cast<std::uint32_t>(draw() % kBlocksOfJob);
    const unsigned lot = is_calm ? 100 : static_cast<unsigned>(draw() % 100);
    if (lot < 50) {
      ++stamps[block].serial;
      stamps[block].epoch += lot % 2;
    } else if (lot < 55) {
      owners[block] = static_cast<Rank>(draw() % (kRanksOfJob + 1));  // or nobody, for a while
      ++stamps[block].term;
    } else if (lot == 55) {
      stamps.fill({stamps[0].start + 1, 1, 0, stamps[block].epoch / 2});
    }
  }

  std::mt19937 draw;
  JobDescription description;
  std::array<BlockStamp, kBlocksOfJob> stamps;
  std::array<Rank, kBlocksOfJob> owners{0, 1, 2, 0};
  bool is_calm = false;

 private:
  [[nodiscard]] ReadResponse answer(Rank rank, const ReadRequest& question) const {
    ReadResponse made{.is_served = true, .layout = 7};
    if (question.kind == ReadRequest::Kind::kDescription) {
      made.bytes = encode_description(description);
      made.total = made.bytes.size();
      return made;
    }
    for (std::uint32_t block = 0; block < kBlocksOfJob; ++block) {
      if (owners[block] == rank && (question.rows.empty() || block == question.block))
        made.blocks.push_back({block, stamps[block]});
    }
    if (!question.rows.empty() && made.blocks.empty()) return {};
    for (const RowIndex row : question.rows) {
      const BlockStamp& stamp = stamps[question.block];
      append_numbers(made.bytes, float(row), float(stamp.start), float(stamp.serial), float(stamp.epoch));
    }
    return made;
  }
};

/// Reads one row, and holds it against the state that its block had when the read began.
void read_and_judge(Replica& replica, SimulatedRanks& job, const ReadLevel& level) {
  const Side side = job.draw() % 2 == 0 ? Side::kUsers : Side::kItems;
  const auto row = static_cast<RowIndex>(job.draw() % kRowsOfTable);
  const BlockStamp before = job.stamps[(side == Side::kItems ? 2 : 0) + row / 3];
  Query query{Query::Kind::kFactors, level};
  (side == Side::kUsers ? query.users : query.items).push_back(job.description.model.user_ids.text(row));
  const std::optional<Reading> at_once = replica.try_read(query);
  const Reading reading = at_once ? *at_once : replica.read(query, Deadline::clock::now() + std::chrono::hours(1));
  const FactorTable table = reading.view->factors(side, std::array{row});
  const auto value = [&](std::size_t k) { return static_cast<std::uint32_t>(table.row(0)[k]); };
  EXPECT_EQ(value(0), row);
  EXPECT_EQ(reading.version, "epoch-" + std::to_string(value(3)));
  if (level.kind == ReadLevel::Kind::kEventual) return;
  EXPECT_GE(value(1), before.start);
  EXPECT_LE(reading.lag, level.max_lag);
  if (value(1) > before.start) return;
  EXPECT_GE(value(3) + reading.lag, before.epoch);
  EXPECT_TRUE(level.kind == ReadLevel::Kind::kBounded || value(2) >= before.serial);
}

TEST(Replica, EveryAnswerKeepsItsLevelAndAllAreGivenOnceOwnersAnswer) {
  const std::array<ReadLevel, 4> levels = {
      {{ReadLevel::Kind::kStrong}, {ReadLevel::Kind::kBounded, 0}, {ReadLevel::Kind::kBounded, 2}, {}}};
  std::array<int, levels.size()> answered{};
  for (unsigned seed = 0; seed < 200 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    SimulatedRanks job(seed);
    Replica replica(job,
                    {.cache_bytes = std::uint64_t{seed % 2} * 1'000'000, .user_ttl = std::chrono::hours(seed % 3)});
    const auto refresh = [&] { replica.refresh(Deadline::clock::now() + std::chrono::hours(1)); };
    for (int step = 0; step < 100; ++step) try {
        job.go_on();
        const std::size_t lot = job.draw() % (levels.size() + 1);
        if (lot == levels.size()) {
          refresh();
          continue;
        }
        read_and_judge(replica, job, levels[lot]);
        ++answered[lot];
      } catch (const Refusal& refusal) {
        EXPECT_EQ(refusal.status(), 503U);
      }
    job.is_calm = true;
    job.owners.fill(0);
    refresh();
    for (const ReadLevel& level : levels) read_and_judge(replica, job, level);
  }
  for (const int count : answered) EXPECT_GT(count, 1'000);
}

TEST(Replica, IsNotReadyUntilTheOwnersOfAllUsersHaveAnswered) {
  SimulatedRanks job(1);
  job.is_calm = true;
  job.owners = {0, kRanksOfJob, 0, 0};  // The second block of users has no owner yet.
  Replica replica(job, {});
  const Deadline deadline = Deadline::clock::now() + std::chrono::hours(1);
  EXPECT_THROW(replica.refresh(deadline), Refusal);
  EXPECT_EQ(replica.status().version, "");

  job.owners[1] = 1;
  replica.refresh(deadline);
  EXPECT_EQ(replica.status().version, "epoch-0");
  Query query{Query::Kind::kFactors};
  query.users.push_back(job.description.model.user_ids.text(kRowsOfTable - 1));
  EXPECT_EQ(replica.read(query, deadline).version, "epoch-0");
}

}  // namespace
}  // namespace concerto::serve
