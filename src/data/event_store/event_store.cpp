// Opens, creates and upgrades a store, and runs transactions. All statements work in both SQLite and PostgreSQL.
#include "data/event_store/event_store.hpp"

#include <array>
#include <filesystem>
#include <fstream>
#include <random>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/event_store/address.hpp"

namespace concerto {
namespace {

using Intent = Database::Intent;
// Index names are quoted, so that the PostgreSQL connection does not prefix them with a schema.
constexpr std::array kFirstTables = {
    "TABLE IF NOT EXISTS concerto_store (format INTEGER PRIMARY KEY, name TEXT NOT NULL, secret TEXT, head BIGINT NOT "
    "NULL, pruned BIGINT NOT NULL)",
    "TABLE IF NOT EXISTS concerto_events (position BIGINT PRIMARY KEY, user_key TEXT NOT NULL, user_id TEXT NOT NULL, "
    "item_id TEXT NOT NULL, type TEXT, value DOUBLE PRECISION, time BIGINT NOT NULL, received BIGINT NOT NULL, key "
    "TEXT, UNIQUE (user_key, key))",
    "TABLE IF NOT EXISTS concerto_erasures (user_key TEXT PRIMARY KEY, user_id TEXT NOT NULL, position BIGINT NOT NULL "
    "UNIQUE, returned BIGINT NOT NULL)",
    R"(INDEX IF NOT EXISTS "concerto_returns" ON concerto_erasures (returned))",
    "TABLE IF NOT EXISTS concerto_writers (writer TEXT PRIMARY KEY, sequence BIGINT NOT NULL, position BIGINT NOT "
    "NULL)"};
constexpr std::array kAddedTables = {
    "TABLE IF NOT EXISTS concerto_erasure_times (position BIGINT PRIMARY KEY, time BIGINT NOT NULL)",
    "TABLE IF NOT EXISTS concerto_commits (stamp BIGINT PRIMARY KEY, after BIGINT NOT NULL)",
    "TABLE IF NOT EXISTS concerto_lost_writes (writer TEXT NOT NULL, first BIGINT NOT NULL, last BIGINT NOT NULL)",
    "TABLE IF NOT EXISTS concerto_merges (position BIGINT PRIMARY KEY, visitor_key TEXT NOT NULL, visitor_id TEXT NOT "
    "NULL, user_key TEXT NOT NULL, user_id TEXT NOT NULL, was_erased INTEGER NOT NULL)",
    R"(INDEX IF NOT EXISTS "concerto_merged_visitors" ON concerto_merges (visitor_key))",
    R"(INDEX IF NOT EXISTS "concerto_merged_users" ON concerto_merges (user_key))"};

bool has_upgraded_schema(Database& database) {
  return database.has_table("concerto_merges") && database.has_table("concerto_erasure_times");
}

std::unique_ptr<Database> open_database(const std::string& address, bool may_create) {
  if (is_postgres_url(address)) return open_postgres(address);
  if (address.find("://") == std::string::npos && address.find("password=") == std::string::npos)
    return open_sqlite(address, may_create);
  throw Error(ErrorCode::kBadInput, "must be the path of a local SQLite file, or a URL that begins with postgresql://",
              "event store");
}

}  // namespace

bool is_event_store_address(const std::string& text) {
  std::string head(15, ' ');
  if (std::error_code unknown; std::filesystem::is_regular_file(text, unknown))
    std::ifstream(text).read(head.data(), std::ssize(head));
  return is_postgres_url(text) || head == "SQLite format 3";
}

std::string random_hex_name() {
  std::random_device draw;
  return fmt::format("{:08x}{:08x}", draw(), draw());
}

EventStore::EventStore(const std::string& address, bool may_create, const SharedKey& key, Connect connect)
    : info_{public_address(address), std::move(connect), may_create},
      database_(info_.connect ? info_.connect() : open_database(address, may_create)),
      is_upgraded_(has_upgraded_schema(*database_)) {
  if (!info_.connect) info_.connect = [address] { return open_database(address, false); };
  if (may_create && !is_upgraded_) add_tables(key);
  if (!database_->has_table("concerto_store"))
    throw Error(ErrorCode::kBadInput, "the database has no event store; `concerto serve --event-store` creates one",
                info_.address);
  const auto rows = database_->run("SELECT name, secret FROM concerto_store WHERE format = 1", {});
  if (rows.empty())
    throw Error(ErrorCode::kUnsupported, "the event store has an unknown format; upgrade Concerto", info_.address);
  info_.name = rows[0][0];
  info_.cipher = IdCipher(rows[0][1], info_.address);
  if (key && cipher().is_plain())
    throw Error(ErrorCode::kBadInput,
                "the event store was created without encryption at rest; update the model from it, then use a new "
                "store, and repeat the erasures there",
                info_.address);
}

EventStore EventStore::clone_connection() const {
  return EventStore(info_);
}

void EventStore::add_tables(const SharedKey& key) {
  database_->begin(Intent::kCreate);
  // Another server may have created the tables first, and may already be writing.
  if (!database_->has_table("concerto_store")) {
    for (const char* const table : kFirstTables) database_->run(std::string("CREATE ") + table, {});
    database_->run("INSERT INTO concerto_store VALUES (1, $1, $2, 1, 0) ON CONFLICT DO NOTHING",
                   {random_hex_name(), key ? IdCipher::generate().wrap_secret(*key) : ""});
  }
  if (!has_upgraded_schema(*database_)) {
    for (const char* const table : kAddedTables) database_->run(std::string("CREATE ") + table, {});
  }
  database_->run("COMMIT", {});
  is_upgraded_ = true;
}

void EventStore::with_connection(const std::function<void()>& work) try {
  if (!database_) {
    database_ = info_.connect();
    is_upgraded_ = has_upgraded_schema(*database_);
    if (info_.may_upgrade && !is_upgraded_) {  // A backup from an older version was restored.
      (void)read_bounds({});
      add_tables(nullptr);
    }
  }
  work();
} catch (...) {
  database_.reset();
  throw;
}

EventState EventStore::read_bounds(const EventCursor& known) {
  const std::string stamps =
      is_upgraded_ ? "(SELECT stamp FROM concerto_commits ORDER BY stamp DESC LIMIT 1), (SELECT after FROM "
                     "concerto_commits WHERE stamp > $2 ORDER BY stamp LIMIT 1)"
                   : "0, NULL + CAST($2 AS BIGINT)";
  const auto rows = database_->run("SELECT head, pruned, " + stamps + " FROM concerto_store WHERE name = $1",
                                   {name(), known.stamp ? std::to_string(*known.stamp) : ""});
  if (rows.empty())
    throw Error(ErrorCode::kIo,
                "the database has another event store now; restore the former one, or restart this process", address());
  const Database::Row& row = rows[0];
  EventState state{std::stoull(row[0]), std::stoull(row[1]), row[2].empty() ? 0 : std::stoll(row[2]), known.position};
  // Find where the reader's history diverges from the store. The first commit later than the reader's timestamp
  // normally starts at the reader's position. If commits were lost, it starts below that position.
  if (known.stamp)
    state.common = std::min<EventPosition>(state.common, row[3].empty() ? state.head : std::stoull(row[3]));
  return state;
}

EventState EventStore::transact(Intent intent, const EventCursor& known, const std::function<void(EventState&)>& work) {
  EventState state;
  with_connection([&] {
    database_->begin(intent);
    state = read_bounds(known);
    work(state);
    if (intent == Intent::kWrite)
      database_->run("UPDATE concerto_store SET head = $1, pruned = $2",
                     {std::to_string(state.head), std::to_string(state.pruned)});
    database_->run("COMMIT", {});
  });
  return state;
}

void EventStore::warn_of_gaps(const EventCursorsByStore& mark, const Log& log) {
  if (mark.contains(name())) return;
  if (!mark.empty())
    log.warn(address() +
             ": the model has learned from another event store, whose later events and erasures do not apply here; "
             "check the address");
  if (bounds().pruned > 0)
    log.warn(address() + ": older events were pruned, so the model has them only if you add their archive");
}

}  // namespace concerto
