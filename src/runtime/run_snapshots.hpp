// The snapshots of a run, as one of its processes has to do with them: the state that it begins with, when the next
// one is due, and which rows it writes. The first process holds the folder. Where all ranks see that, each writes its
// own rows; else the first writes all, and is sent the users that it does not have.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/base/thread_pool.hpp"
#include "concerto/config/config.hpp"
#include "concerto/config/snapshot_interval.hpp"
#include "concerto/model/snapshot_writer.hpp"
#include "concerto/train/sharded.hpp"
#include "concerto/train/state.hpp"

#include "runtime/metrics/snapshot_facts.hpp"
#include "runtime/rank_steps.hpp"
#include "setup/training_data.hpp"

namespace concerto {

/// From one thread at a time. What is given outlives this.
class RunSnapshots final : public StateTaker {
 public:
  /// `config` names a folder, and has what follows from the data.
  RunSnapshots(const Config& config, const TrainOptions& options, bool resumes, ThreadPool& pool, const Log& log);

  /// One of the two comes first. Takes the folder, and returns the state to go on from, if any. The errors of
  /// snapshot_fit.hpp, SnapshotFolder and restore_snapshot.
  [[nodiscard]] std::optional<TrainingState> begin_alone(const Dataset& train, const HeldOut* validation);
  /// By all ranks. The first one reads, and all get its state or its error.
  [[nodiscard]] std::optional<TrainingState> begin_together(const SharedData& data, const ShardedTrainer& trainer,
                                                            RankSteps& steps);

  /// Where snapshots go by epochs, this waits for the one before, but not so long that a rank seems stalled.
  [[nodiscard]] StateWish wish(std::uint32_t epoch) override;
  void take(const StateView& state) override;
  /// What the last take() has left to be gathered by rank 0, on all ranks or none; gathered() follows when it is.
  [[nodiscard]] std::optional<PartialGather> gathering();
  void gathered();

  // For snapshots amid epochs (block_snapshots.hpp).
  [[nodiscard]] bool is_due(std::uint32_t epoch) const;
  [[nodiscard]] bool is_busy() const { return writer_ && writer_->is_busy(); }
  [[nodiscard]] bool do_all_write() const noexcept { return do_all_write_; }
  /// While not busy. Of ranks but the first only the epoch and the part matter.
  void write_blocks(const TrainingCourse& course, std::vector<SnapshotTable> tables, SnapshotPart part);

  /// Until this process's parts are durable.
  void wait();
  /// Of the first process, once all others have waited: finishes what they have written.
  [[nodiscard]] SnapshotFacts finish();

 private:
  /// A snapshot that the writer has not been given yet.
  struct Taken {
    std::uint64_t turn = 0;
    SnapshotHead head;
    SnapshotPart part;
  };
  /// Rows of users on their way to the first rank: by rank, then by table.
  struct Gather {
    std::vector<SnapshotTable> tables;
    std::vector<float> mine;
    std::vector<float> all;
  };
  /// Blocks that are in `epoch` at least are taken before the run ends with that epoch.
  [[nodiscard]] static std::uint64_t turn_of(std::uint32_t epoch, bool is_at_its_end) {
    return 2 * std::uint64_t{epoch} + (is_at_its_end ? 1 : 0);
  }
  [[nodiscard]] std::optional<TrainingState> take_folder(const Dataset& train);
  void find_writers(RankSteps& steps);
  void count_from(std::uint64_t turn);
  Taken& begin_turn(std::uint64_t turn, const TrainingCourse& course);
  void hand_over();

  const Config& config_;
  const TrainOptions& options_;
  bool resumes_;
  ThreadPool& pool_;
  const Log& log_;
  SnapshotInterval interval_;
  Rank rank_ = 0;
  Rank ranks_ = 1;
  const ShardPlan* plan_ = nullptr;  ///< of ranks
  bool do_all_write_ = false;
  std::string data_line_;
  std::uint64_t last_turn_ = 0;
  std::chrono::steady_clock::time_point last_time_;
  std::uint64_t begun_ = 0;
  SnapshotFacts facts_;
  std::optional<Taken> taken_;
  Gather gather_;
  std::optional<SnapshotFolder> folder_;
  std::optional<SnapshotWriter> writer_;
};

}  // namespace concerto
