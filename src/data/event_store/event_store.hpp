// The interactions that servers have recorded, in a database. README.md describes the tables and the guarantees.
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
[[nodiscard]] bool names_event_store(const std::string& text);
/// Returns 16 random hexadecimal digits.
[[nodiscard]] std::string draw_event_name();

/// All calls throw Error if the database fails, and the next call connects again. Not thread-safe.
class EventStore {
 public:
  static constexpr EventPosition kEnd = std::numeric_limits<std::int64_t>::max();
  /// The result of a merge that was not made, because its model lacks pruned events.
  static constexpr std::size_t kNotMerged = std::numeric_limits<std::size_t>::max();
  using Connect = std::function<std::unique_ptr<Database>()>;
  using Clock = std::function<double()>;
  enum class Merges : std::uint8_t { kAll, kNew };

  /// A process that `may_create` a store also adds the tables that an older one lacks. If it has a `key`, the store
  /// must be encrypted. Tests may replace `connect`.
  explicit EventStore(const std::string& address, bool may_create = false, const SharedKey& key = nullptr,
                      Connect connect = {});
  /// Returns an object for another thread, which connects when it is first used.
  [[nodiscard]] EventStore other_connection() const;

  /// Has no password.
  [[nodiscard]] const std::string& address() const noexcept { return about_.address; }
  [[nodiscard]] const std::string& name() const noexcept { return about_.name; }
  [[nodiscard]] const IdCipher& cipher() const noexcept { return about_.cipher; }
  /// A model that has not learned from this store is at 0.
  [[nodiscard]] EventPlace place_of(const EventMark& mark) const {
    return mark.contains(name()) ? mark.at(name()) : EventPlace();
  }
  /// Warns if the model has learned only from other stores, or may lack events that were pruned.
  void warn_of_gaps(const EventMark& mark, const Log& log);

  // These are in event_reads.cpp.

  /// Returns a state without erasures and writers, with the position that it has in common with `known`.
  [[nodiscard]] EventState bounds(const EventPlace& known = {});
  /// Visits the events after the common position up to `last` in order, and returns the erasures, in one snapshot.
  /// Merges are many, and only data files need those before the common position.
  EventState read(const EventPlace& known, EventPosition last, const VisitEvent& visit, Merges merges = Merges::kAll);
  /// Returns what has changed after `known`, and finds the positions of `models`, in one snapshot.
  [[nodiscard]] EventNews follow(const EventPlace& known, std::span<const EventPlace> models);
  /// Visits the events of these users up to `last` that follow `after` or were received after `since`, in any order.
  /// Returns the bounds and the erasures of the users, from the same snapshot.
  EventState read_users(std::span<const std::string> users, EventPosition after, const EventPlace& last,
                        std::int64_t since, const VisitEvent& visit);
  /// Visits the events of these items after `after`, and returns the later erasures. It reads all of those events.
  EventState read_items(const std::set<std::string>& items, EventPosition after, const EventPlace& known,
                        const VisitEvent& visit);
  /// Visits the users with events that were received after `time`, and those who were the target of a merge. A user may
  /// be visited several times.
  void for_each_active_user(std::int64_t time, const std::function<void(const std::string&)>& visit);
  /// Returns the last position up to `last` before which all events were received by `time`, in seconds since 1970.
  [[nodiscard]] EventPosition received_by(std::int64_t time, EventPosition last);

  // These are in event_writes.cpp.

  /// Commits the writes at once, except those that an earlier call has committed although it failed. Events that were
  /// accepted before their user was erased are left out, or follow a merge. Returns a number for each write: that of
  /// the events that were dropped for their keys, or that an erasure has deleted, or that a merge has moved.
  std::vector<std::size_t> append(const std::string& writer, std::span<const std::shared_ptr<const EventWrite>> writes,
                                  const Clock& clock);
  /// Gives all later events higher positions, for a model without a stamp that is ahead of a restored store.
  void skip_to(EventPosition position);
  /// Deletes the events up to `last`, in short transactions. Those of users who were erased before stay, because
  /// training ignores these users in files.
  void prune(EventPosition last);
  void change_key(const AtRestKey& key);

 private:
  class Commit;
  struct About {
    std::string address;
    Connect connect;
    bool may_upgrade = false;
    std::string name{};
    IdCipher cipher{};
  };
  static constexpr EventPosition kEventsAtATime = 10'000;
  static constexpr const char* kIsOfErasedUser =
      "EXISTS (SELECT 1 FROM concerto_erasures e WHERE e.user_key = concerto_events.user_key)";

  explicit EventStore(About about) : about_(std::move(about)) {}
  /// Runs `work` with a connection, which is closed if it fails.
  void connected(const std::function<void()>& work);
  /// Runs `work` in a transaction, which has the lock of the store unless it only reads.
  void transact(Database::Intent intent, const EventPlace& known, const std::function<void(EventState&)>& work);
  void add_tables(const SharedKey& key);
  [[nodiscard]] EventState read_bounds(const EventPlace& known);
  void read_erasures(EventPosition after, bool with_merges, EventState& state);
  void read_range(EventPosition after, EventPosition last, const std::string& condition, const std::string& parameter,
                  const VisitEvent& visit);
  [[nodiscard]] StoredEvent event_in(const Database::Row& row) const;

  About about_;
  std::unique_ptr<Database> database_;
  bool is_upgraded_ = false;        // A store of version 0.4 can be read and pruned as it is.
  std::uint64_t acknowledged_ = 0;  // the last sequence that `append` has committed
};

}  // namespace concerto
