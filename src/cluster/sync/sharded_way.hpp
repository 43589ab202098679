// The numerical side of the rounds of a sweep (sweep_schedule.hpp). There are two ways: solvers that solve rows use
// owners and mirrors (mirroring_way.cpp), and SGD lets parts of one matrix circulate (rotating_way.cpp).
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "cluster/sync/routes.hpp"
#include "cluster/sync/sharded.hpp"
#include "cluster/sync/sweep_schedule.hpp"
#include "train/metrics/item_batches.hpp"
#include "train/training_strategy.hpp"

namespace concerto {

class ShardedWay : public TrainingStrategy {
 public:
  /// `run` and `link` must outlive the way.
  ShardedWay(TrainingRun& run, const WorkerLink& link);

  /// Returns the rounds of the sweep that has been begun.
  [[nodiscard]] const std::vector<SweepRound>& rounds() const noexcept { return rounds_; }
  /// Returns the sizes of their pieces, as `DeviceCollectives::agree_on_rounds` takes them.
  [[nodiscard]] std::vector<std::uint64_t> digests_of_rounds() const;
  void run_step(const StepId& step) final;
  /// Returns the buffer of a round, from the end of its step until it is installed.
  [[nodiscard]] Transfer& transfer(const StepId& step) { return transfers_[step.round % kRoundsInFlight]; }
  /// Does nothing if the round is installed already.
  void install(const StepId& step);
  /// Takes all rounds of the sweep that has been begun one after another, and waits for each exchange.
  void run_rounds_now(std::uint32_t epoch, Side side);

  // At the relaxed levels, these two replace `run_step` and `install`. The way does not handle a tally.
  /// Returns a piece for each worker, or none.
  [[nodiscard]] virtual std::vector<Piece> make_pieces(const StepId& step, const StepOrder& order) = 0;
  virtual void take_pieces(const StepId& step, std::span<const Piece> pieces) = 0;
  /// Sets `Iteration::number` for the next sweep.
  void set_iteration(std::uint32_t number) noexcept { iteration_ = number; }
  /// Returns the largest change that a late piece has made since the last call, relative to the norm of its rows.
  [[nodiscard]] double take_drift() noexcept { return std::exchange(drift_, 0.0); }

  void end_epoch() override {}  // Each step has noted its rows.
  void measure_metrics(Scorer scorer, MeasuredPart& part, RowIndex one_in, MetricSums& sums) final;

  /// Declares that the workers are connected anew, and that some of them may be new.
  virtual void forget_peers() {}
  /// Hands over the mirrors that `copy_mirrors` would copy. The way cannot be used afterwards.
  [[nodiscard]] virtual MirrorCopy release_mirrors() { return {}; }
  /// Rows of this rank's making that are on the host when the step is done, and those that are with end_epoch().
  [[nodiscard]] virtual std::vector<TableRows> changed_rows(const StepId& step) const = 0;
  [[nodiscard]] virtual std::vector<TableRows> changed_rows_of_epoch() const = 0;
  [[nodiscard]] virtual MoveFacts facts() const = 0;

 protected:
  [[nodiscard]] virtual RoundShape shape_of(std::uint32_t round) const = 0;
  virtual void compute(const StepId& step, std::span<float> outgoing) = 0;
  virtual void take_up(const StepId& step, std::span<float> incoming) = 0;
  /// Returns a table of all items if every worker has one, and otherwise null. All workers call this together.
  [[nodiscard]] virtual const RowStore* all_items() { return nullptr; }
  /// Adds the errors of held-out ratings if the mirrors include their items, and returns whether they do.
  [[nodiscard]] virtual bool measure_mirrored_ratings(const Scorer& /*scorer*/, const MeasuredPart& /*part*/,
                                                      MetricSums& /*sums*/) {
    return false;
  }
  /// Returns whether the interactions of the own users are complete, and have the items' own numbers as columns.
  [[nodiscard]] virtual bool has_plain_user_entries() const { return false; }

  /// Moves rows outside the rounds of a sweep, and returns them in packed form. All workers call this together.
  std::span<const float> move_now(const RowRoute& route, const RowStore& source);
  [[nodiscard]] std::span<const float> move_now(const RoundShape& shape,
                                                const std::function<void(std::span<float>)>& pack);
  /// Replaces an array in the backend's memory by its sum over the workers, in two exchanges outside the rounds of a
  /// sweep. Each worker adds up one part, so it sends about twice the array. All workers call this together.
  void sum_now(std::span<float> values);
  [[nodiscard]] const data::Team& team() const noexcept { return link_.team; }

  /// Does the step of a round, and returns what it has packed as a piece for each worker.
  [[nodiscard]] std::vector<Piece> compute_pieces(const StepId& step);
  /// Calls `install`, which changes the rows that `read` returns. If the piece is late, notes how far they have moved.
  void install_and_measure(const Piece& piece, const std::function<std::vector<float>()>& read,
                           const std::function<void()>& install);

  std::vector<SweepRound> rounds_;
  std::uint32_t iteration_ = 0;
  BackendFloats scratch_{run_.backend, "exchange buffers"};

 private:
  [[nodiscard]] RowStore fetch_items(RowRange rows);
  void visit_all_items(const VisitItems& visit);
  void visit_own_items(const VisitItems& visit);
  [[nodiscard]] TopKResult rank_together(const TopKQuery& query);
  [[nodiscard]] CompressedRows seen_items();

  const WorkerLink& link_;
  std::vector<Transfer> transfers_;
  std::array<std::optional<StepId>, kRoundsInFlight> awaited_;  ///< By buffer, its round until that is installed.
  double drift_ = 0.0;
  CompressedMatrix seen_;  ///< The interactions of the own users, if rankings need them and the run has them otherwise.
};

/// If the run has mirrors, this changes the columns of its interactions to rows of the mirrors, and loads them into the
/// backend.
[[nodiscard]] std::unique_ptr<ShardedWay> make_mirroring_way(TrainingRun& run, const WorkerLink& link);
[[nodiscard]] std::unique_ptr<ShardedWay> make_rotating_way(TrainingRun& run, const WorkerLink& link);

}  // namespace concerto
