// How a training is taken apart into versions of blocks, and put together from them (see training.hpp).
#include <algorithm>
#include <cstdint>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/base/little_endian.hpp"

#include "lone_users.hpp"
#include "training.hpp"

namespace concerto {

Standing Training::standing() const {
  using Phase = Standing::Phase;
  if (phase_ == Phase::kUnmeasured) return {phase_, kept_.epoch, kept_.epoch, run_.are_users_apart};
  return {next_epoch() > run_.options.epochs ? Phase::kOver : Phase::kTraining, course_.epoch, kept_.epoch,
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
  if (!in.ok() || !course) throw Error(ErrorCode::kCorrupt, "another rank's record of epochs cannot be read");
  progress.course = *std::move(course);
  return progress;
}

void Training::save_kept(Side side) {
  TrainedTable& mine = run_.table(side);
  const FactorTable& table = kept_.is_aside ? kept_.of(side) : mine.host.factors;
  std::vector<EpochBlock> blocks;
  for (std::uint32_t b = 0; b < mine.kept_clocks.size(); ++b) {
    const EpochBlock block{side, b, kept_.epoch};
    if (mine.kept_clocks[b] == kept_.epoch && !run_.holdings.has(block)) blocks.push_back(block);
  }
  run_.holdings.save(std::move(blocks), table, {});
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
      if (!is_of_use || run_.holdings.has(block)) continue;
      run_.backend.read_rows(*mine.table, mine.shards->blocks[b], mine.host.factors);
      run_.holdings.save({block}, mine.host.factors, rates);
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
    run_.holdings.save(std::move(blocks), run_.users.host.factors, estimate_user_rates(run_));
  }
}

/// What was measured of the kept epoch is measured again, should it be the result: not all members know it.
void Training::restore(const RecoveryPlan& plan, Rank place, Progress progress) {
  const Standing& standing = plan.standing;
  phase_ = standing.phase;
  if (phase_ != Standing::Phase::kUnmeasured) adopted_.reset();  // another member has decided
  course_ = std::move(progress.course);
  was_stopped_ = progress.was_stopped;
  run_.are_users_apart = standing.are_users_apart;
  kept_ = {};
  kept_.epoch = standing.best_epoch;
  kept_.score = course_.best_score;
  kept_.is_mixed = course_.is_unsettled;
  stopped_early_ = has_waited_in_vain();

  Holdings& holdings = run_.holdings;
  holdings.drop([&](const EpochBlock& block) { return !std::ranges::binary_search(plan.needs[place], block); });
  run_.load_held(Side::kUsers, plan.user_clocks);
  run_.load_held(Side::kItems, plan.item_clocks);
  holdings.drop([&](const EpochBlock& block) { return block.epoch > standing.epoch; });
  const bool is_training = phase_ == Standing::Phase::kTraining;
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
    if (!run_.holdings.has({side, b, kept_.epoch})) continue;
    run_.holdings.load({side, b, kept_.epoch}, into, {});
    mine.kept_clocks[b] = kept_.epoch;
  }
}

}  // namespace concerto
