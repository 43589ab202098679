// A route lists the rows that one round moves from their owners' matrix into other workers' tables.
#pragma once

#include <optional>
#include <span>
#include <vector>

#include "cluster/sync/transfer.hpp"
#include "train/row_store.hpp"
#include "train/shards.hpp"
#include "train/spread_rows.hpp"

namespace concerto {

/// A list without its repetitions.
struct DistinctRows {
  RowList rows;
  std::vector<RowIndex> places;  ///< For each element of the list, its place in `rows`.
};

struct RowRoute {
  RowList sent;      ///< The row of the source matrix for each row of the outgoing array.
  RowList received;  ///< The row of the destination for each row of the incoming array.
  RoundShape shape;
  mutable std::optional<DistinctRows> distinct{};

  /// Returns the distinct rows of `sent`, so that each is encoded only once.
  [[nodiscard]] const DistinctRows& distinct_sent(Backend& backend) const;
};

/// Concatenates the lists, and returns the part of each in `parts`. A list that equals the one before it shares its
/// part.
[[nodiscard]] std::vector<RowIndex> join_lists(const RowsByPeer& lists, std::vector<RowRange>& parts);

/// `sent` has rows of `source`, and `received` rows of `destination`.
[[nodiscard]] RowRoute make_route(const RowStore& source, const RowsByPeer& sent, const RowStore& destination,
                                  const RowsByPeer& received);
/// Returns one route that moves the rows of all `routes`, of which there must be at least one.
[[nodiscard]] RowRoute merge_routes(Backend& backend, std::span<const RowRoute> routes);
/// Returns the route by which every worker gets `rows`, which ascend, at the beginning of `destination`. If that is
/// `source` itself, they keep their numbers.
[[nodiscard]] RowRoute route_to_all(const RowStore& source, const TableShards& shards, const ShardedOptions& sharding,
                                    std::span<const RowIndex> rows, const RowStore& destination);

/// Calls visit(block, k) for each row `rows[k]` of an ascending list.
void for_each_with_block(const TableShards& shards, std::span<const RowIndex> rows, const auto& visit) {
  std::size_t block = 0;
  for (RowIndex k = 0; k < rows.size(); ++k) {
    while (shards.blocks[block].end <= rows[k]) ++block;
    visit(block, k);
  }
}

}  // namespace concerto
