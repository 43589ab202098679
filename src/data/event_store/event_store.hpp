// A database of the interactions that servers have recorded. README.md describes the tables and the guarantees.
#pragma once

#include <functional>
#include <limits>
#include <set>
#include <span>

#include "concerto/base/log.hpp"

#include "data/event_store/database.hpp"
#include "data/event_store/event.hpp"
#include "data/event_store/id_cipher.hpp"

namespace concerto {

/// Whether this is a PostgreSQL URL or an existing SQLite file.
[[nodiscard]] bool is_event_store_address(const std::string& text);
/// Returns 16 random hexadecimal digits.
[[nodiscard]] std::string random_hex_name();

/// A connection to an event store. All calls throw Error if the database fails, and the next call reconnects. Not
/// thread-safe.
class EventStore {
 public:
  static constexpr EventPosition kEnd = std::numeric_limits<std::int64_t>::max();
  /// The count that `append` returns for a merge that was skipped, because its model was not trained on all pruned
  /// events.
  static constexpr std::size_t kNotMerged = std::numeric_limits<std::size_t>::max();
  using Connect = std::function<std::unique_ptr<Database>()>;
  using Clock = std::function<double()>;
  enum class Merges : std::uint8_t { kAll, kNew };

  /// Opens the store. If `may_create` is set, creates a missing store and adds the tables that an older store lacks. If
  /// `key` is given, the store must be encrypted. Tests may supply their own `connect`.
  explicit EventStore(const std::string& address, bool may_create = false, const SharedKey& key = nullptr,
                      Connect connect = {});
  /// Returns an object for another thread, which connects when it is first used.
  [[nodiscard]] EventStore clone_connection() const;

  /// Returns the address without any password.
  [[nodiscard]] const std::string& address() const noexcept { return info_.address; }
  [[nodiscard]] const std::string& name() const noexcept { return info_.name; }
  [[nodiscard]] const IdCipher& cipher() const noexcept { return info_.cipher; }
  /// Returns how far the model with this `mark` was trained on this store, which is position 0 if it never was.
  [[nodiscard]] EventCursor cursor_from(const EventCursorsByStore& mark) const {
    return mark.contains(name()) ? mark.at(name()) : EventCursor();
  }
  /// Warns if the model was trained only on other stores, or may lack events that were pruned.
  void warn_of_gaps(const EventCursorsByStore& mark, const Log& log);

  // The following functions are defined in event_reads.cpp.

  /// Returns the state of the store without erasures and writers. Its `common` position is relative to `known`.
  [[nodiscard]] EventState bounds(const EventCursor& known = {});
  /// Visits, in order, the events after the common position with `known` (see `EventState::common`), up to `last`.
  /// Returns the state with the erasures from the same snapshot. `Merges::kNew` omits the merges before the common
  /// position, which are numerous and only matter for data files.
  EventState read(const EventCursor& known, EventPosition last, const EventVisitor& visit,
                  Merges merges = Merges::kAll);
  /// Returns the changes after `known` and the common positions of `models`, all from one snapshot.
  [[nodiscard]] StoreChanges read_changes(const EventCursor& known, std::span<const EventCursor> models);
  /// Visits, in any order, the events of `users` up to `last` that are after the position `after` or were received
  /// after the time `since`. Returns the store's bounds and these users' erasures, from the same snapshot.
  EventState read_users(std::span<const std::string> users, EventPosition after, const EventCursor& last,
                        std::int64_t since, const EventVisitor& visit);
  /// Visits the events of `items` after the position `after`, and returns the erasures after it. This scans all events
  /// after that position.
  EventState read_items(const std::set<std::string>& items, EventPosition after, const EventCursor& known,
                        const EventVisitor& visit);
  /// Visits the users with events received after `time`, and all users who were the target of a merge. A user may be
  /// visited several times.
  void for_each_active_user(std::int64_t time, const std::function<void(const std::string&)>& visit);
  /// Returns the highest position, at most `last`, up to which all events were received by `time` (seconds since 1970).
  [[nodiscard]] EventPosition last_position_received_by(std::int64_t time, EventPosition last);

  // The following functions are defined in event_writes.cpp.

  /// Commits `writes` in one transaction. Skips any that an earlier call committed despite reporting a failure. An
  /// event that was accepted before its user was erased is dropped, or is redirected if the user was merged. Returns a
  /// count for each write: the events dropped as duplicates of a key, deleted by an erasure, or moved by a merge.
  std::vector<std::size_t> append(const std::string& writer, std::span<const std::shared_ptr<const EventWrite>> writes,
                                  const Clock& clock);
  /// Makes all future events get positions above `position`. This is needed if a model without a stamp is ahead of a
  /// store that was restored from a backup.
  void skip_to(EventPosition position);
  /// Deletes the events up to `last` in short transactions. Events of previously erased users are kept, because
  /// training ignores these users in data files and archives.
  void prune(EventPosition last);
  void change_key(const AtRestKey& key);

 private:
  class Commit;
  struct StoreInfo {
    std::string address;
    Connect connect;
    bool may_upgrade = false;
    std::string name{};
    IdCipher cipher{};
  };
  static constexpr EventPosition kEventsPerBatch = 10'000;
  static constexpr const char* kIsOfErasedUser =
      "EXISTS (SELECT 1 FROM concerto_erasures e WHERE e.user_key = concerto_events.user_key)";

  explicit EventStore(StoreInfo about) : info_(std::move(about)) {}
  /// Runs `work` with an open connection, and closes the connection if `work` throws.
  void with_connection(const std::function<void()>& work);
  /// Runs `work` in a transaction, which holds the store's lock unless it is read-only. Returns the state as `work`
  /// left it.
  EventState transact(Database::Intent intent, const EventCursor& known, const std::function<void(EventState&)>& work);
  void add_tables(const SharedKey& key);
  [[nodiscard]] EventState read_bounds(const EventCursor& known);
  void read_erasures(EventPosition after, bool with_merges, EventState& state);
  void read_range(EventPosition after, EventPosition last, const std::string& condition, const std::string& parameter,
                  const EventVisitor& visit);
  [[nodiscard]] StoredEvent parse_event_row(const Database::Row& row) const;

  StoreInfo info_;
  std::unique_ptr<Database> database_;
  bool is_upgraded_ = false;  // False for a store of version 0.4, which can be read and pruned without an upgrade.
  std::uint64_t acknowledged_ = 0;  // The last sequence number that `append` has committed.
};

}  // namespace concerto
