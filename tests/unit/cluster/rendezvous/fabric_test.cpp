// Which addresses ranks use, what of it leaves a machine, and what is refused.
#include "cluster/rendezvous/fabric.hpp"

#include <tuple>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "concerto/base/error.hpp"

namespace concerto {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

template <class Call>
std::string error_of(const Call& call) {
  try {
    (void)call();
  } catch (const Error& error) {
    EXPECT_EQ(error.code(), ErrorCode::kBadInput);
    return error.what();
  }
  return "none";
}

// Two machines of one name, as containers often are.
const RankPlace kHere{"node", "boot-1 net:[1]", "10.0.0.1", "", "", ""};
const RankPlace kThere{"node", "boot-2 net:[1]", "10.0.0.2", "", "", ""};
const RankPlace kBeside{"node", "boot-1 net:[2]", "10.0.0.3", "", "", ""};  // another namespace of the first

RankPlace with_device(RankPlace place, const std::string& device) {
  place.device = device;
  return place;
}

RankPlace without_device(RankPlace place, const std::string& why) {
  place.no_device = why;
  return place;
}

TEST(Fabric, AutoIsNcclWhereEachRankHasADeviceOfItsOwn) {
  ClusterConfig cluster;
  const RankPlace first = with_device(kHere, "0000:17:00.0");
  const RankPlace second = with_device(kHere, "0000:65:00.0");
  const RankPlace elsewhere = with_device(kThere, "0000:17:00.0");
  EXPECT_EQ(choose_collectives(cluster, {first, second, elsewhere}).name, "nccl");
  const CollectivesChoice shared = choose_collectives(cluster, {first, elsewhere, first});
  EXPECT_EQ(shared.name, "gloo");
  EXPECT_THAT(shared.why, HasSubstr("ranks 0 and 2 on node share the GPU at 0000:17:00.0"));
  const CollectivesChoice lacking = choose_collectives(cluster, {first, without_device(kThere, "no NCCL")});
  EXPECT_EQ(lacking.name, "gloo");
  EXPECT_EQ(lacking.why, "rank 1 on node: no NCCL");
  cluster.collectives = "gloo";
  EXPECT_EQ(choose_collectives(cluster, {first, second}).name, "gloo");
}

TEST(Fabric, NcclByItsNameNeedsADeviceForEachRank) {
  ClusterConfig cluster;
  cluster.collectives = "nccl";
  const RankPlace first = with_device(kHere, "0000:17:00.0");
  EXPECT_EQ(choose_collectives(cluster, {first}).name, "nccl");
  EXPECT_THAT(error_of([&] {
                return choose_collectives(cluster, {first, first});
              }),
              HasSubstr("ranks 0 and 1 on node"));
  try {
    (void)choose_collectives(cluster, {first, without_device(kThere, "no NCCL")});
    FAIL() << "it was taken";
  } catch (const Error& error) {
    EXPECT_EQ(error.code(), ErrorCode::kUnsupported);
    EXPECT_EQ(std::string(error.what()),
              R"(cluster.collectives = "nccl": rank 1 on node: no NCCL; set it to "auto" to train without NCCL)");
  }
}

TEST(Fabric, OnlyWhoMayNeedADeviceLooksForOne) {
  ClusterConfig cluster;
  RankPlace place = kHere;
  find_device(place, cluster, false);
  EXPECT_EQ(place.no_device, "the worker does not use a GPU");
  cluster.collectives = "gloo";
  find_device(place, cluster, true);
  EXPECT_EQ(place.no_device, "NCCL was not requested");
  EXPECT_EQ(place.device, "");
}

TEST(Fabric, RanksThatShareALoopbackUseIt) {
  RankPlace nameless = kHere;
  nameless.address = "";
  nameless.why = "the name leads nowhere";
  const std::vector<RankPlace> places{kHere, nameless};
  EXPECT_THAT(addresses_used(places, {}), ElementsAre("127.0.0.1", "127.0.0.1"));
  EXPECT_THAT(links_between_machines(places, addresses_used(places, {})), IsEmpty());
}

TEST(Fabric, AConfiguredInterfaceIsUsedAlsoWithinAMachine) {
  ClusterConfig cluster;
  cluster.network_interface = "eth0";
  const std::vector<RankPlace> places{kHere, kHere};
  EXPECT_THAT(addresses_used(places, cluster), ElementsAre("10.0.0.1", "10.0.0.1"));
  EXPECT_THAT(links_between_machines(places, addresses_used(places, cluster)), IsEmpty());
}

TEST(Fabric, EqualNamesAreNotOneMachine) {
  const std::vector<RankPlace> places{kHere, kThere, kHere, kBeside};
  const auto addresses = addresses_used(places, {});
  EXPECT_THAT(addresses, ElementsAre("10.0.0.1", "10.0.0.2", "10.0.0.1", "10.0.0.3"));
  EXPECT_THAT(links_between_machines(places, addresses),
              ElementsAre("10.0.0.1 - 10.0.0.2", "10.0.0.1 - 10.0.0.3", "10.0.0.2 - 10.0.0.3"));
}

TEST(Fabric, AnAddressThatOthersCannotReachIsRefused) {
  RankPlace looped = kThere;
  looped.address = "127.0.1.1";
  EXPECT_THAT(
      error_of([&] {
        return addresses_used({kHere, looped}, {});
      }),
      HasSubstr("cluster.network_interface: rank 1 would listen on 127.0.1.1 (resolved from the host name node)"));
  RankPlace nameless = kThere;
  nameless.address = "";
  nameless.why = "cannot listen for workers on 'node'";
  EXPECT_THAT(error_of([&] {
                return addresses_used({kHere, nameless}, {});
              }),
              HasSubstr("rank 1 on node: cannot listen for workers on 'node'"));
}

TEST(Fabric, AutoEncryptsBetweenMachinesUnlessTheNetworkIsTrusted) {
  Config config;
  const RankLinks links = choose_links({kHere, kThere}, config);
  EXPECT_EQ(links.collectives, "channel");
  EXPECT_THAT(links.in_the_clear, IsEmpty());
  EXPECT_THAT(links.addresses, ElementsAre("10.0.0.1", "10.0.0.2"));
  EXPECT_EQ(choose_links({kHere, kHere}, config).collectives, "gloo");
  config.security.trusted_fabric = true;
  EXPECT_EQ(choose_links({kHere, kThere}, config).collectives, "gloo");
  EXPECT_THAT(choose_links({kHere, kThere}, config).in_the_clear, ElementsAre("10.0.0.1 - 10.0.0.2"));
}

TEST(Fabric, NcclBetweenMachinesNeedsAChoice) {
  const std::vector<RankPlace> both{with_device(kHere, "0000:17:00.0"), with_device(kThere, "0000:17:00.0")};
  for (const char* collectives : {"auto", "nccl"}) {
    Config config;
    config.cluster.collectives = collectives;
    EXPECT_EQ(
        error_of([&] { return choose_links(both, config); }),
        "cluster.collectives: nccl would send ids and factors unencrypted between machines; set "
        "cluster.collectives = \"channel\" to use TLS, or security.trusted_fabric = true if the network is trusted");
    EXPECT_EQ(choose_links({both[0], with_device(kHere, "0000:65:00.0")}, config).collectives, "nccl");
    config.security.trusted_fabric = true;
    EXPECT_EQ(choose_links(both, config).collectives, "nccl");
    EXPECT_THAT(choose_links(both, config).in_the_clear, ElementsAre("10.0.0.1 - 10.0.0.2"));
  }
  Config config;
  config.cluster.collectives = "channel";
  EXPECT_THAT(choose_links(both, config).in_the_clear, IsEmpty());
}

TEST(Fabric, ALossNeitherEndsEncryptionNorLeadsToNccl) {
  const std::vector<RankPlace> places{with_device(kHere, "0000:17:00.0"), with_device(kThere, "0000:17:00.0"), kHere};
  for (const std::vector<Rank>& members : {std::vector<Rank>{0, 1, 2}, {0, 1}, {0, 2}, {1}})
    EXPECT_EQ(choose_links(places, members, {}).collectives, "channel");
}

TEST(Fabric, UnencryptedTransportsStayOnOneMachineOrATrustedNetwork) {
  for (const auto& [collectives, is_plain, remedy] :
       {std::tuple("gloo", false, R"(; set cluster.collectives = "channel" to)"),
        std::tuple("gloo", true, R"(; set security.plain_channel = false and cluster.collectives = "channel" to)"),
        std::tuple("channel", true, "; set security.plain_channel = false to"),
        std::tuple("auto", true, "; set security.plain_channel = false to")}) {
    Config config;
    config.cluster.collectives = collectives;
    config.security.plain_channel = is_plain;
    EXPECT_THAT(error_of([&] { return choose_links({kHere, kThere}, config); }), HasSubstr(remedy));
    EXPECT_THAT(choose_links({kHere, kHere}, config).in_the_clear, IsEmpty());
    config.security.trusted_fabric = true;
    EXPECT_THAT(choose_links({kHere, kThere}, config).in_the_clear, ElementsAre("10.0.0.1 - 10.0.0.2"));
  }
}

TEST(Fabric, ThisProcessHasAPlace) {
  const RankPlace place = place_of_this_process({});
  EXPECT_EQ(place, place_of_this_process({}));
  EXPECT_FALSE(place.network.empty());
  EXPECT_NE(place.address.empty(), place.why.empty());
  ClusterConfig cluster;
  cluster.network_interface = "lo";
  EXPECT_TRUE(is_loopback(place_of_this_process(cluster).address));
  cluster.network_interface = "no-such-0";
  EXPECT_THAT(place_of_this_process(cluster).why, HasSubstr("no-such-0"));
}

}  // namespace
}  // namespace concerto
