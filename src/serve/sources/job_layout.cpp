// Implements `JobLayout`, which maps the rows of a running job to blocks and fetch units.
#include "serve/sources/job_layout.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "machine/memory.hpp"
#include "recommend/ranking/segment.hpp"

namespace concerto::serve {

JobLayout::JobLayout(std::uint64_t its_digest, JobDescription description, std::uint64_t cache_bytes,
                     const ListRules& rules, const Log& log)
    : digest(its_digest),
      catalog(std::make_shared<const Catalog>(std::move(description.model), description.rank, rules, log)),
      blocks(description.blocks.size()),
      snapshots(std::move(description.snapshots)),
      data(std::move(description.data)),
      users(cache_bytes, FactorTable::bytes(catalog->shape(1)) + 128) {
  require_memory(Segment::bytes(catalog->shape(catalog->ids(Side::kItems).size())), {},
                 "serving the job's item factors", "");
  for (std::uint32_t block = 0; block < blocks; ++block) {
    const BlockRows& rows = description.blocks[block];
    if (rows.side == Side::kItems) {
      add_units(block, rows);
      continue;
    }
    for (const RowRange piece : rows.pieces) {
      if (piece.size() > 0) runs_[static_cast<std::size_t>(Side::kUsers)].emplace_back(piece.begin, block);
    }
  }
  for (auto& runs : runs_) std::ranges::sort(runs);
}

void JobLayout::add_units(std::uint32_t block, const BlockRows& rows) {
  for (const RowRange piece : rows.pieces) {
    for (RowIndex row = piece.begin; row < piece.end; ++row) {
      const bool begins_unit =
          units.empty() || units.back().block != block || units.back().rows.size() == max_rows_per_fetch();
      if (begins_unit) units.push_back({block});
      if (begins_unit || row == piece.begin) {
        runs_[static_cast<std::size_t>(Side::kItems)].emplace_back(row, static_cast<std::uint32_t>(units.size() - 1));
      }
      units.back().rows.push_back(row);
    }
  }
}

std::size_t JobLayout::max_rows_per_fetch() const noexcept {
  return std::max<std::size_t>(kMostReadBytes / ((catalog->shape(0).rank + 1) * sizeof(float)), 1);
}

std::uint32_t JobLayout::find_block_or_unit(Side side, RowIndex row) const noexcept {
  const auto& runs = runs_[static_cast<std::size_t>(side)];
  return std::prev(std::ranges::upper_bound(runs, row, {}, &std::pair<RowIndex, std::uint32_t>::first))->second;
}

}  // namespace concerto::serve
