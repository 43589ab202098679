// How a run with snapshots begins (see run_snapshots.hpp): the folder, the state to go on from, and who writes.
#include <algorithm>
#include <cstddef>
#include <numeric>
#include <span>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "runtime/run_snapshots.hpp"
#include "runtime/snapshot_fit.hpp"
#include "setup/paths.hpp"

namespace concerto {
namespace {

std::uint64_t sum_over_ranks(RankSteps& steps, std::uint64_t mine) {
  std::vector<std::uint64_t> numbers(steps.ranks(), mine);
  std::vector<GatherBlock> blocks(steps.ranks());
  for (Rank r = 0; r < steps.ranks(); ++r) blocks[r] = {r, r * sizeof mine, sizeof mine};
  steps.all_gather(std::as_writable_bytes(std::span(numbers)), blocks);
  return std::accumulate(numbers.begin(), numbers.end(), std::uint64_t{0});
}

/// The first rank's work. All end with its error, so that the job's exit status does not depend on who ends first.
template <class Work>
void do_for_all_ranks(RankSteps& steps, const Work& work) {
  ErrorCode code = ErrorCode::kIo;
  std::string message;
  steps.work_together([&] {
    try {
      if (steps.rank() == 0) work();
    } catch (const Error& error) {
      code = error.code();
      message = error.what();
    }
  });
  steps.broadcast(0, std::as_writable_bytes(std::span(&code, 1)));
  message = steps.text_of_first(message);
  if (!message.empty()) throw Error(code, message);
}

/// In pieces, each of which has the time limit of an operation.
void spread_state(RankSteps& steps, TrainingState& state) {
  constexpr std::size_t kPieceFloats = std::size_t{4} << 20U;
  for (const StateArray& array : state.arrays()) {
    const std::span<float> all(array.data, array.rows * array.stride);
    for (std::size_t at = 0; at < all.size(); at += kPieceFloats) {
      steps.broadcast(0, std::as_writable_bytes(all.subspan(at, std::min(kPieceFloats, all.size() - at))));
    }
  }
}

}  // namespace

std::optional<TrainingState> RunSnapshots::take_folder(const Dataset& train) {
  const OutputConfig& output = config_.output;
  writer_.emplace(folder_.emplace(output.snapshots, output.snapshot_keep, log_), 0, log_);
  require_own_snapshots(output, resumes_);  // once more, now that no other run can write there
  std::optional<TrainingState> state;
  if (!resumes_) return state;
  const auto targets_of = [&](const Snapshot& snapshot) {
    require_fit(snapshot, data_line_, config_);
    std::optional<TrainingCourse> course = parse_course(snapshot.head.record);
    if (!course || course->epoch != snapshot.head.epoch) {
      throw Error(ErrorCode::kUnsupported,
                  "has a record of epochs that this version does not read; resume with the version that wrote it",
                  snapshot.path.string());
    }
    std::vector<SnapshotTarget> targets;
    for (const StateArray& array : state.emplace(*std::move(course), train, options_).arrays()) {
      targets.push_back({{array.name, array.rows, array.width}, array.data, array.stride});
    }
    return targets;
  };
  const std::optional<Snapshot> restored = restore_snapshot(output.snapshots, targets_of, pool_, log_);
  if (!restored) {
    log_.info(fmt::format("there is no snapshot in {} yet; training begins with epoch 1", output.snapshots));
    return std::nullopt;
  }
  facts_.resumed_from = restored->path.filename().string();
  facts_.resumed_epoch = restored->head.epoch;
  log_.info(fmt::format("resuming from snapshot {}: {} of {} epochs are done{}", facts_.resumed_from,
                        facts_.resumed_epoch, options_.epochs,
                        config_.model.warm_start.empty() ? "" : "; it takes the place of model.warm_start"));
  return state;
}

std::optional<TrainingState> RunSnapshots::begin_alone(const Dataset& train, const HeldOut* validation) {
  data_line_ = data_line(train, validation != nullptr ? validation->entries() : 0,
                         digest_of_users(train.by_user(), validation, pool_));
  std::optional<TrainingState> state = take_folder(train);
  count_from(turn_of(facts_.resumed_epoch, true));
  return state;
}

std::optional<TrainingState> RunSnapshots::begin_together(const SharedData& data, const ShardedTrainer& trainer,
                                                          RankSteps& steps) {
  rank_ = steps.rank();
  ranks_ = steps.ranks();
  plan_ = &trainer.plan();
  const RankShare share = trainer.share();
  data_line_ = data_line(data.train, data.validation.facts().entries(),
                         sum_over_ranks(steps, digest_of_users(share.by_user, share.validation, pool_)));
  std::optional<TrainingState> state;
  do_for_all_ranks(steps, [&] { state = take_folder(data.train); });
  auto course = parse_course(steps.text_of_first(state ? encode_course(state->course) : ""));
  if (course && !state) state.emplace(*std::move(course), data.train, options_);
  if (state) spread_state(steps, *state);
  find_writers(steps);
  count_from(turn_of(state ? state->course.epoch : 0, true));
  return state;
}

void RunSnapshots::find_writers(RankSteps& steps) {
  const std::string folder = steps.text_of_first(absolute_place(config_.output.snapshots).string());
  const std::uint64_t run = sum_over_ranks(steps, folder_ ? folder_->run() : 0);
  const std::uint64_t blind = sum_over_ranks(steps, rank_ == 0 || sees_snapshot_folder(folder, run) ? 0 : 1);
  do_all_write_ = blind == 0;
  if (rank_ != 0 && do_all_write_) writer_.emplace(folder, run, rank_, log_);
  if (rank_ == 0 && !do_all_write_) {
    log_.info(fmt::format("{} is not seen by {} of {} ranks: rank 0 writes the snapshots alone",
                          config_.output.snapshots, blind, ranks_));
  }
}

}  // namespace concerto
