// All statements work in both SQLite and PostgreSQL.
#include "data/event_store/event_store.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <random>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/event_store/address.hpp"

namespace concerto {
namespace {

using Intent = Database::Intent;
constexpr EventPosition kEventsAtATime = 10'000;
constexpr const char* kIsOfErasedUser =
    "EXISTS (SELECT 1 FROM concerto_erasures e WHERE e.user_key = concerto_events.user_key)";
constexpr std::array kEventTables = {
    "TABLE IF NOT EXISTS concerto_store (format INTEGER PRIMARY KEY, name TEXT NOT NULL, secret TEXT, head BIGINT NOT "
    "NULL, pruned BIGINT NOT NULL)",
    "TABLE IF NOT EXISTS concerto_events (position BIGINT PRIMARY KEY, user_key TEXT NOT NULL, user_id TEXT NOT NULL, "
    "item_id TEXT NOT NULL, type TEXT, value DOUBLE PRECISION, time BIGINT NOT NULL, received BIGINT NOT NULL, key "
    "TEXT, UNIQUE (user_key, key))",
    "TABLE IF NOT EXISTS concerto_erasures (user_key TEXT PRIMARY KEY, user_id TEXT NOT NULL, position BIGINT NOT NULL "
    "UNIQUE, returned BIGINT NOT NULL)",
    "INDEX IF NOT EXISTS concerto_returns ON concerto_erasures (returned)",
    "TABLE IF NOT EXISTS concerto_writers (writer TEXT PRIMARY KEY, sequence BIGINT NOT NULL, position BIGINT NOT "
    "NULL)"};

std::unique_ptr<Database> open_database(const std::string& address, bool may_create) {
  if (is_postgres_url(address)) return open_postgres(address);
  if (address.find("://") == std::string::npos && address.find("password=") == std::string::npos)
    return open_sqlite(address, may_create);
  throw Error(ErrorCode::kBadInput, "must be the path of a local SQLite file, or a URL that begins with postgresql://",
              "event store");
}

}  // namespace

bool names_event_store(const std::string& text) {
  std::string head(15, ' ');
  if (std::error_code unknown; std::filesystem::is_regular_file(text, unknown))
    std::ifstream(text).read(head.data(), std::ssize(head));
  return is_postgres_url(text) || head == "SQLite format 3";
}

std::string draw_event_name() {
  std::random_device draw;
  return fmt::format("{:08x}{:08x}", draw(), draw());
}

EventStore::EventStore(const std::string& address, bool may_create, const SharedKey& key, Connect connect)
    : address_(public_address(address)),
      connect_(std::move(connect)),
      database_(connect_ ? connect_() : open_database(address, may_create)) {
  if (!connect_) connect_ = [address] { return open_database(address, false); };
  if (may_create && !database_->has_table("concerto_erasure_times")) create(key);
  if (!database_->has_table("concerto_store"))
    throw Error(ErrorCode::kBadInput, "the database has no event store; `concerto serve --event-store` creates one",
                address_);
  const auto rows = database_->run("SELECT name, secret FROM concerto_store WHERE format = 1", {});
  if (rows.empty())
    throw Error(ErrorCode::kUnsupported, "the event store has an unknown format; upgrade Concerto", address_);
  name_ = rows[0][0];
  cipher_ = IdCipher(rows[0][1], address_);
  if (key && cipher_.is_plain())
    throw Error(ErrorCode::kBadInput,
                "the event store was created without encryption at rest; update the model from it, then use a new "
                "store, and repeat the erasures there",
                address_);
}

void EventStore::create(const SharedKey& key) {
  database_->begin(Intent::kCreate);
  // Another server may have been faster, and may be writing already.
  if (!database_->has_table("concerto_store")) {
    for (const char* const table : kEventTables) database_->run(std::string("CREATE ") + table, {});
    database_->run("INSERT INTO concerto_store VALUES (1, $1, $2, 1, 0) ON CONFLICT DO NOTHING",
                   {draw_event_name(), key ? IdCipher::drawn().wrapped(*key) : ""});
  }
  database_->run(
      "CREATE TABLE IF NOT EXISTS concerto_erasure_times (position BIGINT PRIMARY KEY, time BIGINT NOT NULL)", {});
  database_->run("COMMIT", {});
}

EventState EventStore::read_bounds() {
  const auto rows = database_->run("SELECT head, pruned FROM concerto_store WHERE name = $1", {name_});
  if (rows.empty() || std::stoull(rows[0][0]) < highest_) {
    highest_ = kEnd;
    throw Error(ErrorCode::kIo, "the event store was replaced or has lost events; restart this process", address_);
  }
  highest_ = std::stoull(rows[0][0]);
  return {highest_, std::stoull(rows[0][1])};
}

EventState EventStore::bounds() try {
  if (!database_) database_ = connect_();
  return read_bounds();
} catch (...) {
  database_.reset();
  throw;
}

void EventStore::transact(Intent intent, const std::function<void(EventState&)>& work) try {
  if (!database_) database_ = connect_();
  database_->begin(intent);
  if (intent == Intent::kWrite) database_->run("UPDATE concerto_store SET head = head", {});
  EventState state = read_bounds();
  work(state);
  if (intent == Intent::kWrite)
    database_->run("UPDATE concerto_store SET head = $1, pruned = $2",
                   {std::to_string(state.head), std::to_string(state.pruned)});
  database_->run("COMMIT", {});
} catch (...) {
  database_.reset();
  throw;
}

EventState EventStore::read(EventPosition known, EventPosition after, EventPosition last,
                            const std::function<void(StoredEvent)>& visit) {
  EventState result;
  transact(Intent::kRead, [&](EventState& state) {
    const Database::Row since{std::to_string(known)};
    for (const auto& row : database_->run(
             "SELECT user_id, position, returned FROM concerto_erasures WHERE position > $1 OR returned > $1", since))
      state.erasures[cipher_.unsealed(row[0])] = {std::stoull(row[1]), std::stoull(row[2])};
    for (const auto& row : database_->run("SELECT writer, sequence FROM concerto_writers WHERE position > $1", since))
      state.sequences[row[0]] = std::stoull(row[1]);
    const auto visit_range = [&](EventPosition begin, EventPosition end, const std::string& condition) {
      for (const auto& row : database_->run("SELECT user_id, item_id, type, value, time, position FROM concerto_events "
                                            "WHERE position > $1 AND position <= $2" +
                                                condition + " ORDER BY position",
                                            {std::to_string(begin), std::to_string(std::min(last, end))})) {
        std::optional<float> value;
        if (!row[3].empty()) std::from_chars(row[3].data(), row[3].data() + row[3].size(), value.emplace());
        visit({cipher_.unsealed(row[0]), cipher_.unsealed(row[1]), row[2], value, std::stoll(row[4]), "",
               std::stoull(row[5])});
      }
    };
    if (after < state.pruned) visit_range(after, state.pruned, std::string(" AND ") + kIsOfErasedUser);
    for (after = std::max(after, state.pruned); after < std::min(last, state.head); after += kEventsAtATime)
      visit_range(after, after + kEventsAtATime, "");
    result = std::move(state);
  });
  return result;
}

std::map<std::string, std::pair<EventPosition, double>> EventStore::erasures_after(EventPosition known,
                                                                                   const Clock& clock) {
  const auto rows = database_->run(
      "SELECT user_id, position, time FROM concerto_erasures JOIN concerto_erasure_times USING (position) WHERE "
      "position > $1",
      {std::to_string(known)});
  if (rows.empty()) return {};
  // The writer's clock is read first, so a delay makes an erasure seem earlier, and no later write is lost.
  const auto sample = [&] {
    const double own_time = clock();
    return own_time - database_->now();
  };
  const double offset = std::max({sample(), sample(), sample()});
  std::map<std::string, std::pair<EventPosition, double>> erasures;
  for (const auto& row : rows)
    erasures[cipher_.unsealed(row[0])] = {std::stoull(row[1]), 1e-6 * std::stod(row[2]) + offset};
  return erasures;
}

std::vector<Database::Row> EventStore::insert(const std::vector<Database::Row>& rows) {
  constexpr std::size_t kRowsOfStatement = 100;
  if (rows.empty()) return {};
  for (std::size_t first = 0; first < rows.size(); first += kRowsOfStatement) {
    std::string sql = "INSERT INTO concerto_events VALUES ";
    Database::Row values;
    for (const Database::Row& row : std::span(rows).subspan(first, std::min(kRowsOfStatement, rows.size() - first))) {
      const char* separator = values.empty() ? "($" : "),($";
      for (const std::string& value : row) {
        values.push_back(value);
        sql.append(std::exchange(separator, ",$")).append(std::to_string(values.size()));
      }
    }
    database_->run(sql + ") ON CONFLICT (user_key, key) DO NOTHING", values);
  }
  const Database::Row range{rows.front()[0], rows.back()[0]};
  // The plus sign keeps the database from walking through all erased users.
  database_->run(
      "UPDATE concerto_erasures SET returned = $2 WHERE +returned = 0 AND user_key IN (SELECT user_key FROM "
      "concerto_events WHERE position BETWEEN $1 AND $2)",
      range);
  return database_->run("SELECT position FROM concerto_events WHERE position BETWEEN $1 AND $2", range);
}

std::vector<std::size_t> EventStore::append(const std::string& writer,
                                            std::span<const std::shared_ptr<const EventWrite>> writes,
                                            const Clock& clock) {
  std::vector<std::size_t> dropped(writes.size());
  transact(Intent::kWrite, [&](EventState& state) {
    const auto known = database_->run("SELECT sequence FROM concerto_writers WHERE writer = $1", {writer});
    const std::uint64_t committed = known.empty() ? 0 : std::stoull(known[0][0]);
    const std::string now = std::to_string(std::time(nullptr));
    const auto erasures = erasures_after(writes.front()->known, clock);
    const auto is_erased = [&](const EventWrite& write, const std::string& user) {
      if (!erasures.contains(user)) return false;
      const auto& [position, time] = erasures.at(user);
      return write.known < position && write.accepted < time;
    };
    std::vector<Database::Row> rows;
    std::map<EventPosition, std::size_t> write_ending_at;
    const auto flush = [&] {
      for (const auto& row : insert(std::exchange(rows, {})))
        --dropped[write_ending_at.lower_bound(std::stoull(row[0]))->second];
    };
    for (std::size_t k = 0; k < writes.size(); ++k) {
      const EventWrite& write = *writes[k];
      const std::string& erased = write.erased_user;
      if (write.sequence <= committed) continue;
      for (const StoredEvent& event : write.events) {
        ++state.head;  // Followers look for the token of a write only when the head has moved.
        if (is_erased(write, event.user)) continue;
        ++dropped[k];
        rows.push_back({std::to_string(state.head), cipher_.hashed(event.user), cipher_.sealed(event.user),
                        cipher_.sealed(event.item), event.type, event.value ? fmt::to_string(*event.value) : "",
                        std::to_string(event.time), now, cipher_.hashed(event.key)});
      }
      write_ending_at.emplace(state.head, k);
      if (erased.empty()) continue;
      flush();
      database_->run("DELETE FROM concerto_events WHERE user_key = $1", {cipher_.hashed(erased)});
      database_->run(
          "INSERT INTO concerto_erasures VALUES ($1, $2, $3, 0) ON CONFLICT (user_key) DO UPDATE "
          "SET position = $3, returned = 0",
          {cipher_.hashed(erased), cipher_.sealed(erased), std::to_string(++state.head)});
      database_->run("INSERT INTO concerto_erasure_times VALUES ($1, $2)",
                     {std::to_string(state.head), std::to_string(std::llround(1e6 * database_->now()))});
    }
    flush();
    database_->run(
        "INSERT INTO concerto_writers VALUES ($1, $2, $3) ON CONFLICT (writer) DO UPDATE SET sequence = $2, position = "
        "$3",
        {writer, std::to_string(std::max(committed, writes.back()->sequence)), std::to_string(state.head)});
  });
  if (std::ranges::any_of(writes, [](const auto& write) { return !write->erased_user.empty(); }))
    database_->forget_deleted();
  return dropped;
}

void EventStore::warn_of_gaps(const EventMark& mark, const Log& log) {
  if (mark.contains(name_)) return;
  if (!mark.empty())
    log.warn(address_ +
             ": the model has learned from another event store, whose later events and erasures do not apply here; "
             "check the address");
  if (bounds().pruned > 0)
    log.warn(address_ + ": older events were pruned, so the model has them only if you add their archive");
}

void EventStore::skip_to(EventPosition position) {
  transact(Intent::kWrite, [position](EventState& state) { state.head = std::max(state.head, position); });
}

EventPosition EventStore::received_by(std::int64_t time, EventPosition last) {
  transact(Intent::kRead, [&](const EventState& state) {
    last = std::min(last, state.head);
    for (EventPosition after = state.pruned; after < last; after += kEventsAtATime) {
      const auto later = database_->run(
          "SELECT MIN(position) FROM concerto_events WHERE position > $1 AND position <= $2 AND received > $3",
          {std::to_string(after), std::to_string(after + kEventsAtATime), std::to_string(time)});
      if (!later[0][0].empty()) last = std::min<EventPosition>(last, std::stoull(later[0][0]) - 1);
    }
  });
  return last;
}

void EventStore::prune(EventPosition last) {
  // The first transaction hides all of these events from readers.
  for (bool has_more = true; has_more;) {
    transact(Intent::kWrite, [&](EventState& state) {
      state.pruned = std::max(state.pruned, last);
      const std::string prunable = std::string("FROM concerto_events WHERE position <= $1 AND NOT ") + kIsOfErasedUser;
      const auto first =
          database_->run("SELECT position " + prunable + " ORDER BY position LIMIT 1", {std::to_string(state.pruned)});
      has_more = !first.empty();
      if (has_more)
        database_->run(
            "DELETE " + prunable,
            {std::to_string(std::min<EventPosition>(state.pruned, std::stoull(first[0][0]) + kEventsAtATime))});
    });
    std::this_thread::sleep_for(
        std::chrono::milliseconds(has_more ? 30 : 0));  // SQLite does not queue the writers that wait.
  }
}

void EventStore::change_key(const AtRestKey& key) {
  if (cipher_.is_plain()) throw Error(ErrorCode::kBadInput, "the event store is not encrypted", address_);
  transact(Intent::kWrite,
           [&](const EventState&) { database_->run("UPDATE concerto_store SET secret = $1", {cipher_.wrapped(key)}); });
  database_->forget_deleted();
}

}  // namespace concerto
