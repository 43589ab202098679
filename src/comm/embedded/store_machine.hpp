// The embedded store as a pure state machine: keys, revisions, leases and a bounded history of changes.
//
// It has no clock, thread or socket: time is told to it by advance(), and what depends on waiting (watches) is asked
// for again by its user whenever something has changed. So it can be run through any sequence of events in one thread.
// Who may do what is decided above it (store_service.hpp).
#pragma once

#include <chrono>
#include <cstddef>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/result.hpp"
#include "comm/store.hpp"

namespace concerto::embedded {

/// Time since any fixed moment.
using StoreTime = std::chrono::milliseconds;

struct MachineLimits {
  std::size_t stored_bytes = std::size_t{1} << 30;
  std::size_t history_events = 65'536;
  std::size_t history_bytes = std::size_t{64} << 20;
  /// Older changes go too, but for the last `least_history`: the memory of a small job is level within minutes.
  StoreTime history_age{120'000};
  std::size_t least_history = 1'024;
  std::size_t page_bytes = std::size_t{1} << 20;  ///< of entries or changes in one answer; a single one may be larger
  std::size_t leases = 65'536;
  /// Whoever calls advance() at least this often: a longer gap means that the process stood still, so that nobody could
  /// keep a lease alive; leases then end later by that gap. 0: a gap means nothing.
  StoreTime longest_gap{0};
};

class StoreMachine {
 public:
  explicit StoreMachine(const MachineLimits& limits = {}) : limits_(limits) {}

  /// Makes it `now`, which never falls: leases that are due end, in the order of their ends, and their keys (in the
  /// order of keys) go.
  void advance(StoreTime now);
  /// When the next lease ends, if any does.
  [[nodiscard]] std::optional<StoreTime> next_end() const;

  /// Of the latest change; 0: none.
  [[nodiscard]] Revision revision() const noexcept { return revision_; }
  /// Changes up to this revision are no longer in the history.
  [[nodiscard]] Revision compacted() const noexcept { return compacted_; }
  /// How many changes the history reaches back, or will once there were so many.
  [[nodiscard]] std::size_t reach() const noexcept;

  // Operations, at the time of the latest advance(). Keys and values have been checked.

  [[nodiscard]] Result<Revision> put(std::string_view key, std::string_view value, LeaseId lease);
  [[nodiscard]] std::optional<StoreEntry> get(std::string_view key) const;
  /// The keys with `prefix` after `last_key` (empty: from the first), up to `page_bytes`; at least one if there is one.
  struct Keys {
    std::vector<StoreEntry> entries;
    bool has_more = false;
  };
  [[nodiscard]] Keys list(std::string_view prefix, std::string_view last_key = {}) const;
  [[nodiscard]] Result<SwapOutcome> compare_and_swap(std::string_view key, Revision expected, std::string_view value,
                                                     LeaseId lease);
  bool erase(std::string_view key);

  [[nodiscard]] Result<LeaseId> grant(StoreTime time_to_live);
  [[nodiscard]] Result<StoreTime> keep_alive(LeaseId lease);
  /// True if there was such a lease.
  bool revoke(LeaseId lease);
  [[nodiscard]] bool has_lease(LeaseId lease) const { return leases_.contains(lease); }
  [[nodiscard]] std::size_t leases() const noexcept { return leases_.size(); }

  /// Changes of keys with `prefix` after revision `after`, in their order: at least one, if there is one, and no more
  /// than about `max_bytes` of them. They are all there were up to `through`. Nothing: they are compacted.
  /// Keys after `last_key` are left out, unless that is empty.
  struct Changes {
    Revision through = 0;
    std::vector<StoreEvent> events;
  };
  [[nodiscard]] std::optional<Changes> changes(std::string_view prefix, Revision after, std::size_t max_bytes,
                                               std::string_view last_key = {}) const;

 private:
  struct Lease {
    StoreTime time_to_live{};
    StoreTime end{};
    std::set<std::string, std::less<>> keys;
  };

  void record(StoreEvent event);
  void attach(const std::string& key, LeaseId from, LeaseId to);
  void end_lease(LeaseId lease);
  void postpone_leases(StoreTime by);

  MachineLimits limits_;
  StoreTime now_{};
  bool has_time_ = false;
  Revision revision_ = 0;
  Revision compacted_ = 0;
  std::map<std::string, StoreEntry, std::less<>> entries_;
  std::size_t stored_bytes_ = 0;
  std::deque<StoreEvent> history_;
  std::deque<StoreTime> history_times_;  ///< of each of these
  std::size_t history_bytes_ = 0;
  LeaseId last_lease_ = 0;
  std::map<LeaseId, Lease> leases_;
  std::set<std::pair<StoreTime, LeaseId>> ends_;
};

}  // namespace concerto::embedded
