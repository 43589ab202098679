// The control logic around the training steps, for a single process or for one worker of a job. It evaluates each
// epoch, decides whether to continue and whether to use momentum, keeps the best epoch, and builds the result. Every
// worker decides from the same numbers, so all decide alike.
//
// This class lays out the buffers that workers must exchange, and the caller exchanges them. A single process calls the
// same functions in the same order, and skips the exchanges.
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

#include "train/epoch_measures.hpp"
#include "train/epoch_start_copy.hpp"
#include "train/salvage.hpp"
#include "train/start.hpp"
#include "train/state.hpp"
#include "train/training_run.hpp"
#include "train/training_strategy.hpp"

namespace concerto {

struct EpochBlock;
struct RecoveryPlan;
struct Standing;

class Training {
 public:
  /// `run` and the strategy `way` must outlive this object.
  Training(TrainingRun& run, TrainingStrategy& way);

  /// Returns the buffer that workers exchange before the first epoch, to learn the mean and the range of the data's
  /// values. Call `apply_data_stats` after the exchange.
  [[nodiscard]] Exchange prepare_data_stats();
  void apply_data_stats();
  /// Sets the mean and the range directly, with values from a worker that already has them.
  void apply_data_stats(double mean, ValueRange values);
  [[nodiscard]] bool has_data_stats() const noexcept { return has_facts_; }

  /// Sets the receiver of checkpoints, and resumes from a saved state if there is one. Call this before the first
  /// epoch.
  void set_checkpointing(Continuity continuity);
  /// Returns the next epoch to train, or the maximum number of epochs plus one if training is over.
  [[nodiscard]] std::uint32_t next_epoch() const noexcept {
    return (stopped_early_ || has_converged() || phase_ == Phase::kOver ? max_epochs_ : course_.epoch) + 1;
  }

  /// Starts a sweep over `side`. Each epoch begins with the items.
  void begin_sweep(std::uint32_t epoch, Side side);
  /// The same at a relaxed level. An epoch can then take several iterations, and a late worker can miss the first sweep
  /// of one. The workers agree on which iteration is the last.
  void begin_relaxed_sweep(std::uint32_t epoch, Side side, bool begins_iteration, bool is_last);
  /// Has the effect of `is_last` on a sweep that has begun without it. Call this before any row is solved.
  void make_iteration_last(Side side);
  /// Returns whether an epoch is evaluated or scored, which takes all workers.
  [[nodiscard]] bool is_measured_together(std::uint32_t epoch) const;
  /// Computes this worker's part of the loss if the algorithm needs it, and nothing that takes other workers.
  void measure_loss(std::uint32_t epoch);
  /// Records an epoch that has ended without a barrier. With `has_loss`, `sums` has the parts of all workers.
  void conclude_tallied_epoch(std::uint32_t epoch, bool has_loss);
  /// Declares that the epoch which is measured next is the last, or is not.
  void set_last_epoch(std::uint32_t epoch, bool is_last);
  /// Returns whether the next epoch is to be the last, as far as this worker knows.
  [[nodiscard]] bool is_closing() const noexcept { return course_.epoch + 1 >= run_.options.epochs; }
  /// Ends the steps of an epoch. Copies this worker's rows to the host, or waits for the GPU.
  void end_steps();
  /// Confirms that all workers have ended their steps without a failure. This is needed if NCCL exchanges the factors
  /// in device memory, where a successful exchange proves nothing: an aborted NCCL kernel lets its peers' kernels
  /// finish with rows that may be wrong.
  void confirm_steps() noexcept { is_epoch_complete_ = true; }
  /// Calls `end_steps` if necessary, and computes this worker's part of the epoch's loss and metrics. If any worker
  /// passes `stop`, all stop after this epoch. If any passes `adjourn`, all pause for a change of membership.
  /// All must pass the same `is_trained`. An epoch with untrained rows has no loss, no checkpoint and no stop.
  void measure(std::uint32_t epoch, bool stop, bool adjourn = false, bool is_trained = true);
  [[nodiscard]] Exchange sums() { return measures_.exchange(); }
  /// Processes the exchanged sums. Returns false if a stop request, early stopping or convergence ends training, but
  /// not merely because `epoch` is the last. Throws Error if training has diverged or if replicas differ.
  [[nodiscard]] bool conclude_epoch(std::uint32_t epoch);
  [[nodiscard]] bool is_pause_requested() const { return measures_.does_anyone_adjourn(); }
  [[nodiscard]] std::span<const EpochRecord> epochs() const noexcept { return course_.epochs; }
  /// Returns the record of the last epoch that `conclude_epoch` has processed.
  [[nodiscard]] const EpochRecord& last_epoch() const noexcept { return record_; }
  /// Handles a stop in the middle of an epoch, whose work is discarded. Throws Error{kCancelled} if no epoch has been
  /// completed.
  void stop_within_epoch();

  /// Moves the factors of the kept epoch (the one that becomes the result) into the host's matrices. Returns true if
  /// the users had to be solved once more, which each worker does for its own users. In that case, `before_solving` is
  /// called first.
  [[nodiscard]] bool restore_best_epoch(const std::function<void()>& before_solving = [] {});
  /// Computes the metrics that are still missing for the epoch that becomes the result. The caller must then exchange
  /// `sums` and call `apply_result_metrics`.
  void evaluate_result();
  void apply_result_metrics(const data::Team& team = {});
  /// Returns the result. May be called only once.
  [[nodiscard]] TrainResult finish();

  /// Returns the epoch that would become the result, or 0 if there is none.
  [[nodiscard]] std::uint32_t kept_epoch() const noexcept { return has_facts_ ? kept_.epoch : 0; }

  // Only the workers of a job call the following functions, as sharded.hpp describes. They are defined with the cluster
  // code, in training_recovery.cpp.
  /// Abandons the remaining work, and builds a result without the other workers. Throws Error if training has diverged.
  [[nodiscard]] Salvage salvage();
  struct Progress {
    double mean = 0.0;
    ValueRange values;
    bool was_stopped = false;
    bool is_trained = true;  ///< Whether every row of the kept epoch has been trained.
    TrainingCourse course;
  };
  [[nodiscard]] std::string encode_progress(bool is_trained) const;
  /// Parses the output of `encode_progress`. Throws Error{kCorrupt} if it is malformed.
  [[nodiscard]] static Progress parse_progress(std::string_view bytes);
  [[nodiscard]] Standing recovery_status() const;
  /// Copies one side's blocks of the kept epoch (see `KeptEpoch`) into the run's store of block versions, `Holdings`.
  void save_best_blocks(Side side);
  void suspend();
  /// Solves lost blocks of the home side, if every worker has all of the other side.
  void recompute_home_blocks(std::span<const EpochBlock> blocks);
  void restore(const RecoveryPlan& plan, Rank place, Progress progress);
  /// Makes the partitioned matrices hold only the blocks that this worker has of the kept epoch (see `KeptEpoch`). Call
  /// this before `finish`.
  void collect_kept_rows();
  void set_strategy(TrainingStrategy& way) noexcept { strategy_ = &way; }

 private:
  /// Must have the same values as `Standing::Phase`.
  enum class Phase : std::uint8_t { kTraining, kOver };

  /// The epoch that will become the result. Its factors are in the host's matrices. They are copied here if a later
  /// epoch may be worse or may never complete.
  struct KeptEpoch {
    std::uint32_t epoch = 0;
    double score = 0.0;       ///< The early stopping metric.
    bool is_sampled = false;  ///< True if the test ranking metrics cover only a sample of the users.
    /// True if the factors are in `users` and `items` below, for each side for which `can_copy_kept` is true.
    bool is_copied = false;
    bool is_mixed = false;  ///< True if the users were solved against a different version of the items.
    FactorTable users;
    FactorTable items;
    std::optional<MetricValues> test;
    std::optional<MetricValues> validation;

    /// For each side, a function that downloads the copy of the factors if that copy is still on the GPU. `factors`
    /// calls and then clears it.
    std::array<std::function<FactorTable()>, 2> downloads;

    [[nodiscard]] FactorTable& factors(Side side) {
      FactorTable& table = side == Side::kUsers ? users : items;
      if (const auto download = std::exchange(downloads[static_cast<std::size_t>(side)], {})) table = download();
      return table;
    }
  };

  struct TableView {
    FactorTable* factors = nullptr;
    std::span<float> rates;
  };

  [[nodiscard]] ValueRange exchanged_value_range(std::size_t chunks) const;
  [[nodiscard]] bool stops_early() const { return run_.options.stop_after > 0 && run_.validation.own != nullptr; }
  [[nodiscard]] MeasurePlan epoch_measure_plan(std::uint32_t epoch) const;
  [[nodiscard]] MeasurePlan result_measure_plan() const;
  [[nodiscard]] bool is_best(double score) const;
  void resume(TrainingState state);
  void publish_state();
  /// Returns true if the checkpoint can be read during the next epoch from `start_`, the GPU's copy of the factors. The
  /// GPU then need not wait for the download.
  [[nodiscard]] bool can_defer_checkpoint() const;
  void publish_deferred_state();
  void publish_tables(std::array<TableView, 2> tables);
  [[nodiscard]] bool should_stop_early() const;
  /// Sets `run_.options.epochs` so that, once the loss has converged, the next epoch is the last.
  /// With `goes_on`, at least one more epoch is trained.
  void update_epoch_limit(bool goes_on = false);
  void begin_iteration(std::uint32_t epoch);
  void open_sweep(std::uint32_t epoch, Side side);
  void measure(std::uint32_t epoch, MeasurePlan plan, bool stop, StateWish wish, bool adjourn);
  [[nodiscard]] bool has_converged() const noexcept {
    return course_.epoch == run_.options.epochs && course_.epoch < max_epochs_;
  }
  /// Returns true if this side's factors may be copied into `kept_`. Partitioned rows are copied only for early
  /// stopping. They need no copy for recovery, because lost rows can be solved again or restored from replicas.
  [[nodiscard]] bool can_copy_kept(Side side) const { return !run_.is_partitioned(side) || stops_early(); }
  [[nodiscard]] bool has_kept_copy(Side side) const { return kept_.is_copied && can_copy_kept(side); }
  [[nodiscard]] bool is_distributed() const { return run_.sharding.ranks > 1 || run_.sharding.is_elastic; }
  void copy_kept_factors();
  void restore_kept_factors();
  [[nodiscard]] bool needs_final_user_sweep() const;
  void keep_as_best(std::uint32_t epoch, double score, std::optional<MetricValues> test,
                    std::optional<MetricValues> validation);

  // Defined in training_recovery.cpp.
  /// Abandons an epoch on a GPU before `conclude_epoch` has processed it. Leaves the matrices and `kept_` in the state
  /// that a CPU worker would have.
  void abandon_epoch();
  void suspend(Side side);
  void restore(Side side, std::span<const std::uint32_t> clocks);
  /// Completes the host's matrix with the missing blocks of the kept epoch (see `KeptEpoch`), which it moves out of the
  /// run's `Holdings`.
  void load_best_blocks(Side side);
  void salvage_own_rows();
  [[nodiscard]] RowIndex salvage_with_whole_side();
  /// Solves the home rows of `owner` once more, without momentum.
  void solve_final_users(Rank owner);

  void require_no_collapse(const data::Team& team = {}) const;

  TrainingRun& run_;
  TrainingStrategy* strategy_;
  std::uint32_t max_epochs_ = run_.options.epochs;
  EpochMeasures measures_;
  std::vector<Metric> stop_metrics_;  ///< The first element is the early stopping metric.
  std::vector<std::byte> facts_;
  ValueRange values_;  ///< The range of the values of all training interactions.

  std::chrono::steady_clock::time_point epoch_begin_ = std::chrono::steady_clock::now();
  std::chrono::steady_clock::time_point measure_begin_;
  std::chrono::steady_clock::time_point measure_end_;
  EpochRecord record_;
  TrainingCourse course_;
  StateTaker* taker_ = nullptr;
  bool has_facts_ = false;
  /// The loss limit for detecting divergence. A higher loss is an error if the loss has just risen or if the epoch is
  /// the last one. The limit does not apply with early stopping.
  double highest_loss_ = 0.0;
  KeptEpoch kept_;
  /// The GPU's copy of the factors from the start of the epoch, for a rollback or a deferred checkpoint.
  /// `conclude_epoch` frees it.
  std::optional<EpochStartCopy> start_;
  bool is_epoch_complete_ = false;  ///< True once the GPU has finished the epoch's steps, including all exchanges.
  bool is_state_deferred_ = false;
  bool has_backend_kept_ = false;  ///< True if the backend's matrices hold the factors of the epoch in `kept_`.
  bool was_stopped_ = false;
  bool is_closed_ = false;  ///< True if the workers have agreed that the present epoch is the last.
  bool stopped_early_ = false;
  bool have_steps_ended_ = false;
  bool is_suspended_ = false;  ///< True while all blocks are in the run's `Holdings`, and the matrices are invalid.
  Phase phase_ = Phase::kTraining;
};

}  // namespace concerto
