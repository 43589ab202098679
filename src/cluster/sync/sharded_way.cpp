// What both ways share: the buffers of rounds, and metrics if the items are partitioned.
#include "cluster/sync/sharded_way.hpp"

#include <algorithm>
#include <array>
#include <ranges>
#include <utility>

#include "base/checksum.hpp"
#include "cluster/sync/row_codec.hpp"
#include "data/partition.hpp"
#include "train/epoch_measures.hpp"

namespace concerto {

ShardedWay::ShardedWay(TrainingRun& run, const WorkerLink& link) : TrainingStrategy(run), link_(link) {
  while (transfers_.size() < kRoundsInFlight) transfers_.emplace_back(run.backend, run.sharding.rank);
}

std::vector<std::uint64_t> ShardedWay::digests_of_rounds() const {
  std::vector<std::vector<std::uint64_t>> sizes(2 * std::size_t{run_.sharding.ranks});
  for (std::uint32_t round = 0; round < rounds_.size(); ++round) {
    if (!rounds_[round].exchanges) continue;
    const RoundShape shape = shape_of(round);
    for (std::size_t peer = 0; peer < run_.sharding.ranks; ++peer) {
      sizes[2 * peer].push_back(shape.to[peer].size() * shape.width);
      sizes[2 * peer + 1].push_back(shape.from[peer].size() * shape.width);
    }
  }
  std::vector<std::uint64_t> digests;
  digests.reserve(sizes.size());
  for (const std::vector<std::uint64_t>& of_rounds : sizes)
    digests.push_back(checksum(std::as_bytes(std::span(of_rounds))));
  return digests;
}

void ShardedWay::run_step(const StepId& step) {
  Transfer& buffer = transfer(step);
  compute(step, buffer.lay_out(shape_of(step.round), run_.is_in_place()));
  buffer.release();
  awaited_[step.round % kRoundsInFlight] = step;
  run_.advance(1);
}

void ShardedWay::install(const StepId& step) {
  std::optional<StepId>& awaited = awaited_[step.round % kRoundsInFlight];
  if (awaited != step) return;
  awaited.reset();
  take_up(step, transfer(step).acquire());
  run_.advance(1);
}

void ShardedWay::run_rounds_now(std::uint32_t epoch, Side side) {
  for (StepId step{epoch, side, 0}; step.round < rounds_.size(); ++step.round) {
    run_step(step);
    if (rounds_[step.round].exchanges && run_.sharding.ranks > 1) link_.exchange(transfer(step));
    install(step);
  }
}

std::vector<Piece> ShardedWay::compute_pieces(const StepId& step) {
  const RoundShape shape = shape_of(step.round);
  std::span<float> outgoing = scratch_.resize(std::ranges::max(shape.to, {}, &RowRange::end).end * shape.width);
  compute(step, outgoing);
  std::vector<float> downloaded;
  if (run_.device != nullptr) outgoing = downloaded = copy_to_host(run_.backend, outgoing);
  std::vector<Piece> pieces;
  for (Rank peer = 0; peer < shape.to.size(); ++peer) {
    const RowRange part = shape.to[peer];
    pieces.push_back(peer > 0 && part == shape.to[peer - 1]
                         ? pieces.back()
                         : Piece{make_payload(outgoing.subspan(part.begin * shape.width, part.size() * shape.width))});
  }
  return pieces;
}

void ShardedWay::install_and_measure(const Piece& piece, const std::function<std::vector<float>()>& read,
                                     const std::function<void()>& install) {
  if (piece.is_current || piece.bytes() == 0) return install();
  const std::vector<float> before = read();
  install();
  const std::size_t floats = packed_floats(run_.shape(Side::kItems), run_.options.traits().has_row_rates);
  const auto [distance, norm] = distance_and_norm(before, read(), run_.options.rank, floats);
  if (norm > 0.0) drift_ = std::max(drift_, distance / norm);
}

std::span<const float> ShardedWay::move_now(const RowRoute& route, const RowStore& source) {
  return move_now(route.shape,
                  [&](std::span<float> outgoing) { source.pack_listed(route.sent.rows(), outgoing.data()); });
}

std::span<const float> ShardedWay::move_now(const RoundShape& shape,
                                            const std::function<void(std::span<float>)>& pack) {
  Transfer& buffer = transfers_.front();
  pack(buffer.lay_out(shape, run_.is_in_place()));
  buffer.release();
  if (run_.sharding.ranks > 1) link_.exchange(buffer);
  run_.advance(1);
  return buffer.acquire();
}

void ShardedWay::sum_now(std::span<float> values) {
  const auto exchange = [&](const RoundShape& shape, std::span<const float> given, std::span<float> total) {
    Transfer& buffer = transfers_.front();
    add_in_order(run_.backend, given, buffer.lay_out(shape, run_.is_in_place()));
    buffer.release();
    link_.exchange(buffer);
    add_in_order(run_.backend, buffer.acquire(), total);
  };
  const Rank workers = run_.sharding.ranks;
  std::vector<RowRange> parts;
  for (data::Share part{0, workers}; part.index < workers; ++part.index)
    parts.push_back({static_cast<RowIndex>(part.begin(values.size())), static_cast<RowIndex>(part.end(values.size()))});
  const RowRange own = parts[run_.sharding.rank];
  const std::span<float> own_values = values.subspan(own.begin, own.size());
  exchange({parts, back_to_back(std::vector(workers, own.size()))}, values, own_values);
  exchange({std::vector(workers, RowRange{0, own.size()}), parts}, own_values, values);
}

RowStore ShardedWay::fetch_items(RowRange rows) {
  const RowStore& own = run_.items.store;
  RowStore batch = RowStore::zeros(run_.backend, {rows.size(), run_.options.rank, run_.objective.biases});
  const std::vector<RowIndex> all = list_rows({&rows, 1});
  const RowRoute route = route_to_all(own, run_.plan.items, run_.sharding, all, batch);
  batch.unpack_listed(move_now(route, own).data(), route.received.rows());
  return batch;
}

CompressedRows ShardedWay::seen_items() {
  if (has_plain_user_entries()) return run_.users.entries;
  const TrainedTable& users = run_.users;
  if (seen_.offsets.empty() && ranks_items(run_.options))
    seen_ = users.numbers.spread(run_.data.local_rows(Side::kUsers, users.own), users.own, run_.plan.users.rows);
  return seen_.view();
}

void ShardedWay::visit_all_items(const VisitItems& visit) {
  const RowIndex count = run_.plan.items.rows;
  for (data::Share batch{0, std::min(run_.sharding.item_batches, count)}; batch.index < batch.count; ++batch.index) {
    const RowRange rows{static_cast<RowIndex>(batch.begin(count)), static_cast<RowIndex>(batch.end(count))};
    const RowStore table = fetch_items(rows);
    visit(rows, table.buffer(), &table.with_current_biases());
  }
}

/// The batches are copies, because the matrix may have gaps for the items of other workers.
void ShardedWay::visit_own_items(const VisitItems& visit) {
  const RowStore& own = run_.items.store;
  for (const RowRange bounds : cut_batches(run_.plan.items.rows, own.row_floats() * sizeof(float))) {
    for (const RowRange rows : rows_within(run_.items.own, bounds)) {
      RowStore table = RowStore::zeros(run_.backend, {rows.size(), run_.options.rank, run_.objective.biases});
      const RowList listed = own.list(std::ranges::to<std::vector>(std::views::iota(rows.begin, rows.end)));
      table.unpack(own.read_listed(listed.rows()).floats().data(), std::array{RowRun{{0, rows.size()}}});
      visit(rows, table.buffer(), nullptr);
      run_.advance(1);
    }
  }
}

/// The users travel if they are fewer than the items, as a sample of them usually is. Every worker then holds all of
/// them with their interactions and lists, so that must not take more room than a batch of items.
TopKResult ShardedWay::rank_together(const TopKQuery& query) {
  constexpr std::uint64_t kLeastNumbers = std::uint64_t{1} << 20U;
  const RowIndex items = run_.plan.items.rows;
  std::uint64_t numbers = query.rows.size() * (run_.options.rank + 2 * std::uint64_t{query.k});
  for (const RowIndex row : query.rows)
    numbers += query.exclude != nullptr ? query.exclude->row_columns(row).size() : 0;
  const std::uint64_t room = std::uint64_t{items} * run_.options.rank / run_.sharding.item_batches / 2;
  if (2 * team().sum(query.rows.size()) >= items || team().sum(numbers) > std::max(room, kLeastNumbers))
    return rank_item_batches(run_.backend, query, items, std::bind_front(&ShardedWay::visit_all_items, this));
  std::vector<RowIndex> rows(query.rows.begin(), query.rows.end());
  for (RowIndex& row : rows) row = run_.users.numbers.global(row);
  const RowStore& own = run_.users.store;
  FactorTable users({static_cast<RowIndex>(rows.size()), run_.options.rank, run_.objective.biases});
  unpack_rows(copy_to_host(run_.backend, own.read_listed(own.list(rows).rows()).floats()).data(), {0, users.rows()},
              users, {});
  return rank_at_owners(run_.backend, query, users, items, std::bind_front(&ShardedWay::visit_own_items, this), team());
}

void ShardedWay::measure_metrics(Scorer scorer, MeasuredPart& part, RowIndex one_in, MetricSums& sums) {
  if (!run_.is_partitioned(Side::kItems)) return TrainingStrategy::measure_metrics(scorer, part, one_in, sums);
  if (team().any(!run_.are_own_finite())) return;  // The run ends here.
  const RowStore* items = all_items();
  const bool lacks_ratings = sums.has_ratings() && (items != nullptr || !measure_mirrored_ratings(scorer, part, sums));
  RowStore fetched;
  // GPUs with room for all items exchange them quickly, and then evaluate without the host.
  if (items == nullptr && run_.is_in_place() && run_.sharding.item_batches == 1 &&
      (lacks_ratings || ranks_items(run_.options)))
    items = &(fetched = fetch_items(run_.items.all_rows()));
  if (items != nullptr) {
    scorer.resident =
        part.resident.load(run_.backend, *part.own, has_plain_user_entries() ? run_.users.ratings.get() : nullptr);
    score_with(*items, *part.own, scorer);
    if (lacks_ratings) sums.measure_ratings(scorer, *part.own);
  } else {
    scorer.top_k = std::bind_front(&ShardedWay::rank_together, this);
    scorer.ranks_at_once = true;
    if (lacks_ratings) {
      scorer.host_users = &run_.users.store.with_current_biases();
      measure_ratings_in_batches(scorer, *part.own, std::bind_front(&ShardedWay::visit_all_items, this), sums);
    }
  }
  sums.measure_rankings(scorer, *part.own, seen_items(), one_in);
}

}  // namespace concerto
