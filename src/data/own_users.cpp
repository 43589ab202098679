// See own_users.hpp.
#include "data/own_users.hpp"

#include <algorithm>
#include <utility>

#include "data/partition.hpp"

namespace concerto::data {

OwnUsers OwnUsers::from_rows(Team team, std::vector<RowRange> rows, RowIndex users) {
  std::erase_if(rows, [](RowRange range) { return range.size() == 0; });
  if (!rows.empty() && rows.back().end == users) rows.back().end = kNoRow;
  return {std::move(team), LocalRows(std::move(rows))};
}

OwnUsers OwnUsers::divide_evenly(const Team& team, RowIndex users) {
  const auto first_row = [users](std::uint64_t chunk) {
    return static_cast<RowIndex>(std::min<std::uint64_t>(chunk * chunk_rows(users), users));
  };
  const Share share = team.share();
  return from_rows(team, {{first_row(share.begin(chunk_count(users))), first_row(share.end(chunk_count(users)))}},
                   users);
}

std::vector<RowRange> OwnUsers::rows(RowIndex users) const {
  return rows_within(numbers.ranges(), {0, users});
}

std::vector<RowRange> OwnUsers::to_global_rows(RowRange local) const {
  if (local.size() == 0) return {};
  return rows_within(numbers.ranges(), {numbers.global(local.begin), numbers.global(local.end - 1) + 1});
}

std::vector<OwnedRowRange> locate_owned_rows(std::span<const RowRange> rows, const RowLengths& own, const Team& team) {
  struct RowRangeSize {
    RowIndex first_row;
    EntryIndex entries;
  };
  std::vector<OwnedRowRange> runs;
  std::vector<RowRangeSize> sizes;
  for (const RowRange range : rows) {
    const RowIndex begin = runs.empty() ? 0 : runs.back().local.end;
    runs.push_back({range, {begin, begin + range.size()}, 0});
    sizes.push_back({range.begin, own.offsets[begin + range.size()] - own.offsets[begin]});
  }
  for (const std::vector<RowRangeSize>& of_member : team.gather(sizes)) {
    for (const RowRangeSize& size : of_member) {
      for (OwnedRowRange& run : runs) run.first += size.first_row < run.rows.begin ? size.entries : 0;
    }
  }
  return runs;
}

HeldOutFacts gather_held_out_facts(const HeldOut& own, const Team& team) {
  HeldOutFacts whole{.items = own.known.column_count};
  for (const HeldOutFacts& part : team.gather(own.facts())) {
    whole.users += part.users;
    whole.known_entries += part.known_entries;
    whole.unknown_entries += part.unknown_entries;
    whole.unknown_users += part.unknown_users;
    whole.has_known_user = whole.has_known_user || part.has_known_user;
    whole.known_users += part.known_users;
  }
  return whole;
}

}  // namespace concerto::data
