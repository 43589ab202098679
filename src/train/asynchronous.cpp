// States, deltas and steps of a rank (see asynchronous.hpp).
#include "concerto/train/asynchronous.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstring>

#include "concerto/base/check.hpp"
#include "concerto/train/shards.hpp"

#include "asynchronous_impl.hpp"
#include "packed_rows.hpp"
#include "quantized_rows.hpp"
#include "solver_steps.hpp"
#include "start.hpp"

namespace concerto {
namespace {

std::vector<EntryIndex> counts_of(const RowLengths& lengths) {
  std::vector<EntryIndex> counts(lengths.rows);
  for (RowIndex r = 0; r < lengths.rows; ++r) counts[r] = lengths.count(r);
  return counts;
}

/// Floats of a row as it travels.
std::uint32_t row_floats(const TrainOptions& options) {
  return options.rank + (options.objective.biases ? 1 : 0) + (options.solver == SolverKind::kSgd ? 1 : 0);
}

QuantizedRows quantized_rows(const TrainOptions& options) {
  return {options.rank, options.objective.biases};
}

using Floats = std::vector<float>;

/// Where rows travel beside work, so many calls a step: what the last of them solved is all that is waited for. More
/// would leave a GPU too few rows at a time.
constexpr std::size_t kCallsOfStep = 4;

void add(const Floats& from, std::span<float> to) {
  CONCERTO_CHECK(from.size() == to.size(), "a delta is as long as its block");
  for (std::size_t i = 0; i < from.size(); ++i) to[i] += from[i];
}

/// Merges a contribution. Ranks that have not seen each other's correct the same errors, so that the sum of what many
/// do goes too far, from round to round farther: where ranks that a slow one holds up all follow right behind it, sgd
/// diverges. Two at a time do no harm (ml-1m, f = 64, 4 ranks: halving the second costs 0.05 % of RMSE), so the share
/// of a contribution is one over the unseen, if there is more than one. Squares for adaptive rates are what they are.
void merge(const Floats& delta, std::uint32_t unseen, std::uint32_t row_floats, std::span<float> state) {
  const float share = 1.0F / static_cast<float>(std::max(1U, unseen));
  for (std::size_t i = 0; i < delta.size(); ++i) {
    state[i] += (i + 1) % row_floats == 0 ? delta[i] : share * delta[i];
  }
}

}  // namespace

BlockPlan plan_blocks(const RowLengths& by_user, const RowLengths& by_item, const TrainOptions& options, Rank ranks,
                      Precision precision, std::uint32_t steps) {
  const bool is_adding = options.solver == SolverKind::kSgd;
  const bool is_quantized = precision == Precision::kInt16;
  CONCERTO_CHECK(!is_quantized || !is_adding, "what is added up is not rounded");
  const WorkModel work = work_of(options);
  const std::size_t row_bytes =
      is_quantized ? quantized_rows(options).row_bytes() : row_floats(options) * sizeof(float);
  BlockPlan plan;
  plan.precision = precision;
  std::size_t most = 0;  // blocks of a table that steps write
  for (const Side side : {Side::kItems, Side::kUsers}) {
    const RowLengths& lengths = side == Side::kItems ? by_item : by_user;
    if (lengths.rows == 0) continue;
    const auto cut = cut_blocks(lengths, kBlocksPerTable, work);
    const bool is_item = side == Side::kItems;
    if (is_item || !is_adding) most = std::max(most, cut.size());
    for (const RowRange rows : cut) {
      const double weight =
          work.per_entry * static_cast<double>(lengths.offsets[rows.end] - lengths.offsets[rows.begin]) +
          work.per_row * rows.size();
      const std::uint64_t bytes = rows.size() * row_bytes;
      const std::uint64_t chunk = rows.begin / chunk_rows(lengths.rows);
      plan.rows.push_back(rows);
      plan.blocks.push_back({side, static_cast<std::uint32_t>(bytes), is_adding && is_item, is_item || !is_adding});
      plan.placed.push_back({static_cast<std::uint64_t>(side) << 32 | chunk, weight});
      plan.weights.push_back(std::max<std::uint64_t>(1, static_cast<std::uint64_t>(weight)));
    }
  }
  // With sgd a rank's sweep goes over all items, and over nothing else.
  const std::size_t a_rank = is_adding ? most : (most + ranks - 1) / ranks;
  plan.blocks_per_step = static_cast<std::uint32_t>(std::max<std::size_t>(1, a_rank / steps));
  return plan;
}

AsynchronousTrainer::Impl::Impl(Backend& backend, const Dataset& data, const TrainOptions& options,
                                const std::optional<WarmStart>& warm_start, const BlockPlan& plan)
    : backend_(backend),
      data_(data),
      options_(options),
      plan_(plan),
      states_(plan.rows.size()),
      sealed_(plan.rows.size()),
      open_(plan.rows.size()),
      results_(plan.rows.size()),
      is_stale_(plan.rows.size()) {
  check_options(options);
  draw(data, Side::kUsers, warm_start ? warm_start->users : nullptr);
  draw(data, Side::kItems, warm_start ? warm_start->items : nullptr);
  for (BlockId b = 0; b < plan.rows.size(); ++b) {
    states_[b].resize(floats_of(b));
    gather(b, side_of(b).transit, states_[b]);
    round_state(b);
  }
  own({});
}

void AsynchronousTrainer::Impl::draw(const Dataset& data, Side side, const FactorTable* warm) {
  TableSide& mine = sides_[index(side)];
  mine.transit.factors = start_values(options_, side, data.lengths(side), warm);
  mine.counts = counts_of(data.lengths(side));
  const TableShape shape = mine.transit.factors.shape();
  if (is_sgd()) mine.transit.state.assign(shape.rows, 1.0F);
  mine.table = backend_.create_table(shape);
  backend_.write_rows(*mine.table, {0, shape.rows}, mine.transit.factors);
}

void AsynchronousTrainer::Impl::resume(TrainingState state) {
  epochs_before_ = state.course.epoch;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    HostRows& transit = sides_[index(side)].transit;
    CONCERTO_CHECK(state.of(side).factors.shape() == transit.factors.shape(), "the state of another training");
    transit = {std::move(state.of(side).factors), std::move(state.of(side).rates)};
  }
  for (BlockId b = 0; b < plan_.rows.size(); ++b) {
    gather(b, side_of(b).transit, states_[b]);
    write(std::span(&b, 1));
    round_state(b);
  }
}

void AsynchronousTrainer::Impl::round_state(BlockId block) {
  if (!is_quantized()) return;
  quantized_rows(options_).round(states_[block]);
  is_stale_[block] = true;
}

void AsynchronousTrainer::Impl::gather(BlockId block, const HostRows& from, std::span<float> to) const {
  float* next = to.data();
  for (RowIndex r = plan_.rows[block].begin; r < plan_.rows[block].end; ++r) {
    const auto row = from.factors.row(r);
    next = std::copy(row.begin(), row.end(), next);
    if (options_.objective.biases) *next++ = from.factors.biases()[r];
    if (is_sgd()) *next++ = from.state[r];
  }
}

void AsynchronousTrainer::Impl::scatter(BlockId block, std::span<const float> from, HostRows& to) const {
  const float* next = from.data();
  for (RowIndex r = plan_.rows[block].begin; r < plan_.rows[block].end; ++r) {
    std::copy_n(next, options_.rank, to.factors.row(r).begin());
    next += options_.rank;
    if (options_.objective.biases) to.factors.biases()[r] = *next++;
    if (is_sgd()) to.state[r] = *next++;
  }
}

void AsynchronousTrainer::Impl::write(std::span<const BlockId> blocks) {
  for (std::size_t i = 0; i < blocks.size();) {
    TableSide& mine = side_of(blocks[i]);
    RowRange rows = plan_.rows[blocks[i]];
    is_stale_[blocks[i]] = false;
    // Neighbours in one call.
    while (++i < blocks.size() && &side_of(blocks[i]) == &mine && plan_.rows[blocks[i]].begin == rows.end) {
      rows.end = plan_.rows[blocks[i]].end;
      is_stale_[blocks[i]] = false;
    }
    backend_.write_rows(*mine.table, rows, mine.transit.factors);
    if (!is_sgd()) continue;
    backend_.write_state(*mine.table, rows, std::span(mine.transit.state).subspan(rows.begin, rows.size()));
  }
}

Floats AsynchronousTrainer::Impl::view(BlockId block, const Replicator& replicator) const {
  Floats view = states_[block];
  if (replicator.shows_sealed(block)) add(sealed_[block], view);
  if (replicator.has_open(block)) add(open_[block], view);
  return view;
}

void AsynchronousTrainer::Impl::prepare(const BlockStep& step, const Replicator& replicator) {
  if (step.is_recovery) return prepare_recovery(step, replicator);
  note_owners(replicator);
  std::vector<BlockId> stale;
  // sgd reads own users and the items of the step; what is stale of others waits until it is their turn. Only there are
  // deltas.
  for (BlockId b = 0; b < plan_.rows.size(); ++b) {
    const bool is_in_step = std::ranges::find(step.blocks, b) != step.blocks.end();
    if (is_sgd() && is_in_step) results_[b] = view(b, replicator);
    if (!is_stale_[b] || (is_sgd() && !is_in_step && !replicator.is_at_work(b))) continue;
    scatter(b, is_sgd() && is_in_step ? results_[b] : states_[b], side_of(b).transit);
    stale.push_back(b);
  }
  write(stale);
  for (const BlockId b : step.blocks) is_stale_[b] = true;  // until its result has become the state
}

void AsynchronousTrainer::Impl::run(const BlockStep& step) {
  if (is_sgd()) {
    descend(step);
  } else {
    solve(step);
  }
}

void AsynchronousTrainer::Impl::solve(const BlockStep& step) {
  TableSide& mine = sides_[index(step.table)];
  const TableSide& other = sides_[1 - index(step.table)];
  const auto gram = options_.objective.is_implicit() ? backend_.gram(*other.table) : nullptr;
  const std::size_t count = step.blocks.size();
  const std::size_t most = backend_.reads_beside_work() ? (count + kCallsOfStep - 1) / kCallsOfStep : count;
  for (std::size_t i = 0; i < count;) {
    RowRange rows = plan_.rows[step.blocks[i]];
    const std::size_t end = std::min(count, i + most);
    // Neighbours in one call.
    while (++i < end && plan_.rows[step.blocks[i]].begin == rows.end) rows.end = plan_.rows[step.blocks[i]].end;
    solve_rows(backend_, options_, options_.objective,
               {mine.ratings.get(), other.table.get(), gram.get(), mine.table.get(), false}, rows, 0.0);
    begin_read(mine, rows);
  }
  backend_.finish_reads();
  take_results(step.blocks);
}

void AsynchronousTrainer::Impl::begin_read(TableSide& side, RowRange rows) {
  const auto state = is_sgd() ? std::span(side.transit.state).subspan(rows.begin, rows.size()) : std::span<float>{};
  backend_.begin_read(*side.table, rows, side.transit.factors, state);
}

void AsynchronousTrainer::Impl::take_results(std::span<const BlockId> blocks) {
  for (const BlockId b : blocks) {
    results_[b].resize(floats_of(b));
    gather(b, side_of(b).transit, results_[b]);
  }
}

void AsynchronousTrainer::Impl::read_results(std::span<const BlockId> blocks) {
  for (const BlockId b : blocks) begin_read(side_of(b), plan_.rows[b]);
  backend_.finish_reads();
  take_results(blocks);
}

void AsynchronousTrainer::Impl::descend(const BlockStep& step) {
  const auto count = static_cast<std::uint32_t>(plan_.rows.size());
  backend_.sgd_epoch(sgd_step(
      options_, options_.objective, epochs_before_ + step.clock, step.blocks.front(), count,
      {grid_of(step).buffer.get(), sides_[index(Side::kUsers)].table.get(), sides_[index(Side::kItems)].table.get()}));
  std::vector<Floats> before;
  for (const BlockId b : step.blocks) before.push_back(std::move(results_[b]));
  read_results(step.blocks);
  for (std::size_t i = 0; i < before.size(); ++i) {
    Floats& result = results_[step.blocks[i]];
    for (std::size_t k = 0; k < result.size(); ++k) result[k] -= before[i][k];
  }
}

bool AsynchronousTrainer::Impl::perform(const ReplicaEffect& effect, std::span<const std::byte> payload) {
  const BlockId b = effect.block;
  const auto received = [&](Floats& into) {
    if (payload.size() != plan_.blocks[b].bytes) return false;
    into.resize(states_[b].size());
    if (is_quantized()) {
      quantized_rows(options_).unpack(payload, into);
    } else {
      std::memcpy(into.data(), payload.data(), payload.size());
    }
    return true;
  };
  const auto merge_into_state = [&](const Floats& delta) {
    CONCERTO_CHECK(delta.size() == states_[b].size(), "a delta is as long as its block");
    merge(delta, effect.unseen, row_floats(options_), states_[b]);
  };
  const auto take_into_state = [&](Floats& delta) {
    merge_into_state(delta);
    delta.clear();
  };
  switch (effect.kind) {
    case ReplicaEffectKind::kInstall:
      if (!received(states_[b])) return false;
      break;
    case ReplicaEffectKind::kReplace:
      // sgd's own users are published as the backend has them.
      if (is_sgd()) read_results(std::span(&b, 1));
      states_[b].swap(results_[b]);
      is_stale_[b] = false;  // the backend has made it
      round_state(b);
      return true;
    case ReplicaEffectKind::kRecover:
      states_[b].swap(results_[b]);
      round_state(b);
      break;
    case ReplicaEffectKind::kMergeReceived: {
      Floats delta;
      if (!received(delta)) return false;
      merge_into_state(delta);
      break;
    }
    case ReplicaEffectKind::kMergeWritten:
      merge_into_state(results_[b]);
      break;
    case ReplicaEffectKind::kMergeSealed:
      take_into_state(sealed_[b]);
      break;
    case ReplicaEffectKind::kMergeOpen:
      take_into_state(open_[b]);
      break;
    case ReplicaEffectKind::kAddToOpen:
      if (open_[b].empty()) open_[b].resize(states_[b].size());
      add(results_[b], open_[b]);
      break;
    case ReplicaEffectKind::kSeal:
      sealed_[b].swap(open_[b]);
      open_[b].clear();
      break;
    case ReplicaEffectKind::kDropSealed:
      sealed_[b].clear();
      break;
    default:
      return true;
  }
  is_stale_[b] = true;
  return true;
}

const FactorTable& AsynchronousTrainer::Impl::table(Side side) {
  for (BlockId b = 0; b < plan_.rows.size(); ++b) {
    if (plan_.blocks[b].table == side) scatter(b, states_[b], side_of(b).transit);
  }
  return sides_[index(side)].transit.factors;
}

std::span<const std::byte> AsynchronousTrainer::Impl::payload(const ReplicaMessage& message) {
  switch (message.kind) {
    case ReplicaMessageKind::kPut:
    case ReplicaMessageKind::kState:
      if (!is_quantized()) return std::as_bytes(std::span(states_[message.block]));
      packed_.resize(plan_.blocks[message.block].bytes);
      quantized_rows(options_).pack(states_[message.block], packed_);
      return packed_;
    case ReplicaMessageKind::kDelta:
      return std::as_bytes(std::span(sealed_[message.block]));
    default:
      return {};
  }
}

std::uint64_t AsynchronousTrainer::Impl::digest(BlockId block) const {
  return checksum(std::as_bytes(std::span(states_[block])));
}

void AsynchronousTrainer::Impl::copy_row(BlockId block, RowIndex row, std::span<float> to) const {
  const RowRange rows = plan_.rows[block];
  CONCERTO_CHECK(row >= rows.begin && row < rows.end && to.size() == row_values(), "a row of the block");
  const std::size_t before = std::size_t{row - rows.begin} * row_floats(options_);
  std::copy_n(states_[block].begin() + static_cast<std::ptrdiff_t>(before), to.size(), to.begin());
}

AsynchronousTrainer::AsynchronousTrainer(Backend& backend, const Dataset& data, const TrainOptions& options,
                                         const std::optional<WarmStart>& warm_start, const BlockPlan& plan)
    : impl_(std::make_unique<Impl>(backend, data, options, warm_start, plan)) {}
AsynchronousTrainer::~AsynchronousTrainer() = default;
void AsynchronousTrainer::resume(TrainingState state) {
  impl_->resume(std::move(state));
}
std::span<const float> AsynchronousTrainer::rates(Side side) const noexcept {
  return impl_->rates(side);
}
void AsynchronousTrainer::own(std::span<const BlockId> blocks) {
  impl_->own(blocks);
}
void AsynchronousTrainer::prepare(const BlockStep& step, const Replicator& replicator) {
  impl_->prepare(step, replicator);
}
void AsynchronousTrainer::resume_after(std::uint32_t epochs) noexcept {
  impl_->resume_after(epochs);
}
void AsynchronousTrainer::load(const BlockStep& step) {
  impl_->load(step);
}
Recovery AsynchronousTrainer::recover(const BlockStep& step, const TrainingState* snapshot) {
  return impl_->recover(step, snapshot);
}
void AsynchronousTrainer::run(const BlockStep& step) {
  impl_->run(step);
}
bool AsynchronousTrainer::perform(const ReplicaEffect& effect, std::span<const std::byte> payload) {
  return impl_->perform(effect, payload);
}
std::span<const std::byte> AsynchronousTrainer::payload(const ReplicaMessage& message) {
  return impl_->payload(message);
}
std::span<const float> AsynchronousTrainer::state(BlockId block) const noexcept {
  return impl_->state(block);
}
std::uint64_t AsynchronousTrainer::digest(BlockId block) const {
  return impl_->digest(block);
}
void AsynchronousTrainer::copy_row(BlockId block, RowIndex row, std::span<float> to) const {
  impl_->copy_row(block, row, to);
}
std::size_t AsynchronousTrainer::row_values() const noexcept {
  return impl_->row_values();
}
const FactorTable& AsynchronousTrainer::table(Side side) {
  return impl_->table(side);
}

}  // namespace concerto
