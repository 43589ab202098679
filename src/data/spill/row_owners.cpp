// See row_owners.hpp.
#include "data/spill/row_owners.hpp"

#include <algorithm>
#include <bit>

#include "data/partition.hpp"
#include "data/spill/entry_exchange.hpp"

namespace concerto::spill {

RowOwners::RowOwners(Side side, RowIndex rows, const KeyCountFunction& work_of, const Workspace& space)
    : side_(side), space_(&space), rows_of_chunk_(chunk_rows(rows)) {
  const data::Team& team = space.team();
  std::vector<EntryIndex> before{0};
  for (RowIndex chunk = 0; chunk < chunk_count(rows); ++chunk)
    before.push_back(before.back() + work_of(chunk * rows_of_chunk_));
  for (RowIndex chunk = 0; chunk < chunk_count(rows); ++chunk) {
    const EntryIndex middle = (before[chunk] + before[chunk + 1]) / 2;
    owners_.push_back(static_cast<std::uint32_t>(middle * team.size() / (before.back() + 1)));
  }
  const auto first_row = [&](std::size_t member) {
    const auto chunks = static_cast<std::uint64_t>(std::ranges::lower_bound(owners_, member) - owners_.begin());
    return static_cast<RowIndex>(std::min<std::uint64_t>(chunks * rows_of_chunk_, rows));
  };
  own_ = {first_row(team.index()), first_row(team.index() + 1)};
}

void RowOwners::send(EntryFile& entries) const {
  if (space_->team().size() == 1) return;
  const auto owners_of = [&, shift = std::countr_zero(rows_of_chunk_)](EntryIndex begin, EntryIndex end) {
    std::vector<std::uint32_t> owners = (side_ == Side::kUsers ? entries.users : entries.items).read(begin, end);
    for (std::uint32_t& row : owners) row = owners_[row >> shift];
    return owners;
  };
  entries = send_to_owners(entries, owners_of, *space_);
}

}  // namespace concerto::spill
