// Finds the rows that a worker mirrors, and the routes by which they arrive (see mirrors.hpp).
#include "cluster/sync/mirrors.hpp"

#include <algorithm>
#include <utility>

namespace concerto {
namespace {

std::span<RowIndex> columns_of(TrainedTable& table, RowRange rows) {
  const RowRange local = table.numbers.local(rows);
  const std::vector<EntryIndex>& offsets = table.taken.offsets;
  return std::span(table.taken.columns).subspan(offsets[local.begin], offsets[local.end] - offsets[local.begin]);
}

}  // namespace

RowSet named_rows(TrainingRun& run, Side side) {
  constexpr RowIndex kOneInMissing = 32;
  const RowRange all = run.other(side).all_rows();
  RowSet named(all.end);
  named.add(run.table(side).entries.columns);
  std::vector<Metric> metrics = stop_metrics(run.options);
  metrics.append_range(run.options.metrics);
  for (const HeldOut* part : {run.test.own, run.validation.own}) {
    if (part == nullptr || side != Side::kUsers || run.sharding.fetch_rounds > 0 ||
        std::ranges::all_of(metrics, &Metric::is_ranking))
      continue;
    named.add(part->known.columns);
    for (const UnknownEntry& entry : part->unknown) named.add({&entry.item, entry.item != kNoRow ? 1U : 0U});
  }
  if (run.sharding.fetch_rounds == 0 && named.number().size() >= all.end - all.end / kOneInMissing)
    named.add(list_rows({&all, 1}));
  return named;
}

Mirrors::Mirrors(TrainingRun& run, Side side, std::span<const std::vector<RowRange>> groups, RowSet named)
    : run_(&run), side_(side), is_fetched_(!groups.empty()) {
  TrainedTable& reader = run.other(side);
  const RowIndex all = run.plan.of(side).rows;
  RowIndex most = 0;
  for (const std::vector<RowRange>& group : is_fetched_ ? groups : std::span(&reader.own, 1)) {
    if (is_fetched_) {
      named = RowSet(all);
      for (const RowRange rows : group) named.add(columns_of(reader, rows));
    }
    const auto count =
        static_cast<RowIndex>(rows_.emplace_back(std::make_shared<std::vector<RowIndex>>(named.number()))->size());
    most = std::max(most, count);
    for (const RowRange rows : count < all ? group : std::vector<RowRange>()) {
      for (RowIndex& column : columns_of(reader, rows)) column = named.index(column);
    }
  }
  // The rows beyond the mirrors take the solver's samples.
  const auto rows =
      static_cast<RowIndex>(std::min<std::uint64_t>(all, std::uint64_t{most} + run.solver()->most_sampled_rows(all)));
  table_ = RowStore::zeros(run.backend, {rows, run.options.rank, run.objective.biases});
  reader.taken.column_count = table_.shape().rows;
  reader.entries = reader.taken.view();
}

HeldOut Mirrors::with_rows_as_items(const HeldOut& part) const {
  RowSet held(run_->plan.items.rows);
  held.add(*rows());
  (void)held.number();
  HeldOut ratings{part.known, part.unknown};
  ratings.known.column_count = table_.shape().rows;
  for (RowIndex& item : ratings.known.columns) item = held.index(item);
  for (UnknownEntry& entry : ratings.unknown) entry.item = entry.item != kNoRow ? held.index(entry.item) : kNoRow;
  return ratings;
}

/// Asks for each of `rows` for which note(block, k) returns true, and returns what the peers ask of this worker.
RowsByPeer Mirrors::ask_owners(const data::Team& team, std::span<const RowIndex> rows, const auto& note) const {
  const TableShards& shards = run_->plan.of(side_);
  RowsByPeer wanted(team.size());
  for_each_with_block(shards, rows, [&](std::size_t block, RowIndex k) {
    if (note(block, k)) wanted[shards.owners[block]].push_back(rows[k]);
  });
  return exchange_lists(team, wanted);
}

void Mirrors::connect(const data::Team& team, const TableShards& dealt, std::uint32_t rounds) {
  const RowStore& owners = run_->table(side_).store;
  routes_.clear();
  if (is_fetched_) {
    for (const auto& rows : rows_) {
      RowsByPeer received(team.size());
      const RowsByPeer sent = ask_owners(team, *rows, [&](std::size_t block, RowIndex k) {
        received[dealt.owners[block]].push_back(k);
        return true;
      });
      routes_.push_back(make_route(owners, sent, table_, received));
    }
    return;
  }
  std::vector received(rounds, RowsByPeer(team.size()));
  const RowsByPeer asked = ask_owners(team, *rows(), [&](std::size_t block, RowIndex k) {
    if (run_->is_wide(side_, (*rows())[k])) return false;
    received[dealt.rounds[block]][dealt.owners[block]].push_back(k);
    return true;
  });
  std::vector sent(rounds, RowsByPeer(team.size()));
  for (std::size_t peer = 0; peer < asked.size(); ++peer) {
    for_each_with_block(dealt, asked[peer], [&](std::size_t block, RowIndex k) {
      sent[dealt.rounds[block]][peer].push_back(asked[peer][k]);
    });
  }
  for (std::uint32_t round = 0; round < rounds; ++round)
    routes_.push_back(make_route(owners, sent[round], table_, received[round]));
}

}  // namespace concerto
