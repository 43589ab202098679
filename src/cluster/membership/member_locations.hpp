// Tracks the network location of each incarnation in a run, and derives how the members of each view are connected.
#pragma once

#include <map>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "concerto/config/config.hpp"

#include "cluster/membership/run_records.hpp"
#include "cluster/rendezvous/fabric.hpp"
#include "cluster/rendezvous/rendezvous.hpp"

namespace concerto {

/// This class is thread-safe.
class MemberLocations {
 public:
  /// `config` must outlive this object. All rank numbers must be below `capacity`.
  MemberLocations(const Config& config, const std::vector<RankFacts>& founders, Rank capacity);

  /// Records the locations of the workers that have joined or are asking to. Returns the certificate authorities of the
  /// current members and applicants.
  std::vector<std::string> update_locations(const RunRecords& records);
  /// Returns the links of a view that `update_locations()` has seen. The result is the same on all workers. Throws the
  /// errors of `choose_links`, which can occur only for the first view.
  [[nodiscard]] RankLinks links(const Roster& roster) const;
  /// Returns the links that `roster` would have if `rank` joined it from `place`. If it cannot join from there, throws
  /// Error{kBadInput} or Error{kUnsupported} with the name of the responsible setting.
  [[nodiscard]] RankLinks links_after_join(const Roster& roster, Rank rank, const RankPlace& place) const;
  /// Returns the host of the latest incarnation of `rank`, or an empty string if all workers are on one machine.
  [[nodiscard]] std::string host(Rank rank) const;
  /// Returns the number of ranks whose latest incarnation has this `RankPlace::network`.
  [[nodiscard]] Rank count_in_network(const std::string& network) const;

 private:
  /// Returns the location of each rank as of the view `epoch`. Lost workers are kept, so that a loss changes no other
  /// worker's address.
  [[nodiscard]] std::vector<RankPlace> locations_at(std::uint32_t epoch) const;
  [[nodiscard]] const RankPlace& find_location(RankLife life, const RunRecords& records);

  const Config& config_;
  Rank capacity_;
  mutable std::mutex mutex_;  // Guards the following fields.
  std::map<std::pair<Rank, Incarnation>, RankPlace> places_;
  /// Each incarnation with the epoch in which it joined, sorted by epoch.
  std::vector<std::pair<std::uint32_t, RankLife>> admitted_;
  std::uint32_t followed_ = 1;
};

}  // namespace concerto
