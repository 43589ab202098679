// A seeded simulation of several servers' ledgers on one real store, whose statements fail before or after they act.
// With odd seeds, the database also goes back to earlier states, as in a failover.
#include "serve/writes/ledger.hpp"

#include <filesystem>
#include <set>

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "concerto/base/error.hpp"

#include "base/random/rng.hpp"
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
  void for_each(const std::string& sql, const Row& parameters, const RowVisitor& visit) override {
    if (fails_()) throw Error(ErrorCode::kIo, "the statement was lost");
    real_->for_each(sql, parameters, visit);
    if (fails_()) throw Error(ErrorCode::kIo, "the answer was lost");
  }

 private:
  std::unique_ptr<Database> real_;
  const double& now_;
  std::function<bool()> fails_;
};

using Items = std::multiset<std::string>;

/// Each write has a new item, and an event of each of the users "user", "erasable" and "visitor".
class Simulation {
 public:
  Simulation(std::uint64_t seed, std::string path)
      : random_(seed), has_failovers_(seed % 2 == 1), path_(std::move(path)), truth_(path_, true) {
    for (Server& server : servers_) restart(server);
    back_up();
  }

  void run() {
    for (int step = 0; step < 500 && !testing::Test::HasFailure(); ++step) {
      now_ += random_.below(40) == 0 ? 61.0 : 0.01;
      act(servers_[random_.below(2)], random_.below(100));
    }
    has_faults_ = false;
    for (int step = 0; step < 15; ++step, now_ += 1.0)
      std::ranges::for_each(servers_, [this](Server& one) { advance(one); });
    for (Server& server : servers_) {
      EXPECT_EQ(server.ledger.queued_events(), 0U);
      for (const auto& [token, item] : tokens_) {
        if (token.writer == server.name) committed_.emplace(item, now_);
      }
    }
    const Items learned = learn(models_.back()).items;
    for (const auto& [item, time] : committed_) EXPECT_TRUE(lost_.contains(item) || learned.count(item) == 1) << item;
    check_erasure_and_merges();
  }

  std::size_t checked = 0;
  std::size_t lost_tokens = 0;
  std::size_t repeated_erasures = 0;

 private:
  struct Server {
    std::string name;
    Ledger ledger{0};
    std::optional<EventStore> store{};
    std::optional<EventStore> fetching_store{};
    std::optional<Ledger::Round> round{};
    std::optional<Ledger::Fetch> fetch{};
    bool has_performed = false;
    bool has_fetched = false;
    std::map<Ledger::Ticket, std::function<void(Verdict)>> on_outcome{};
  };
  struct Learned {
    EventCursor place;
    Items items;
  };

  void act(Server& server, std::uint64_t action) {
    if (action < 2) return erase(server);
    if (action < 4) return merge(server);
    if (action < 20) return write(server);
    if (action < 36) return read(server);
    if (action < 39) return models_.push_back(learn(models_[random_.below(models_.size())]));
    if (action < 40) return restart(server);
    if (action < 42) return back_up();
    if (action < 43) return fail_over();
    if (action < 48) return settle(server, server.ledger.expire_requests(now_));
    if (action < 65) return advance_fetch(server);
    advance(server);
  }

  void restart(Server& server) {
    server = Server{std::to_string(++names_), Ledger(random_.below(2) == 0 ? 1 : 1'000'000)};
    has_faults_ = false;
    server.store.emplace(path_, false, nullptr, [this] {
      return std::make_unique<FailingDatabase>(path_, now_, [this] { return has_faults_ && random_.below(80) == 0; });
    });
    server.fetching_store.emplace(server.store->clone_connection());
    while (server.ledger.last_refresh_time() == Ledger::kAnyTime) advance(server);
    has_faults_ = true;
  }

  void for_each_table(std::initializer_list<const char*> statements) {
    const auto database = open_sqlite(path_, false);
    database->run("PRAGMA synchronous = OFF", {});
    for (const char* table :
         {"store", "events", "erasures", "erasure_times", "writers", "commits", "lost_writes", "merges"}) {
      for (const char* sql : statements) database->run(fmt::format(fmt::runtime(sql), table), {});
    }
  }

  void back_up() {
    if (has_failovers_)
      for_each_table({"DROP TABLE IF EXISTS old_{0}", "CREATE TABLE old_{0} AS SELECT * FROM concerto_{0}"});
  }

  void fail_over() {
    if (!has_failovers_) return;
    const Items before = stored("user");
    for_each_table({"DELETE FROM concerto_{0}", "INSERT INTO concerto_{0} SELECT * FROM old_{0}"});
    std::ranges::set_difference(before, stored("user"), std::inserter(lost_, lost_.end()));
    failed_over_at_ = now_;
  }

  Items stored(const std::string& user) { return learn({}, user).items; }

  /// Does what an update does.
  Learned learn(Learned model, const std::string& user = "user") {
    const auto add = [&](const StoredEvent& event) {
      if (event.user == user) model.items.insert(event.item);
    };
    model.place = truth_.read(model.place, EventStore::kEnd, add).head_cursor();
    return model;
  }

  void write(Server& server) {
    const std::string item = std::to_string(++names_);
    accepted_[item] = now_;
    const bool is_strong = random_.below(2) == 0;
    const EventWrite write{.events = {{"user", item}, {"erasable", item}, {"visitor", item}}, .accepted = now_};
    const Ledger::Ticket ticket =
        server.ledger.submit(write, is_strong ? std::optional(now_ + 0.3) : std::nullopt).value();
    if (!is_strong) tokens_.emplace_back(WriteToken{server.name, ticket}, item);
    server.on_outcome[ticket] = [this, item, token = WriteToken{server.name, ticket}](Verdict verdict) {
      if (verdict != Verdict::kDone) return;
      committed_[item] = now_;
      tokens_.emplace_back(token, item);
    };
  }

  void erase(Server& server) {
    server.on_outcome[server.ledger.submit({.erased_user = "erasable", .accepted = now_}, now_ + 0.3).value()] =
        [this, time = now_](Verdict verdict) {
          if (verdict == Verdict::kDone) erasure_requested_ = std::max(erasure_requested_, time);
        };
  }

  void merge(Server& server) {
    const EventWrite write{.erased_user = "visitor", .merge = Merge{"customer"}, .accepted = now_};
    server.on_outcome[server.ledger.submit(write, now_ + 0.3).value()] = [](Verdict) {};
  }

  /// The event of the erased user stays only if it is newer than the erasure. No merge loses or doubles an event.
  void check_erasure_and_merges() {
    Items merged = stored("visitor");
    merged.merge(stored("customer"));
    EXPECT_EQ(merged, stored("user"));
    const Items erasable = stored("erasable");
    for (const std::string& item : merged) {
      ASSERT_TRUE(has_failovers_ || accepted_[item] >= erasure_requested_ || !erasable.contains(item)) << item;
      ASSERT_TRUE(accepted_[item] <= erasure_committed_ || erasable.count(item) == 1) << item;
    }
    const EventState state = truth_.read({}, 0, {});
    for (const Server& server : servers_) {
      const std::optional<Erasure> known = server.ledger.latest_erasure("erasable", nullptr);
      ASSERT_EQ(known.has_value(), state.erasures.contains("erasable"));
      ASSERT_TRUE(!known || known->position == state.erasures.at("erasable").position);
    }
  }

  void perform(Server& server) {
    const auto last_erasure = [this] { return truth_.read({}, 0, {}).erasures["erasable"].position; };
    const EventPosition before = last_erasure();
    (void)perform_round(*server.store, server.name, *server.round, [this] { return now_; });
    if (last_erasure() != before) erasure_committed_ = now_;
    for (const auto& write : server.round->writes) repeated_erasures += write->lost_after ? 1 : 0;
  }

  void read(Server& server) {
    const Learned model = random_.below(4) == 0 ? models_[random_.below(models_.size())] : models_.back();
    Ledger::ReadRequirement need{model.place};
    need.users = {server.ledger.pin("user"), server.ledger.pin("erasable")};
    (void)server.ledger.pin(std::to_string(++names_));  // It pushes others out of a small cache.
    std::string required;
    if (!tokens_.empty() && random_.below(2) == 0)
      std::tie(need.write, required) =
          tokens_[tokens_.size() - 1 - random_.below(std::min<std::size_t>(tokens_.size(), 8))];
    else
      need.since = now_ - 0.05 * double(random_.below(3));
    const auto on_outcome = [this, &server, need, model, required](Verdict verdict) {
      if (verdict == Verdict::kDone) check(server.ledger, need, model, required);
      if (verdict == Verdict::kLost) ++lost_tokens;
      ASSERT_TRUE(verdict != Verdict::kLost || lost_.contains(required)) << required;
    };
    if (const std::optional<Verdict> verdict = server.ledger.check_read(need)) return on_outcome(*verdict);
    server.on_outcome[server.ledger.enqueue_read(need, now_ + 0.9)] = on_outcome;
  }

  static Items unlearned(const EventCache::Entry& entry, EventPosition model) {
    Items items;
    if (entry.after > model) return items;
    for (const StoredEvent& event : make_live_user(entry.events, model, std::nullopt).events) items.insert(event.item);
    return items;
  }

  /// The model and the ledger together must have each promised event once, unless the database has lost it.
  void check(const Ledger& ledger, const Ledger::ReadRequirement& need, const Learned& model,
             const std::string& required) {
    const EventPosition position = ledger.learned_position(model.place);
    Items seen = model.items;
    seen.merge(unlearned(*need.users[0], position));
    for (const std::string& item : seen) ASSERT_TRUE(seen.count(item) == 1 || lost_.contains(item)) << item;
    for (const auto& [item, time] : committed_)
      ASSERT_TRUE(time > need.since || seen.contains(item) || lost_.contains(item)) << item;
    ASSERT_TRUE(required.empty() || seen.contains(required)) << required;
    ASSERT_TRUE(required.empty() || ledger.last_refresh_time() <= failed_over_at_ || stored("user").contains(required));
    const std::optional<Erasure> erasure = ledger.latest_erasure("erasable", need.users[1].get());
    for (const std::string& item : unlearned(*need.users[1], position))
      ASSERT_TRUE(has_failovers_ || !erasure || erasure->returned > 0) << item;
    ++checked;
  }

  void advance(Server& server) {
    if (!server.round) {
      if (server.ledger.next_round_time() <= now_) server.round = server.ledger.begin_round(now_);
    } else if (!std::exchange(server.has_performed, !server.has_performed)) {
      perform(server);
    } else {
      settle(server, server.ledger.finish_round(*std::exchange(server.round, std::nullopt)));
    }
  }

  void advance_fetch(Server& server) const {
    if (!server.fetch) {
      if (server.ledger.wants_fetch()) server.fetch = server.ledger.begin_fetch(now_);
    } else if (!std::exchange(server.has_fetched, !server.has_fetched)) {
      (void)perform_fetch(*server.fetching_store, *server.fetch);
    } else {
      settle(server, server.ledger.finish_fetch(*std::exchange(server.fetch, std::nullopt)));
    }
  }

  static void settle(Server& server, const std::vector<Ledger::Outcome>& outcomes) {
    for (const Ledger::Outcome& outcome : outcomes) {
      const auto waiter = server.on_outcome.extract(outcome.ticket);
      ASSERT_TRUE(waiter);
      waiter.mapped()(outcome.verdict);
    }
  }

  Random random_;
  bool has_failovers_;
  std::string path_;
  EventStore truth_;
  std::array<Server, 2> servers_;
  std::vector<Learned> models_{Learned()};
  std::map<std::string, double> committed_;
  std::map<std::string, double> accepted_;
  std::set<std::string> lost_;
  double failed_over_at_ = -1.0;
  double erasure_requested_ = 0.0;  // of the latest one that was acknowledged
  double erasure_committed_ = 0.0;
  std::vector<std::pair<WriteToken, std::string>> tokens_;
  double now_ = 0.0;
  int names_ = 0;
  bool has_faults_ = false;
};

TEST(Ledger, ReadsKeepTheirLevelsAndEventsCountOnceUnderFaults) {
  const std::string path = testing::TempDir() + "concerto_" + random_hex_name();
  std::size_t checked = 0;
  std::size_t lost_tokens = 0;
  std::size_t repeated_erasures = 0;
  for (std::uint64_t seed = 0; seed < 100 && !HasFailure(); ++seed) {
    SCOPED_TRACE(seed);
    {
      Simulation simulation(seed, path);
      simulation.run();
      checked += simulation.checked;
      lost_tokens += simulation.lost_tokens;
      repeated_erasures += simulation.repeated_erasures;
    }
    std::filesystem::remove(path);
  }
  EXPECT_GT(checked, 1000U);
  EXPECT_GT(lost_tokens, 10U);
  EXPECT_GT(repeated_erasures, 10U);
}

StoredEvent click(EventPosition position, std::int64_t seconds, std::int64_t received) {
  return {"", std::to_string(position % 7), "", {}, seconds * 1'000'000, "", position, received};
}

TEST(LiveUser, AVisitEndsAfterThirtyIdleMinutes) {
  constexpr std::int64_t kStart = 1'800'000'000;
  UserEvents events;
  for (const std::int64_t minute : {0, 31, 60, 89})
    events.add(click(events.latest().size() + 1, kStart + 60 * minute, kStart + std::int64_t{60} * 89));
  const auto counts = [&](EventPosition model, std::int64_t minute) {
    const LiveUser user = make_live_user(events, model, kStart + 60 * minute);
    return std::vector{user.learned, user.events.size()};
  };
  using Counts = std::vector<std::size_t>;
  EXPECT_EQ(counts(4, 90), (Counts{3, 3}));
  EXPECT_EQ(counts(3, 118), (Counts{2, 3}));
  EXPECT_EQ(counts(4, 120), (Counts{0, 0}));
  EXPECT_EQ(counts(1, 9999), (Counts{0, 3}));
}

TEST(EventCache, KeepsToItsLimitHoweverManyUsersAndEventsThereAre) {
  constexpr std::size_t kLimit = 200'000;
  EventCache cache(kLimit);
  const EventCache::Pin bot = cache.pin("bot");
  EventPosition head = 1;
  for (int user = 0; user < 2'000; ++user) {
    const EventCache::Pin entry = user == 0 ? bot : cache.pin(std::to_string(user));
    cache.request_fetch(entry, 0);
    EventCache::Fetch fetch = cache.begin_fetch({head});
    fetch.state = {.head = head, .common = head};
    ASSERT_TRUE(cache.finish_fetch(std::move(fetch)));
    std::vector<StoredEvent> events;
    for (int k = 0; k < 20; ++k) events.emplace_back(click(head + 1 + k, 1, 1)).user = k < 5 ? entry->user : "bot";
    cache.apply_changes(std::exchange(head, head + 20), {}, std::move(events));
    ASSERT_LE(cache.bytes(), kLimit);
  }
  EXPECT_EQ(bot->events.latest().back().position, head);
  EXPECT_EQ(bot->events.older()->by_item_and_type.size(), 7U);
  EXPECT_EQ(cache.pin("1999")->events.latest().size(), 5U);
  EXPECT_EQ(cache.pin("1")->after, EventCache::kNoModel);
}

}  // namespace
}  // namespace concerto::serve::of_ledgers
