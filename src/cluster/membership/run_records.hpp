// A worker's copy of the store's keys under `run_keys::kAll`. Changes are applied in the store's revision order,
// whether they come from a watch or a listing. All workers therefore agree on which came first, an eviction or the
// failure that the evicted worker wrote.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/effects.hpp"
#include "cluster/membership/roster.hpp"
#include "comm/rank_life.hpp"
#include "comm/store.hpp"

namespace concerto {

/// A parsed `run_keys::suspicion` key.
struct Accusation {
  Rank observer = kNoRank;
  RankLife suspect;
};

/// A parsed `run_keys::request` key. If `leaver`, `snapshot` and `level` are all empty, the request was not recognized.
struct OperatorRequest {
  std::string name;
  std::optional<RankLife> leaver{};
  std::string snapshot{};
  std::string level{};  ///< The text that follows "level" in the request.
};

struct RunFailure {
  /// The worker that wrote the failure, or `kNoRank` for a launcher or a damaged membership view.
  Rank author = kNoRank;
  FailRun why;
};
/// Encodes the value of a `run_keys::failure_of` key. A long message is truncated.
[[nodiscard]] std::string encode_failure(const FailRun& why);

class RunRecords {
 public:
  /// An initial worker passes the first membership view as `first`, so that it need not wait to read it.
  explicit RunRecords(std::optional<Roster> first = std::nullopt);
  /// Applies an event or a listing, unless it is older than this copy. Takes time linear in the number of keys.
  void take(const StoreEvent& event);
  void take(Store::Listing listing);

  /// Returns the membership views from epoch 1, without gaps. Views that were written after a failure are left out.
  [[nodiscard]] const std::vector<Roster>& rosters() const noexcept { return rosters_; }
  /// Returns the first failure that a member or a launcher wrote before the run was done.
  [[nodiscard]] const std::optional<RunFailure>& failure() const noexcept { return failure_; }
  [[nodiscard]] const std::vector<Accusation>& accusations() const noexcept { return accusations_; }
  /// Returns the members that a launcher has reported dead.
  [[nodiscard]] const std::vector<RankLife>& deaths() const noexcept { return deaths_; }
  /// Returns the incarnations that are waiting to join, at most one (the latest) for each rank that is not a member.
  [[nodiscard]] const std::vector<RankLife>& applicants() const noexcept { return applicants_; }
  /// Returns the oldest request that is neither granted nor rejected, not counting level requests.
  [[nodiscard]] const std::optional<OperatorRequest>& request() const noexcept { return request_; }
  /// Returns the oldest level request that is neither granted nor rejected. Level requests have their own queue,
  /// because a later request may be needed to remove the worker that delays the level change.
  [[nodiscard]] const std::optional<OperatorRequest>& level_request() const noexcept { return level_request_; }
  /// Returns the value of a key other than a membership view, or nullptr if there is none. The pointer is valid until
  /// the next `take()`.
  [[nodiscard]] const std::string* value(std::string_view key) const;
  /// Returns the values of all keys that begin with `prefix`, other than membership views. The map's keys omit the
  /// prefix.
  [[nodiscard]] std::map<std::string, std::string> values_under(std::string_view prefix) const;
  /// Returns the latest incarnation of `rank` that has been a member, or 0 if there is none.
  [[nodiscard]] Incarnation latest_life(Rank rank) const;

 private:
  void keep(StoreEntry entry);
  void append(Roster roster);
  void take_roster(const StoreEntry& entry);
  void take_failure(const StoreEntry& entry);
  void index();
  void index_applicant(RankLife life);
  [[nodiscard]] bool is_member(RankLife life) const;
  [[nodiscard]] bool is_answered(std::string_view name) const;

  Revision listed_ = 0;
  Revision seen_ = 0;
  std::map<std::string, StoreEntry, std::less<>> entries_;
  std::vector<Roster> rosters_;
  std::map<Rank, Incarnation> latest_lives_;
  std::optional<RunFailure> failure_;
  std::vector<Accusation> accusations_;
  std::vector<RankLife> deaths_;
  std::vector<RankLife> applicants_;
  std::optional<OperatorRequest> request_;
  std::optional<OperatorRequest> level_request_;
  std::set<std::string, std::less<>> granted_;  ///< The names of the granted requests.
};

}  // namespace concerto
