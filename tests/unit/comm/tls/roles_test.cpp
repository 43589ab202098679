// Every cell of the table of roles, tried over TLS against the embedded store and guarded listeners; and those who have
// a role no longer, or never had one here. What is refused must be reported.
#include "comm/roles.hpp"

#include <condition_variable>
#include <mutex>

#include <gmock/gmock.h>

#include "comm/stores.hpp"
#include "comm/tls/networks.hpp"
#include "comm/trust.hpp"

namespace concerto::test::of_roles {
namespace {

using testing::HasSubstr;
using Outcome = std::optional<Failure>;  ///< nothing: it has worked

constexpr std::chrono::milliseconds kLongEnough{20'000};

template <class Value>
Outcome outcome_of(const Result<Value>& result) {
  return result ? Outcome() : result.failure();
}

Identity holder(Role role, std::uint32_t index = 3) {
  return {"job", role, index, role == Role::kRank ? 1U : 0U};
}

/// What other threads tell.
class Told {
 public:
  void add(const std::string& line) {
    const std::scoped_lock lock(mutex_);
    lines_ += line + '\n';
    changed_.notify_all();
  }
  std::string take() {
    const std::scoped_lock lock(mutex_);
    return std::exchange(lines_, {});
  }
  std::string await() {
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, kLongEnough, [this] { return !lines_.empty(); });
    return std::exchange(lines_, {});
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::string lines_;
};

class Roles : public testing::Test {
 protected:
  struct Client {
    std::unique_ptr<Network> network;
    std::unique_ptr<Store> store;
  };
  using Probe = std::function<Outcome(Store&)>;

  Client client(const Identity& who) {
    auto network = make_tls_network(authority_.issue(who));
    auto store = make_embedded_store(*network, server_->address(), holder(Role::kLauncher, 0), {kLongEnough});
    return {std::move(network), std::move(store)};
  }

  /// All ways to use a privilege of the store; none for others.
  static std::vector<Probe> probes(Privilege privilege, const Identity& who) {
    std::vector<Probe> all;
    const auto reading = [&](const std::vector<std::string>& keys) {
      for (const std::string& key : keys) {
        all.emplace_back([key](Store& store) { return outcome_of(store.get(key + "a")); });
        all.emplace_back([key](Store& store) { return outcome_of(store.list(key)); });
      }
    };
    const auto writing = [&](const std::vector<std::string>& keys, bool may_erase = true) {
      for (const std::string& key : keys) {
        all.emplace_back([key](Store& store) { return outcome_of(store.put(key, "a")); });
        all.emplace_back([key](Store& store) { return outcome_of(store.compare_and_swap(key, 0, "b")); });
        if (may_erase) all.emplace_back([key](Store& store) { return outcome_of(store.erase(key)); });
      }
    };
    const std::string name = name_in_keys(who);
    switch (privilege) {
      case Privilege::kReadMembers:
        reading({"job/", "launchers/", "run/rosters/", "run/revoked/", "replicas/"});
        break;
      case Privilege::kReadAnyKey:
        reading({"", "job", "run/", "ranks/", "audit/"});
        break;
      case Privilege::kWriteOwnKeys:
        writing({"ranks/3/a", "details/3/a", "run/suspicions/3/1/1", "run/ranks/3/1/facts", "replicas/3/1",
                 "certificates/requests/" + to_uri(who)});
        break;
      case Privilege::kProposeRosters:
        writing({"run/rosters/1", "run/answers/a"});
        break;
      case Privilege::kRequestChanges:
        writing({"run/requests/a"});
        break;
      case Privilege::kRevoke:
        writing({"run/revoked/reader/9"}, false);
        break;
      case Privilege::kRegisterAsReader:
        writing({"run/readers/" + name});
        break;
      case Privilege::kReportEvents:
        writing({"audit/events/" + name + "/a"});
        break;
      case Privilege::kWriteAnyKey:
        writing({"job/a", "ranks/33/a", "run/readers/" + name + "3", "audit/events/" + name + "3/a", "audit/head"});
        all.emplace_back([](Store& store) { return outcome_of(store.erase("run/revoked/reader/9")); });
        break;
      case Privilege::kHoldLeases:
        all.emplace_back([](Store& store) { return outcome_of(store.grant_lease(kLongEnough)); });
        all.emplace_back([](Store& store) { return outcome_of(store.revoke(12'345)); });
        break;
      default:
        break;
    }
    return all;
  }

  /// What a rank's listener for `purpose` makes of a caller: "accepted", or what it reports.
  std::string knock(Privilege purpose, const Credentials& caller, const std::vector<std::string>& trusted = {}) {
    Told told;
    Credentials own = authority_.issue(holder(Role::kRank, 0));
    own.trusted = trusted;
    const auto ignoring = [] {
      return ChannelEvents{[](Channel&, const Message&) {}, [](Channel&, const Failure&) {}};
    };
    const auto rank = make_keyring_network(std::make_shared<Keyring>(own), {}, {},
                                           {purpose, [&](const std::string& why) { told.add(why); }});
    const auto listener = rank->listen("127.0.0.1:0", [&](const std::shared_ptr<Channel>&) {
      told.add("accepted");
      return ignoring();
    });
    const auto network = make_tls_network(caller);
    const auto channel = network->connect(listener->address(), holder(Role::kRank, 0), ignoring(), kLongEnough);
    return told.await();
  }

  /// The store reports before it answers.
  void expect_refused(const Outcome& outcome, const std::string& words) {
    ASSERT_TRUE(outcome.has_value()) << words;
    EXPECT_EQ(outcome->kind, FailureKind::kRefused) << outcome->message;
    EXPECT_EQ(outcome->is_revoked, words.contains(" is revoked")) << words;
    EXPECT_THAT(audit_.take(), HasSubstr("refused by the store: " + words));
  }

  JobAuthority authority_{"job"};
  Told audit_;
  std::unique_ptr<Network> network_ = make_tls_network(authority_.issue(holder(Role::kLauncher, 0)));
  std::unique_ptr<StoreServer> server_ = make_embedded_store_server(
      *network_, "127.0.0.1:0", "job", {},
      [this](const AuditEvent& event) { audit_.add(event.kind + " by " + event.by + ": " + event.what); });
  Client first_ = client(holder(Role::kLauncher, 0));
};

TEST_F(Roles, EveryCellOfTheTableHoldsAndEveryRefusalIsReported) {
  const auto revision = [&] { return first_.store->list("").value().revision; };
  for (const auto& [privilege, roles, words] : kPermissions) {
    // These two are of `concerto serve`, and tried in tests/unit/serve.
    if (privilege == Privilege::kQuery || privilege == Privilege::kReadMetrics) continue;
    if (privilege == Privilege::kWriteEvents) continue;  // It applies only to HTTP, where writes_test checks it.
    for (std::size_t column = 0; column < kRoles.size(); ++column) {
      const Identity who = holder(kRoles[column]);
      SCOPED_TRACE(to_string(who) + ": " + std::string(words));
      if (privilege == Privilege::kExchangeFactors || privilege == Privilege::kReadReplicas) {
        EXPECT_THAT(knock(privilege, authority_.issue(who)),
                    testing::MatchesRegex(
                        roles[column] ? "accepted\n" : to_string(who) + " at .* may not " + std::string(words) + "\n"));
        continue;
      }
      ASSERT_FALSE(probes(privilege, who).empty()) << "a privilege needs a probe";
      for (const Probe& probe : probes(privilege, who)) {
        const Revision before = revision();
        const Outcome outcome = probe(*client(who).store);  // of one connection the same is reported once
        if (roles[column]) {
          EXPECT_FALSE(outcome.has_value()) << outcome->message;
          EXPECT_THAT(audit_.take(),
                      testing::MatchesRegex(who.role == Role::kOperator ? "(read|request) by operator 3: .*" : "^$"));
        } else {
          expect_refused(outcome, to_string(who) + " may not");
          EXPECT_EQ(revision(), before);
        }
      }
    }
  }
}

TEST_F(Roles, StaleAndForeignCertificatesAreRefusedAndReported) {
  const JobAuthority stale("job", {}, -std::chrono::minutes(1));
  const JobAuthority other("other");
  const JobAuthority namesake("job");
  for (const Role role : kRoles) {
    const Privilege purpose = role == Role::kRank ? Privilege::kExchangeFactors : Privilege::kReadReplicas;
    for (Credentials foreign :
         {other.issue({"other", role, 3, holder(role).incarnation}), namesake.issue(holder(role))}) {
      foreign.authority = authority_.certificate();  // it believes the listener, whose matter it then is
      EXPECT_THAT(knock(purpose, foreign), HasSubstr("was rejected")) << to_string(role);
    }
    Credentials expired = stale.issue(holder(role));
    expired.trusted = {authority_.fingerprint(), stale.fingerprint()};
    EXPECT_THAT(knock(purpose, expired, expired.trusted), HasSubstr("expired")) << to_string(role);
  }
}

TEST_F(Roles, ARevokedIdentityIsRefusedAndReportedOnItsOpenConnection) {
  for (const Role role : kRoles) {
    const Identity who = holder(role);
    const Client revoked = client(who);
    const auto watch = revoked.store->watch("job/", revoked.store->list("job/").value().revision);
    ASSERT_TRUE(watch.value()->next(std::chrono::milliseconds(20)));
    ASSERT_TRUE(first_.store->put(revocation_key(who), "it has left"));
    ASSERT_TRUE(first_.store->put("job/news", "not for it"));
    expect_refused(outcome_of(watch.value()->next(kLongEnough)), to_string(who) + " is revoked: it has left");
    expect_refused(outcome_of(client(who).store->get("job/news")), to_string(who) + " is revoked");
    for (const Permission& row : kPermissions) {
      for (const Probe& probe : probes(row.privilege, who)) {
        const bool may_read_on = role == Role::kRank && row.privilege <= Privilege::kReadAnyKey;  // in run/
        EXPECT_TRUE(probe(*revoked.store) || may_read_on) << to_string(who) << ": " << row.words;
      }
    }
    EXPECT_FALSE(revoked.store->erase(revocation_key(who)));
    EXPECT_FALSE(revoked.store->list(""));
    EXPECT_EQ(!outcome_of(revoked.store->list(run_keys::kAll)), role == Role::kRank) << "a rank learns that it is out";
    EXPECT_TRUE(client(holder(role, 4)).store->get("job/news"));
  }
  ASSERT_TRUE(first_.store->put(revocation_key(holder(Role::kLauncher, 0)), "in vain"));
  EXPECT_TRUE(first_.store->get("job/news"));
}

TEST_F(Roles, TheLeasesOfARevokedLauncherEndAtOnceAndNoOthers) {
  const auto hold = [&](const Identity& who, const std::string& key) {
    const Client holding = client(who);
    ASSERT_TRUE(holding.store->put(key, "here", holding.store->grant_lease(std::chrono::hours(1)).value()));
  };
  hold(holder(Role::kLauncher, 0), "launchers/0/alive");
  hold(holder(Role::kLauncher, 3), "launchers/3/alive");
  hold(holder(Role::kLauncher, 30), "launchers/30/alive");
  for (const std::uint32_t index : {0U, 3U}) {
    ASSERT_TRUE(first_.store->compare_and_swap(revocation_key(holder(Role::kLauncher, index)), 0, "by an operator"));
  }
  EXPECT_TRUE(first_.store->get("launchers/0/alive").value()) << "the job's own cannot be revoked";
  EXPECT_FALSE(first_.store->get("launchers/3/alive").value());
  EXPECT_TRUE(first_.store->get("launchers/30/alive").value());
}

}  // namespace
}  // namespace concerto::test::of_roles
