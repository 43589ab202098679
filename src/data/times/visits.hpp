// Builds visits, which are the held-out interactions of users who first appear after the cutoff of a temporal split,
// such as anonymous visitors. A user's first items are used for fold-in, and the later ones are to be predicted.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "base/team.hpp"
#include "data/held_out.hpp"

namespace concerto::data {

struct VisitEvent {
  std::int64_t time;
  std::uint32_t id;  ///< Identifies the item, even if it has no row.
  RowIndex item;
  float value;
};

/// Appends the visit of one user, whose `events` are in file order. Up to three items are used for fold-in, and at
/// least one more is held out. The user is skipped if that is impossible, or if no fold-in item has a row.
void add_visit(std::uint64_t user, std::vector<VisitEvent> events, std::vector<VisitEntry>& visits);

/// Sorts the visits by user, and keeps those of the first 10,000 users. Every member of `team` receives the visits
/// sampled from the whole team.
void keep_sample_of_visits(std::vector<VisitEntry>& visits, const Team& team = {});

[[nodiscard]] std::size_t count_visits(std::span<const VisitEntry> visits);

}  // namespace concerto::data
