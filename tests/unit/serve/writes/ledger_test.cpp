// A seeded simulation of several servers' ledgers on one real store, whose statements fail before or after they act.
#include "serve/writes/ledger.hpp"

#include <filesystem>
#include <set>

#include <gtest/gtest.h>

#include "concerto/base/error.hpp"
#include "concerto/base/rng.hpp"

#include "serve/writes/live_events.hpp"

namespace concerto::serve::of_ledgers {
namespace {

using Verdict = Ledger::Verdict;

class FailingDatabase final : public Database {
 public:
  FailingDatabase(const std::string& path, const double& now, std::function<bool()> fails)
      : real_(open_sqlite(path, true)), now_(now), fails_(std::move(fails)) {
    real_->run("PRAGMA synchronous = OFF", {});
  }
  void begin(Intent intent) override { real_->begin(intent); }
  double now() override { return now_ + 1e6; }  // Its clock differs from those of the servers.
  bool has_table(const std::string& name) override { return real_->has_table(name); }
  std::vector<Row> run(const std::string& sql, const Row& parameters) override {
    if (fails_()) throw Error(ErrorCode::kIo, "the statement was lost");
    std::vector<Row> rows = real_->run(sql, parameters);
    if (fails_()) throw Error(ErrorCode::kIo, "the answer was lost");
    return rows;
  }

 private:
  std::unique_ptr<Database> real_;
  const double& now_;
  std::function<bool()> fails_;
};

class Simulation {
 public:
  Simulation(std::uint64_t seed, std::string path) : random_(seed), path_(std::move(path)), truth_(path_, true) {
    for (Server& server : servers_) restart(server);
  }

  std::size_t run() {
    for (int step = 0; step < 400; ++step) {
      now_ += random_.below(40) == 0 ? 61.0 : 0.01;
      Server& server = servers_[random_.below(2)];
      const auto action = random_.below(100);
      if (action < 2)
        erase(server);
      else if (action < 25)
        write(server);
      else if (action < 45)
        read(server);
      else if (action < 48)
        models_.push_back(truth_.bounds().head);
      else if (action < 49)
        restart(server);
      else if (action < 55)
        settle(server, server.ledger.expire(now_));
      else
        advance(server);
    }
    has_faults_ = false;
    for (Server& server : servers_) {
      for (int step = 0; step < 9; ++step, now_ += 1.0) advance(server);
      EXPECT_EQ(server.ledger.queued_events(), 0U);
      for (const auto& [token, item] : tokens_) {
        if (token.writer == server.name) committed_.emplace(item, now_);
      }
    }
    check(servers_[0], {EventStore::kEnd, now_ + 1.0}, "");
    check_erasure();
    return checked_;
  }

 private:
  struct Server {
    std::string name;
    Ledger ledger;
    std::optional<EventStore> store;
    std::optional<Ledger::Round> round;
    bool has_performed = false;
    std::map<Ledger::Ticket, std::function<void()>> on_success;
  };

  void restart(Server& server) {
    server = Server();
    server.name = std::to_string(++names_);
    has_faults_ = false;
    server.store.emplace(path_, false, nullptr, [this] {
      return std::make_unique<FailingDatabase>(path_, now_, [this] { return has_faults_ && random_.below(60) == 0; });
    });
    has_faults_ = true;
    (void)server.ledger.judge({models_.back()});
  }

  void write(Server& server) {
    const std::string item = std::to_string(++names_);
    accepted_[item] = now_;
    const bool is_strong = random_.below(2) == 0;
    const Ledger::Ticket ticket = server.ledger
                                      .submit({.events = {{"user", item}, {"erasable", item}}, .accepted = now_},
                                              is_strong ? std::optional(now_ + 0.3) : std::nullopt)
                                      .value();
    if (is_strong)
      server.on_success[ticket] = [this, item] { committed_[item] = now_; };
    else
      tokens_.emplace_back(WriteToken{server.name, ticket}, item);
  }

  void erase(Server& server) {
    server.on_success[server.ledger.submit({.erased_user = "erasable", .accepted = now_}, now_ + 0.3).value()] =
        [this, time = now_] { erasure_requested_ = std::max(erasure_requested_, time); };
  }

  /// Each write has an event of both users. That of the erased one stays only if it is newer than the erasure.
  void check_erasure() {
    std::map<std::string, int> counts;
    truth_.read(0, 0, EventStore::kEnd, [&](const StoredEvent& event) { ++counts[event.item]; });
    for (const auto& [item, count] : counts) {
      ASSERT_TRUE(accepted_[item] >= erasure_requested_ || count == 1) << item;
      ASSERT_TRUE(accepted_[item] <= erasure_committed_ || count == 2) << item;
    }
  }

  void perform(Server& server) {
    const auto last_erasure = [this] { return truth_.read(0, 0, 0, {}).erasures["erasable"].position; };
    const EventPosition before = last_erasure();
    (void)perform_round(*server.store, server.name, *server.round, [this] { return now_; });
    if (last_erasure() != before) erasure_committed_ = now_;
  }

  void read(Server& server) {
    Ledger::Need need{random_.below(8) == 0 ? models_[random_.below(models_.size())] : models_.back()};
    std::string required;
    if (!tokens_.empty() && random_.below(2) == 0)
      std::tie(need.write, required) = tokens_.back();
    else
      need.since = now_ - 0.05 * double(random_.below(3));
    if (server.ledger.judge(need) == Verdict::kDone) return check(server, need, required);
    server.on_success[server.ledger.await(need, now_ + 0.5)] = [this, &server, need, required] {
      check(server, need, required);
    };
  }

  /// The model and the ledger together must have each promised event once.
  void check(const Server& server, const Ledger::Need& need, const std::string& required) {
    std::multiset<std::string> seen;
    truth_.read(0, 0, need.model, [&](const StoredEvent& event) {
      if (event.user == "user") seen.insert(event.item);
    });
    for (const auto& [user, events] : server.ledger.events()) {
      for (const StoredEvent& event : events) {
        if (user == "user" && event.position > need.model) seen.insert(event.item);
      }
    }
    ASSERT_EQ(std::ranges::adjacent_find(seen), seen.end());
    ASSERT_TRUE(required.empty() || seen.contains(required));
    for (const auto& [item, time] : committed_) ASSERT_TRUE(time > need.since || seen.contains(item)) << item;
    ++checked_;
  }

  void advance(Server& server) {
    if (!server.round) {
      if (server.ledger.next_round() <= now_) server.round = server.ledger.begin(now_);
    } else if (!std::exchange(server.has_performed, !server.has_performed)) {
      perform(server);
    } else {
      settle(server, server.ledger.finish(*std::exchange(server.round, std::nullopt)));
    }
  }

  static void settle(Server& server, const std::vector<Ledger::Outcome>& outcomes) {
    for (const Ledger::Outcome& outcome : outcomes) {
      const auto waiter = server.on_success.extract(outcome.ticket);
      ASSERT_TRUE(waiter);
      if (outcome.verdict == Verdict::kDone) waiter.mapped()();
    }
  }

  Random random_;
  std::string path_;
  EventStore truth_;
  std::array<Server, 2> servers_;
  std::vector<EventPosition> models_{0};
  std::map<std::string, double> committed_;
  std::map<std::string, double> accepted_;
  double erasure_requested_ = 0.0;  // of the latest one that was acknowledged
  double erasure_committed_ = 0.0;
  std::vector<std::pair<WriteToken, std::string>> tokens_;
  double now_ = 0.0;
  int names_ = 0;
  std::size_t checked_ = 0;
  bool has_faults_ = false;
};

TEST(Ledger, ReadsKeepTheirLevelsAndEventsCountOnceUnderFaults) {
  const std::string path = testing::TempDir() + "concerto_" + draw_event_name();
  std::size_t checked = 0;
  for (std::uint64_t seed = 0; seed < 100 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    checked += Simulation(seed, path).run();
    std::filesystem::remove(path);
  }
  EXPECT_GT(checked, 1000U);
}

}  // namespace
}  // namespace concerto::serve::of_ledgers
