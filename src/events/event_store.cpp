// Opens, creates, upgrades and moves a store, and runs transactions. The statements work in both SQLite and PostgreSQL.
#include "events/event_store.hpp"

#include <array>
#include <filesystem>
#include <fstream>
#include <random>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/progress/long_step.hpp"
#include "events/address.hpp"
#include "io/storage/readership.hpp"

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
  if (!address.contains("://") && !address.contains("password=")) return open_sqlite(address, may_create);
  throw Error(ErrorCode::kBadInput, "must be the path of a local SQLite file, or a URL that begins with postgresql://",
              "event store");
}

/// Replaces the rows of a table in `target` with those in `source`, which has about `expected` rows at most.
void copy_table(const std::string& table, Database& source, Database& target, std::size_t expected) {
  if (!source.has_table(table)) return;
  LongStep step("moving " + table);
  target.run("DELETE FROM " + table, {});
  std::vector<Database::Row> rows;
  std::size_t count = 0;
  source.for_each("SELECT * FROM " + table, {}, [&](const Database::Row& row) {
    if (rows.size() == Database::kRowsOfStatement) target.insert(table, std::exchange(rows, {}));
    rows.push_back(row);
    step.set_progress(++count, expected);
  });
  if (!rows.empty()) target.insert(table, rows);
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
  const auto rows = database_->run("SELECT name, secret, format FROM concerto_store WHERE format <= 1", {});
  if (rows.empty())
    throw Error(ErrorCode::kUnsupported, "the event store has an unknown format; upgrade Concerto", info_.address);
  if (rows[0][2] == "0")  // The new address follows the 16 digits of the name.
    throw Error(ErrorCode::kBadInput,
                fmt::format("the event store was moved to {}; use that address, or repeat the move if it failed",
                            rows[0][0].substr(16)),
                info_.address);
  info_.name = rows[0][0];
  info_.cipher = IdCipher(rows[0][1], info_.address);
  if (key && cipher().is_plain())
    throw Error(ErrorCode::kBadInput,
                "the event store was created without encryption at rest; update the model from it, then use a new "
                "store, adopt this one there with `concerto store adopt`, and repeat the erasures",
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
  add_notes_table();
  database_->run("COMMIT", {});
  is_upgraded_ = true;
}

void EventStore::add_notes_table() {
  // PostgreSQL demands the privilege CREATE even for a table that exists.
  if (!database_->has_table("concerto_notes"))
    database_->run(
        "CREATE TABLE IF NOT EXISTS concerto_notes (kind TEXT NOT NULL, name TEXT NOT NULL, value TEXT NOT NULL, "
        "PRIMARY KEY (kind, name))",
        {});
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
                "the database has another event store now, or its store was moved; restore the former one, or restart "
                "this process",
                address());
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

void EventStore::require_same_store(const EventCursorsByStore& mark, const std::string& what) const {
  if (mark.empty() || mark.contains(name())) return;
  for (const auto& [other, value] : clone_connection().notes("adopted")) {
    if (mark.contains(other)) return;
  }
  throw Error(
      ErrorCode::kBadInput,
      fmt::format(
          "it belongs to another event store than {0}; check the address, bring its store here with "
          "`concerto store move`, or do without that store's events and erasures with `concerto store adopt {0} {1}`",
          address(), mark.begin()->first),
      what);
}

EventStore::Notes EventStore::notes(const std::string& kind) {
  Notes found;
  with_connection([&] {
    if (!database_->has_table("concerto_notes")) return;
    for (const auto& row : database_->run("SELECT name, value FROM concerto_notes WHERE kind = $1", {kind}))
      found[row[0]] = row[1];
  });
  return found;
}

bool EventStore::set_note(const std::string& kind, const std::string& name, const std::string& value) {
  if (notes(kind)[name] == value) return false;
  transact(Intent::kWrite, {}, [&](const EventState&) {
    add_notes_table();
    database_->run("DELETE FROM concerto_notes WHERE kind = $1 AND name = $2", {kind, name});
    if (!value.empty()) database_->run("INSERT INTO concerto_notes VALUES ($1, $2, $3)", {kind, name, value});
  });
  return true;
}

void EventStore::move(const std::string& from, const std::string& to) {
  const std::unique_ptr<Database> source = open_database(from, false);
  if (!source->has_table("concerto_store"))
    throw Error(ErrorCode::kBadInput, "the database has no event store; check the address", public_address(from));
  if (is_postgres_url(from)) storage::note_source(Readership::nobody());
  EventStore target(to, true);
  target.transact(Intent::kWrite, {}, [&](EventState& state) {
    if (state.head > 1)
      throw Error(ErrorCode::kBadInput, "the event store is not empty; choose a new file or schema", target.address());
    source->begin(Intent::kWrite);
    // The source is idle while the target inserts the last rows that it has sent.
    if (is_postgres_url(from)) source->run("SET LOCAL idle_in_transaction_session_timeout = 0", {});
    const auto rows = source->run(
        "SELECT head, pruned, substr(name, 1, 16) FROM concerto_store WHERE format = 1 OR substr(name, 17) = $1",
        {target.address()});
    if (rows.empty())
      throw Error(ErrorCode::kBadInput, "the event store was moved elsewhere; use its new address",
                  public_address(from));
    state = {std::stoull(rows[0][0]), std::stoull(rows[0][1])};
    target.add_notes_table();
    for (const std::string table :
         {"store", "events", "erasures", "erasure_times", "writers", "commits", "lost_writes", "merges", "notes"})
      copy_table("concerto_" + table, *source, *target.database_, state.head - state.pruned + 1);
    target.database_->run("UPDATE concerto_store SET format = 1, name = $1", {rows[0][2]});
    // The source commits first, so that there is no moment at which both take writes. Every transaction looks the store
    // up by its name, so the new name also stops the processes that have it open.
    source->run("UPDATE concerto_store SET format = 0, name = $1", {rows[0][2] + target.address()});
    source->run("COMMIT", {});
  });
}

}  // namespace concerto
