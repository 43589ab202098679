// The member functions of `EventStore` that modify the store.
#include <algorithm>
#include <cmath>
#include <ctime>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/checksum.hpp"
#include "events/event_store.hpp"

namespace concerto {
namespace {

constexpr Database::Intent kWriting = Database::Intent::kWrite;

/// Returns the idempotency key of a merged event. Keys are unique only per user, so the new key also depends on the
/// visitor.
std::string merged_key(const std::string& visitor, const std::string& key) {
  const std::string both = visitor + '\x1f' + key;
  return key.empty() ? "" : '\x1e' + checksum_text(checksum(std::as_bytes(std::span(both))));
}

}  // namespace

/// Performs the writes of one `EventStore::append` call inside that call's transaction.
class EventStore::Commit {
 public:
  Commit(EventStore& store, EventState& state, const Clock& clock, bool has_recent_erasures)
      : store_(store),
        database_(*store.database_),
        cipher_(store.cipher()),
        state_(state),
        start_position_(state.head) {
    const double own_time = clock();
    const double time = database_.now();
    stamp_ = std::max<std::int64_t>(state.stamp + 1, std::llround(1e6 * time));
    if (has_recent_erasures) read_recent_erasures(clock, own_time - time);
  }

  /// Adds a write to the commit, and stores its result in `count`, which must stay valid until `finish`.
  void add(const EventWrite& write, std::size_t& count) {
    for (const StoredEvent& event : write.events) add_event(write, event, count);
    if (write.erased_user.empty()) return;
    flush();
    count = write.merge        ? merge(write.erased_user, *write.merge)
            : write.lost_after ? repeat_lost_erasure(write.erased_user, *write.lost_after)
                               : erase_with_merged(write.erased_user);
  }

  void finish() {
    flush();
    database_.run("INSERT INTO concerto_commits VALUES ($1, $2)",
                  {std::to_string(stamp_), std::to_string(start_position_)});
  }

 private:
  struct RecentErasure {
    std::int64_t stamp;
    double time;  // In seconds on the writer's clock.
    std::string merged_into;
  };
  /// Events whose idempotency keys are in their stored, hashed form.
  using KeyedEvents = std::vector<StoredEvent>;

  void read_recent_erasures(const Clock& clock, double offset) {
    const auto rows = database_.run(
        "SELECT e.user_id, time, m.user_id FROM concerto_erasures e JOIN concerto_erasure_times USING (position) LEFT "
        "JOIN concerto_merges m USING (position) WHERE position > $1",
        {std::to_string(state_.common)});
    // Estimate the offset between the writer's clock and the database's clock. The writer's clock is read first, so a
    // delay can only make an erasure seem earlier. A write made after the erasure is therefore never dropped.
    for (int sample = 0; sample < 2; ++sample) {
      const double own_time = clock();
      offset = std::max(offset, own_time - database_.now());
    }
    for (const auto& row : rows) {
      erasures_[cipher_.decrypt(row[0])] = {std::stoll(row[1]), 1e-6 * std::stod(row[1]) + offset,
                                            row[2].empty() ? "" : cipher_.decrypt(row[2])};
    }
  }

  void add_event(const EventWrite& write, StoredEvent event, std::size_t& dropped) {
    event.key = cipher_.keyed_hash(event.key);
    event.received = now_;
    // If the user was merged into another, follow the chain of merges to the final user. Each merge is later than the
    // previous one, so the loop terminates.
    for (std::int64_t seen = write.known.stamp.value_or(0) + 1; erasures_.contains(event.user);) {
      const RecentErasure& erasure = erasures_.at(event.user);
      if (erasure.stamp < seen || erasure.time <= write.accepted) break;
      if (erasure.merged_into.empty()) {
        // The event is dropped, but the head position must still advance. Servers that poll the store check for
        // committed writes (see `WriteToken`) only when the head moves.
        ++state_.head;
        return;
      }
      event.key = merged_key(cipher_.keyed_hash(event.user), event.key);
      event.user = erasure.merged_into;
      seen = erasure.stamp + 1;
    }
    queue_event_row(event, &dropped);
  }

  void queue_event_row(const StoredEvent& event, std::size_t* dropped) {
    rows_.push_back({std::to_string(++state_.head), cipher_.keyed_hash(event.user), cipher_.encrypt(event.user),
                     cipher_.encrypt(event.item), event.type, event.value ? fmt::to_string(*event.value) : "",
                     std::to_string(event.time), std::to_string(event.received), event.key});
    if (dropped != nullptr && !event.key.empty()) ++*(drop_counters_[state_.head] = dropped);
  }

  void flush() {
    const std::vector<Database::Row> rows = std::exchange(rows_, {});
    if (rows.empty()) return;
    for (std::size_t first = 0; first < rows.size(); first += Database::kRowsOfStatement) {
      const auto some = std::span(rows).subspan(first, std::min(Database::kRowsOfStatement, rows.size() - first));
      database_.insert("concerto_events", some, "ON CONFLICT (user_key, key) DO NOTHING");
      mark_returned_users(some, rows.back()[0]);
    }
    if (drop_counters_.empty()) return;
    for (const auto& row : database_.run("SELECT position FROM concerto_events WHERE position BETWEEN $1 AND $2",
                                         {rows.front()[0], rows.back()[0]})) {
      if (const auto stored = drop_counters_.find(std::stoull(row[0])); stored != drop_counters_.end())
        --*stored->second;
    }
    drop_counters_.clear();
  }

  /// Marks each erased user who has a new event in `rows` as having returned at `position`. At least one such event was
  /// really inserted, because an erased user has no stored events that it could duplicate.
  void mark_returned_users(std::span<const Database::Row> rows, const std::string& position) {
    // The unary plus stops the database from scanning all erased users through the index on `returned`.
    std::string sql = "UPDATE concerto_erasures SET returned = $1 WHERE +returned = 0 AND user_key IN ";
    Database::Row values{position};
    for (const Database::Row& row : rows) {
      sql.append(values.size() == 1 ? "($" : ",$").append(std::to_string(values.size() + 1));
      values.push_back(row[1]);
    }
    database_.run(sql + ')', values);
  }

  [[nodiscard]] std::optional<Erasure> find_erasure(const std::string& user) {
    const auto rows = database_.run(
        "SELECT position, returned, was_erased FROM concerto_erasures e LEFT JOIN concerto_merges USING (position) "
        "WHERE e.user_key = $1",
        {cipher_.keyed_hash(user)});
    if (rows.empty()) return std::nullopt;
    return Erasure{std::stoull(rows[0][0]), std::stoull(rows[0][1]), rows[0][2] == "0"};
  }

  [[nodiscard]] KeyedEvents read_user_events(const std::string& user, EventPosition after) {
    KeyedEvents events;
    database_.for_each(
        "SELECT user_id, item_id, type, value, time, position, received, key FROM concerto_events WHERE user_key = $1 "
        "AND +position > CAST($2 AS BIGINT) ORDER BY +position",
        {cipher_.keyed_hash(user), std::to_string(after)},
        [&](const Database::Row& row) { events.emplace_back(store_.parse_event_row(row)).key = row.back(); });
    return events;
  }

  /// Erases a user, and returns the number of deleted events.
  std::size_t erase(const std::string& user) {
    const std::string key = cipher_.keyed_hash(user);
    const auto count = database_.run("SELECT COUNT(*) FROM concerto_events WHERE user_key = $1", {key});
    database_.run("DELETE FROM concerto_events WHERE user_key = $1", {key});
    database_.run(
        "INSERT INTO concerto_erasures VALUES ($1, $2, $3, 0) ON CONFLICT (user_key) DO UPDATE SET position = $3, "
        "returned = 0",
        {key, cipher_.encrypt(user), std::to_string(++state_.head)});
    database_.run("INSERT INTO concerto_erasure_times VALUES ($1, $2)",
                  {std::to_string(state_.head), std::to_string(stamp_)});
    return std::stoull(count[0][0]);
  }

  /// Erases `user`, the user that this id was last merged into, and all visitors merged into either. Two users who only
  /// share a visitor, as on a family's computer, stay separate.
  std::size_t erase_with_merged(const std::string& user) {
    std::vector<std::string> users{user};
    std::set<std::string> known{user};
    for (const char* const sql :
         {"SELECT user_id FROM concerto_merges WHERE visitor_key = $1 ORDER BY position DESC LIMIT 1",
          "SELECT visitor_id FROM concerto_merges WHERE user_key = $1"}) {
      for (std::size_t k = 0; k < users.size(); ++k) {
        for (const auto& row : database_.run(sql, {cipher_.keyed_hash(users[k])})) {
          if (const auto [other, is_new] = known.insert(cipher_.decrypt(row[0])); is_new) users.push_back(*other);
        }
      }
    }
    std::size_t count = 0;
    for (const std::string& one : users) {
      count += erase(one);
      database_.run("DELETE FROM concerto_merges WHERE user_key = $1 OR visitor_key = $1", {cipher_.keyed_hash(one)});
    }
    return count;
  }

  /// Repeats an erasure that the database lost. The user's events after `lost_after` are rewritten after the new
  /// erasure, so they count as the user's return.
  std::size_t repeat_lost_erasure(const std::string& user, EventPosition lost_after) {
    const std::optional<Erasure> erasure = find_erasure(user);
    if (erasure && erasure->position > lost_after && !erasure->is_merge) {  // Another server has already repeated it.
      ++state_.head;
      return 0;
    }
    const KeyedEvents later = read_user_events(user, lost_after);
    const std::size_t count = erase(user);
    database_.run("DELETE FROM concerto_merges WHERE user_key = $1 AND position <= $2",
                  {cipher_.keyed_hash(user), std::to_string(lost_after)});
    for (const StoredEvent& event : later) queue_event_row(event, nullptr);
    return count;
  }

  /// Erases the visitor, so that its data in models and data files is ignored, and rewrites its events for the target
  /// user. Returns the number of events moved, or `kNotMerged`.
  std::size_t merge(const std::string& visitor, const Merge& merge) {
    const std::optional<Erasure> erasure = find_erasure(visitor);
    KeyedEvents events = read_user_events(visitor, 0);
    const EventPosition model = store_.read_bounds(merge.model).common;
    if (model > 0 && model < state_.pruned) {
      ++state_.head;
      return kNotMerged;
    }
    if (merge.earlier && !(erasure && erasure->hides_user_at(model))) {
      const auto unlearned = std::ranges::upper_bound(events, model, {}, &StoredEvent::position);
      const std::vector<StoredEvent> earlier = merge.earlier({events.begin(), unlearned});
      events.insert(events.begin(), earlier.begin(), earlier.end());
    }
    erase(visitor);
    database_.run(
        "INSERT INTO concerto_merges VALUES ($1, $2, $3, $4, $5, $6)",
        {std::to_string(state_.head), cipher_.keyed_hash(visitor), cipher_.encrypt(visitor),
         cipher_.keyed_hash(merge.user), cipher_.encrypt(merge.user), erasure && !erasure->is_merge ? "1" : "0"});
    for (StoredEvent& event : events) {
      event.user = merge.user;
      event.key = merged_key(cipher_.keyed_hash(visitor), event.key);
      queue_event_row(event, nullptr);
    }
    return events.size();
  }

  EventStore& store_;
  Database& database_;
  const IdCipher& cipher_;
  EventState& state_;
  EventPosition start_position_;
  std::int64_t now_ = std::time(nullptr);
  std::int64_t stamp_ = 0;
  // The erasures that the writer had not seen when it accepted the first write.
  std::map<std::string, RecentErasure> erasures_;
  std::vector<Database::Row> rows_;  // The rows that are waiting to be inserted.
  // For each pending row with an idempotency key, by position, the counter of dropped duplicates of its write. The row
  // is counted as dropped until `flush` finds that it was inserted.
  std::map<EventPosition, std::size_t*> drop_counters_;
};

std::vector<std::size_t> EventStore::append(const std::string& writer,
                                            std::span<const std::shared_ptr<const EventWrite>> writes,
                                            const Clock& clock) {
  std::vector<std::size_t> counts(writes.size());
  transact(kWriting, writes.front()->known, [&](EventState& state) {
    const Database::Row known = database_->run(
        "SELECT (SELECT sequence FROM concerto_writers WHERE writer = $1), (SELECT position FROM concerto_erasures "
        "ORDER BY position DESC LIMIT 1)",
        {writer})[0];
    const std::uint64_t committed = known[0].empty() ? 0 : std::stoull(known[0]);
    if (committed >= writes.back()->sequence) return;
    if (committed < acknowledged_)
      database_->run("INSERT INTO concerto_lost_writes VALUES ($1, $2, $3)",
                     {writer, std::to_string(committed + 1), std::to_string(acknowledged_)});
    Commit commit(*this, state, clock, !known[1].empty() && std::stoull(known[1]) > state.common);
    for (std::size_t k = 0; k < writes.size(); ++k) {
      if (writes[k]->sequence > committed) commit.add(*writes[k], counts[k]);
    }
    commit.finish();
    database_->run(
        "INSERT INTO concerto_writers VALUES ($1, $2, $3) ON CONFLICT (writer) DO UPDATE SET sequence = $2, position = "
        "$3",
        {writer, std::to_string(writes.back()->sequence), std::to_string(state.head)});
  });
  acknowledged_ = writes.back()->sequence;
  if (std::ranges::any_of(writes, [](const auto& write) { return !write->erased_user.empty() && !write->merge; }))
    with_connection([this] { database_->purge_deleted_rows(); });
  return counts;
}

void EventStore::skip_to(EventPosition position) {
  transact(kWriting, {}, [position](EventState& state) { state.head = std::max(state.head, position); });
}

void EventStore::prune(EventPosition last) {
  // The first transaction advances `pruned`, so that `read` skips all the events to be deleted from then on.
  std::string done = "0";
  for (bool has_more = true; has_more;) {
    transact(kWriting, {}, [&](EventState& state) {
      state.pruned = std::max(state.pruned, std::min(last, state.head));
      const std::string prunable =
          std::string("FROM concerto_events WHERE position > $1 AND position <= $2 AND NOT ") + kIsOfErasedUser;
      const auto first = database_->run("SELECT position " + prunable + " ORDER BY position LIMIT 1",
                                        {done, std::to_string(state.pruned)});
      has_more = !first.empty();
      if (!has_more) return;
      const std::string end =
          std::to_string(std::min<EventPosition>(state.pruned, std::stoull(first[0][0]) + kEventsPerBatch));
      database_->run("DELETE " + prunable, {std::exchange(done, end), end});
      if (is_upgraded_)
        database_->run(
            "DELETE FROM concerto_commits WHERE stamp < (SELECT stamp FROM concerto_commits WHERE after >= $1 OR stamp "
            "= (SELECT MAX(stamp) FROM concerto_commits) ORDER BY stamp LIMIT 1)",
            {end});
    });
    // Pause to let other writers in, because SQLite does not queue them.
    std::this_thread::sleep_for(std::chrono::milliseconds(has_more ? 30 : 0));
  }
}

void EventStore::change_key(const AtRestKey& key) {
  if (cipher().is_plain()) throw Error(ErrorCode::kBadInput, "the event store is not encrypted", address());
  transact(kWriting, {}, [&](const EventState&) {
    database_->run("UPDATE concerto_store SET secret = $1", {cipher().wrap_secret(key)});
  });
  database_->purge_deleted_rows();
}

}  // namespace concerto
