// Prepares and runs steps, and inspects the factor matrices between steps (see asynchronous.hpp).
#include <algorithm>
#include <cmath>
#include <functional>
#include <mutex>
#include <numeric>
#include <span>
#include <vector>

#include "base/random/rng.hpp"
#include "cluster/async/trainer/asynchronous_impl.hpp"
#include "train/solvers/sgd_step.hpp"
#include "train/sums/packed_gram.hpp"
#include "train/sums/swept_loss.hpp"

namespace concerto {
namespace {

/// The maximum number of solver calls per step if the backend can download rows while it computes. The step then waits
/// only for the rows of the last call. More calls would give a GPU too few rows at a time.
constexpr std::size_t kSolverCallsPerStep = 4;

}  // namespace

void AsynchronousTrainer::Impl::prepare(const BlockStep& step, const Replicator& replicator, Level level) {
  is_strong_ = level == Level::kStrong;
  update_wanted_blocks(replicator);
  for (const MatrixData& side : sides_) {
    // Discard uncommitted changes to rows that were lent to a step. Only SGD's user blocks that are still being trained
    // keep theirs across steps.
    for (const BlockId b : side.states->lent_blocks()) {
      if (!uses_sgd() || !replicator.is_at_work(b)) side.states->discard_lent(b);
    }
  }
  subtract_replaced_rows(step);
  for (const MatrixData& side : sides_) {
    side.states->set_frozen(false);
    side.states->apply_pending_states();
  }
  if (uses_sgd() && !step.is_recovery) return prepare_sgd_step(step, replicator);
  prepare_solving(step, replicator);
  held_clocks_.clear();
  for (const BlockId b : step.blocks) held_clocks_.push_back(replicator.clock(b));
}

/// Subtracts the rows of the fixed matrix that are about to be replaced from the current sweep's Gram matrix, which
/// must match the rows that a step reads. If few blocks have arrived, only their contribution is recomputed. Otherwise
/// a new sweep begins.
void AsynchronousTrainer::Impl::subtract_replaced_rows(const BlockStep& step) {
  const BlockStates& fixed = states(active_sweep_.fixed);
  active_sweep_.is_current &= active_sweep_.fixed != step.table && active_sweep_.epoch == epoch_of(step) &&
                              !step.is_recovery && active_sweep_.changes == fixed.change_count() &&
                              active_sweep_.taken_out.empty();
  if (!active_sweep_.is_current) return;
  const std::vector<BlockId> arrived = fixed.pending_blocks();
  active_sweep_.taken_out = plan_.rows_of(arrived, active_sweep_.fixed);
  const auto take_out = [this](RowRange rows) { return active_sweep_.sweep->update(rows, -1.0F); };
  active_sweep_.is_current =
      2 * arrived.size() < fixed.blocks().size() && std::ranges::all_of(active_sweep_.taken_out, take_out);
}

/// Decides whether the step contributes to this worker's part of the Gram matrix. A part is sent only if it is small
/// compared with the worker's rows, and must be smaller still on a link slow enough to need 8-bit values. No part is
/// sent with a GPU, which computes the whole matrix quickly. None is sent at level strong either, which needs the same
/// sum as a single process.
void AsynchronousTrainer::Impl::plan_gram_part(const BlockStep& step, const Replicator& replicator) {
  const std::uint32_t rows_per_factor = plan_.precision == Precision::kInt8Changes ? 16 : 3;
  constexpr std::uint32_t kMostFactors = 512;
  RowIndex own_rows = 0;
  for (const RowRange rows : plan_.rows_of(wanted_, step.table)) own_rows += rows.size();
  const bool pays = step.has_deadline && options_.objective.needs_gram() && states(step.table).store().is_shared() &&
                    !is_strong_ && options_.rank <= kMostFactors && own_rows >= rows_per_factor * options_.rank &&
                    backend_.load_gram(0, {}) != nullptr;
  const std::uint32_t before = std::exchange(half_sweep_, half_sweep_of(step.clock, step.table));
  if (before != half_sweep_ || !pays) own_part_ = {};
  if (!pays) return;
  for (const BlockId b : step.blocks)
    own_part_.blocks.emplace_back(b, Version{replicator.version(b).term, replicator.version(b).serial + 1});
}

bool AsynchronousTrainer::Impl::starts_positive() const {
  return epochs_before_ == 0 && !starts_warm_ && make_row_solver(options_)->starts_positive();
}

/// Returns small positive rows, which steps read in place of a block that has missed its first sweep. The random
/// initial values of a user block would mislead the items. The initial zeros of an item block would keep a group of
/// users and items that has no other interactions at zero forever.
std::vector<float> AsynchronousTrainer::Impl::small_positive_rows(BlockId block) const {
  const double usual = plan_.blocks[block].table == Side::kUsers ? options_.init_stddev : 1.0 / options_.init_stddev;
  const double largest = 0.05 * usual / std::sqrt(options_.rank);
  Random random(options_.seed, block);
  Floats rows(fp32_bytes(block) / sizeof(float));
  for (float& value : rows) value = static_cast<float>(largest * random.uniform());
  return rows;
}

void AsynchronousTrainer::Impl::prepare_solving(const BlockStep& step, const Replicator& replicator) {
  BlockStates& fixed = states(other_side(step.table));
  if (step.has_deadline && (step.clock > 1 || step.table == Side::kUsers) && starts_positive()) {
    for (const BlockId b : fixed.blocks()) {
      if (replicator.clock(b) == 0) fixed.lend(b, small_positive_rows(b));
    }
  }
  active_sweep_.changes = fixed.change_count();
  known_gram_ = active_sweep_.is_current || is_strong_ ? PartialGram()
                                                       : gram_parts_.sum_matching_parts(fixed.blocks(), replicator);
  plan_gram_part(step, replicator);
  // The fixed matrix does not change until the next step, so that `Freshness::kAsLastRead` sees the rows that this step
  // read.
  fixed.set_frozen(true);
  fixed.plan_upload(fixed.blocks());
  if (are_priors_stale(step)) states(step.table).plan_upload(states(step.table).blocks());
  for (const BlockId b : step.blocks) {
    blocks_[b].rounded = {};
    states(step.table).lend(b);
  }
  states(step.table).plan_upload(step.blocks);
}

/// Prepares an SGD step. No matrix is frozen against incoming updates, because the step reads only the rows that it
/// changes.
void AsynchronousTrainer::Impl::prepare_sgd_step(const BlockStep& step, const Replicator& replicator) {
  for (const BlockId b : wanted_) states(Side::kUsers).lend(b);
  states(Side::kUsers).plan_upload(wanted_);
  for (const BlockId b : step.blocks) blocks_[b].written = view_with_deltas(b, replicator);
  if (device_of(backend_) != nullptr) return;
  for (const BlockId b : step.blocks) states(Side::kItems).lend(b, blocks_[b].written);
  states(Side::kItems).plan_upload(step.blocks);
}

void AsynchronousTrainer::Impl::run(const BlockStep& step) {
  for (const MatrixData& side : sides_) side.states->finish_upload();
  if (uses_sgd()) return run_sgd_step(step);
  solve(step);
  for (const BlockId b : step.blocks) {
    if (blocks_[b].rounded.empty()) encode(b, true);
  }
  if (own_part_.blocks.empty()) return;
  const RowStore& store = states(step.table).store();
  own_part_.add(PackedGram(backend_, store.shape(), plan_.rows_of(step.blocks, step.table)).of(store.buffer()));
}

RowSweep& AsynchronousTrainer::Impl::get_or_begin_sweep(const BlockStep& step) {
  const Side fixed = other_side(step.table);
  const auto put_in = [this](RowRange rows) { return active_sweep_.sweep->update(rows, 1.0F); };
  if (!active_sweep_.is_current || !std::ranges::all_of(std::exchange(active_sweep_.taken_out, {}), put_in)) {
    active_sweep_.sweep.reset();  // Destroy the old sweep first, so that the new one can reuse its memory.
    FixedSide whole = whole_fixed_side(data_, fixed, states(fixed).store().buffer(), &sides_[index(fixed)].ahead);
    whole.partial_gram = std::exchange(known_gram_, {});
    const std::uint32_t epoch = epoch_of(step);
    active_sweep_ = {
        fixed, active_sweep_.changes, epoch, make_row_solver(options_)->begin_sweep(backend_, whole, epoch), {}, true};
  }
  return *active_sweep_.sweep;
}

bool AsynchronousTrainer::Impl::are_priors_stale(const BlockStep& step) const {
  const MatrixData& mine = sides_[index(step.table)];
  return mine.priors->is_used() && mine.epoch_of_priors != epoch_of(step) && (epoch_of(step) > 1 || starts_warm_);
}

/// Fits the priors to this worker's replica. Every worker does so once per epoch, so priors are never sent.
void AsynchronousTrainer::Impl::fit_priors(const BlockStep& step) {
  MatrixData& mine = sides_[index(step.table)];
  mine.epoch_of_priors = epoch_of(step);
  const bool was_frozen = mine.states->set_frozen(true);
  mine.priors->fit(mine.epoch_of_priors);
  mine.states->set_frozen(was_frozen);
}

void AsynchronousTrainer::Impl::solve(const BlockStep& step) {
  BlockStates& target = states(step.table);
  const MatrixData& mine = sides_[index(step.table)];
  if (are_priors_stale(step)) fit_priors(step);
  const bool is_first_update = epochs_before_ == 0 && held_clocks_.front() == 0;
  if (step.table == Side::kUsers && is_first_update && starts_positive()) {
    for (const RowRange rows : plan_.rows_of(step.blocks, step.table)) target.store().reset_to_near_zero(rows);
  }
  MovedSide moved{&target.store().buffer(), backend_ratings(step.table), mine.entries.view()};
  moved.is_whole_sweep = is_strong_ || step.has_deadline;
  if (moved.is_whole_sweep && !is_first_update)
    moved.momentum = make_row_solver(options_)->scheduled_momentum(epoch_of(step), step.table);
  mine.priors->attach_to(moved, plan_.rows_of(step.blocks, step.table));
  RowSweep& sweep = get_or_begin_sweep(step);
  const auto is_rounded = [this](BlockId b) { return is_to_be_rounded(b, is_strong_); };
  if (device_of(backend_) != nullptr && std::ranges::all_of(step.blocks, is_rounded))
    return solve_and_round(step, sweep, moved);
  if (step.table == Side::kUsers && options_.preconditions && target.store().is_shared() && plan_.scattered.empty())
    return solve_with_losses(step, sweep, moved);
  const std::size_t count = step.blocks.size();
  const std::size_t most =
      backend_.reads_beside_work() ? (count + kSolverCallsPerStep - 1) / kSolverCallsPerStep : count;
  for (std::size_t i = 0; i < count; i += most) {
    const auto some = std::span(step.blocks).subspan(i, std::min(most, count - i));
    const std::vector<RowRange> ranges = plan_.rows_of(some, step.table);
    sweep.solve(moved, ranges);
    for (const RowRange rows : ranges) target.store().begin_download(rows);
  }
  backend_.finish_reads();
}

void AsynchronousTrainer::Impl::solve_with_losses(const BlockStep& step, RowSweep& sweep, MovedSide moved) {
  for (const BlockId b : step.blocks) {
    Floats losses(plan_.row_count(b), SweptLoss::kUnknown);
    moved.losses = losses;
    sweep.solve(moved, plan_.pieces(b));
    blocks_[b].loss = std::accumulate(losses.begin(), losses.end(), 0.0);
  }
}

std::optional<double> AsynchronousTrainer::Impl::loss_of_last_solve(std::span<const BlockId> blocks) const {
  double sum = 0.0;
  for (const BlockId b : blocks) sum += blocks_[b].loss;
  return std::isnan(sum) ? std::nullopt : std::optional(sum);
}

std::vector<RowRange> AsynchronousTrainer::Impl::step_row_ranges(const BlockStep& step) const {
  std::vector<RowRange> ranges;
  for (const BlockId b : step.blocks) {
    for (const RowRange rows : plan_.pieces(b)) ranges.push_back(rows);
  }
  return ranges;
}

/// The GPU rounds the rows and measures how far they have moved, so the host downloads only the bytes that it will
/// send.
void AsynchronousTrainer::Impl::solve_and_round(const BlockStep& step, RowSweep& sweep, const MovedSide& moved) {
  Device& device = *device_of(backend_);
  const RowStore& store = states(step.table).store();
  const std::vector<RowRange> ranges = step_row_ranges(step);
  std::vector<RowRun> runs;
  const std::size_t floats = store.add_runs(ranges, 0, runs);
  const std::size_t rows = floats / store.row_floats();
  const auto before = device.allocate(floats, "rows before a step");
  store.pack(runs, before->floats().data());
  sweep.solve(moved, plan_.rows_of(step.blocks, step.table));
  const std::size_t bytes = rows * quantized_.row_bytes();
  if (!rounded_ || rounded_->floats().size_bytes() < bytes)
    rounded_ = device.allocate_pinned(bytes / sizeof(float) + 1);
  const std::span<std::byte> rounded = std::as_writable_bytes(rounded_->floats()).first(bytes);
  std::vector<float> moves(2 * rows);
  device.round_rows(store.buffer(), ranges, before->floats().data(), rounded, moves);
  device.finish();
  std::size_t row = 0;
  for (const BlockId b : step.blocks) {
    const std::size_t count = plan_.row_count(b);
    blocks_[b].rounded = rounded.subspan(row * quantized_.row_bytes(), count * quantized_.row_bytes());
    double distance = 0.0;
    double norm = 0.0;
    for (const std::size_t end = row + count; row < end; ++row) {
      distance += moves[2 * row];
      norm += moves[2 * row + 1];
    }
    blocks_[b].rounded_move = {std::sqrt(distance), std::sqrt(norm)};
  }
}

void AsynchronousTrainer::Impl::run_sgd_step(const BlockStep& step) {
  BlockStates& items = states(Side::kItems);
  const auto count = static_cast<std::uint32_t>(plan_.rows.size());
  const SgdStep pass =
      sgd_step(options_, options_.objective, epoch_of(step), step.blocks.front(), count,
               {get_or_build_grid(step).buffer.get(), &states(Side::kUsers).store().buffer(), &items.store().buffer()});
  if (device_of(backend_) != nullptr) return run_sgd_on_device(step, pass);
  backend_.sgd_epoch(pass);
  download(Side::kItems, step.blocks);
  for (const BlockId b : step.blocks) {
    Floats& written = blocks_[b].written;
    const Floats after = items.lent_rows(b);
    for (std::size_t k = 0; k < written.size(); ++k) written[k] = after[k] - written[k];
    items.discard_lent(b);
  }
}

/// Uploads each block's `written` buffer, which holds the rows that the step reads, and downloads the delta to send
/// into the same buffer.
void AsynchronousTrainer::Impl::run_sgd_on_device(const BlockStep& step, const SgdStep& pass) {
  Device& device = *device_of(backend_);
  std::vector<RowRun> runs;
  const std::size_t floats = states(Side::kItems).store().add_runs(step_row_ranges(step), 0, runs);
  const auto memory = device.allocate(2 * floats, "the deltas of a step");
  float* const before = memory->floats().data();
  float* next = before;
  for (const BlockId b : step.blocks)
    device.upload(blocks_[b].written, std::exchange(next, next + blocks_[b].written.size()));
  states(Side::kItems).note_overwritten(step.blocks);
  device.unpack_rows(before, runs, true, *pass.items);
  backend_.sgd_epoch(pass);
  device.pack_rows(*pass.items, runs, true, next);
  device.subtract({next, floats}, before);
  for (const BlockId b : step.blocks)
    device.begin_download(std::exchange(next, next + blocks_[b].written.size()), blocks_[b].written);
  backend_.finish_reads();
}

void AsynchronousTrainer::Impl::download(Side side, std::span<const BlockId> blocks) {
  for (const RowRange rows : plan_.rows_of(blocks, side)) states(side).store().begin_download(rows);
  backend_.finish_reads();
}

void AsynchronousTrainer::Impl::inspect(std::span<const BlockId> blocks, Freshness freshness, bool reads_host_users,
                                        const std::function<void(const InspectedTables&)>& look) {
  const std::scoped_lock lock(inspecting_);
  load_additional_blocks(blocks);
  InspectedTables seen{backend_};
  std::array<bool, 2> was_read{};
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const std::size_t i = index(side);
    BlockStates& table = states(side);
    was_read[i] = table.set_frozen(true);
    if (!was_read[i] || freshness == Freshness::kNewest) table.apply_pending_states();
    table.upload(table.blocks());
    if (reads_host_users || device_of(backend_) == nullptr) {
      table.decode(blocks);
      if (uses_sgd()) download(side, table.lent_blocks());
    }
    seen.tables[i] = &table.store().buffer();
    seen.host[i] = &table.store().factors();
    seen.rates[i] = table.store().rates();
    seen.entries[i] = sides_[i].entries.view();
    seen.ratings[i] = backend_ratings(side);
  }
  seen.penalty_of_priors = [&](Side side, const std::vector<RowRange>& ranges) {
    double sum = 0.0;
    for (const RowRange rows : ranges) sum += sides_[index(side)].priors->penalty_change(rows, ranges);
    return sum;
  };
  seen.swept_loss = loss_of_last_solve(blocks);
  look(seen);
  for (std::size_t i = 0; i < sides_.size(); ++i) sides_[i].states->set_frozen(was_read[i]);
}

}  // namespace concerto
