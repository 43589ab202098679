// Moves the factor matrices of a `Training` into versioned blocks (`Holdings`) for a recovery, and rebuilds the
// matrices from them (see training.hpp).
#include <algorithm>
#include <cstdint>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "concerto/base/error.hpp"

#include "base/codec/record.hpp"
#include "base/system/pages.hpp"
#include "cluster/recovery/holdings.hpp"
#include "cluster/recovery/recovery.hpp"
#include "train/lost_rows.hpp"
#include "train/training.hpp"

namespace concerto {

namespace {

/// Returns freed memory to the system every few blocks, while blocks move one by one between the factor matrices and
/// the store of block versions (`Holdings`).
void release_memory_periodically(std::uint32_t block) {
  constexpr std::uint32_t kBlocksAtATime = 16;
  if (block % kBlocksAtATime == kBlocksAtATime - 1) release_freed_memory();
}

}  // namespace

Standing Training::recovery_status() const {
  using StandingPhase = Standing::Phase;
  static_assert(static_cast<StandingPhase>(Phase::kTraining) == StandingPhase::kTraining &&
                static_cast<StandingPhase>(Phase::kOver) == StandingPhase::kOver);
  return {next_epoch() > run_.options.epochs ? StandingPhase::kOver : StandingPhase::kTraining, course_.epoch,
          kept_.epoch, run_.is_home_apart};
}

std::string Training::encode_progress(bool is_trained) const {
  RecordEncoder fields;
  fields(run_.objective.mean, values_.low, values_.high, was_stopped_, is_trained);
  if (kept_.epoch == 0) return fields.text();
  TrainingCourse course = course_;
  course.epoch = recovery_status().epoch;
  course.best_epoch = kept_.epoch;
  course.best_score = kept_.score;
  course.is_unsettled = kept_.is_mixed;
  return fields.text() + encode_course(course);
}

Training::Progress Training::parse_progress(std::string_view bytes) {
  RecordDecoder fields(bytes);
  Progress progress;
  fields(progress.mean, progress.values.low, progress.values.high, progress.was_stopped, progress.is_trained);
  auto course = fields.is_at_end() ? TrainingCourse{} : parse_course(fields.rest_as_text());
  if (!fields.ok() || !course)
    throw Error(ErrorCode::kCorrupt, "cannot parse the epoch history received from another worker");
  progress.course = *std::move(course);
  return progress;
}

void Training::save_best_blocks(Side side) {
  TrainedTable& mine = run_.table(side);
  const FactorTable& table = has_kept_copy(side) ? kept_.factors(side) : mine.store.factors();
  for (std::uint32_t b = 0; b < mine.kept_clocks.size(); ++b) {
    const EpochBlock block{side, b, kept_.epoch};
    if (mine.kept_clocks[b] == kept_.epoch && !run_.holdings->has(block)) run_.holdings->save({block}, table, {});
  }
  mine.kept_clocks.clear();
}

void Training::abandon_epoch() {
  if (run_.device != nullptr) run_.device->abandon();
  have_steps_ended_ = false;
  is_state_deferred_ = false;
  if (!start_) return;
  if (!is_epoch_complete_) start_->roll_back();
  const bool sets_aside = is_epoch_complete_ && kept_.epoch > 0 && !kept_.is_copied;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    if (run_.has_mirrors()) continue;
    if (!run_.is_partitioned(side)) run_.table(side).kept_clocks = start_->kept_clocks(side);
    // SGD cannot go on from an epoch that is not decided, so a recovery needs the blocks from its start.
    const bool is_held = is_epoch_complete_ && run_.is_home_apart;
    if (!sets_aside && !is_held) continue;
    TableState state = start_->read(side);
    for (std::uint32_t b = 0; is_held && b < start_->clocks(side).size(); ++b) {
      const EpochBlock block{side, b, start_->clocks(side)[b]};
      const bool is_current = !run_.is_apart(side) || run_.plan.of(side).owners[b] == run_.sharding.rank;
      if (is_current && block.epoch != kNoClock && !run_.holdings->has(block))
        run_.holdings->save({block}, state.factors, state.rates);
    }
    if (sets_aside && !run_.is_partitioned(side)) kept_.factors(side) = std::move(state.factors);
  }
  kept_.is_copied = kept_.is_copied || sets_aside;
  start_.reset();
}

void Training::suspend() {
  if (is_suspended_) return;
  abandon_epoch();
  run_.users.known_gram.clear();
  run_.items.known_gram.clear();
  run_.swept_loss = {};
  run_.loss_of_zeros.reset();
  suspend(Side::kUsers);
  suspend(Side::kItems);
  kept_.is_copied = false;
  is_suspended_ = true;
}

/// Moves the blocks of `side` into the store of block versions (`Holdings`). Rows are moved rather than copied, so that
/// they are not in memory twice.
void Training::suspend(Side side) {
  TrainedTable& mine = run_.table(side);
  Holdings& holdings = *run_.holdings;
  FactorTable& table = mine.store.factors();
  // The factors that are kept for the result. Without a separate copy, they are the rows in `table`.
  FactorTable& kept = has_kept_copy(side) ? kept_.factors(side) : table;
  for (std::uint32_t b = 0; b < mine.clocks.size(); ++b) {
    const RowRange rows = mine.shards->blocks[b];
    // Save the newest version first. If it is also the best version, it is then stored with its learning rates.
    const EpochBlock newest{side, b, mine.clocks[b]};
    if (newest.epoch != kNoClock && newest.epoch >= course_.epoch && !holdings.has(newest)) {
      mine.store.download(rows);
      holdings.save({newest}, table, mine.store.rates());
    }
    const EpochBlock best{side, b, kept_.epoch};
    if (b < mine.kept_clocks.size() && mine.kept_clocks[b] == best.epoch && !holdings.has(best)) {
      holdings.save({best}, kept, {});
    }
    table.release(rows);
    kept.release(rows);
  }
  mine.stamp(mine.all_rows(), kNoClock);
  mine.kept_clocks.clear();
  kept_.factors(side) = {};
}

void Training::recompute_home_blocks(std::span<const EpochBlock> blocks) {
  Holdings& holdings = *run_.holdings;
  const Side home = run_.sharding.home;
  const Side side = other_side(home);
  RowStore& fixed = run_.table(side).store;
  RowStore& scratch = run_.home().store;
  const std::uint32_t epoch = blocks.front().epoch;
  for (std::uint32_t b = 0; b < run_.table(side).clocks.size(); ++b) {
    // Within an epoch, only the next version of a block may be left.
    holdings.load({side, b, holdings.has({side, b, epoch}) ? epoch : epoch + 1}, fixed.factors(), fixed.rates());
  }
  fixed.upload();
  const LostRowSolver solver(run_.backend, run_.data, run_.settled_options(), home, fixed, run_.priors(home));
  for (const EpochBlock& block : blocks) {
    const auto rows = std::span(run_.plan.of(home).blocks).subspan(block.block, 1);
    scratch.factors().hold(rows.front());
    solver.solve(rows, scratch.factors());
    solver.estimate_rates(rows, scratch.rates());
    holdings.save({block}, scratch.factors(), scratch.rates());
    scratch.factors().release(rows.front());
  }
}

/// Resumes from a recovery plan. The metrics of the best epoch so far are dropped, because not all members know them.
/// They are computed again if that epoch becomes the result.
void Training::restore(const RecoveryPlan& plan, Rank place, Progress progress) {
  const Standing& standing = plan.standing;
  phase_ = static_cast<Phase>(standing.phase);
  course_ = std::move(progress.course);
  is_closed_ = false;
  update_epoch_limit(phase_ == Phase::kTraining);
  was_stopped_ = progress.was_stopped;
  run_.is_home_apart = standing.is_home_apart;
  kept_ = {};
  kept_.epoch = standing.best_epoch;
  kept_.score = course_.best_score;
  kept_.is_mixed = course_.is_unsettled;
  kept_.is_copied = phase_ == Phase::kTraining && kept_.epoch > 0;
  stopped_early_ = should_stop_early();
  // At a relaxed level, the job may have converged on losses that the leader lacks.
  if (phase_ == Phase::kOver && !was_stopped_ && !stopped_early_) run_.options.epochs = course_.epoch;
  run_.holdings->drop([&](const EpochBlock& block) { return !std::ranges::binary_search(plan.needs[place], block); });
  for (const Side side : {Side::kUsers, Side::kItems}) restore(side, plan.clocks.at(static_cast<std::size_t>(side)));
  has_backend_kept_ = phase_ != Phase::kTraining;
  is_suspended_ = false;
}

void Training::restore(Side side, std::span<const std::uint32_t> clocks) {
  TrainedTable& mine = run_.table(side);
  Holdings& holdings = *run_.holdings;
  FactorTable& table = mine.store.factors();
  const bool is_training = phase_ == Phase::kTraining;
  // Whether `holdings` keeps this side's blocks of completed epochs, for the next recovery.
  const bool is_saved = is_training && run_.is_home_apart;
  if (has_kept_copy(side)) kept_.factors(side) = run_.blank_table(side);
  mine.kept_clocks.assign(clocks.size(), kNoClock);
  for (std::uint32_t b = 0; b < clocks.size(); ++b) {
    const EpochBlock newest{side, b, clocks[b]};
    const EpochBlock best{side, b, kept_.epoch};
    const bool is_wanted = !run_.is_partitioned(side) || !is_training || mine.shards->owners[b] == run_.sharding.rank;
    mine.clocks[b] = is_wanted && holdings.has(newest) ? newest.epoch : kNoClock;
    if (mine.clocks[b] != kNoClock) holdings.load(newest, table, mine.store.rates());
    if (!has_kept_copy(side)) {
      mine.kept_clocks[b] = mine.clocks[b];
    } else if (is_wanted && holdings.has(best)) {
      holdings.load(best, kept_.factors(side), {});
      mine.kept_clocks[b] = best.epoch;
    }
    if (!is_saved || newest.epoch > course_.epoch) holdings.drop_block(newest);
    if (!is_saved) holdings.drop_block(best);
    release_memory_periodically(b);
  }
  if (!is_saved) holdings.drop([side](const EpochBlock& block) { return block.side == side; });
  release_freed_memory();
  mine.store.upload();
  mine.is_finite = std::ranges::all_of(mine.own, [&](RowRange rows) { return all_finite(table, rows); });
}

void Training::load_best_blocks(Side side) {
  TrainedTable& mine = run_.table(side);
  mine.kept_clocks.resize(mine.clocks.size(), kNoClock);
  for (std::uint32_t b = 0; b < mine.clocks.size(); ++b) {
    const EpochBlock block{side, b, kept_.epoch};
    if (mine.kept_clocks[b] == kept_.epoch || !run_.holdings->has(block)) continue;
    run_.holdings->load(block, mine.store.factors(), {});
    run_.holdings->drop_block(block);
    mine.kept_clocks[b] = kept_.epoch;
    release_memory_periodically(b);
  }
}

void Training::collect_kept_rows() {
  if (!run_.sharding.is_partitioned) return;
  run_.holdings->drop([this](const EpochBlock& block) { return block.epoch != kept_.epoch; });
  for (const Side side : {Side::kUsers, Side::kItems}) {
    if (!run_.is_partitioned(side)) continue;
    TrainedTable& mine = run_.table(side);
    load_best_blocks(side);
    for (std::size_t b = 0; b < mine.kept_clocks.size(); ++b) {
      if (mine.kept_clocks[b] != kept_.epoch) mine.store.factors().release(mine.shards->blocks[b]);
    }
  }
  run_.holdings->drop([](const EpochBlock&) { return true; });
  release_freed_memory();
}

void Training::solve_final_users(Rank owner) {
  const Side side = run_.sharding.home;
  TrainedTable& home = run_.home();
  const std::vector<RowRange> own = owned_rows(*home.shards, owner);
  const CompressedMatrix entries = home.numbers.spread(run_.data.local_rows(side, own), own, home.shards->rows);
  const auto ratings = run_.backend.load_ratings(entries.view());
  const auto sweep = run_.solver()->begin_sweep(
      run_.backend, whole_fixed_side(run_.data, other_side(side), run_.other(side).store.buffer()),
      run_.options.epochs);
  const FactorTable* const prior = run_.priors(side).priors_for(own, home.numbers);
  for (const RowRange rows : own) {
    sweep->solve({&home.store.buffer(), ratings.get(), entries.view(), prior, 0.0, true},
                 std::array{home.numbers.local(rows)});
    if (run_.device != nullptr) run_.device->finish();
    home.read_solved(rows);
  }
}

/// Keeps the own rows of the home side if they belong to the kept epoch and are final. The others can be solved again.
/// Those of the other side are kept even if the next epoch has begun to change them.
void Training::salvage_own_rows() {
  const Side side = other_side(run_.sharding.home);
  TrainedTable& other = run_.table(side);
  other.kept_clocks = other.clocks_of(other.store.factors(), kept_.epoch);
  for (std::uint32_t b = 0; b < other.clocks.size(); ++b) {
    if (!run_.holdings->has({side, b, kept_.epoch})) run_.holdings->relabel({side, b, kept_.epoch + 1}, kept_.epoch);
  }
  collect_kept_rows();
  if (needs_final_user_sweep()) run_.home().store.factors().release(run_.home().all_rows());
}

RowIndex Training::salvage_with_whole_side() {
  const Side side = run_.sharding.home;
  const bool is_partitioned = run_.sharding.is_partitioned;
  TrainedTable& home = run_.home();
  TrainedTable& other = run_.other(side);
  FactorTable& table = home.store.factors();
  if (is_suspended_) load_best_blocks(other_side(side));
  if (is_suspended_) load_best_blocks(side);
  collect_kept_rows();
  other.store.upload();
  const LostRowSolver lost(run_.backend, run_.data, run_.settled_options(), side, other.store, run_.priors(side));
  // Find the blocks that the plan assigns to this worker but that it lacks.
  std::vector<RowRange> lacking;
  for (std::size_t b = 0; b < home.kept_clocks.size(); ++b) {
    const bool is_own = home.shards->owners[b] == run_.sharding.rank;
    if (is_own && home.kept_clocks[b] != kept_.epoch) add_rows(lacking, home.shards->blocks[b]);
  }
  for (const RowRange rows : lacking) table.hold(rows);
  RowIndex remade = lost.solve(lacking, table);
  // The backend lacks these rows if it ran out of memory when this worker took over more of them. The factors on the
  // host are then kept as they are.
  const bool has_backend_rows = home.ratings != nullptr;
  if (has_backend_rows) home.store.upload();
  // This epoch's loss may not have been checked for divergence yet. The loss of this worker's own rows is enough for
  // that.
  double loss = 0.0;
  for (const RowRange rows : has_backend_rows ? home.own : std::vector<RowRange>()) {
    loss += run_.backend.entry_loss(*home.ratings, home.numbers.local(rows), home.store.buffer(), other.store.buffer(),
                                    run_.objective);
  }
  const bool is_sound = run_.are_own_finite() && all_finite(other.store.factors(), other.all_rows()) &&
                        loss <= highest_loss(run_.objective, values_, home.entries.entries());
  if (!is_sound) throw diverged_error(run_.options, values_, kept_.epoch);
  for (Rank owner = 0; owner < run_.sharding.ranks; ++owner) {
    if (owner == run_.sharding.rank || !run_.is_apart(side)) {
      if (has_backend_rows && needs_final_user_sweep()) solve_final_users(owner);
    } else if (!is_partitioned) {
      remade += lost.solve(owned_rows(*home.shards, owner), table);
    }
  }
  return remade;
}

Salvage Training::salvage() {
  abandon_epoch();
  restore_kept_factors();
  RowIndex remade = 0;
  if (run_.has_mirrors()) {
    salvage_own_rows();
  } else {
    remade = salvage_with_whole_side();
  }
  require_no_collapse();
  const RowLengths lengths = run_.lengths(run_.sharding.home);
  for (const RowRange rows : rows_without(std::vector{run_.home().all_rows()}, run_.home().store.factors().held())) {
    for (RowIndex r = rows.begin; r < rows.end; ++r) remade += lengths.count(r) > 0 ? 1 : 0;
  }
  if (remade > 0 || needs_final_user_sweep() || kept_.is_sampled) {
    kept_.test.reset();
    kept_.validation.reset();
  }
  return {finish(), remade};
}

}  // namespace concerto
