// From facts to findings, each problem with what mends it; and who measures with whom.
#include <set>
#include <sstream>
#include <thread>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "concerto/base/error.hpp"

#include "cli/doctor/judge.hpp"
#include "cli/doctor/page.hpp"
#include "cli/doctor/probe.hpp"
#include "comm/communicators.hpp"
#include "support/inproc_communicator.hpp"

namespace concerto::doctor {
namespace {

using ::testing::AllOf;
using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::Field;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

/// A rank with which all is well, on a machine of its own.
Facts healthy(Rank rank = 0) {
  Facts facts;
  facts.rank = rank;
  const std::string address = "10.0.0." + std::to_string(rank + 1);
  facts.place = {"h" + std::to_string(rank), "boot-" + std::to_string(rank), address, "", "", ""};
  facts.interfaces = {"lo 127.0.0.1", "eth0 " + address};
  facts.name_addresses = {address};
  facts.open_files = 1024;
  facts.open_files_most = 1'048'576;
  facts.memory_available = std::uint64_t{8} << 30;
  facts.memory_held = std::uint64_t{10} << 20;
  facts.memory_needed = std::uint64_t{1} << 30;
  facts.memory_of = "training with 64 factors";
  facts.cuda_obstacle = "no GPU";
  facts.store = "etcd at http://e:1";
  facts.store_ms = 1.0;
  return facts;
}

Expectations expecting(Rank ranks = 1) {
  Expectations expected;
  expected.ranks = ranks;
  expected.has_config = true;
  expected.config.data.train = "train";
  expected.config.output.model = "model";
  return expected;
}

/// What is not well.
std::vector<Finding> trouble(const Expectations& expected, const std::vector<Facts>& ranks) {
  std::vector<Finding> found = judge(expected, ranks);
  std::erase_if(found, [](const Finding& finding) { return finding.level == Level::kOk; });
  return found;
}

auto finding(Level level, const std::string& check, const std::vector<Rank>& ranks, const std::string& what,
             const std::string& mend) {
  return AllOf(Field(&Finding::level, level), Field(&Finding::check, check), Field(&Finding::ranks, ranks),
               Field(&Finding::what, HasSubstr(what)), Field(&Finding::mend, HasSubstr(mend)));
}

TEST(Doctor, AHealthyRankIsWell) {
  EXPECT_THAT(trouble(expecting(), {healthy()}), IsEmpty());
  EXPECT_THAT(trouble(expecting(2), {healthy(0), healthy(1)}), IsEmpty());
  Expectations bare;
  EXPECT_THAT(trouble(bare, {healthy()}), IsEmpty());
}

TEST(Doctor, ChecksComeInOrderAndWhatIsCommonOnce) {
  auto found = judge(expecting(2), {healthy(0), healthy(1)});
  if (!has_gloo()) {
    ASSERT_EQ(found.back().check, "gloo");
    found.pop_back();
  }
  std::vector<std::string> checks;
  for (const Finding& one : found) {
    checks.push_back(one.check);
    EXPECT_EQ(one.ranks.size(), one.check == "encryption" || one.check == "name" ? 1U : 2U) << one.check;
  }
  EXPECT_THAT(checks, ElementsAre("ranks", "interfaces", "name", "name", "store", "ports", "encryption", "gpu", "nccl",
                                  "threads", "memory", "open files", "data", "output"));
}

TEST(Doctor, AnInterfaceThatIsNotThere) {
  Expectations expected = expecting();
  expected.config.cluster.network_interface = "eth9";
  Facts facts = healthy();
  facts.place.address = "";
  facts.place.why = "no such interface";
  EXPECT_THAT(
      trouble(expected, {facts}),
      ElementsAre(finding(Level::kProblem, "interfaces", {0}, "no such interface",
                          "cluster.network_interface = \"eth9\"; available interfaces: lo 127.0.0.1, eth0 10.0.0.1")));
}

TEST(Doctor, ANameThatOthersCannotUseMattersBetweenMachines) {
  Facts looped = healthy(1);
  looped.name_addresses = {"127.0.1.1"};
  looped.place.address = "127.0.1.1";
  EXPECT_THAT(trouble(expecting(2), {healthy(0), looped}),
              ElementsAre(finding(Level::kProblem, "name", {1}, "h1 resolves to 127.0.1.1, which other machines cannot",
                                  "cluster.network_interface, or correct the machine's line in /etc/hosts")));
  looped.rank = 0;
  EXPECT_THAT(trouble(expecting(), {looped}), IsEmpty());
  Facts guest = healthy(1);
  guest.place.network = "another";
  guest.place.store_at = "10.0.0.9";
  EXPECT_THAT(judge(expecting(2), {looped, guest}),
              Contains(finding(Level::kOk, "name", {0}, "connect to 10.0.0.9", "")));
  Facts beside = looped;
  beside.rank = 1;
  EXPECT_THAT(trouble(expecting(2), {looped, beside}), IsEmpty());  // one machine
}

TEST(Doctor, PortsOfAllRanksOfAMachine) {
  std::vector<Facts> ranks{healthy(0), healthy(1)};
  for (Facts& facts : ranks) {
    facts.place = healthy(0).place;
    facts.local_size = 2;
    facts.ports = "7000-7003";
  }
  EXPECT_THAT(judge(expecting(2), ranks),
              Contains(finding(Level::kOk, "ports", {0, 1}, "up to 2 ports in 7000-7003", "")));
  ranks[0].ports_lacking = 1;
  EXPECT_THAT(trouble(expecting(2), ranks),
              ElementsAre(finding(Level::kProblem, "ports", {0, 1}, "has 1 free", "cluster.ports")));
}

TEST(Doctor, TheStore) {
  Facts facts = healthy();
  facts.store_problem = "etcd at http://e:1 cannot be reached";
  EXPECT_THAT(trouble(expecting(), {facts}),
              ElementsAre(finding(Level::kProblem, "store", {0}, "cannot be reached", "cluster.store")));
  facts.store_problem = "";
  facts.store_ms = 300.0;
  EXPECT_THAT(trouble(expecting(), {facts}), ElementsAre(finding(Level::kWarning, "store", {0}, "300.0 ms", "nearer")));
}

TEST(Doctor, Certificates) {
  Facts facts = healthy();
  facts.certificates = {{"/a.pem", -100.0, -2.0, ""},
                        {"/b.pem", -1.0, 3.0, ""},
                        {"/c.pem", -1.0, 240.0, ""},
                        {"/d.pem", 0.5, 100.0, ""},
                        {"/e.pem", 0.0, 0.0, "no certificate (PEM)"}};
  EXPECT_THAT(
      trouble(expecting(), {facts}),
      ElementsAre(finding(Level::kProblem, "certificates", {0}, "/a.pem expired 2 h ago", "new certificate"),
                  finding(Level::kProblem, "certificates", {0}, "/d.pem becomes valid in 0.5 h", "new certificate"),
                  finding(Level::kProblem, "certificates", {0}, "/e.pem: no certificate (PEM)", "security"),
                  finding(Level::kWarning, "certificates", {0}, "/b.pem expires in 3.0 h", "new certificate")));
}

TEST(Doctor, Links) {
  std::vector<Facts> ranks{healthy(0), healthy(1), healthy(2)};
  ranks[0].links = {{1, 0.1, 1000.0}, {2, 0.1, 100.0}};
  ranks[1].links = {{2, 0.1, 1100.0}};
  EXPECT_THAT(trouble(expecting(3), ranks),
              ElementsAre(finding(Level::kWarning, "links", {0},
                                  "with rank 2: 0.10 ms, 100 MB/s, while the median link reaches 1000 MB/s", "cable")));
  EXPECT_THAT(judge(expecting(3), ranks),
              Contains(finding(Level::kOk, "links", {0}, "3 measured; the slowest is between ranks 0 and 2", "")));
  ranks[2].links_problem = "with rank 1: the connection ended";
  EXPECT_THAT(trouble(expecting(3), ranks), Contains(finding(Level::kProblem, "links", {2}, "ended", "firewall")));
}

TEST(Doctor, ClocksWithinWhatCouldBeMeasured) {
  const auto with = [](double offset, double uncertainty) {
    Facts facts = healthy(1);
    facts.has_clock = true;
    facts.clock_offset_ms = offset;
    facts.clock_uncertainty_ms = uncertainty;
    return trouble(expecting(2), {healthy(0), facts});
  };
  EXPECT_THAT(with(900.0, 1.0), IsEmpty());
  EXPECT_THAT(with(-1'500.0, 600.0), IsEmpty());
  EXPECT_THAT(with(-1'500.0, 1.0), ElementsAre(finding(Level::kWarning, "clock", {1}, "-1500.0 ms", "NTP")));
  EXPECT_THAT(with(4e6, 1.0), ElementsAre(finding(Level::kProblem, "clock", {1}, "exceeds one hour", "NTP")));
}

TEST(Doctor, AGpuMattersWhereItIsAskedFor) {
  Expectations expected = expecting();
  expected.config.compute.backend = "cuda";
  EXPECT_THAT(trouble(expected, {healthy()}),
              ElementsAre(finding(Level::kProblem, "gpu", {0}, "no NVIDIA driver; no GPU", "compute.backend")));
  Facts equipped = healthy();
  equipped.driver = "NVRM version: 580";
  equipped.cuda_driver = "13.0";
  equipped.cuda_runtime = "12.8";
  equipped.cuda_obstacle = "";
  EXPECT_THAT(
      judge(expected, {equipped}),
      Contains(finding(Level::kOk, "gpu", {0}, "NVRM version: 580, for CUDA up to 13.0, CUDA runtime 12.8", "")));
  expected.config.compute.backend = "auto";
  EXPECT_THAT(judge(expected, {healthy()}),
              Contains(finding(Level::kOk, "gpu", {0}, "no NVIDIA driver; backend auto uses the CPU: no GPU", "")));
}

TEST(Doctor, NcclMattersWhereItIsAskedFor) {
  Expectations expected = expecting();
  Facts facts = healthy();
  facts.nccl = "2.28.9";
  facts.nccl_obstacle = "device 0: no device";
  EXPECT_THAT(judge(expected, {facts}),
              Contains(finding(Level::kOk, "nccl", {0}, "2.28.9; device 0: no device; NCCL is not used", "")));
  expected.config.cluster.collectives = "nccl";
  EXPECT_THAT(trouble(expected, {facts}),
              ElementsAre(finding(Level::kProblem, "nccl", {0}, "2.28.9; device 0: no device",
                                  "cluster.collectives = \"auto\"")));
  facts.nccl_obstacle = "";
  EXPECT_THAT(trouble(expected, {facts}), IsEmpty());
  facts.place.no_device = "the worker does not use a GPU";
  EXPECT_THAT(trouble(expected, {facts}),
              ElementsAre(finding(Level::kProblem, "nccl", {0}, "does not use a GPU", "auto")));
}

TEST(Doctor, MemoryOfARankAndOfItsMachine) {
  Expectations expected = expecting();
  expected.config.compute.memory_limit_bytes = std::uint64_t{1} << 30;  // what is held already is too much
  EXPECT_THAT(trouble(expected, {healthy()}),
              ElementsAre(finding(Level::kProblem, "memory", {0}, "exceeds compute.memory_limit_bytes = 1073741824",
                                  "compute.memory_limit_bytes to at least 1087000000")));
  Facts crowded = healthy();
  crowded.local_size = 9;
  EXPECT_THAT(
      trouble(expecting(), {crowded}),
      ElementsAre(finding(Level::kProblem, "memory", {0}, "for each of 9 workers, but only 8.0 GiB is available",
                          "fewer workers per machine")));
}

TEST(Doctor, OpenFilesGrowWithRanks) {
  EXPECT_LT(open_files_needed(1), open_files_needed(64));
  Facts facts = healthy();
  facts.open_files = 16;
  EXPECT_THAT(trouble(expecting(), {facts}), ElementsAre(finding(Level::kProblem, "open files", {0}, "the limit is 16",
                                                                 "ulimit -n 68 before concerto-launch")));
  facts.open_files_most = 16;
  EXPECT_THAT(trouble(expecting(), {facts}),
              ElementsAre(finding(Level::kProblem, "open files", {0}, "the limit is 16", "limits.conf")));
}

TEST(Doctor, DataAndOutput) {
  Facts facts = healthy(1);
  facts.data_problem = "data.train: train does not exist";
  facts.is_output_shared = false;
  EXPECT_THAT(trouble(expecting(2), {healthy(0), facts}),
              ElementsAre(finding(Level::kProblem, "data", {1}, "train does not exist", "path"),
                          finding(Level::kWarning, "output", {1}, "rank 0 will write the model there", "share")));
  EXPECT_EQ(std::ranges::count(judge(expecting(2), {healthy(0), facts}), "output", &Finding::check), 1);
  Facts first = healthy(0);
  first.output_problem = "output.model: there is no folder";
  facts.data_problem = "";
  EXPECT_THAT(trouble(expecting(2), {first, facts}),
              ElementsAre(finding(Level::kProblem, "output", {0}, "there is no folder", "output.model")));
}

TEST(Doctor, TheFileThatDiffersIsNamed) {
  std::vector<Facts> ranks{healthy(0), healthy(1), healthy(2)};
  for (Facts& facts : ranks) facts.data_parts = {{"data.train", 1, "90 entries"}, {"data.test", 2, "10 entries"}};
  ranks[2].data_parts[1] = {"data.test", 3, "9 entries"};
  EXPECT_THAT(
      trouble(expecting(3), ranks),
      ElementsAre(finding(Level::kProblem, "data", {2},
                          "data.test on h2 (9 entries) differs from the file on h0 (10 entries)", "same file")));
  std::ostringstream page;
  print_page(page, expecting(3), ranks, judge(expecting(3), ranks));
  EXPECT_THAT(page.str(), AllOf(HasSubstr("  rank 2 on h2\n"), HasSubstr("ranks 0-1: train exists\n")));
}

TEST(Doctor, ADiskThatIsTooSmall) {
  Facts facts = healthy();
  facts.model_size = {8, 1024, 0};
  facts.disk = {"/data", true, 8192};
  EXPECT_THAT(judge(expecting(), {facts}), Contains(finding(Level::kOk, "disk", {0}, "needs 8.0 KiB", "")));
  facts.disk.free_bytes = 4096;
  EXPECT_THAT(trouble(expecting(), {facts}),
              ElementsAre(finding(Level::kProblem, "disk", {0}, "4.0 KiB is free in /data", "another disk")));
  facts.disk.may_compress = true;
  EXPECT_THAT(trouble(expecting(), {facts}), ElementsAre(finding(Level::kWarning, "disk", {0}, "compress", "")));
}

TEST(Doctor, ThreadsOfEachMachineWithTheirReason) {
  std::vector<Facts> ranks{healthy(0), healthy(1)};
  ranks[0].threads = 8;
  ranks[1].threads_reason = "a CPU quota of 0.5";
  Expectations expected = expecting(2);
  EXPECT_THAT(judge(expected, ranks), Contains(finding(Level::kOk, "threads", {1}, "1 thread: a CPU quota", "")));
  expected.config.compute.threads = 8;
  EXPECT_THAT(trouble(expected, ranks),
              ElementsAre(finding(Level::kWarning, "threads", {1}, "a CPU quota of 0.5", "compute.threads = 0")));
}

TEST(Doctor, NoCableIsBlamedWithinAMachine) {
  std::vector<Facts> ranks{healthy(0), healthy(1), healthy(2)};
  for (Facts& facts : ranks) facts.place = healthy(0).place;
  ranks[0].links = {{1, 0.1, 1000.0}, {2, 0.1, 10.0}};
  ranks[1].links = {{2, 0.1, 1100.0}};
  EXPECT_THAT(trouble(expecting(3), ranks), IsEmpty());
}

TEST(Doctor, RanksThatDifferAreNoMatterOfFirewalls) {
  std::vector<Facts> ranks{healthy(0), healthy(1)};
  for (Facts& facts : ranks) facts.meeting_problem = "model.rank differs";
  EXPECT_THAT(trouble(expecting(2), ranks),
              ElementsAre(finding(Level::kProblem, "ranks", {0, 1}, "model.rank", "the same program")));
  EXPECT_THAT(judge(expecting(2), ranks), Not(Contains(Field(&Finding::what, HasSubstr("is shared")))));
}

TEST(Doctor, AdviceNamesAllStepsToEncryptionFirst) {
  Expectations expected = expecting(2);
  expected.config.security.plain_channel = true;
  expected.config.cluster.collectives = "gloo";
  std::vector<Facts> ranks{healthy(0), healthy(1)};
  for (Facts& facts : ranks) facts.store = "embedded at 10.0.0.1:1";
  const std::vector<Finding> found = trouble(expected, ranks);
  ASSERT_EQ(found.size(), 1U);
  EXPECT_THAT(found[0].what, Not(HasSubstr("trusted_fabric")));
  EXPECT_THAT(found[0].mend,
              ::testing::StartsWith(R"(set security.plain_channel = false and cluster.collectives = "channel")"));
  expected.config.security.plain_channel = false;
  expected.config.cluster.collectives = "channel";
  EXPECT_THAT(trouble(expected, ranks), IsEmpty());
}

TEST(Doctor, PredictsThatNcclBetweenMachinesIsRefused) {
  Expectations expected = expecting(2);
  std::vector<Facts> ranks{healthy(0), healthy(1)};
  for (Facts& facts : ranks) {
    facts.place.device = "0000:17:00.0";
    facts = parse_facts(to_json(facts));
  }
  EXPECT_THAT(trouble(expected, ranks),
              ElementsAre(finding(Level::kProblem, "encryption", {0}, "nccl would", "security.trusted_fabric")));
  expected.config.security.trusted_fabric = true;
  EXPECT_THAT(trouble(expected, ranks), IsEmpty());
}

TEST(Doctor, EncryptionByDefaultAndRanksThatDidNotCome) {
  Expectations expected = expecting(2);
  EXPECT_THAT(judge(expected, {healthy(0), healthy(1)}),
              Contains(finding(Level::kOk, "encryption", {0}, "traffic between machines is encrypted", "")));
  EXPECT_THAT(trouble(expecting(3), {healthy(0), healthy(2)}),
              ElementsAre(finding(Level::kProblem, "ranks", {1}, "did not report", "")));
}

TEST(Doctor, FactsGoThroughTheStoreAndBack) {
  Facts facts = healthy(3);
  facts.links = {{1, 0.5, 10.0}};
  facts.certificates = {{"/a", -1.0, 2.0, ""}};
  EXPECT_EQ(to_json(parse_facts(to_json(facts))), to_json(facts));
  EXPECT_THROW((void)parse_facts("{}"), Error);
}

TEST(Doctor, EveryPairMeasuresOnceAndNobodyTwiceAtATime) {
  for (Rank ranks = 2; ranks <= 9; ++ranks) {
    std::set<std::pair<Rank, Rank>> pairs;
    for (Rank round = 0; round < rounds_of(ranks); ++round) {
      for (Rank rank = 0; rank < ranks; ++rank) {
        const Rank partner = partner_of(rank, ranks, round);
        if (partner == kNoRank) continue;
        ASSERT_LT(partner, ranks);
        EXPECT_EQ(partner_of(partner, ranks, round), rank);
        if (rank > partner) continue;
        EXPECT_TRUE(pairs.emplace(rank, partner).second) << ranks;
      }
    }
    EXPECT_EQ(pairs.size(), std::size_t{ranks} * (ranks - 1) / 2) << ranks;
  }
}

TEST(Doctor, LinksAndClocksOfAGroup) {
  constexpr Rank kRanks = 3;
  InprocGroup group = make_inproc_group(kRanks, {});
  std::vector<Facts> facts(kRanks);
  std::vector<std::thread> threads;
  for (Rank rank = 0; rank < kRanks; ++rank) {
    threads.emplace_back([&, rank] { probe_links(*group.ranks[rank], facts[rank]); });
  }
  for (std::thread& thread : threads) thread.join();
  std::set<Rank> peers;
  for (const LinkFacts& link : facts[0].links) peers.insert(link.peer);
  EXPECT_THAT(peers, ElementsAre(1U, 2U));
  ASSERT_EQ(facts[1].links.size(), 1U);
  EXPECT_EQ(facts[1].links[0].peer, 2U);
  EXPECT_GT(facts[1].links[0].megabytes_per_second, 0.0);
  EXPECT_FALSE(facts[0].has_clock);
  for (const Rank rank : {1U, 2U}) {
    EXPECT_TRUE(facts[rank].has_clock);
    EXPECT_EQ(facts[rank].links_problem, "");
  }
}

TEST(Doctor, ARankThatIsGoneEndsTheMeasuring) {
  InprocGroup group = make_inproc_group(2, {});
  group.faults->cut(1);
  Facts facts;
  probe_links(*group.ranks[0], facts);
  EXPECT_THAT(facts.links_problem, HasSubstr("with rank 1: "));
}

TEST(DoctorPage, RanksAreShort) {
  EXPECT_EQ(ranks_text({3}), "rank 3");
  EXPECT_EQ(ranks_text({0, 1, 2, 5}), "ranks 0-2 and 5");
  EXPECT_EQ(ranks_text({0, 2, 4}), "ranks 0, 2 and 4");
}

}  // namespace
}  // namespace concerto::doctor
