// A database of the interactions that servers have recorded. README.md describes the tables and the guarantees.
#pragma once

#include <functional>
#include <limits>
#include <set>
#include <span>

#include "events/database.hpp"
#include "events/event.hpp"
#include "events/id_cipher.hpp"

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
  /// The count that `append` returns for a skipped merge. A merge is skipped if its model was trained on this store,
  /// but later events have been pruned.
  static constexpr std::size_t kNotMerged = std::numeric_limits<std::size_t>::max();
  using Connect = std::function<std::unique_ptr<Database>()>;
  using Notes = std::map<std::string, std::string>;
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
  /// Returns how far a model was trained on this store, given the model's cursors `mark`. Returns position 0 if it was
  /// never trained on this store.
  [[nodiscard]] EventCursor model_cursor(const EventCursorsByStore& mark) const {
    return mark.contains(name()) ? mark.at(name()) : EventCursor();
  }
  /// Throws Error{kBadInput} at the location `what`, a model or an archive, if it has events only of other stores
  /// (`mark`), and this store has adopted none of them. Thread-safe.
  void require_same_store(const EventCursorsByStore& mark, const std::string& what) const;

  /// Returns the values of the notes of one kind by their names. README.md lists the kinds.
  [[nodiscard]] Notes notes(const std::string& kind);
  /// Sets a note, or removes it if `value` is empty. Returns whether that changed anything.
  bool set_note(const std::string& kind, const std::string& name, const std::string& value);

  /// Copies all rows of the store at `from` to the missing or empty store at `to`, and closes the former for good.
  /// Writers wait meanwhile. After a failure, the call can be repeated.
  static void move(const std::string& from, const std::string& to);

  // The following functions are defined in event_reads.cpp.

  /// Returns the state of the store, without erasures and writers. `EventState::common` is computed for a reader at the
  /// cursor `known`.
  [[nodiscard]] EventState bounds(const EventCursor& known = {});
  /// Visits, in order, the events that a reader at `known` has not seen (those after `EventState::common`), up to
  /// `last`. Returns the state and the erasures from the same snapshot. `Merges::kNew` omits the merges that the reader
  /// has already seen, which are numerous and matter only when data files are read.
  EventState read(const EventCursor& known, EventPosition last, const EventVisitor& visit,
                  Merges merges = Merges::kAll);
  /// Returns the changes after `known`. For each cursor in `models`, also returns how far it agrees with the store (see
  /// `EventState::common`). Everything comes from one snapshot.
  [[nodiscard]] StoreChanges read_changes(const EventCursor& known, std::span<const EventCursor> models);
  /// Visits the recent events of `users` up to the cursor `last`, in any order. An event is recent if its position is
  /// above `after` or it was received after the time `since`. Returns the state of the store with these users'
  /// erasures, from the same snapshot.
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

  /// Commits `writes` in one transaction. Skips writes that an earlier call committed despite reporting a failure.
  ///
  /// An event that was accepted before its user was erased is dropped. If the user was merged, the event goes to the
  /// target of the merge instead.
  ///
  /// Returns one count for each write. It is the number of events dropped as duplicates, deleted by an erasure, or
  /// moved by a merge, depending on the kind of write.
  std::vector<std::size_t> append(const std::string& writer, std::span<const std::shared_ptr<const EventWrite>> writes,
                                  const Clock& clock);
  /// Makes all future events get positions above `position`. This is needed if the store was restored from a backup,
  /// and a model whose cursor has no timestamp was trained beyond the store's last position.
  void skip_to(EventPosition position);
  /// Deletes the events up to `last` in short transactions. Keeps the events of users who returned after an erasure,
  /// because training ignores such users in data files and archives.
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
  void add_notes_table();
  [[nodiscard]] EventState read_bounds(const EventCursor& known);
  void read_erasures(EventPosition after, bool with_merges, EventState& state);
  void read_range(EventPosition after, EventPosition last, const std::string& condition, const std::string& parameter,
                  const EventVisitor& visit);
  [[nodiscard]] StoredEvent parse_event_row(const Database::Row& row) const;

  StoreInfo info_;
  std::unique_ptr<Database> database_;
  // Whether the store has the tables added after Concerto 0.4. An older store can be read and pruned without them.
  bool is_upgraded_ = false;
  std::uint64_t acknowledged_ = 0;  // The last sequence number that `append` has committed.
};

}  // namespace concerto
