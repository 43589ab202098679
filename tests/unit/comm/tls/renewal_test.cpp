// Certificates after the start: who gets which, when they are renewed, and that networks follow.
#include "comm/tls/renewal.hpp"

#include <chrono>
#include <future>
#include <memory>
#include <string>

#include <gtest/gtest.h>

#include "comm/run_keys.hpp"
#include "comm/stores.hpp"
#include "comm/tls/networks.hpp"
#include "support/write_access.hpp"

namespace concerto {
namespace {

constexpr std::chrono::seconds kRenewalPatience{30};

Identity life_of(Rank rank, Incarnation incarnation = 1) {
  return {"job", Role::kRank, rank, incarnation};
}

Identity launcher_of(std::uint32_t node) {
  return {"job", Role::kLauncher, node, 0};
}

class SignerTest : public ::testing::Test {
 protected:
  Result<Credentials> ask(const Credentials& asker, const Identity& wanted) {
    const auto network = make_tls_network(asker);
    const auto store = make_embedded_store(*network, server_->address(), launcher_of(0), {.call = kRenewalPatience});
    return request_credentials(*store, wanted, asker.authority, kRenewalPatience);
  }

  JobAuthority authority_{"job", "", kCertificateLife};
  std::unique_ptr<Network> network_ = make_tls_network(authority_.issue(launcher_of(0)));
  std::unique_ptr<StoreServer> server_ = make_embedded_store_server(*network_, "127.0.0.1:0", "job");
  std::unique_ptr<Store> store_ = make_embedded_store(*network_, server_->address(), launcher_of(0));
  CertificateSigner signer_{authority_, "job", *store_};
};

TEST_F(SignerTest, ALauncherGetsANewLifeWhichRenewsItselfAndNobodyElse) {
  const Credentials first = ask(authority_.issue(launcher_of(1)), life_of(7, 2)).value();
  const Credentials second = ask(first, life_of(7, 2)).value();
  EXPECT_NE(first.private_key, second.private_key);
  EXPECT_LE(validity_of(second.certificate, "here").until, std::chrono::system_clock::now() + kCertificateLife);
  for (const Identity& other : {life_of(7, 3), life_of(7, 20), life_of(6, 2), launcher_of(7)}) {
    const Result<Credentials> refused = ask(second, other);
    EXPECT_EQ(refused.failure().kind, FailureKind::kRefused) << to_uri(other);
  }
  for (const StoreEntry& entry : store_->list("").value().entries) {
    EXPECT_EQ(entry.value.find("PRIVATE KEY"), std::string::npos) << entry.key;
  }
}

TEST_F(SignerTest, WhatIsNoRequestOrIsForTheServerIsPassedOver) {
  for (const char* uri : {"nobody", "concerto://job/rank/1/1"}) {
    ASSERT_TRUE(store_->put(std::string(kCertificateRequests) + uri, "junk").ok());
  }
  for (const Identity& wrong : {launcher_of(0), Identity{"other", Role::kRank, 1, 1},
                                Identity{"job", Role::kOperator, 0, 0}, Identity{"job", Role::kReader, 7, 0}}) {
    EXPECT_FALSE(request_credentials(*store_, wrong, authority_.certificate(), {}).ok());
  }
  EXPECT_TRUE(ask(authority_.issue(life_of(2)), life_of(2)).ok());
  EXPECT_EQ(store_->list("certificates/grants/").value().entries.size(), 1U);
}

TEST(Renewal, IsDueAfterAThirdByTheSoonerClockButNeverAtOnce) {
  using std::chrono::hours;
  const WallTime issued{hours(1'000)};
  const Validity validity{issued - kBackdating, issued + hours(30)};
  EXPECT_EQ(renewal_time(validity, issued + hours(2)), issued + hours(10));
  EXPECT_EQ(renewal_time(validity, issued - hours(1)), issued + hours(9));
  EXPECT_EQ(renewal_time(validity, issued + hours(20)), issued + hours(20) + std::chrono::minutes(1));
}

TEST(Renewal, IsTriedAgainAfterAFailure) {
  const JobAuthority authority("job", "", std::chrono::seconds(0));
  const auto keyring = std::make_shared<Keyring>(authority.issue(life_of(0)));
  const Credentials next = authority.issue(life_of(0));
  std::promise<void> given;
  int tries = 0;
  {
    const CertificateRenewer renewer(keyring, [&](const std::stop_token&) -> Result<Credentials> {
      if (++tries != 2) return Failure{FailureKind::kTimeout, "silence"};
      given.set_value();
      return next;
    });
    ASSERT_EQ(given.get_future().wait_for(kRenewalPatience), std::future_status::ready);
  }
  EXPECT_EQ(to_text(keyring->credentials()), to_text(next));
}

TEST(KeyringNetwork, EachHandshakeTakesTheNewestCertificateAndTrust) {
  const JobAuthority theirs("job");
  const JobAuthority ours("job");
  const auto serving = std::make_shared<Keyring>(theirs.issue(life_of(0)));
  const auto dialling = std::make_shared<Keyring>(ours.issue(life_of(1)));
  serving->trust({ours.fingerprint()});
  dialling->trust({ours.fingerprint()});
  const auto server = make_keyring_network(serving);
  const auto client = make_keyring_network(dialling);
  const auto listener = server->listen("127.0.0.1:0", [](const std::shared_ptr<Channel>&) { return ChannelEvents{}; });
  const auto meets = [&](Incarnation life) {
    return client->connect(listener->address(), life_of(0, life), {}, kRenewalPatience).ok();
  };
  EXPECT_FALSE(meets(1));
  dialling->trust({theirs.fingerprint()});
  EXPECT_TRUE(meets(1));
  serving->renew(theirs.issue(life_of(0, 2)));  // another life, only to tell the two apart
  EXPECT_TRUE(meets(2));
  dialling->trust({});
  EXPECT_FALSE(meets(2));
}

TEST(RunRights, RanksAndOperatorsWriteTheirOwnKeysAlone) {
  const Identity person{"job", Role::kOperator, 0, 0};
  EXPECT_EQ(parse_identity(to_uri(person)), person);
  for (const std::string& key : {run_keys::roster(2), run_keys::answer("a"), run_keys::suspicion(0, 1, 1),
                                 run_keys::application(0, 1), run_keys::heartbeat(0)}) {
    EXPECT_TRUE(may_write(life_of(0), key)) << key;
    EXPECT_FALSE(may_write(person, key)) << key;
  }
  for (const std::string& key : {run_keys::suspicion(1, 0, 1), run_keys::application(1, 1), run_keys::death(1, 1),
                                 run_keys::witness(1, 1), run_keys::request("a")}) {
    EXPECT_FALSE(may_write(life_of(0), key)) << key;
    EXPECT_EQ(may_write(person, key), key == run_keys::request("a")) << key;
  }
}

}  // namespace
}  // namespace concerto
