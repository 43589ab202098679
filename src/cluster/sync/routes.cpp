// Builds routes from lists of rows (see routes.hpp).
#include "cluster/sync/routes.hpp"

#include <algorithm>
#include <utility>

#include "train/row_set.hpp"

namespace concerto {
namespace {

RowRoute route_from(const RowStore& source, std::vector<RowIndex> sent, std::vector<RowRange> parts,
                    const RowStore& destination, const RowsByPeer& received) {
  std::vector<RowIndex> rows;
  std::vector<RowIndex> sizes;
  for (const std::vector<RowIndex>& list : received) {
    rows.insert(rows.end(), list.begin(), list.end());
    sizes.push_back(static_cast<RowIndex>(list.size()));
  }
  return {source.list(std::move(sent)),
          destination.list(std::move(rows)),
          {std::move(parts), back_to_back(sizes), packed_floats(source.shape(), false)}};
}

}  // namespace

std::vector<RowIndex> join_lists(const RowsByPeer& lists, std::vector<RowRange>& parts) {
  std::vector<RowIndex> rows;
  for (std::size_t peer = 0; peer < lists.size(); ++peer) {
    if (peer == 0 || lists[peer] != lists[peer - 1]) rows.insert(rows.end(), lists[peer].begin(), lists[peer].end());
    parts.push_back({static_cast<RowIndex>(rows.size() - lists[peer].size()), static_cast<RowIndex>(rows.size())});
  }
  return rows;
}

RowRoute make_route(const RowStore& source, const RowsByPeer& sent, const RowStore& destination,
                    const RowsByPeer& received) {
  std::vector<RowRange> parts;
  std::vector<RowIndex> rows = join_lists(sent, parts);
  return route_from(source, std::move(rows), std::move(parts), destination, received);
}

RowRoute merge_routes(Backend& backend, std::span<const RowRoute> routes) {
  const std::size_t peers = routes.front().shape.to.size();
  RowsByPeer sent(peers);
  std::vector<RowIndex> received;
  std::vector<RowIndex> sizes(peers);
  for (std::size_t peer = 0; peer < peers; ++peer) {
    for (const RowRoute& route : routes) {
      const RowRange to = route.shape.to[peer];
      const RowRange from = route.shape.from[peer];
      sent[peer].append_range(route.sent.host_rows().subspan(to.begin, to.size()));
      received.append_range(route.received.host_rows().subspan(from.begin, from.size()));
      sizes[peer] += from.size();
    }
  }
  std::vector<RowRange> parts;
  RowList joined(backend, join_lists(sent, parts));
  return {std::move(joined),
          RowList(backend, std::move(received)),
          {std::move(parts), back_to_back(sizes), routes.front().shape.width}};
}

const DistinctRows& RowRoute::distinct_sent(Backend& backend) const {
  if (distinct) return *distinct;
  const std::span<const RowIndex> listed = sent.host_rows();
  RowSet set(listed.empty() ? 0 : std::ranges::max(listed) + 1);
  set.add(listed);
  DistinctRows& made = distinct.emplace(RowList(backend, set.number()));
  made.places.reserve(listed.size());
  for (const RowIndex row : listed) made.places.push_back(set.index(row));
  return made;
}

RowRoute route_to_all(const RowStore& source, const TableShards& shards, const ShardedOptions& sharding,
                      std::span<const RowIndex> rows, const RowStore& destination) {
  const bool is_replica = &source == &destination;
  std::vector<RowIndex> own;
  RowsByPeer received(sharding.ranks);
  for_each_with_block(shards, rows, [&](std::size_t block, RowIndex k) {
    if (shards.owners[block] == sharding.rank) own.push_back(rows[k]);
    received[shards.owners[block]].push_back(is_replica ? rows[k] : k);
  });
  std::vector parts(sharding.ranks, RowRange{0, static_cast<RowIndex>(own.size())});
  if (is_replica) {
    parts[sharding.rank] = {};
    received[sharding.rank].clear();
    if (sharding.ranks == 1) own.clear();
  }
  return route_from(source, std::move(own), std::move(parts), destination, received);
}

}  // namespace concerto
