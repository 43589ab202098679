// How a training is taken apart into versions of blocks, and put together from them (see training.hpp).
#include <algorithm>
#include <cstdint>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/base/little_endian.hpp"
#include "concerto/node/recovery.hpp"
#include "concerto/train/holdings.hpp"

#include "train/lone_users.hpp"
#include "train/training.hpp"

namespace concerto {

void TrainingRun::load_held(Side side, std::span<const std::uint32_t> clocks) {
  TrainedTable& mine = table(side);
  std::vector<float> held_rates(options.solver == SolverKind::kSgd ? mine.shards->rows : 0, 1.0F);
  for (std::uint32_t b = 0; b < clocks.size(); ++b) {
    const EpochBlock block{side, b, clocks[b]};
    mine.clocks[b] = holdings->has(block) ? block.epoch : kNoClock;
    if (holdings->has(block)) holdings->load(block, mine.host.factors, held_rates);
  }
  mine.write(backend, mine.all_rows());
  mine.write_rates(backend, held_rates);
}

Standing Training::standing() const {
  using Public = Standing::Phase;
  static_assert(static_cast<Public>(Phase::kTraining) == Public::kTraining &&
                static_cast<Public>(Phase::kUnmeasured) == Public::kUnmeasured &&
                static_cast<Public>(Phase::kOver) == Public::kOver);
  if (phase_ == Phase::kUnmeasured) return {Public::kUnmeasured, kept_.epoch, kept_.epoch, run_.are_users_apart};
  return {next_epoch() > run_.options.epochs ? Public::kOver : Public::kTraining, course_.epoch, kept_.epoch,
          run_.are_users_apart};
}

std::string Training::encode_progress() const {
  std::string out;
  append_numbers(out, run_.objective.mean, values_.low, values_.high, static_cast<std::uint8_t>(was_stopped_));
  if (kept_.epoch == 0) return out;
  TrainingCourse course = course_;
  course.epoch = standing().epoch;
  course.best_epoch = kept_.epoch;
  course.best_score = kept_.score;
  course.is_unsettled = kept_.is_mixed;
  return out + encode_course(course);
}

Training::Progress Training::parse_progress(std::string_view bytes) {
  LittleEndianReader in(std::as_bytes(std::span(bytes)));
  Progress progress;
  in.read(progress.mean, progress.values.low, progress.values.high);
  progress.was_stopped = in.number<std::uint8_t>() != 0;
  auto course = in.rest().empty() ? TrainingCourse{} : parse_course(in.text(in.rest().size()));
  if (!in.ok() || !course)
    throw Error(ErrorCode::kCorrupt, "cannot parse the epoch history received from another worker");
  progress.course = *std::move(course);
  return progress;
}

void Training::save_kept(Side side) {
  TrainedTable& mine = run_.table(side);
  const FactorTable& table = kept_.is_aside ? kept_.of(side) : mine.host.factors;
  std::vector<EpochBlock> blocks;
  for (std::uint32_t b = 0; b < mine.kept_clocks.size(); ++b) {
    const EpochBlock block{side, b, kept_.epoch};
    if (mine.kept_clocks[b] == kept_.epoch && !run_.holdings->has(block)) blocks.push_back(block);
  }
  run_.holdings->save(std::move(blocks), table, {});
  mine.kept_clocks.clear();
}

void Training::suspend() {
  if (is_suspended_) return;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    TrainedTable& mine = run_.table(side);
    mine.packed = {};
    const auto put_kept_away = [&] {
      save_kept(side);
      kept_.of(side) = {};
    };
    // The kept table first, for its memory; but a version with rates goes before the same one without. Where the kept
    // table is the host's, the backend has the same rows.
    const std::vector<float> rates = run_.rates(side);
    if (rates.empty()) put_kept_away();
    for (std::uint32_t b = 0; b < mine.clocks.size(); ++b) {
      const EpochBlock block{side, b, mine.clocks[b]};
      const bool is_of_use = block.epoch != kNoClock && block.epoch >= course_.epoch;
      if (!is_of_use || run_.holdings->has(block)) continue;
      run_.backend.read_rows(*mine.table, mine.shards->blocks[b], mine.host.factors);
      run_.holdings->save({block}, mine.host.factors, rates);
    }
    mine.stamp(mine.all_rows(), kNoClock);
    if (!rates.empty()) put_kept_away();
  }
  kept_.is_aside = false;
  is_suspended_ = true;
}

void Training::recompute(std::span<const EpochBlock> users) {
  std::vector<EpochBlock> left(users.begin(), users.end());
  while (!left.empty()) {
    const std::uint32_t epoch = left.back().epoch;
    const auto of_epoch =
        std::stable_partition(left.begin(), left.end(), [&](const EpochBlock& b) { return b.epoch != epoch; });
    std::vector<EpochBlock> blocks(of_epoch, left.end());
    left.resize(left.size() - blocks.size());
    run_.load_held(Side::kItems, std::vector(run_.items.clocks.size(), epoch));
    std::vector<RowRange> rows;
    rows.reserve(blocks.size());
    for (const EpochBlock& block : blocks) rows.push_back(run_.plan.users.blocks[block.block]);
    remake_users(run_, rows);
    run_.holdings->save(std::move(blocks), run_.users.host.factors, estimate_user_rates(run_));
  }
}

/// What was measured of the kept epoch is measured again, should it be the result: not all members know it.
void Training::restore(const RecoveryPlan& plan, Rank place, Progress progress) {
  const Standing& standing = plan.standing;
  phase_ = static_cast<Phase>(standing.phase);
  if (phase_ != Phase::kUnmeasured) adopted_.reset();  // another member has decided
  course_ = std::move(progress.course);
  was_stopped_ = progress.was_stopped;
  run_.are_users_apart = standing.are_users_apart;
  kept_ = {};
  kept_.epoch = standing.best_epoch;
  kept_.score = course_.best_score;
  kept_.is_mixed = course_.is_unsettled;
  stopped_early_ = has_waited_in_vain();

  Holdings& holdings = *run_.holdings;
  holdings.drop([&](const EpochBlock& block) { return !std::ranges::binary_search(plan.needs[place], block); });
  run_.load_held(Side::kUsers, plan.user_clocks);
  run_.load_held(Side::kItems, plan.item_clocks);
  holdings.drop([&](const EpochBlock& block) { return block.epoch > standing.epoch; });
  const bool is_training = phase_ == Phase::kTraining;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    TrainedTable& mine = run_.table(side);
    mine.is_finite = std::ranges::all_of(mine.own, [&](RowRange rows) { return all_finite(mine.host.factors, rows); });
    if (!is_training) {
      mine.kept_clocks = mine.clocks;
    } else if (kept_.epoch > 0) {
      kept_.of(side) = FactorTable(mine.host.factors.shape());
      load_kept(side, kept_.of(side));
    }
  }
  kept_.is_aside = is_training && kept_.epoch > 0;
  has_backend_kept_ = !is_training;
  is_suspended_ = false;
  // What remains is what ShardedTrainer::save_epoch() would have saved, and the replicas.
  holdings.drop([&](const EpochBlock& block) {
    return !is_training || !run_.are_users_apart ||
           (block.side == Side::kUsers && run_.options.solver != SolverKind::kSgd);
  });
}

void Training::load_kept(Side side, FactorTable& into) {
  TrainedTable& mine = run_.table(side);
  mine.kept_clocks.assign(mine.clocks.size(), kNoClock);
  for (std::uint32_t b = 0; b < mine.clocks.size(); ++b) {
    if (!run_.holdings->has({side, b, kept_.epoch})) continue;
    run_.holdings->load({side, b, kept_.epoch}, into, {});
    mine.kept_clocks[b] = kept_.epoch;
  }
}

Salvage Training::salvage() {
  if (adopted_ && adopted_->best_epoch > 0) {
    course_.epochs = std::move(adopted_->epochs);
    keep_adopted_best(*adopted_);
    is_suspended_ = run_.are_users_apart = false;
  }
  take_kept_back();
  TrainedTable& users = run_.users;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    TrainedTable& mine = run_.table(side);
    if (is_suspended_) load_kept(side, mine.host.factors);
    mine.write(run_.backend, mine.all_rows());
  }
  // Under other levels blocks may have gone to other owners than the plan's.
  std::vector<RowRange> lacking;
  for (std::size_t b = 0; b < users.kept_clocks.size(); ++b) {
    const bool is_own = run_.plan.users.owners[b] == run_.sharding.rank;
    if (is_own && users.kept_clocks[b] != kept_.epoch) lacking.push_back(run_.plan.users.blocks[b]);
  }
  RowIndex remade = remade_users_ + (lacking.empty() ? 0 : remake_users(run_, lacking));
  // The loss of this epoch may not have been looked at. That of own users tells as much.
  double loss = 0.0;
  for (const RowRange rows : users.own) {
    loss += run_.backend.entry_loss(*users.ratings, rows, *users.table, *run_.items.table, run_.objective);
  }
  const bool is_sound = users.is_finite && run_.items.is_finite &&
                        all_finite(run_.items.host.factors, run_.items.all_rows()) &&
                        loss <= highest_loss(run_.objective, values_, users.entries.entries());
  if (!is_sound) throw diverged_error(run_.options, values_, kept_.epoch);
  for (Rank owner = 0; owner < run_.sharding.ranks; ++owner) {
    if (run_.are_users_apart && owner != run_.sharding.rank) {
      remade += remake_users(run_, owned_rows(run_.plan.users, owner));
    } else if (is_kept_unsettled()) {
      settle_users_of(run_, owner);
    }
  }
  if (remade > 0 || is_kept_unsettled() || kept_.is_sampled) {
    kept_.test.reset();
    kept_.validation.reset();
  }
  return {finish(), remade};
}

}  // namespace concerto
