// Reads training states from checkpoints (see run_snapshots.hpp), in order to resume, to roll back, or to restore lost
// rows.
#include <algorithm>
#include <cstddef>
#include <ctime>
#include <exception>
#include <span>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "cluster/checkpoint/run_snapshots.hpp"
#include "cluster/exchange/gathered_values.hpp"
#include "model/snapshot/earlier_runs.hpp"
#include "run/snapshot_compatibility.hpp"

namespace concerto {
namespace {

/// Runs `work` on the first worker only. If it fails, all workers throw its error, so that the job's exit status does
/// not depend on which worker exits first.
template <class Work>
void run_on_first_worker(RankSteps& steps, const Work& work) {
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
  if (!message.empty()) steps.fail_together(Error(code, message));
}

/// Broadcasts the rows in pieces, so that the time limit of an operation applies to each piece separately.
void broadcast_state_rows(RankSteps& steps, Rank root, TrainingState& state, Side side, RowRange rows) {
  constexpr std::size_t kPieceFloats = std::size_t{4} << 20U;
  for (const StateArray& array : state.arrays()) {
    if (array.side != side) continue;
    const std::span<float> all(array.data + rows.begin * array.stride, rows.size() * array.stride);
    for (std::size_t at = 0; at < all.size(); at += kPieceFloats) {
      steps.broadcast(root, std::as_writable_bytes(all.subspan(at, std::min(kPieceFloats, all.size() - at))));
    }
  }
}

void add_load_targets(TrainingState& state, Side side, std::vector<SnapshotTarget>& targets) {
  for (const StateArray& array : state.arrays()) {
    if (array.side == side) targets.push_back({{array.name, array.rows, array.width}, array.data, array.stride});
  }
}

void allocate_state_rows(TableState& table, std::span<const RowRange> ranges) {
  for (const RowRange rows : ranges) {
    table.factors.hold(rows);
    table.best.hold(rows);
  }
}

void load_state_rows(const Snapshot& snapshot, Side side, std::span<const RowRange> rows, TrainingState& state,
                     ThreadPool& pool) {
  allocate_state_rows(state.of(side), rows);
  std::vector<SnapshotTarget> targets;
  add_load_targets(state, side, targets);
  load_snapshot_rows(snapshot, targets, rows, pool);
}

std::array<bool, 2> partial_sides(const RunSnapshots::NeededRows& needed) {
  return {needed.front().has_value(), needed.back().has_value()};
}

}  // namespace

TrainingCourse RunSnapshots::read_history(const Snapshot& snapshot) const {
  require_compatible_snapshot(snapshot, origin_.data, config_);
  std::optional<TrainingCourse> course = parse_course(snapshot.head.record);
  if (!course || course->epoch != snapshot.head.epoch) {
    throw Error(ErrorCode::kUnsupported,
                "this version cannot read the epoch history of the checkpoint; resume with the version that wrote the "
                "checkpoint",
                snapshot.path.string());
  }
  return *std::move(course);
}

std::vector<SnapshotTarget> RunSnapshots::allocate_state(const Snapshot& snapshot, const NeededRows& needed,
                                                         std::optional<TrainingState>& state) const {
  TrainingState& made = state.emplace(read_history(snapshot), train_, options_, partial_sides(needed));
  std::vector<SnapshotTarget> targets;
  for (const Side side : {Side::kUsers, Side::kItems}) {
    if (!made.of(side).factors.is_partial()) add_load_targets(made, side, targets);
  }
  return targets;
}

std::optional<TrainingState> RunSnapshots::acquire_folder(const NeededRows& needed) {
  const OutputConfig& output = config_.output;
  FolderTerm& term = terms_.back();
  SnapshotFolder& held = term.folder.emplace(output.snapshots, output.snapshot_keep, log_, finishing_);
  term.writer.emplace(held, rank_, log_);
  if (const auto spared = std::exchange(spared_of_earlier_run_, std::nullopt)) clear_snapshots(held, *spared);
  check_snapshot_folder_use(output, resumes_);  // Check again, now that no other run can write there.
  origin_.run = held.run();
  origin_.began = std::time(nullptr);
  std::optional<TrainingState> state;
  if (!resumes_) return state;
  if (const auto there = list_snapshots(output.snapshots); !there.empty()) origin_.last_number = there.front().number;
  const auto targets_of = [&](const Snapshot& snapshot) { return allocate_state(snapshot, needed, state); };
  const std::optional<Snapshot> restored = restore_snapshot(output.snapshots, targets_of, pool_, log_);
  if (!restored) {
    log_.info(fmt::format("no checkpoint found in {}; training starts at epoch 1", output.snapshots));
    return std::nullopt;
  }
  origin_.resumed_from = restored->path.filename().string();
  origin_.resumed_epoch = restored->head.epoch;
  log_.info(fmt::format("resuming from checkpoint {}: {} of {} epochs are done{}", origin_.resumed_from,
                        origin_.resumed_epoch, options_.epochs,
                        config_.model.warm_start.empty() ? "" : "; the checkpoint overrides model.warm_start"));
  return state;
}

std::optional<TrainingState> RunSnapshots::begin_alone(const HeldOut* validation) {
  origin_.data = describe_training_data(train_, validation != nullptr ? validation->entries() : 0,
                                        digest_of_users(train_.by_user(), validation, {}, pool_));
  std::optional<TrainingState> state = acquire_folder({});
  restart_interval(sequence_number(origin_.resumed_epoch));
  return state;
}

std::optional<TrainingState> RunSnapshots::begin_together(const LoadedData& data, const RankShare& share,
                                                          RankSteps& steps, const NeededRows& needed) {
  place_ = steps.rank();
  ranks_ = steps.ranks();
  origin_.data = describe_training_data(
      train_, data.validation.facts().entries(),
      sum_over_ranks(steps, digest_of_users(share.by_user.view(), share.validation, share.user_numbers, pool_)));
  std::optional<TrainingState> state;
  run_on_first_worker(steps, [&] { state = acquire_folder(needed); });
  origin_ = parse_origin(steps.text_of_first(encode_origin({.snapshots = origin_}))).snapshots;
  broadcast_state(0, origin_.resumed_from, needed, state, steps);
  return state;
}

void RunSnapshots::broadcast_state(Rank root, const std::string& name, const NeededRows& needed,
                                   std::optional<TrainingState>& state, RankSteps& steps) {
  std::string record = state ? encode_course(state->course) : "";
  broadcast_list(steps, root, record);
  auto course = parse_course(record);
  if (course && !state) state.emplace(*std::move(course), train_, options_, partial_sides(needed));
  find_writers(steps);
  for (const Side side : {Side::kUsers, Side::kItems}) {
    if (!state) break;
    const auto& rows = needed.at(static_cast<std::size_t>(side));
    rows ? distribute_rows(root, name, side, *rows, *state, steps)
         : broadcast_state_rows(steps, root, *state, side, {0, state->of(side).factors.rows()});
  }
  restart_interval(sequence_number(state ? state->course.epoch : 0));
}

/// Gives each worker the rows of `side` that it needs. If `root` is 0 and all workers share the checkpoint directory,
/// each reads its own rows. Otherwise `root` sends all rows, and each worker keeps its own.
void RunSnapshots::distribute_rows(Rank root, const std::string& name, Side side, std::span<const RowRange> needed,
                                   TrainingState& state, RankSteps& steps) {
  const bool do_all_read = do_all_write_ && root == 0;
  Snapshot snapshot;
  steps.work_together([&] {
    if (do_all_read || steps.rank() == root) snapshot = read_snapshot(find_snapshot(folder(), name).path);
    if (do_all_read) load_state_rows(snapshot, side, needed, state, pool_);
  });
  if (do_all_read) return;
  for (const RowRange batch : cut_batches(state.of(side).factors.rows(), options_.rank * sizeof(float))) {
    const auto all = std::span(&batch, 1);
    steps.work_together([&] {
      steps.rank() == root ? load_state_rows(snapshot, side, all, state, pool_)
                           : allocate_state_rows(state.of(side), all);
    });
    broadcast_state_rows(steps, root, state, side, batch);
    for (const RowRange rows : rows_without(all, needed)) {
      state.of(side).factors.release(rows);
      state.of(side).best.release(rows);
    }
  }
}

std::string RunSnapshots::prepare_rollback(const std::string& name) {
  const auto spare = [this](const std::string& spared) {
    const std::scoped_lock lock(mutex_);
    spared_ = spared;
    if (auto& held = terms_.back().folder) held->spare(spared);
  };
  try {
    const SnapshotEntry entry = find_snapshot(folder(), name);
    spare(entry.name);
    const Snapshot snapshot = read_snapshot(entry.path);
    (void)read_history(snapshot);
    require_same_run(snapshot);
    ThreadPool alone(1);  // The run's threads are busy training.
    load_snapshot(snapshot, {}, alone);
    return "";
  } catch (const std::exception& error) {
    spare("");
    return error.what();
  }
}

TrainingState RunSnapshots::roll_back_together(const Roster& roster, RankSteps& steps, const NeededRows& needed) {
  {
    const std::scoped_lock lock(mutex_);
    // The rollback's checkpoint needs no more protection, because no checkpoint is removed before it has become the
    // newest.
    spared_.clear();
  }
  apply_roster(roster);
  // Try each member in turn. The one that granted the rollback may be lost, and its successor may be on another
  // machine.
  for (Rank reader = 0; reader < steps.ranks(); ++reader) {
    std::optional<TrainingState> state;
    steps.work_together([&] {
      if (steps.rank() == reader) state = try_load_state(roster.snapshot, needed);
    });
    if (sum_over_ranks(steps, state ? 1 : 0) == 0) continue;
    steps.work_together([&] {
      if (steps.rank() == 0) set_newer_aside(roster.snapshot);
    });
    broadcast_state(reader, roster.snapshot, needed, state, steps);
    return std::move(state).value();
  }
  steps.fail_together(Error(ErrorCode::kIo,
                            "cannot roll back because no worker can read the checkpoint any longer; run `concerto "
                            "checkpoint rollback` and restart with --resume on the machine that stores it",
                            "checkpoint " + roster.snapshot));
}

std::optional<TrainingState> RunSnapshots::try_load_state(const std::string& name, const NeededRows& needed) const {
  try {
    std::optional<TrainingState> state;
    const Snapshot snapshot = read_snapshot(find_snapshot(folder(), name).path);
    require_same_run(snapshot);
    load_snapshot(snapshot, allocate_state(snapshot, needed, state), pool_);
    return state;
  } catch (const Error& error) {
    log_.warn(fmt::format("rank {} cannot read the checkpoint for the rollback: {}", rank_, error.what()));
    return std::nullopt;
  }
}

void RunSnapshots::set_newer_aside(const std::string& name) const {
  try {
    const std::optional<SnapshotFolder>& held = terms_.back().folder;
    if (!held) throw Error(ErrorCode::kIo, "this run does not hold the lock on the checkpoint directory", path_);
    held->roll_back(find_snapshot(held->path(), name));
  } catch (const Error& error) {
    log_.warn(fmt::format("cannot set aside the checkpoints after {}, so --resume may still use them: {}", name,
                          error.what()));
  }
}

std::optional<TrainingState> RunSnapshots::last_state(Side side, std::span<const RowRange> rows) const {
  std::optional<TrainingState> state;
  const auto targets_of = [&](const Snapshot& snapshot) {
    require_same_run(snapshot);
    return allocate_state(snapshot, {std::vector<RowRange>(), std::vector<RowRange>()}, state);
  };
  try {
    ThreadPool alone(1);
    const std::optional<Snapshot> restored = restore_snapshot(folder(), targets_of, alone, log_);
    if (!restored || !state) return std::nullopt;
    state->of(side).best = {};
    load_state_rows(*restored, side, rows, *state, alone);
    return state;
  } catch (const Error& error) {
    log_.warn(fmt::format("cannot restore the lost rows from a checkpoint: {}", error.what()));
  }
  return std::nullopt;
}

}  // namespace concerto
