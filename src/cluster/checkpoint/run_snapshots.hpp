// The snapshots of a run, as one of its processes has to do with them: the state that it begins with, when the next
// one is due, and which rows it writes. The first process holds the folder. Where all ranks see that, each writes its
// own rows; else the first writes all, and is sent the users that it does not have, a batch at a time.
//
// Each formation of the members is a term of the folder (snapshot_writer.hpp): its first member takes the folder over,
// and what was unfinished is dropped and due again.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <deque>
#include <list>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/base/thread_pool.hpp"
#include "concerto/comm/audit_event.hpp"
#include "concerto/config/config.hpp"
#include "concerto/config/snapshot_interval.hpp"
#include "concerto/model/model.hpp"
#include "concerto/model/snapshot_writer.hpp"
#include "concerto/node/roster.hpp"
#include "concerto/train/sharded.hpp"
#include "concerto/train/state.hpp"

#include "cluster/exchange/rank_steps.hpp"
#include "cluster/metrics/snapshot_facts.hpp"
#include "cluster/rendezvous/run_origin.hpp"
#include "setup/data/training_data.hpp"

namespace concerto {

/// From one thread at a time. What is given outlives this.
class RunSnapshots final : public StateTaker {
 public:
  /// `config` names a folder, and has what follows from the data.
  RunSnapshots(const Config& config, const TrainOptions& options, const Dataset& train, bool resumes, ThreadPool& pool,
               const Log& log, Rank rank = 0, const AuditSink& audit = {});

  /// With a value, taking the folder removes its checkpoints, except that the one of that name is set aside.
  void replace_earlier_run(std::optional<std::string> spared) { spared_of_earlier_run_ = std::move(spared); }
  /// Checkpoints then record the model that the run started from.
  void set_lineage(std::shared_ptr<const Lineage> lineage) { lineage_ = std::move(lineage); }

  /// If the items are partitioned, what this class says about users applies to them instead.
  void set_partitioned_side(Side side) noexcept { apart_ = side; }
  /// The users that this worker needs of a state if they are partitioned; nothing if it needs all.
  using NeededUsers = std::optional<std::vector<RowRange>>;

  /// One of the three comes first. Takes the folder, and returns the state to go on from, if any. The errors of
  /// snapshot_fit.hpp, SnapshotFolder and restore_snapshot.
  [[nodiscard]] std::optional<TrainingState> begin_alone(const HeldOut* validation);
  /// By all ranks. The first one reads, and all get its state or its error.
  [[nodiscard]] std::optional<TrainingState> begin_together(const LoadedData& data, const RankShare& share,
                                                            RankSteps& steps, const NeededUsers& needed = {});
  /// By a rank that joins, with the origin() of one that began. Touches no file.
  void begin_late(SnapshotOrigin origin);
  [[nodiscard]] const SnapshotOrigin& origin() const noexcept { return origin_; }
  /// When this process last finished a snapshot, in seconds since 1970, or 0. From any thread.
  [[nodiscard]] std::int64_t last_finished() const noexcept { return last_finished_; }

  /// Why the run cannot go back to that snapshot. Empty: it can, and the snapshot stays until it has. Reads all of it.
  /// From any thread, once begun.
  [[nodiscard]] std::string refuse_rollback(const std::string& name);
  /// By all members of `roster`: all get the state of its snapshot from the first that can read it, else an error, and
  /// newer snapshots are set aside. May be repeated under a later roster.
  [[nodiscard]] TrainingState roll_back_together(const Roster& roster, RankSteps& steps,
                                                 const NeededUsers& needed = {});

  /// Waits for nobody. A folder that cannot be taken over is a warning, and costs the snapshots of this formation.
  void follow(const Roster& roster);
  /// By all members of `roster`, before they train or conclude under it by collectives. `plan` is by places.
  /// Unfinished snapshots of an earlier formation are dropped. The errors of `steps`.
  void follow_together(const Roster& roster, const ShardPlan& plan, RankSteps& steps);
  /// A ReadState for the newest whole snapshot of this run that this process sees. Reads all of it. From any thread.
  [[nodiscard]] std::optional<TrainingState> last_state(std::span<const RowRange> users) const;

  /// Where snapshots go by epochs, this waits for the one before, but not so long that a rank seems stalled.
  [[nodiscard]] StateWish wish(std::uint32_t epoch) override;
  void take(const StateView& state) override;
  /// The next batch that the last take() has left to be gathered by rank 0, on all ranks or none. gathered() follows
  /// when it has arrived.
  [[nodiscard]] std::optional<PartialGather> gathering();
  [[nodiscard]] bool is_last_batch() const noexcept { return gather_.batches.size() <= 1; }
  void gathered();

  // For snapshots amid epochs (block_snapshots.hpp).
  [[nodiscard]] bool is_due(std::uint32_t epoch) const;
  [[nodiscard]] bool is_busy() const;
  [[nodiscard]] bool are_writers_known() const noexcept { return are_writers_known_; }
  [[nodiscard]] bool do_all_write() const noexcept { return do_all_write_; }
  /// As an absolute path, for the first member to tell the others.
  [[nodiscard]] std::string folder() const;
  /// Of those: whether this rank sees it, and so can write its own rows.
  [[nodiscard]] bool look_at(const std::string& folder);
  /// So many members do not.
  void choose_writers(std::uint64_t blind);
  /// Of the first member while it collects the rows of all for write_blocks(): writes and empties a large `part` now.
  void spill_blocks(std::uint32_t epoch, SnapshotPart& part) { spill(turn_of(epoch, false), part); }
  /// While not busy. Of ranks but the first only the epoch and the part matter.
  void write_blocks(const TrainingCourse& course, std::vector<SnapshotTable> tables, SnapshotPart part);

  /// Until this process's parts are durable.
  void wait();
  /// By all members: until what they have taken is a whole snapshot. The errors of `steps`.
  void complete_together(RankSteps& steps);
  /// Of the first process, once all others have waited: finishes what they have written.
  [[nodiscard]] SnapshotFacts finish();

 private:
  /// A snapshot that the writer has not been given yet.
  struct Taken {
    std::uint64_t turn = 0;
    SnapshotHead head;
    SnapshotPart part;
  };
  /// What writes under one formation.
  struct Term {
    std::optional<SnapshotFolder> folder;  ///< of the first member
    std::optional<SnapshotWriter> writer;
  };
  /// Rows of users on their way to the first rank. Those of a batch lie by rank, then by table.
  struct Gather {
    struct Batch {
      RowRange rows;
      std::vector<float> mine;
    };
    std::vector<SnapshotTable> tables;
    std::deque<Batch> batches;
    std::vector<float> all;
  };
  /// Blocks that are in `epoch` at least are taken before the run ends with that epoch.
  [[nodiscard]] static std::uint64_t turn_of(std::uint32_t epoch, bool is_at_its_end) {
    return 2 * std::uint64_t{epoch} + (is_at_its_end ? 1 : 0);
  }
  [[nodiscard]] std::optional<TrainingState> take_folder(bool is_partitioned);
  void take_folder_over();
  void count_from_newest();
  void forget_past_terms();
  void require_own(const Snapshot& snapshot) const;
  /// The errors of require_fit.
  [[nodiscard]] TrainingCourse course_of(const Snapshot& snapshot) const;
  /// Returns the targets of all tables, or with `is_partitioned` only those of the items.
  [[nodiscard]] std::vector<SnapshotTarget> make_room(const Snapshot& snapshot, bool is_partitioned,
                                                      std::optional<TrainingState>& state) const;
  void spread(Rank root, const std::string& name, const NeededUsers& needed, std::optional<TrainingState>& state,
              RankSteps& steps);
  void spread_users(Rank root, const std::string& name, std::span<const RowRange> needed, TrainingState& state,
                    RankSteps& steps);
  /// Nothing, and a warning, where this process cannot read it.
  [[nodiscard]] std::optional<TrainingState> state_of(const std::string& name, bool is_partitioned) const;
  void set_newer_aside(const std::string& name) const;
  void find_writers(RankSteps& steps);
  void count_from(std::uint64_t turn);
  Taken& begin_turn(std::uint64_t turn, const TrainingCourse& course);
  void copy_for_gather(std::span<const StateArray> users);
  void spill(std::uint64_t turn, SnapshotPart& part);
  void hand_over();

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
  Rank place_ = 0;  ///< in the roster
  std::uint32_t formed_ = kFirstMembership;
  Rank ranks_ = 1;
  ShardPlan plan_;  ///< of ranks
  Side apart_ = Side::kUsers;
  bool do_all_write_ = false;
  bool are_writers_known_ = false;
  SnapshotOrigin origin_;
  std::uint64_t last_turn_ = 0;
  std::chrono::steady_clock::time_point last_time_;
  std::uint64_t begun_ = 0;  ///< as the first member
  SnapshotFacts facts_;      ///< of terms that are forgotten
  std::optional<Taken> taken_;
  Gather gather_;
  std::uint64_t spilled_turn_ = 0;
  Rank spilled_parts_ = 0;  ///< of that turn

  mutable std::mutex mutex_;  ///< held to change what follows, and by other threads to read it
  std::string path_;          ///< of the folder, where this process has last seen it
  std::string spared_;        ///< for a rollback
  std::list<Term> terms_{1};  ///< the present one last; nobody waits for the disk when one ends
};

}  // namespace concerto
