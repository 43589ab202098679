// A route lists the rows that one round moves from their owners' matrix into other workers' tables.
#pragma once

#include <span>
#include <vector>

#include "base/team.hpp"
#include "cluster/sync/transfer.hpp"
#include "train/row_store.hpp"
#include "train/shards.hpp"

namespace concerto {

/// A list of rows for each worker.
using RowsByPeer = std::vector<std::vector<RowIndex>>;

struct RowRoute {
  RowList sent;      ///< The row of the source matrix for each row of the outgoing array.
  RowList received;  ///< The row of the destination for each row of the incoming array.
  RoundShape shape;
};

/// Concatenates the lists, and returns the part of each in `parts`. A list that equals the one before it shares its
/// part.
[[nodiscard]] std::vector<RowIndex> join_lists(const RowsByPeer& lists, std::vector<RowRange>& parts);

/// `sent` has rows of `source`, and `received` rows of `destination`.
[[nodiscard]] RowRoute make_route(const RowStore& source, const RowsByPeer& sent, const RowStore& destination,
                                  const RowsByPeer& received);
/// Returns the route by which every worker gets `rows`, which ascend, at the beginning of `destination`. If that is
/// `source` itself, they keep their numbers.
[[nodiscard]] RowRoute route_to_all(const RowStore& source, const TableShards& shards, const ShardedOptions& sharding,
                                    std::span<const RowIndex> rows, const RowStore& destination);

/// Sends `lists[k]` to worker k, and returns the list from each worker.
[[nodiscard]] RowsByPeer exchange_lists(const data::Team& team, const RowsByPeer& lists);

/// Calls visit(block, k) for each row `rows[k]` of an ascending list.
void for_each_with_block(const TableShards& shards, std::span<const RowIndex> rows, const auto& visit) {
  std::size_t block = 0;
  for (RowIndex k = 0; k < rows.size(); ++k) {
    while (shards.blocks[block].end <= rows[k]) ++block;
    visit(block, k);
  }
}

/// Returns the rows of `ranges` for which `is_chosen` is true.
[[nodiscard]] std::vector<RowIndex> rows_where(std::span<const RowRange> ranges, const auto& is_chosen) {
  std::vector<RowIndex> rows;
  for (const RowRange range : ranges) {
    for (RowIndex row = range.begin; row < range.end; ++row) {
      if (is_chosen(row)) rows.push_back(row);
    }
  }
  return rows;
}

}  // namespace concerto
