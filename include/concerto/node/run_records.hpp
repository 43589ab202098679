// A rank's copy of the keys under run_keys::kAll. Changes are taken in the store's order, whether a watch or a listing
// brings them, so all ranks agree on what came first: an expulsion, or the failure that the expelled rank wrote.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/comm/rank_life.hpp"
#include "concerto/comm/store.hpp"
#include "concerto/node/effects.hpp"
#include "concerto/node/roster.hpp"

namespace concerto {

/// A key of run_keys::suspicion.
struct Accusation {
  Rank observer = kNoRank;
  RankLife suspect;
};

/// A key of run_keys::request. None of the three: not understood.
struct OperatorRequest {
  std::string name;
  std::optional<RankLife> leaver{};
  std::string snapshot{};
  std::string level{};  ///< the words after "level"
};

struct RunFailure {
  Rank author = kNoRank;  ///< kNoRank: a launcher
  FailRun why;
};
/// The value of run_keys::failure_of; a long message is cut.
[[nodiscard]] std::string encode_failure(const FailRun& why);

class RunRecords {
 public:
  /// `first`: the roster of a founder, which need not wait to read it.
  explicit RunRecords(std::optional<Roster> first = std::nullopt);
  /// Both ignore what is older than the copy. Linear in the number of keys.
  void take(const StoreEvent& event);
  void take(Store::Listing listing);

  /// From epoch 1, without a gap; none follows a failure.
  [[nodiscard]] const std::vector<Roster>& rosters() const noexcept { return rosters_; }
  /// The first that a member or a launcher wrote before the run was done.
  [[nodiscard]] const std::optional<RunFailure>& failure() const noexcept { return failure_; }
  [[nodiscard]] const std::vector<Accusation>& accusations() const noexcept { return accusations_; }
  /// Members that a launcher says are dead.
  [[nodiscard]] const std::vector<RankLife>& deaths() const noexcept { return deaths_; }
  /// Lives that wait to join, of ranks that are no members: the latest of each.
  [[nodiscard]] const std::vector<RankLife>& applicants() const noexcept { return applicants_; }
  /// The oldest that is neither granted nor refused, of those that are not for a level.
  [[nodiscard]] const std::optional<OperatorRequest>& request() const noexcept { return request_; }
  /// Likewise, of those that are. They wait apart: a rank that holds up a change of level may be the one to send away.
  [[nodiscard]] const std::optional<OperatorRequest>& level_request() const noexcept { return level_request_; }
  /// Of any key but a roster's; nullptr where there is none. Valid until the next take().
  [[nodiscard]] const std::string* value(std::string_view key) const;
  /// Likewise all that begin with `prefix`, by the rest of their names.
  [[nodiscard]] std::map<std::string, std::string> values_under(std::string_view prefix) const;
  /// The latest life of `rank` that has been a member; 0: none.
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
  std::set<std::string, std::less<>> granted_;  ///< names of requests
};

}  // namespace concerto
