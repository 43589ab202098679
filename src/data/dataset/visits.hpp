// The held-out interactions of users who first appear after a cut by time, such as anonymous visitors. A user's first
// items are folded in, and the later ones are to be predicted.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "concerto/data/held_out.hpp"

#include "data/team/team.hpp"

namespace concerto::data {

struct VisitEvent {
  std::int64_t time;
  std::uint32_t id;  ///< Tells the items apart, even those without a row.
  RowIndex item;
  float value;
};

/// Appends the entries of one user, whose `events` are in the order of the file. Up to three items are given, and at
/// least one more is left. A user is left out if that is impossible, or if no given item has a row.
void add_visit(std::uint64_t user, std::vector<VisitEvent> events, std::vector<VisitEntry>& visits);

/// Sorts the visits by user, and keeps those of the first 10,000 users. All members get those of the whole team.
void keep_sample_of_visits(std::vector<VisitEntry>& visits, const Team& team = {});

[[nodiscard]] std::size_t count_visits(std::span<const VisitEntry> visits);

}  // namespace concerto::data
