// The interactions that servers have recorded, in a database. README.md describes the tables and the guarantees.
#pragma once

#include <functional>
#include <limits>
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
  using Connect = std::function<std::unique_ptr<Database>()>;
  using Clock = std::function<double()>;

  /// Only a server `may_create` a store. If it has a `key`, the store must be encrypted. Tests may replace `connect`.
  explicit EventStore(const std::string& address, bool may_create = false, const SharedKey& key = nullptr,
                      Connect connect = {});

  /// Has no password.
  [[nodiscard]] const std::string& address() const noexcept { return address_; }
  [[nodiscard]] const std::string& name() const noexcept { return name_; }
  /// A model that has not learned from this store is at 0.
  [[nodiscard]] EventPosition position_of(const EventMark& mark) const {
    return mark.contains(name_) ? mark.at(name_) : 0;
  }
  /// Warns if the model has learned only from other stores, or may lack events that were pruned.
  void warn_of_gaps(const EventMark& mark, const Log& log);

  /// Returns only `head` and `pruned`.
  [[nodiscard]] EventState bounds();
  /// Visits the events in (after, last] in order, and returns what else has changed after `known`, all in one snapshot.
  EventState read(EventPosition known, EventPosition after, EventPosition last,
                  const std::function<void(StoredEvent)>& visit);
  /// Commits the writes at once, except those that an earlier call has committed although it failed. Returns the number
  /// of events of each that were dropped for their keys. Events that were accepted before their user was erased are
  /// left out.
  std::vector<std::size_t> append(const std::string& writer, std::span<const std::shared_ptr<const EventWrite>> writes,
                                  const Clock& clock);
  /// Gives all later events higher positions. A store that was restored from a backup may be behind a model.
  void skip_to(EventPosition position);
  /// Returns the last position up to `last` before which all events were received by `time`, in seconds since 1970.
  [[nodiscard]] EventPosition received_by(std::int64_t time, EventPosition last);
  /// Deletes the events up to `last`, in short transactions. Those of users who were erased before stay, because
  /// training ignores these users in files.
  void prune(EventPosition last);
  void change_key(const AtRestKey& key);

 private:
  /// Runs `work` in a transaction, which has the lock of the store unless it only reads.
  void transact(Database::Intent intent, const std::function<void(EventState&)>& work);
  [[nodiscard]] EventState read_bounds();
  void create(const SharedKey& key);
  /// Returns the position and the time on `clock` of each erasure after `known`, by user.
  [[nodiscard]] std::map<std::string, std::pair<EventPosition, double>> erasures_after(EventPosition known,
                                                                                       const Clock& clock);
  /// Returns the positions of the rows that were stored.
  [[nodiscard]] std::vector<Database::Row> insert(const std::vector<Database::Row>& rows);

  std::string address_;
  Connect connect_;
  std::unique_ptr<Database> database_;
  std::string name_;
  IdCipher cipher_;
  EventPosition highest_ = 0;  // that was seen committed
};

}  // namespace concerto
