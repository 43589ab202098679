// What surrounds the steps of a training, in one process or on a rank of several: what is measured and decided after
// each epoch, whether it has momentum, what is kept, and the result. Every rank decides from the same numbers, so that
// all decide alike.
//
// Buffers to be exchanged are laid out here and exchanged by whoever drives the training. One process has nobody to
// exchange them with, and calls the same functions in the same order.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "concerto/train/adopted_course.hpp"
#include "concerto/train/salvage.hpp"
#include "concerto/train/state.hpp"

#include "train/epoch_measures.hpp"
#include "train/epoch_start.hpp"
#include "train/start.hpp"
#include "train/training_run.hpp"
#include "train/training_way.hpp"

namespace concerto {

struct EpochBlock;
struct RecoveryPlan;
struct Standing;

class Training {
 public:
  /// Both outlive this.
  Training(TrainingRun& run, TrainingWay& way);

  /// What all must know of the data before the first epoch: the mean and the range of its values.
  [[nodiscard]] Exchange facts();
  void take_facts();
  /// Instead, from a rank that has them.
  void take_facts(double mean, ValueRange values);
  [[nodiscard]] bool has_facts() const noexcept { return has_facts_; }

  /// Before the first epoch.
  void tie(Continuity continuity);
  /// The epoch that is to be trained next; one after the last where none is.
  [[nodiscard]] std::uint32_t next_epoch() const noexcept {
    return (stopped_early_ || has_converged() || phase_ == Phase::kOver ? most_epochs_ : course_.epoch) + 1;
  }
  /// Of epochs that were trained elsewhere.
  void adopt_records(std::vector<EpochRecord> epochs) { course_.epochs = std::move(epochs); }
  /// Where they were measured: for decide() or salvage(), whichever comes.
  void adopt_measured(AdoptedCourse course) { adopted_ = std::move(course); }

  /// Items come first in an epoch.
  void begin_sweep(std::uint32_t epoch, Side side);
  /// The steps of the epoch are done: own rows go to the host, or a GPU is waited for.
  void end_steps();
  /// In place: all workers have ended their steps without a failure. Until then, the rows that arrived may be wrong,
  /// because an aborted NCCL kernel lets those of its peers finish.
  void confirm_steps() noexcept { is_epoch_complete_ = true; }
  /// Begins with that. `stop`: this rank has been asked to stop; then all do, after this epoch. `adjourn` likewise.
  void measure(std::uint32_t epoch, bool stop, bool adjourn = false);
  [[nodiscard]] Exchange sums() { return measures_.exchange(); }
  /// Does training go on after this epoch? Error on divergence, and where copies differ.
  [[nodiscard]] bool decide(std::uint32_t epoch);
  [[nodiscard]] bool is_adjourned() const { return measures_.does_anyone_adjourn(); }
  [[nodiscard]] std::span<const EpochRecord> epochs() const noexcept { return course_.epochs; }
  /// The record of the last decided epoch.
  [[nodiscard]] const EpochRecord& last_epoch() const noexcept { return record_; }
  /// Training was stopped within an epoch, of which nothing is kept. Error{kCancelled} if it was the first.
  void stop_within_epoch();

  /// What is kept goes into the host's tables. True where users were solved once more, each rank its own.
  [[nodiscard]] bool restore_kept();
  /// Does the same, and calls `before_solving` if users are about to be solved once more.
  [[nodiscard]] bool restore_kept(const std::function<void()>& before_solving);
  /// Measures what is kept, where that has not been done; then come sums() and take_result().
  void measure_result();
  void take_result();
  /// Once.
  [[nodiscard]] TrainResult finish();

  /// The host's tables are blocks of different sweeps, each of `epoch` at least. They may yet be measured.
  void keep_unmeasured(std::uint32_t epoch);
  /// Declares that all of these blocks have completed that epoch as the last one.
  void close_unmeasured() {
    kept_.is_mixed = false;
    run_.options.epochs = kept_.epoch;
    is_closed_ = true;
  }
  /// 0: none.
  [[nodiscard]] std::uint32_t kept_epoch() const noexcept {
    if (adopted_ && adopted_->best_epoch > 0) return adopted_->best_epoch;
    return has_facts_ ? kept_.epoch : 0;
  }

  // Only the workers of a job call the following, as sharded.hpp describes. They are defined with the cluster code, in
  // training_recovery.cpp.
  /// Instead of whatever is left to do, on a rank of several: the result, without the others. Error on divergence.
  [[nodiscard]] Salvage salvage();
  struct Progress {
    double mean = 0.0;
    ValueRange values;
    bool was_stopped = false;
    TrainingCourse course;
  };
  [[nodiscard]] std::string encode_progress() const;
  /// Error{kCorrupt} for other bytes.
  [[nodiscard]] static Progress parse_progress(std::string_view bytes);
  [[nodiscard]] Standing standing() const;
  /// Copies the kept epoch of one side to the holdings.
  void save_kept(Side side);
  void suspend();
  void recompute(std::span<const EpochBlock> users);
  void restore(const RecoveryPlan& plan, Rank place, Progress progress);
  /// Before finish(), where users are partitioned: the table holds all blocks of the result that are here, and no
  /// others.
  void collect_kept_users();
  void go_by(TrainingWay& way) noexcept { way_ = &way; }

 private:
  /// Has the values of Standing::Phase.
  enum class Phase : std::uint8_t { kTraining, kUnmeasured, kOver };

  /// The epoch that is kept. Its factors are in the host's tables, or here where a later epoch may be the worse one, or
  /// may never be complete.
  struct Kept {
    std::uint32_t epoch = 0;
    double score = 0.0;       ///< the stop metric
    bool is_sampled = false;  ///< rankings of the test part are of some users
    bool is_aside = false;    ///< its factors are the next two, as far as they can_be_aside()
    bool is_mixed = false;    ///< users were solved against other items than these
    FactorTable users;
    FactorTable items;
    std::optional<MetricValues> test;
    std::optional<MetricValues> validation;

    /// By side. While one is set, the table is on the GPU instead, and of() downloads it.
    std::array<std::function<FactorTable()>, 2> downloads;

    [[nodiscard]] FactorTable& of(Side side) {
      FactorTable& table = side == Side::kUsers ? users : items;
      if (const auto download = std::exchange(downloads[static_cast<std::size_t>(side)], {})) table = download();
      return table;
    }
  };

  struct TableView {
    FactorTable* factors = nullptr;
    std::span<float> rates;
  };

  [[nodiscard]] ValueRange range_of_facts(std::size_t chunks) const;
  [[nodiscard]] bool stops_early() const { return run_.options.stop_after > 0 && run_.validation.own != nullptr; }
  [[nodiscard]] MeasurePlan plan_of(std::uint32_t epoch) const;
  [[nodiscard]] MeasurePlan plan_of_result() const;
  [[nodiscard]] bool is_best(double score) const;
  void resume(TrainingState state);
  void show_state();
  /// Whether the state can be shown during the next epoch, from `start_`, so that the GPU does not wait for the copy.
  [[nodiscard]] bool can_defer_state() const;
  void show_deferred_state();
  void show(std::array<TableView, 2> tables);
  [[nodiscard]] bool has_waited_in_vain() const;
  /// Once the loss has converged, the options of the run name the next epoch as the last one.
  void find_last_epoch();
  [[nodiscard]] bool has_converged() const noexcept {
    return course_.epoch == run_.options.epochs && course_.epoch < most_epochs_;
  }
  /// Partitioned users are not copied merely because a worker may be lost. They can be solved again, or have replicas.
  [[nodiscard]] bool can_be_aside(Side side) const { return !run_.is_partitioned(side) || stops_early(); }
  [[nodiscard]] bool is_aside(Side side) const { return kept_.is_aside && can_be_aside(side); }
  [[nodiscard]] bool has_others() const { return run_.sharding.ranks > 1 || run_.sharding.is_elastic; }
  void set_kept_aside();
  void take_kept_back();
  [[nodiscard]] bool is_kept_unsettled() const;
  void keep(std::uint32_t epoch, double score, std::optional<MetricValues> test,
            std::optional<MetricValues> validation);

  // training_recovery.cpp
  /// Leaves the tables and the kept epoch of a GPU as those of a CPU would be after an epoch that was not decided.
  void leave_epoch();
  void suspend(Side side);
  void restore(Side side, std::span<const std::uint32_t> clocks);
  /// Moves the blocks of the kept epoch that the host's table lacks there from the holdings.
  void load_kept(Side side);
  /// One more half-sweep over the users of `owner`, without momentum.
  void settle_users_of(Rank owner);

  void require_no_collapse() const;

  // adopted_course.cpp
  /// Is `epoch`, which has just been measured, still to be decided? Else training had ended before it.
  [[nodiscard]] bool take_adopted_course(std::uint32_t epoch);
  void keep_adopted_best(AdoptedCourse& adopted);

  TrainingRun& run_;
  TrainingWay* way_;
  std::uint32_t most_epochs_ = run_.options.epochs;
  EpochMeasures measures_;
  std::vector<Metric> stop_metrics_;  ///< the one that decides
  std::vector<std::byte> facts_;
  ValueRange values_;  ///< of all training entries

  std::chrono::steady_clock::time_point epoch_begin_ = std::chrono::steady_clock::now();
  std::chrono::steady_clock::time_point measure_begin_;
  EpochRecord record_;
  TrainingCourse course_;
  StateTaker* taker_ = nullptr;
  bool has_facts_ = false;
  double highest_loss_ = 0.0;  ///< a loss that still grows above it has no bound
  Kept kept_;
  std::optional<EpochStart> start_;  ///< on the GPU of a worker, until the epoch is decided
  bool is_epoch_complete_ = false;   ///< the GPU has finished its steps, with all exchanges
  bool is_state_deferred_ = false;
  std::optional<AdoptedCourse> adopted_;
  RowIndex remade_users_ = 0;      ///< of its best epoch
  bool has_backend_kept_ = false;  ///< the backend's tables are those of the kept epoch
  bool was_stopped_ = false;
  bool is_closed_ = false;
  bool stopped_early_ = false;
  bool have_steps_ended_ = false;
  bool is_suspended_ = false;  ///< all is in the holdings, and the tables mean nothing
  Phase phase_ = Phase::kTraining;
};

}  // namespace concerto
