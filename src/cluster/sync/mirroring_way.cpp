// Sets up the mirrors, and does the rounds of a sweep (see mirroring_way.hpp).
#include "cluster/sync/mirroring_way.hpp"

#include <algorithm>
#include <array>
#include <deque>
#include <numeric>
#include <optional>
#include <ranges>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "compute/row_copies.hpp"
#include "train/features/row_priors.hpp"

namespace concerto {
namespace {

constexpr std::array kSides{Side::kUsers, Side::kItems};

}  // namespace

MirroringWay::MirroringWay(TrainingRun& run, const WorkerLink& link) : ShardedWay(run, link) {
  const Side home = run.sharding.home;
  for (const Side side : kSides) deal(side, {});
  if (!uses_owners_parts()) return;
  RowSet named = named_rows(run, home);
  if (run.sharding.has_wide_rows()) take_part_in_wide_rows(named);
  if (run.has_mirrors()) {
    add_mirrors(other_side(home), std::move(named));
    add_mirrors(home, named_rows(run, other_side(home)));
  }
  for (const Side side : kSides) {
    TrainedTable& mine = run.table(side);
    if (run.has_mirrors()) mine.ratings = run.backend.load_ratings(mine.entries);
    if (run.objective.needs_gram())
      mine.own_gram.emplace(run.backend, TableShape{mine.entries.rows, run.options.rank, false}, mine.local(mine.own));
  }
}

void MirroringWay::begin_sweep(Side side) {
  TrainedTable& mine = run_.table(side);
  if (!run_.sharding.is_relaxed &&
      !uses_owners_parts()) {  // After a recovery, the blocks that are solved already are left out.
    std::vector<bool> is_solved(mine.clocks.size());
    for (std::size_t b = 0; b < is_solved.size(); ++b) is_solved[b] = mine.clocks[b] == run_.epoch;
    deal(side, is_solved);
  }
  open_sweep(side, run_.sharding.is_relaxed);
  // Narrow and wide rows of a block change at different times. A recovery therefore repeats the whole epoch.
  if (run_.has_mirrors() || has_wide_rows(side) || run_.sharding.is_relaxed) {
    for (const RowRange rows : run_.has_mirrors() ? mine.own : std::vector{mine.all_rows()})
      mine.stamp(rows, run_.epoch);
  }
}

void MirroringWay::solve_final_users() {
  if (run_.has_mirrors()) {
    const auto has_link_failed = std::exchange(run_.has_link_failed, nullptr);
    run_.momentum = 0.0;
    open_sweep(Side::kUsers, false);
    run_rounds_now(kNoClock, Side::kUsers);
    if (run_.device != nullptr) run_.end_on_device();
    run_.has_link_failed = has_link_failed;
    return;
  }
  sweep_.reset();
  sweep_ = run_.begin_sweep(Side::kUsers);
  for (const RowRange rows : run_.users.own) {
    run_.solve(*sweep_, Side::kUsers, {&rows, 1}, 0.0);
    if (run_.device != nullptr) run_.device->finish();
    run_.users.read_solved(rows);
    run_.advance(rows.size());
  }
}

void MirroringWay::visit_interactions(bool is_needed, const VisitRows& visit) {
  if (!run_.has_mirrors()) return ShardedWay::visit_interactions(is_needed, visit);
  fill_mirrors();
  const Side home = run_.loss_side();
  Mirrors& columns = mirrors(other_side(home));
  if (!(is_fetched() ? team().any(is_needed) : is_needed)) return;
  if (!is_fetched()) return visit(run_.table(home).own, columns.table().buffer());
  for (std::uint32_t round = 0; round < columns.routes().size(); ++round) {
    const RowRoute& route = columns.routes()[round];
    columns.table().unpack_listed(move_now(route, run_.other(home).store).data(), route.received.rows());
    if (is_needed) visit(own_rows_of(home, round), columns.table().buffer());
  }
}

std::span<const float> MirroringWay::item_gram() const {
  CONCERTO_CHECK(side_ == Side::kUsers, "the loss is measured after a sweep over the users");
  return totals_.floats();
}

MirrorCopy MirroringWay::copy_mirrors(bool is_needed) {
  constexpr std::uint64_t kCheapBytes = std::uint64_t{32} << 20U;
  const auto [table, rows] = lasting_mirrors();
  if (table == nullptr || (!is_needed && FactorTable::bytes(table->shape()) > kCheapBytes)) return {};
  if (auto download = table->copy_on_device(true))
    return {0, rows, [download] { return std::make_shared<const FactorTable>(download()); }};
  auto copy = std::make_shared<FactorTable>();
  table->copy_to(*copy);
  return {0, rows, [taken = std::shared_ptr<const FactorTable>(std::move(copy))] { return taken; }};
}

MirrorCopy MirroringWay::release_mirrors() {
  const auto [table, rows] = lasting_mirrors();
  if (table == nullptr || run_.device != nullptr) return {};  // A failed exchange may have spoiled those of a GPU.
  return {0, rows, [taken = std::make_shared<const FactorTable>(std::move(table->factors()))] { return taken; }};
}

std::vector<TableRows> MirroringWay::changed_rows(const StepId& step) const {
  const SweepRound& round = rounds_[step.round];
  if (round.kind != RoundKind::kRows || changes_late(step.side)) return {};
  return table_rows(step.side, own_rows_of(step.side, round.block));
}

std::vector<TableRows> MirroringWay::changed_rows_of_epoch() const {
  std::vector<TableRows> own;
  for (const Side side : kSides) {
    if (changes_late(side)) own.append_range(table_rows(side, run_.table(side).own));
  }
  return own;
}

const RowStore* MirroringWay::all_items() {
  if (!run_.has_mirrors()) return nullptr;
  fill_mirrors();
  return has_everyone_all_items_ ? &mirrors(Side::kItems).table() : nullptr;
}

bool MirroringWay::measure_mirrored_ratings(const Scorer& given, const MeasuredPart& part, MetricSums& sums) {
  if (!run_.has_mirrors() || is_fetched()) return false;
  Scorer scorer = given;
  Mirrors& items = mirrors(Side::kItems);
  MeasuredPart& ratings = &part == &run_.test ? mirrored_test_ : mirrored_validation_;
  if (ratings.own == nullptr) ratings.own = &(ratings.taken = items.with_rows_as_items(*part.own));
  scorer.resident = ratings.resident.load(run_.backend, ratings.taken, nullptr);
  score_with(items.table(), ratings.taken, scorer);
  sums.measure_ratings(scorer, ratings.taken);
  return true;
}

void MirroringWay::deal(Side side, const std::vector<bool>& is_solved) {
  Dealt& mine = dealt(side);
  TableShards shards = run_.plan.of(side);
  mine.rounds = run_.sharding.rounds_of(side);
  if (run_.sharding.is_relaxed) {  // More rounds than any worker has blocks would be empty.
    std::vector<std::uint32_t> owned(run_.sharding.ranks, 0);
    for (const Rank owner : shards.owners) ++owned[owner];
    mine.rounds = std::clamp(std::ranges::max(owned), 1U, mine.rounds);
  }
  deal_rounds(shards, run_.sharding.ranks, mine.rounds, is_solved,
              is_fetched() || run_.sharding.is_on_gpus || run_.sharding.is_relaxed);
  if (shards.rounds != mine.shards.rounds) mine.to_replicas.clear();
  mine.shards = std::move(shards);
}

/// A solver that samples negatives needs every worker for every wide row, because each applies the negatives that it
/// owns. Only the owner of a negative knows whether it is one of the row's positives.
void MirroringWay::take_part_in_wide_rows(RowSet& named) {
  const Side side = other_side(run_.sharding.home);
  const TrainedTable& mine = run_.table(side);
  const auto is_wide = [&](RowIndex row) { return run_.is_wide(side, row); };
  const bool takes_all = !run_.has_mirrors() || run_.solver()->most_sampled_rows(run_.home().shards->rows) > 0;
  named.add(rows_where(takes_all ? std::vector{mine.all_rows()} : mine.own, is_wide));
  std::vector<RowIndex> rows = named.number();
  std::erase_if(rows, std::not_fn(is_wide));
  RowSet chosen(mine.shards->rows);
  chosen.add(rows);
  wide_.emplace(run_, std::move(chosen));
}

void MirroringWay::add_mirrors(Side side, RowSet named) {
  std::vector<std::vector<RowRange>> groups;
  while (groups.size() < run_.sharding.fetch_rounds)
    groups.push_back(own_rows_of(other_side(side), static_cast<std::uint32_t>(groups.size())));
  mirrors_.at(static_cast<std::size_t>(side)) = std::make_unique<Mirrors>(run_, side, groups, std::move(named));
}

void MirroringWay::connect() {
  const Side other = other_side(run_.sharding.home);
  if (run_.has_mirrors()) {
    for (const Side side : kSides) {
      mirrors(side).connect(team(), dealt(side).shards, dealt(side).rounds);
      run_.priors(side).share(run_.table(side).own, team(), [this](std::span<float> values) { sum_now(values); });
    }
    for (const Side side : kSides) {
      const auto has_rows = [&](std::uint32_t round) { return route_of(side, round).sent.size() > 0; };
      dealt(side).exchanges = team().any(std::ranges::any_of(std::views::iota(0U, dealt(side).rounds), has_rows));
    }
    has_everyone_all_items_ = !team().any(!mirrors(Side::kItems).is_complete());
  }
  if (!wide_) return;
  wide_->connect(team(), is_fetched() ? nullptr : &copies_of(other), [&](RowIndex row) {
    if (!run_.has_mirrors()) return row;
    const std::vector<RowIndex>& rows = *mirrors(other).rows();
    return static_cast<RowIndex>(std::ranges::lower_bound(rows, row) - rows.begin());
  });
  dealt(other).wide.clear();
  for (std::uint32_t round = 0; round < dealt(other).rounds; ++round) {
    dealt(other).wide.push_back(run_.table(other).store.list(
        rows_where(own_rows_of(other, round), [&](RowIndex row) { return run_.is_wide(other, row); })));
  }
}

void MirroringWay::fill_rounded(const RowRoute& route, Side side) {
  const RoundShape shape{route.shape.to, route.shape.from, codec_.width(RowEncoding::kInt8)};
  const std::vector<float> sent = codec_.encode(run_.table(side).store, route.sent.rows(), RowEncoding::kInt8, [] {});
  const auto pack = [&](std::span<float> outgoing) { copy_from_host(run_.backend, sent, outgoing); };
  codec_.install(copy_to_host(run_.backend, move_now(shape, pack)), RowEncoding::kInt8, copies_of(side),
                 route.received.rows());
}

void MirroringWay::fill_mirrors(RowEncoding encoding) {
  if (!is_connected_) connect();
  if (std::exchange(is_connected_, true) && are_filled_) return;
  are_filled_ = false;
  ShardedOptions strong = run_.sharding;
  strong.is_relaxed = false;
  for (const Side side : kSides) {
    const RowStore& owners = run_.table(side).store;
    for (std::uint32_t tile = 0; has_wide_rows(side) && tile < wide_->tiles(); ++tile)
      wide_->write(tile, move_now(wide_->route(tile), owners).data());
    if (!run_.has_mirrors() || is_fetched() || !dealt(side).exchanges) continue;
    const auto fill = [&](const RowRoute& route) {
      encoding == RowEncoding::kInt8
          ? fill_rounded(route, side)
          : copies_of(side).unpack_listed(move_now(route, owners).data(), route.received.rows());
    };
    // Each exchange waits for the network, so the many rounds of a relaxed level share as few as `strong` has.
    const std::span<const RowRoute> routes = mirrors(side).routes();
    const std::size_t together = std::max(1UZ, routes.size() / std::max(1U, strong.rounds_of(side)));
    for (const std::span<const RowRoute> some : routes | std::views::chunk(together))
      some.size() == 1 ? fill(some.front()) : fill(merge_routes(run_.backend, some));
  }
  are_filled_ = true;
  run_.last_mirrors = {};
  if (run_.device == nullptr || run_.kept_mirrors.rows != nullptr) return;
  const std::uint32_t epoch = run_.kept_mirrors.epoch;  // A GPU can recover only from a copy, also in its first epoch.
  run_.kept_mirrors = copy_mirrors(true);
  run_.kept_mirrors.epoch = epoch;
}

/// Returns the table that keeps copies of the side that may have wide rows between sweeps, with its rows.
std::pair<RowStore*, std::shared_ptr<const std::vector<RowIndex>>> MirroringWay::lasting_mirrors() {
  if (!run_.has_mirrors() || !are_filled_ || (is_fetched() && !wide_)) return {};
  if (is_fetched()) return {&wide_->table(), wide_->rows()};
  Mirrors& kept = mirrors(other_side(run_.sharding.home));
  return {&kept.table(), kept.rows()};
}

void MirroringWay::open_sweep(Side side, bool is_relaxed) {
  sweep_.reset();  // The next one may reuse its memory.
  for (auto* samples : {&samples_, &wide_samples_, &narrow_samples_}) samples->reset();
  sampled_ = {};
  side_ = side;
  is_solving_ = false;
  fill_mirrors(rounds_rows() && run_.epoch == 1 ? RowEncoding::kInt8 : RowEncoding::kExact);
  Dealt& mine = dealt(side);
  TrainedTable& moved = run_.table(side);
  moved.known_gram.clear();
  while (!run_.has_mirrors() && mine.to_replicas.size() < mine.rounds) {
    const auto round = static_cast<std::uint32_t>(mine.to_replicas.size());
    std::vector<RowRange> blocks;
    for (std::size_t b = 0; b < mine.shards.blocks.size(); ++b) {
      if (mine.shards.rounds[b] == round) blocks.push_back(mine.shards.blocks[b]);
    }
    const std::vector<RowIndex> rows = rows_where(blocks, [&](RowIndex row) { return !run_.is_wide(side, row); });
    mine.to_replicas.push_back(route_to_all(moved.store, mine.shards, run_.sharding, rows, moved.store));
  }
  TrainedTable& fixed = run_.other(side);
  if (uses_owners_parts()) {
    run_.refit_priors(side);
    std::any* const ahead = run_.device != nullptr ? &fixed.ahead : nullptr;
    sampled_ = run_.solver()->sampled_rows(whole_fixed_side(run_.data, other_side(side), fixed.store.buffer(), ahead),
                                           run_.epoch);
  }
  if (sampled_.draw) {
    // One size serves all sweeps, because a GPU's memory pool reuses only equal sizes.
    const RowIndex most = run_.solver()->most_sampled_rows(
        run_.sharding.is_relaxed ? fixed.shards->rows : std::max(run_.plan.users.rows, run_.plan.items.rows));
    if (!pool().exists() || pool().shape().rows < most)
      pool() = RowStore::zeros(run_.backend, {most, run_.options.rank, false});
    to_pool_ = route_to_all(fixed.store, *fixed.shards, run_.sharding, sampled_.rows, pool());
  }
  rounds_ = plan_rounds({.has_totals = uses_owners_parts() && gram_floats() > 0,
                         .has_samples = sampled_.draw != nullptr,
                         .row_rounds = mine.rounds,
                         .sends_rows = mine.exchanges,
                         .tiles = has_wide_rows(side) ? wide_->tiles() : 0,
                         .passes = has_wide_rows(side) ? wide_->passes() : 0,
                         .is_relaxed = is_relaxed,
                         .has_tally = is_relaxed && side == Side::kUsers});
  if (is_relaxed) weigh_rounds();
  mine.sent_floats = 0;
  for (std::uint32_t round = 0; round < rounds_.size(); ++round) {
    if (rounds_[round].kind == RoundKind::kTally) continue;
    const RoundShape shape = shape_of(round);
    for (Rank peer = 0; peer < shape.to.size(); ++peer)
      mine.sent_floats += peer == run_.sharding.rank ? 0 : shape.to[peer].size() * shape.width;
  }
}

/// Called once the totals and the samples have arrived.
void MirroringWay::begin_solving() {
  if (std::exchange(is_solving_, true)) return;
  if (!uses_owners_parts()) {
    sweep_ = run_.begin_sweep(side_);
    return;
  }
  if (sampled_.draw) samples_ = sampled_.draw(run_.backend, pool().buffer());
  if (!has_wide_rows(side_)) return;
  const TrainedTable& home = run_.home();
  FixedSide own = whole_fixed_side(run_.data, run_.sharding.home, home.store.buffer());
  own.gram = totals_.floats();
  if (samples_) {
    std::vector<RowIndex> places = sampled_.rows;
    for (RowIndex& row : places) row = has_rows(home.own, {row, row + 1}) ? home.numbers.local(row) : kNoRow;
    wide_samples_ = run_.backend.renumber_negatives(*samples_, places, home.entries.rows);
    own.samples = wide_samples_.get();
  }
  wide_->begin_sweep(own);
}

/// Begins a sweep against the mirrors as they are in this round. Candidates for the samples that are not among them
/// are copied behind them.
std::unique_ptr<RowSweep> MirroringWay::begin_rows(std::uint32_t round) {
  const Side side = other_side(side_);
  RowStore& table = copies_of(side);
  FixedSide fixed = whole_fixed_side(run_.data, side, table.buffer());
  fixed.gram = totals_.floats();
  if (!samples_) return run_.solver()->begin_sweep(run_.backend, fixed, run_.epoch);
  std::vector<RowIndex> slots = sampled_.rows;
  if (run_.has_mirrors()) {
    const std::vector<RowIndex>& held = *mirrors(side).rows(round);
    std::ranges::fill(slots, kNoRow);
    std::vector<RowIndex> sources;
    std::vector<RowIndex> targets;
    for (const RowIndex k : sampled_.candidates) {
      const auto found = std::ranges::lower_bound(held, sampled_.rows[k]);
      const bool is_held = found != held.end() && *found == sampled_.rows[k];
      slots[k] = static_cast<RowIndex>(is_held ? found - held.begin() : held.size() + sources.size());
      if (is_held) continue;
      sources.push_back(k);
      targets.push_back(slots[k]);
    }
    CONCERTO_CHECK(held.size() + sources.size() <= table.shape().rows, "the candidates do not fit behind the mirrors");
    float* const packed = packed_candidates_.resize(pool().shape().rows * pool().row_floats()).data();
    if (!sources.empty()) pool().pack_listed(pool().list(sources).rows(), packed);
    table.unpack_listed(packed, table.list(targets).rows());
  }
  narrow_samples_.reset();  // The next ones may reuse their memory.
  narrow_samples_ = run_.backend.renumber_negatives(*samples_, slots, table.shape().rows);
  fixed.samples = narrow_samples_.get();
  return run_.solver()->begin_sweep(run_.backend, fixed, run_.epoch);
}

void MirroringWay::solve_rows(const StepId& step) {
  const std::uint32_t round = rounds_[step.round].block;
  TrainedTable& mine = run_.table(side_);
  const double most_work = run_.backend.work_per_second();
  const std::vector<RowRange> all = calls_of_round(dealt(side_).shards, run_.sharding.rank, round, most_work);
  const std::span<const RowIndex> wide =
      has_wide_rows(side_) ? dealt(side_).wide[round].rows() : std::span<const RowIndex>();
  if (wide.size() ==
      std::transform_reduce(all.begin(), all.end(), std::size_t{0}, std::plus(), std::mem_fn(&RowRange::size)))
    return;
  if (is_fetched()) sweep_.reset();
  if (sweep_ == nullptr) sweep_ = begin_rows(round);
  // The wide rows have no interactions here, so the kernels clear them.
  const BackendFloats wide_values = mine.store.read_listed(wide);
  const WorkModel model = run_.solver()->work_model();
  for (std::span<const RowRange> rest = all; !rest.empty();) {
    std::size_t count = 0;
    double work = 0.0;
    do {  // A GPU solves scattered ranges in one launch.
      const RowRange rows = mine.numbers.local(rest[count++]);
      work += model.per_entry * static_cast<double>(mine.entries.offsets[rows.end] - mine.entries.offsets[rows.begin]) +
              model.per_row * rows.size();
    } while (run_.device != nullptr && count < rest.size() && work < most_work);
    run_.solve(*sweep_, side_, rest.first(count), run_.momentum);
    for (const RowRange rows : rest.first(count)) {
      run_.note_solved(side_, rows);
      mine.stamp(rows, step.epoch);
      run_.advance(rows.size());
    }
    run_.pace(work);
    rest = rest.subspan(count);
  }
  mine.store.unpack_listed(wide_values.floats().data(), wide);
}

RoundShape MirroringWay::shape_of(std::uint32_t index) const {
  const SweepRound& round = rounds_[index];
  if (round.kind == RoundKind::kSamples) return to_pool_.shape;
  if (round.kind == RoundKind::kTotals) {
    const Rank workers = run_.sharding.ranks;
    return {std::vector(workers, RowRange{0, 1}), back_to_back(std::vector<RowIndex>(workers, 1)),
            uses_owners_parts() ? gram_floats() : 0};
  }
  if (round.kind == RoundKind::kWideRows) return wide_.value().route(round.block).shape;
  if (round.kind != RoundKind::kRows) return wide_.value().shape_of(round);
  RoundShape shape = route_of(side_, round.block).shape;
  if (rounds_rows()) shape.width = codec_.width(RowEncoding::kChanges);
  return shape;
}

void MirroringWay::compute(const StepId& step, std::span<float> outgoing) {
  const SweepRound& round = rounds_[step.round];
  TrainedTable& moved = run_.table(side_);
  TrainedTable& fixed = run_.other(side_);
  if (round.kind == RoundKind::kSamples) return fixed.store.pack_listed(to_pool_.sent.rows(), outgoing.data());
  if (round.kind == RoundKind::kTotals) {
    if (outgoing.empty()) return;
    if (run_.device != nullptr) return fixed.own_gram.value().sum_on_device(fixed.store.buffer(), outgoing);
    return void(std::ranges::copy(fixed.gram_of_own(), outgoing.begin()));
  }
  begin_solving();
  if (round.kind != RoundKind::kRows) return wide_.value().compute(round, outgoing);
  const std::span<const RowIndex> sent = route_of(side_, round.block).sent.rows();
  if (is_fetched()) return fixed.store.pack_listed(sent, outgoing.data());
  if (rounds_rows()) {
    return copy_from_host(
        run_.backend, codec_.encode(moved.store, sent, changes_in(step.epoch), [&] { solve_rows(step); }), outgoing);
  }
  solve_rows(step);
  moved.store.pack_listed(sent, outgoing.data());
}

void MirroringWay::take_up(const StepId& step, std::span<float> incoming) {
  const SweepRound& round = rounds_[step.round];
  TrainedTable& moved = run_.table(side_);
  if (round.kind == RoundKind::kSamples) return pool().unpack_listed(incoming.data(), to_pool_.received.rows());
  if (round.kind == RoundKind::kTotals) return add_in_order(run_.backend, incoming, totals_.resize(gram_floats()));
  if (round.kind != RoundKind::kRows) {
    wide_.value().take_up(round, incoming);
    for (const RowRange rows : step.round + 1 == rounds_.size() ? moved.own : std::vector<RowRange>())
      run_.note_solved(side_, rows);
    return;
  }
  const std::span<const RowIndex> received = route_of(side_, round.block).received.rows();
  if (is_fetched()) {
    copies_of(other_side(side_)).unpack_listed(incoming.data(), received);
    return solve_rows(step);
  }
  rounds_rows()
      ? codec_.install(copy_to_host(run_.backend, incoming), changes_in(step.epoch), copies_of(side_), received)
      : copies_of(side_).unpack_listed(incoming.data(), received);
  const TableShards& shards = dealt(side_).shards;
  for (std::size_t b = 0; b < shards.blocks.size() && !run_.has_mirrors(); ++b) {
    if (shards.rounds[b] == round.block) moved.stamp(shards.blocks[b], step.epoch);
  }
}

/// Only wide rows, mirrors that get changes, and those that can miss a deadline can drift. The others are overwritten
/// in every sweep.
void MirroringWay::compare_mirrors(std::uint32_t epoch) {
  const bool compares_narrow = rounds_rows() || run_.sharding.is_relaxed;
  if (!run_.has_mirrors() || (!wide_ && !compares_narrow)) return;
  const Rank workers = run_.sharding.ranks;
  std::array<std::vector<std::uint64_t>, 2> sent{std::vector<std::uint64_t>(workers),
                                                 std::vector<std::uint64_t>(workers)};
  auto held = sent;
  // A GPU delivers all digests in one wait.
  std::deque<std::pair<std::vector<std::uint64_t>, std::span<std::uint64_t>>> digests_and_sums;
  const auto add_listed = [&](const RowStore& source, const RowList& rows, std::span<const RowRange> parts,
                              auto& sums) {
    const auto count = static_cast<RowIndex>(rows.size());
    RowStore table = RowStore::zeros(run_.backend, {count, run_.options.rank, run_.objective.biases});
    table.unpack(source.read_listed(rows.rows()).floats().data(), std::array{RowRun{{0, count}}});
    std::vector<std::uint64_t>& digests = digests_and_sums.emplace_back(parts.size(), sums).first;
    if (run_.is_in_place()) return run_.device->measure_digests(table.buffer(), parts, false, digests);
    digests = table.digests(parts, false);
  };
  for (const Side side : kSides) {
    const auto index = static_cast<std::size_t>(side);
    const auto add_route = [&](const RowRoute& route, const RowStore& copies) {
      add_listed(run_.table(side).store, route.sent, route.shape.to, sent.at(index));
      add_listed(copies, route.received, route.shape.from, held.at(index));
    };
    for (std::uint32_t tile = 0; has_wide_rows(side) && tile < wide_->tiles(); ++tile)
      add_route(wide_->route(tile), wide_->table());
    for (std::uint32_t round = 0; compares_narrow && round < dealt(side).rounds; ++round)
      add_route(route_of(side, round), copies_of(side));
  }
  if (run_.is_in_place()) run_.device->finish();
  for (const auto& [digests, sums] : digests_and_sums) std::ranges::transform(sums, digests, sums.begin(), std::plus());
  std::vector<std::uint64_t> own;
  for (const auto* sums : {&sent, &held}) own.append_range(std::views::join(*sums));
  const auto all = team().gather(own);
  for (const Side side : kSides) {
    const std::size_t of_sent = static_cast<std::size_t>(side) * workers;
    const std::size_t of_held = of_sent + kSides.size() * workers;
    for (const auto [owner, holder] :
         std::views::cartesian_product(std::views::iota(0U, workers), std::views::iota(0U, workers))) {
      if (all[owner][of_sent + holder] == all[holder][of_held + owner]) continue;
      const std::string message =
          fmt::format("copies differ: {} that are owned by rank {} have different contents on rank {}", side_name(side),
                      run_.sharding.rank_at(owner), run_.sharding.rank_at(holder));
      throw Error(ErrorCode::kCorrupt, message, fmt::format("epoch {}", epoch)).because(ErrorReason::kReplicasDiffer);
    }
  }
}

MoveFacts MirroringWay::facts() const {
  const ShardedOptions& sharding = run_.sharding;
  std::string words = fmt::format("{} go from their owners to {}", sharding.sends_changes ? "8-bit changes" : "factors",
                                  run_.has_mirrors() ? "their mirrors" : "all workers");
  if (is_fetched()) words += fmt::format(", which are fetched in {} rounds", sharding.fetch_rounds);
  if (wide_) {
    words += fmt::format("; {} are solved from {}", describe_wide_rows(sharding),
                         wide_->passes() > 1 ? "products"
                         : sampled_.draw     ? "gradients"
                                             : "Gram partials");
  }
  return {"alternating", words, dealt(sharding.home).rounds,
          load_of({&run_.plan.users, &run_.plan.items}, sharding.ranks),
          (dealt(Side::kUsers).sent_floats + dealt(Side::kItems).sent_floats) * sizeof(float)};
}

std::unique_ptr<ShardedWay> make_mirroring_way(TrainingRun& run, const WorkerLink& link) {
  return std::make_unique<MirroringWay>(run, link);
}

}  // namespace concerto
