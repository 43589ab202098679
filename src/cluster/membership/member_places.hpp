// Where the lives of a run's ranks are, and so how the members of each roster are connected.
#pragma once

#include <map>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "concerto/config/config.hpp"
#include "concerto/node/run_records.hpp"

#include "cluster/rendezvous/fabric.hpp"
#include "cluster/rendezvous/rendezvous.hpp"

namespace concerto {

/// Thread-safe.
class MemberPlaces {
 public:
  /// `config` outlives this. All ranks are below `capacity`.
  MemberPlaces(const Config& config, const std::vector<RankFacts>& founders, Rank capacity);

  /// Learns of those who have joined, or ask to. Returns the authorities of present members and applicants.
  std::vector<std::string> follow(const RunRecords& records);
  /// Of a roster that was followed; the same on all ranks. Errors as choose_links, for the first roster alone.
  [[nodiscard]] RankLinks links(const Roster& roster) const;
  /// The same if `rank` joined it from `place`. Error{kBadInput, kUnsupported} that names the setting where it cannot.
  [[nodiscard]] RankLinks links_with(const Roster& roster, Rank rank, const RankPlace& place) const;
  /// Of its latest life; empty where all are on one machine.
  [[nodiscard]] std::string host(Rank rank) const;
  /// How many ranks have been in that network (RankPlace).
  [[nodiscard]] Rank count_in(const std::string& network) const;

 private:
  /// By rank. Those that are gone stay, so that nobody's address changes with a loss.
  [[nodiscard]] std::vector<RankPlace> places_at(std::uint32_t epoch) const;
  [[nodiscard]] const RankPlace& place_of(RankLife life, const RunRecords& records);

  const Config& config_;
  Rank capacity_;
  mutable std::mutex mutex_;  // of what follows
  std::map<std::pair<Rank, Incarnation>, RankPlace> places_;
  std::vector<std::pair<std::uint32_t, RankLife>> admitted_;  ///< by rising epoch
  std::uint32_t followed_ = 1;
};

}  // namespace concerto
