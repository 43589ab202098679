// Takes checkpoints (see run_snapshots.hpp). Reading them is in run_snapshots_start.cpp, and handling membership
// changes is in run_snapshots_terms.cpp.
#include "cluster/checkpoint/run_snapshots.hpp"

#include <algorithm>
#include <cstddef>
#include <span>
#include <thread>
#include <utility>

#include "concerto/base/error.hpp"

#include "base/progress/activity.hpp"
#include "load/fitted_settings.hpp"

namespace concerto {
namespace {

/// The approximate limit on the rows that the first worker buffers when it writes for the others.
constexpr std::uint64_t kBatchBytes = std::uint64_t{32} << 20U;
/// If the first worker writes some parts early to free memory, they get writer numbers starting from this one.
constexpr Rank kFirstSpilledPart = Rank{1} << 20U;

}  // namespace

RunSnapshots::RunSnapshots(const Config& config, const TrainOptions& options, const Dataset& train, bool resumes,
                           ThreadPool& pool, const Log& log, Rank rank, const AuditSink& audit)
    : config_(config),
      options_(options),
      train_(train),
      resumes_(resumes),
      pool_(pool),
      log_(log),
      finishing_{AtRestKey::held_or_read(config.security.at_rest_key),
                 [this, audit](const Snapshot& snapshot) {
                   last_finished_ = snapshot.finished;
                   if (audit) audit({"snapshot", "train", snapshot.path.string()});
                 }},
      interval_(parse_snapshot_interval(config.output.snapshot_every)),
      rank_(rank),
      path_(config.output.snapshots) {}

bool RunSnapshots::is_busy() const {
  return std::ranges::any_of(terms_, [](const FolderTerm& term) { return term.writer && term.writer->is_busy(); });
}

void RunSnapshots::restart_interval(std::uint64_t turn) {
  last_sequence_ = turn;
  last_time_ = std::chrono::steady_clock::now();
}

bool RunSnapshots::is_due(std::uint32_t epoch) const {
  const std::uint64_t last = last_sequence_ / 2;
  if (interval_.epochs > 0) return epoch / interval_.epochs > last / interval_.epochs;
  return epoch > last &&
         std::chrono::steady_clock::now() - last_time_ >= std::chrono::duration<double>(interval_.seconds);
}

StateWish RunSnapshots::wish(std::uint32_t epoch) {
  if (interval_.epochs > 0 && epoch % interval_.epochs == 0) {
    const auto end = std::chrono::steady_clock::now() + std::chrono::milliseconds(config_.cluster.stalled_after_ms / 3);
    while (is_busy() && std::chrono::steady_clock::now() < end)
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  return {place_ == 0 && is_due(epoch), is_busy()};
}

RunSnapshots::PendingSnapshot& RunSnapshots::begin_snapshot(std::uint64_t turn, const TrainingCourse& course) {
  restart_interval(turn);
  if (place_ == 0) ++begun_;
  PendingSnapshot& taken = pending_.emplace(PendingSnapshot{turn, {}, {}});
  if (place_ == 0)
    taken.head = {course.epoch,          ranks_, origin_.data, settings_for_checkpoint(config_, lineage_.get()),
                  encode_course(course), {}};
  return taken;
}

void RunSnapshots::take(const StateView& state) {
  const std::uint32_t epoch = state.course.epoch;
  if (sequence_number(epoch) <= last_sequence_) return;
  // Wait for the previous checkpoint, so that two copies of the state are not in memory at once.
  if (ranks_ == 1 && is_busy()) wait();
  PendingSnapshot& taken = begin_snapshot(sequence_number(epoch), state.course);
  std::vector<StateArray> of_owners;
  for (const StateArray& array : state.arrays) {
    taken.head.tables.push_back({array.name, array.rows, array.width});
    const auto copy = [&](RowRange rows) {
      taken.part.add({array.name, rows, formed_, epoch, epoch}, array.width, array.data + rows.begin * array.stride,
                     array.stride);
    };
    if (do_all_write_) {
      for (const RowRange rows : owned_rows(plan_.of(array.side), place_)) copy(rows);
    } else if (state.is_apart.at(static_cast<std::size_t>(array.side))) {
      of_owners.push_back(array);
    } else if (ranks_ == 1) {
      copy({0, array.rows});
    } else if (place_ == 0) {
      for (const RowRange rows : cut_batches(array.rows, array.width * sizeof(float), kBatchBytes)) {
        spill(taken.turn, taken.part);
        copy(rows);
      }
    }
  }
  for (const StateArray& array : of_owners) copy_for_gather(array);
  if (!do_all_write_ && place_ != 0) pending_.reset();
  // The writer can still be busy here only if this is the checkpoint of a stopped run. It is then submitted later by
  // `wait`, which can block without making the worker appear stalled.
  if (gather_.batches.empty() && !is_busy()) submit_to_writer();
}

void RunSnapshots::copy_for_gather(const StateArray& array) {
  const std::vector<RowRange> own = owned_rows(plan_.of(array.side), place_);
  for (const RowRange batch : cut_batches(array.rows, array.width * sizeof(float), kBatchBytes)) {
    std::vector<float>& mine =
        gather_.batches.emplace_back(array.name, array.side, array.width, batch, std::vector<float>()).mine;
    for (const RowRange rows : rows_within(own, batch)) {
      for (RowIndex r = rows.begin; r < rows.end; ++r)
        mine.append_range(std::span(array.data + r * array.stride, array.width));
    }
  }
}

std::optional<PartialGather> RunSnapshots::next_gather_batch() {
  if (gather_.batches.empty()) return std::nullopt;
  const GatherState::Batch& batch = gather_.batches.front();
  std::vector<std::size_t> sizes(ranks_);
  for (Rank owner = 0; owner < ranks_; ++owner) {
    for (const RowRange rows : rows_within(owned_rows(plan_.of(batch.side), owner), batch.rows)) {
      sizes[owner] += std::size_t{rows.size()} * batch.width * sizeof(float);
    }
  }
  if (place_ == 0) gather_.all.resize(std::size_t{batch.rows.size()} * batch.width);
  return PartialGather{std::as_bytes(std::span(batch.mine)), std::as_writable_bytes(std::span(gather_.all)),
                       std::move(sizes)};
}

void RunSnapshots::finish_gather_batch() {
  if (gather_.batches.empty()) return;
  const GatherState::Batch& batch = gather_.batches.front();
  const float* next = gather_.all.data();
  for (Rank owner = 0; owner < ranks_ && pending_; ++owner) {
    const std::uint32_t epoch = pending_->head.epoch;
    for (const RowRange rows : rows_within(owned_rows(plan_.of(batch.side), owner), batch.rows)) {
      pending_->part.add({batch.name, rows, formed_, epoch, epoch}, batch.width, next, batch.width);
      next += std::size_t{rows.size()} * batch.width;
    }
  }
  gather_.batches.pop_front();
  if (!gather_.batches.empty()) {
    if (pending_) spill(pending_->turn, pending_->part);
    return;
  }
  gather_ = {};
  if (!is_busy()) submit_to_writer();
}

void RunSnapshots::spill(std::uint64_t turn, SnapshotPart& part) {
  std::uint64_t bytes = 0;
  for (const SnapshotPart::Rows& rows : part.blocks()) bytes += rows.values.size() * sizeof(float);
  if (bytes < kBatchBytes / 2) return;
  SnapshotPart written = std::exchange(part, {});
  const std::optional<SnapshotFolder>& held = terms_.back().folder;
  if (!held) return;
  if (std::exchange(spilled_sequence_, turn) != turn) spilled_parts_ = 0;
  written.key = finishing_.key;
  try {
    write_snapshot_part(held->path(), held->run(), turn, kFirstSpilledPart + spilled_parts_++, written);
    facts_.bytes += bytes;
  } catch (const Error& error) {  // The checkpoint lacks this part, and is never finished.
    log_.warn(std::string("could not write a part of the checkpoint: ") + error.what());
  }
}

void RunSnapshots::submit_to_writer() {
  std::optional<PendingSnapshot> taken = std::exchange(pending_, std::nullopt);
  std::optional<SnapshotWriter>& writer = terms_.back().writer;
  if (!taken || !writer) return;
  taken->part.key = finishing_.key;
  writer->write(taken->turn, std::move(taken->part));
  const Rank spilled = spilled_sequence_ == taken->turn ? spilled_parts_ : 0;
  if (place_ == 0) writer->finish(taken->turn, std::move(taken->head), do_all_write_ ? ranks_ : 1 + spilled);
}

void RunSnapshots::wait() {
  const OpaqueWait waiting;
  submit_to_writer();
  for (FolderTerm& term : terms_) {
    if (term.writer) term.writer->wait();
  }
}

void RunSnapshots::complete_together(RankSteps& steps) {
  steps.work_together([this] { wait(); });
  if (place_ == 0) wait();
}

}  // namespace concerto
