// Manages the checkpoints of a run for one of its processes: the state to resume from, when the next checkpoint is due,
// and which rows this process writes. The first process holds the lock on the checkpoint folder. If all workers can
// access the folder, each writes its own rows. Otherwise the first worker writes all rows, and receives the users that
// it lacks in batches.
//
// Each change of members starts a new term of the folder (snapshot_writer.hpp). The new first member takes the folder
// over, and an unfinished checkpoint is dropped and becomes due again.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <deque>
#include <list>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"
#include "concerto/model/model.hpp"

#include "base/thread_pool.hpp"
#include "cluster/exchange/rank_steps.hpp"
#include "cluster/membership/roster.hpp"
#include "cluster/metrics/snapshot_facts.hpp"
#include "cluster/rendezvous/run_origin.hpp"
#include "cluster/sync/sharded.hpp"
#include "comm/audit_event.hpp"
#include "config/parsing/snapshot_interval.hpp"
#include "load/training_data.hpp"
#include "model/snapshot/snapshot_writer.hpp"
#include "train/state.hpp"

namespace concerto {

/// Must be used from one thread at a time, unless a method says otherwise. Arguments that are kept by reference must
/// outlive this object.
class RunSnapshots final : public StateTaker {
 public:
  /// `config` must name a checkpoint folder, and its data-dependent settings must already be resolved.
  RunSnapshots(const Config& config, const TrainOptions& options, const Dataset& train, bool resumes, ThreadPool& pool,
               const Log& log, Rank rank = 0, const AuditSink& audit = {});

  /// If `spared` has a value, the existing checkpoints are removed when the run locks the checkpoint folder, except
  /// those that are already set aside. The checkpoint named `spared` is set aside instead.
  void replace_earlier_run(std::optional<std::string> spared) { spared_of_earlier_run_ = std::move(spared); }
  /// Sets the model that the run started from, which checkpoints then record.
  void set_lineage(std::shared_ptr<const Lineage> lineage) { lineage_ = std::move(lineage); }

  /// By side, the rows of a state that this worker needs if the matrix is partitioned, or nullopt if it needs all.
  using NeededRows = std::array<std::optional<std::vector<RowRange>>, 2>;

  /// Begins a single-process run. Locks the checkpoint folder, and returns the state to resume from, if any. Throws the
  /// errors of snapshot_compatibility.hpp, `SnapshotFolder` and `restore_snapshot`. One of the three `begin_` methods
  /// must be called before checkpoints are read or taken.
  [[nodiscard]] std::optional<TrainingState> begin_alone(const HeldOut* validation);
  /// Begins a distributed run, and must be called by all workers. The first worker reads the checkpoint, and all
  /// workers get its state or its error.
  [[nodiscard]] std::optional<TrainingState> begin_together(const LoadedData& data, const RankShare& share,
                                                            RankSteps& steps, const NeededRows& needed = {});
  /// Begins on a worker that joins a running job. `origin` is the result of `origin()` on an initial worker. Accesses
  /// no files.
  void begin_as_joiner(SnapshotOrigin origin) { origin_ = std::move(origin); }
  [[nodiscard]] const SnapshotOrigin& origin() const noexcept { return origin_; }
  /// Returns when this process last finished a checkpoint, in seconds since 1970, or 0 if it has not. Thread-safe.
  [[nodiscard]] std::int64_t last_finish_time() const noexcept { return last_finished_; }

  /// Returns why the run cannot roll back to this checkpoint. Returns an empty string if it can, and then protects the
  /// checkpoint from removal until the rollback. Reads the whole checkpoint. May be called from any thread once the run
  /// has begun.
  [[nodiscard]] std::string prepare_rollback(const std::string& name);
  /// Rolls back to the checkpoint that `roster` names, and sets newer checkpoints aside. All members must call this.
  /// They get the state from the first member that can read it, or else an error. May be repeated under a later
  /// membership view.
  [[nodiscard]] TrainingState roll_back_together(const Roster& roster, RankSteps& steps, const NeededRows& needed = {});

  /// Applies a membership view without waiting for other workers. If the folder cannot be taken over, logs a warning
  /// and takes no checkpoints until the members change again.
  void apply_roster(const Roster& roster);
  /// Applies a membership view. All its members must call this before they use collectives to train or finish under it.
  /// The owners in `plan` are positions in the view. Unfinished checkpoints of earlier members are dropped. Throws the
  /// errors of `steps`.
  void apply_roster_together(const Roster& roster, const ShardPlan& plan, RankSteps& steps);
  /// Implements `ReadState` with the newest complete checkpoint of this run that this process can access. Reads the
  /// whole checkpoint. Thread-safe.
  [[nodiscard]] std::optional<TrainingState> last_state(Side side, std::span<const RowRange> rows) const;

  /// If a checkpoint is scheduled by epochs for `epoch`, waits for the previous one, but not so long that the worker
  /// appears stalled.
  [[nodiscard]] StateWish wish(std::uint32_t epoch) override;
  void take(const StateView& state) override;
  /// Returns the next batch of rows that the first member must gather after the last `take`. Either all workers or none
  /// get a batch. Call `finish_gather_batch` once it has arrived.
  [[nodiscard]] std::optional<PartialGather> next_gather_batch();
  [[nodiscard]] bool is_last_batch() const noexcept { return gather_.batches.size() <= 1; }
  void finish_gather_batch();

  [[nodiscard]] bool is_due(std::uint32_t epoch) const;

  /// Waits until this process's parts are durable.
  void wait();
  /// Waits until the checkpoint that the members have taken is complete. All members must call this. Throws the errors
  /// of `steps`.
  void complete_together(RankSteps& steps);
  /// Finishes the checkpoint that the workers have written, and returns the statistics. Call this on the first process
  /// once all others have called `wait`.
  [[nodiscard]] SnapshotFacts finish();

 private:
  /// A checkpoint that has been copied but not yet passed to the writer.
  struct PendingSnapshot {
    std::uint64_t turn = 0;
    SnapshotHead head;
    SnapshotPart part;
  };
  /// The folder and the writer for one set of members.
  struct FolderTerm {
    std::optional<SnapshotFolder> folder;  ///< Set only on the first member.
    std::optional<SnapshotWriter> writer;
  };
  /// Rows that are being gathered on the first worker. The rows of a batch are ordered by worker.
  struct GatherState {
    struct Batch {
      std::string name;  ///< Of its array.
      Side side = Side::kUsers;
      std::uint32_t width = 0;
      RowRange rows;
      std::vector<float> mine;
    };
    std::deque<Batch> batches;
    std::vector<float> all;
  };
  /// Returns the sequence number of a checkpoint. Stored checkpoints with even numbers are from the middle of an epoch.
  [[nodiscard]] static std::uint64_t sequence_number(std::uint32_t epoch) { return 2 * std::uint64_t{epoch} + 1; }
  [[nodiscard]] bool is_busy() const;
  /// Returns the absolute path of the folder, which the first member sends to the others.
  [[nodiscard]] std::string folder() const;
  /// Returns true if this worker can access the first member's `folder`, and then prepares to write its own rows there.
  [[nodiscard]] bool try_access_folder(const std::string& folder);
  /// Decides which workers write, given that `blind` members cannot access the folder.
  void choose_writers(std::uint64_t blind);
  [[nodiscard]] std::optional<TrainingState> acquire_folder(const NeededRows& needed);
  void take_folder_over();
  void restart_interval_from_disk();
  void forget_past_terms();
  void require_same_run(const Snapshot& snapshot) const;
  /// Returns the epoch history of a checkpoint. Throws the errors of `require_compatible_snapshot`, and
  /// Error{kUnsupported} if the history cannot be parsed.
  [[nodiscard]] TrainingCourse read_history(const Snapshot& snapshot) const;
  /// Allocates `state` for a checkpoint, and returns the targets to load it into. These are the tables of which
  /// all rows are needed.
  [[nodiscard]] std::vector<SnapshotTarget> allocate_state(const Snapshot& snapshot, const NeededRows& needed,
                                                           std::optional<TrainingState>& state) const;
  void broadcast_state(Rank root, const std::string& name, const NeededRows& needed,
                       std::optional<TrainingState>& state, RankSteps& steps);
  void distribute_rows(Rank root, const std::string& name, Side side, std::span<const RowRange> needed,
                       TrainingState& state, RankSteps& steps);
  /// Reads the checkpoint `name`. Logs a warning and returns nullopt if this process cannot read it.
  [[nodiscard]] std::optional<TrainingState> try_load_state(const std::string& name, const NeededRows& needed) const;
  void set_newer_aside(const std::string& name) const;
  void find_writers(RankSteps& steps);
  void restart_interval(std::uint64_t turn);
  PendingSnapshot& begin_snapshot(std::uint64_t turn, const TrainingCourse& course);
  void copy_for_gather(const StateArray& array);
  void spill(std::uint64_t turn, SnapshotPart& part);
  void submit_to_writer();

  const Config& config_;
  const TrainOptions& options_;
  const Dataset& train_;
  std::optional<std::string> spared_of_earlier_run_;
  std::shared_ptr<const Lineage> lineage_;
  bool resumes_;
  ThreadPool& pool_;
  const Log& log_;
  std::atomic<std::int64_t> last_finished_ = 0;
  SnapshotFinishing finishing_;
  SnapshotInterval interval_;
  Rank rank_;
  Rank place_ = 0;  ///< This worker's position in the membership view.
  std::uint32_t formed_ = kFirstMembership;
  Rank ranks_ = 1;
  ShardPlan plan_;  ///< The assignment of rows to workers.
  bool do_all_write_ = false;
  bool are_writers_known_ = false;
  SnapshotOrigin origin_;
  std::uint64_t last_sequence_ = 0;
  std::chrono::steady_clock::time_point last_time_;
  std::uint64_t begun_ = 0;  ///< The number of checkpoints that this worker began as the first member.
  /// The statistics of the writers that were removed from `terms_`, and of the parts that were written early.
  SnapshotFacts facts_;
  std::optional<PendingSnapshot> pending_;
  GatherState gather_;
  std::uint64_t spilled_sequence_ = 0;
  Rank spilled_parts_ = 0;  ///< The number of parts written early for `spilled_sequence_`.

  /// Once the run has begun, held to change the members below, and by other threads to read them.
  mutable std::mutex mutex_;
  std::string path_;    ///< The path at which this process last found the folder.
  std::string spared_;  ///< The checkpoint that is protected for a rollback.
  /// One element for each set of members, with the current one last. Earlier elements stay until their writers are
  /// idle, so that a membership change never waits for the disk.
  std::list<FolderTerm> terms_{1};
};

}  // namespace concerto
