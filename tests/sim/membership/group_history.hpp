// The store of a simulated group, and the oracle: it sees every write in its order, and holds what members do and
// believe against that.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "cluster/membership/member.hpp"
#include "sim/membership/group_plot.hpp"

namespace concerto::sim {

class GroupHistory {
 public:
  /// With the first roster. `plot` outlives this.
  explicit GroupHistory(const GroupPlot& plot);

  /// `author`: of a launcher or an operator, none.
  void write(const StoreCall& call, RankLife author, Tick now);
  [[nodiscard]] Store::Listing list() const;
  /// The one at index i has revision i + 1.
  [[nodiscard]] const std::vector<StoreEvent>& events() const { return events_; }
  [[nodiscard]] const Roster& roster() const { return rosters_.back(); }
  [[nodiscard]] std::optional<Tick> removed_at(RankLife life) const;

  /// The members of the newest roster have done the work of its stage.
  void complete_stage() { completed_.insert(roster().epoch); }
  [[nodiscard]] bool is_complete(std::uint32_t epoch) const { return completed_.contains(epoch); }

  /// After each of its decisions.
  void check_member(const Member& member, RankLife life, Tick now);
  void check_outcome();
  void require(bool is_kept, const char* breach);
  [[nodiscard]] const std::optional<std::string>& violation() const { return violation_; }

 private:
  void take_roster(const Roster& next, RankLife author, Tick now);
  void check_loss(const Roster& next, RankLife author);
  void check_end(const Member& member, RankLife life);
  [[nodiscard]] bool was_written(const std::string& key) const;

  const GroupPlot& plot_;
  std::map<std::string, StoreEntry> entries_;
  std::vector<StoreEvent> events_;
  std::vector<Roster> rosters_;
  std::vector<std::pair<RankLife, Tick>> removed_;
  std::set<std::uint32_t> completed_;
  std::set<std::string> granted_;
  std::optional<std::uint32_t> failed_in_;  ///< that epoch
  std::optional<Tick> first_verdict_;
  std::size_t finished_ = 0;
  std::optional<std::string> violation_;
};

}  // namespace concerto::sim
