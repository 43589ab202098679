// Adapts checkpointing to membership changes (see run_snapshots.hpp) by deciding which worker holds the folder and
// which workers write.
#include <algorithm>
#include <chrono>
#include <ctime>
#include <mutex>
#include <span>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "cluster/checkpoint/run_snapshots.hpp"
#include "cluster/exchange/gathered_values.hpp"
#include "config/paths.hpp"
#include "run/snapshot_compatibility.hpp"

namespace concerto {
namespace {

void add_writers_counts(const std::optional<SnapshotWriter>& writer, SnapshotFacts& facts) {
  if (!writer) return;
  const SnapshotCounts counts = writer->counts();
  facts.finished += counts.finished;
  facts.bytes += counts.bytes;
  facts.seconds += counts.seconds;
  if (!counts.newest.empty()) facts.newest = counts.newest;
}

/// Returns the newest checkpoint that is not set aside and has a readable manifest.
std::optional<Snapshot> newest_manifest(const std::string& folder) {
  for (const SnapshotEntry& entry : list_snapshots(folder)) {
    try {
      if (!entry.is_set_aside) return read_snapshot(entry.path);
    } catch (const Error&) {
      continue;
    }
  }
  return std::nullopt;
}

}  // namespace

void RunSnapshots::apply_roster(const Roster& roster) {
  if (roster.formed <= formed_) return;
  formed_ = roster.formed;
  place_ = roster.index_of(rank_).value_or(kNoRank);
  ranks_ = static_cast<Rank>(roster.members.size());
  are_writers_known_ = do_all_write_ = false;
  pending_.reset();
  gather_ = {};
  spilled_parts_ = 0;
  const std::scoped_lock lock(mutex_);
  forget_past_terms();
  if (auto& writer = terms_.back().writer) writer->retire();
  terms_.emplace_back();
  if (place_ != 0) return;
  try {
    take_folder_over();
  } catch (const Error& error) {
    log_.warn(fmt::format("checkpoints are disabled until the next membership change: {}", error.what()));
  }
}

void RunSnapshots::forget_past_terms() {
  while (terms_.size() > 1) {
    const std::optional<SnapshotWriter>& writer = terms_.front().writer;
    if (writer && writer->is_busy()) return;
    add_writers_counts(writer, facts_);
    terms_.pop_front();
  }
}

/// Rejects a checkpoint of a different run, unless this run was resumed and the checkpoint is compatible with it. If
/// this worker is not on the machine where the run began writing checkpoints, the same path may lead to another run's
/// folder.
void RunSnapshots::require_same_run(const Snapshot& snapshot) const {
  if (is_same_run(snapshot.run, origin_.run)) return;
  if (origin_.resumed_from.empty()) {
    throw Error(ErrorCode::kBadInput, "the checkpoint belongs to a different run; remove its directory on this machine",
                snapshot.path.string());
  }
  require_compatible_snapshot(snapshot, origin_.data, config_);
}

void RunSnapshots::take_folder_over() {
  if (const std::optional<Snapshot> newest = newest_manifest(path_)) require_same_run(*newest);
  FolderTerm& term = terms_.back();
  SnapshotFolder& held =
      term.folder.emplace(path_, config_.output.snapshot_keep, log_, run_in_term(origin_.run, formed_), finishing_);
  held.spare(spared_);
  term.writer.emplace(held, rank_, log_);
  restart_interval_from_disk();
}

/// Measures the interval to the next checkpoint from the newest one on disk. Otherwise, frequent membership changes
/// could postpone checkpoints forever.
void RunSnapshots::restart_interval_from_disk() {
  const std::optional<Snapshot> newest = newest_manifest(path_);
  restart_interval(sequence_number(newest ? newest->head.epoch : 0));
  const std::int64_t since = std::max(origin_.began, newest ? newest->finished : 0);
  last_time_ -= std::chrono::seconds(std::max<std::int64_t>(0, std::time(nullptr) - since));
}

void RunSnapshots::apply_roster_together(const Roster& roster, const ShardPlan& plan, RankSteps& steps) {
  apply_roster(roster);
  plan_ = plan;
  find_writers(steps);
  steps.broadcast(0, std::as_writable_bytes(std::span(&last_sequence_, 1)));
}

void RunSnapshots::find_writers(RankSteps& steps) {
  const std::string held = steps.text_of_first(folder());
  choose_writers(sum_over_ranks(steps, place_ == 0 || try_access_folder(held) ? 0 : 1));
}

std::string RunSnapshots::folder() const {
  const std::scoped_lock lock(mutex_);
  return normalized_absolute_path(path_).string();
}

bool RunSnapshots::try_access_folder(const std::string& folder) {
  if (terms_.back().writer) return true;
  const std::uint64_t run = run_in_term(origin_.run, formed_);
  if (!sees_snapshot_folder(folder, run)) return false;
  const std::scoped_lock lock(mutex_);
  if (!is_same_path(path_, folder)) path_ = folder;
  terms_.back().writer.emplace(folder, run, rank_, log_);
  return true;
}

void RunSnapshots::choose_writers(std::uint64_t blind) {
  do_all_write_ = blind == 0;
  if (!do_all_write_ && !are_writers_known_ && terms_.back().folder) {
    log_.info(fmt::format("{} is not visible to {} of {} workers, so rank {} writes the checkpoints alone", path_,
                          blind, ranks_, rank_));
  }
  are_writers_known_ = true;
}

SnapshotFacts RunSnapshots::finish() {
  wait();
  SnapshotFacts all = facts_;
  for (const FolderTerm& term : terms_) add_writers_counts(term.writer, all);
  // Failures are inferred, because a worker may not even be able to record its failure on a full disk.
  all.failed = begun_ - all.finished;
  all.resumed_from = origin_.resumed_from;
  all.resumed_epoch = origin_.resumed_epoch;
  if (formed_ == kFirstMembership || !terms_.back().folder) return all;
  // Use the checkpoint numbers in the folder, which also count the checkpoints of workers that held the folder earlier.
  try {
    const std::vector<SnapshotEntry> entries = list_snapshots(path_);
    if (entries.empty() || entries.front().number <= origin_.last_number) return all;
    all.finished = std::max(all.finished, entries.front().number - origin_.last_number);
    all.newest = entries.front().name;
  } catch (const Error& error) {
    log_.warn(fmt::format("the report counts only the checkpoints of this worker: {}", error.what()));
  }
  return all;
}

}  // namespace concerto
