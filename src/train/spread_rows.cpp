// Fetches rows from their owners (see spread_rows.hpp).
#include "train/spread_rows.hpp"

#include <algorithm>
#include <functional>
#include <optional>
#include <ranges>
#include <utility>

#include "data/partition.hpp"

namespace concerto {

RowsByPeer exchange_lists(const data::Team& team, const RowsByPeer& lists) {
  std::vector<data::Message> messages(lists.size());
  for (std::size_t peer = 0; peer < lists.size(); ++peer) append_fields(messages[peer], lists[peer]);
  RowsByPeer received;
  for (const data::Message& message : team.exchange(std::move(messages)))
    RecordDecoder(message).read_trusted(received.emplace_back());
  return received;
}

std::vector<RowIndex> list_rows(std::span<const RowRange> ranges) {
  return rows_where(ranges, [](RowIndex) { return true; });
}

void append_factors(const FactorTable& table, RowIndex row, data::Message& to) {
  to.append_range(std::as_bytes(table.row(row)));
  if (table.shape().biases) to.append_range(std::as_bytes(table.biases().subspan(row, 1)));
}

void read_appended_rows(std::span<const std::byte> from, std::span<const RowIndex> rows, FactorTable& table) {
  const auto take = [&from](std::span<float> to) {
    std::ranges::copy(from.first(to.size_bytes()), std::as_writable_bytes(to).begin());
    from = from.subspan(to.size_bytes());
  };
  for (const RowIndex row : rows) {
    take(table.row(row));
    if (table.shape().biases) take(table.biases().subspan(row, 1));
  }
}

std::vector<RowRange> batches_within(std::span<const RowRange> rows, const TableShape& shape) {
  std::vector<RowRange> batches;
  for (const RowRange bounds : cut_batches(shape.rows, FactorTable::bytes({1, shape.rank, shape.biases})))
    batches.append_range(rows_within(rows, bounds));
  return batches;
}

FactorTable blank_like(const FactorTable& table, RowIndex rows) {
  const TableShape shape{rows, table.rank(), table.shape().biases};
  return table.is_partial() ? FactorTable::partial(shape) : FactorTable(shape);
}

FactorTable with_read_rows(FactorTable table, std::span<const RowRange> rows, const RowReader& read) {
  for (const RowRange batch : batches_within(rows, table.shape()))
    table.copy_rows(read(batch), {0, batch.size()}, batch.begin);
  return table;
}

FactorTable copy_held_rows(const FactorTable& table, RowRange rows) {
  FactorTable copy({rows.size(), table.rank(), table.shape().biases});
  for (const RowRange part : rows_within(table.held(), rows)) copy.copy_rows(table, part, part.begin - rows.begin);
  return copy;
}

RowIndex rows_of_fetch(const TableShape& shape, std::size_t members) {
  constexpr std::uint64_t kLeastBytes = std::uint64_t{16} << 20U;
  constexpr std::size_t kFetchesOfShare = 4;
  return static_cast<RowIndex>(std::max(kLeastBytes / FactorTable::bytes({1, shape.rank, shape.biases}),
                                        shape.rows / kFetchesOfShare / members));
}

FactorTable fetch_rows(const data::Team& team, const std::vector<RowRange>& own, const RowReader& read,
                       const TableShape& shape, std::span<const RowIndex> rows) {
  RowsByPeer wanted;
  RowsByPeer places;
  for (std::vector<RowRange>& ranges : team.gather(own)) {
    const auto place_of = [rows](RowIndex row) {
      return static_cast<RowIndex>(std::ranges::lower_bound(rows, row) - rows.begin());
    };
    for (RowRange& range : ranges) range = {place_of(range.begin), place_of(range.end)};
    std::vector<RowIndex>& of_owner = wanted.emplace_back(places.emplace_back(list_rows(ranges)));
    for (RowIndex& row : of_owner) row = rows[row];
  }
  const RowsByPeer asked = exchange_lists(team, wanted);
  const std::size_t answers = std::ranges::distance(asked | std::views::join);
  // If an owner has much to send, the members take turns.
  const std::size_t turns = std::min(team.size(), 1 + team.max(answers) / rows_of_fetch(shape, team.size()) / 2);
  FactorTable table({std::max(static_cast<RowIndex>(rows.size()), 1U), shape.rank, shape.biases});
  std::vector<std::span<const RowIndex>> rests(asked.begin(), asked.end());
  for (std::size_t turn = 0; turn < turns; ++turn) {
    std::vector<data::Message> values(team.size());
    for (const RowRange range : own) {
      std::optional<FactorTable> block;
      for (std::size_t member = turn; member < team.size(); member += turns) {
        values[member].reserve(asked[member].size() * (shape.rank + 1) * sizeof(float));
        for (auto& rest = rests[member]; !rest.empty() && rest.front() < range.end; rest = rest.subspan(1)) {
          if (!block) block = read(range);
          append_factors(*block, rest.front() - range.begin, values[member]);
        }
      }
    }
    values = team.exchange(std::move(values));
    for (std::size_t owner = 0; team.index() % turns == turn && owner < team.size(); ++owner)
      read_appended_rows(values[owner], places[owner], table);
  }
  return table;
}

FactorTable fetch_rows(const data::Team& team, const FactorTable& own, std::span<const RowIndex> rows) {
  return fetch_rows(team, batches_within(own.held(), own.shape()), std::bind_front(copy_held_rows, std::cref(own)),
                    own.shape(), rows);
}

FactorTable redistribute_rows(const data::Team& team, const FactorTable& own, std::span<const RowRange> rows) {
  const FactorTable fetched = fetch_rows(team, own, list_rows(rows));
  FactorTable table = FactorTable::partial(own.shape());
  RowIndex next = 0;
  for (const RowRange range : rows)
    table.copy_rows(fetched, {std::exchange(next, next + range.size()), next}, range.begin);
  return table;
}

}  // namespace concerto
