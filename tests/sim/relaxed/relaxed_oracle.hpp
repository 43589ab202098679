// Checks the course of a relaxed job: its steps, deadlines, epochs and barriers. It sees the effects of all nodes. A
// broken promise is thrown as a std::logic_error. relaxed_copies.hpp checks the rows.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "sim/relaxed/relaxed_plot.hpp"
#include "sim/relaxed/worker_sweep.hpp"

namespace concerto::sim {

class RelaxedOracle {
 public:
  /// `plot` must outlive this object.
  explicit RelaxedOracle(const RelaxedPlot& plot);

  void step_begins(const WorkerSweep& sweep, const RunStep& step);
  static void check_last_iteration(const WorkerSweep& sweep, const RunStep& step);
  void step_finished(const WorkerSweep& sweep, const RunStep& step);
  void piece_arrived(Rank from, Rank to, RoundPosition round);
  /// `furthest` is the highest sweep that any worker has entered.
  void round_ends(const WorkerSweep& sweep, std::uint32_t round, std::uint32_t furthest);
  void barrier_reached(const WorkerSweep& sweep, const MeasureEpoch& measure);
  void epoch_decided(Rank rank, const DecideEpoch& decide);
  /// `may_be_early` says that some worker has asked for an end.
  void training_ends(Rank rank, bool may_be_early) const;

  /// Returns whether no step has been skipped and no round has ended without a piece so far.
  [[nodiscard]] bool is_on_time() const noexcept { return !last_miss_; }

 private:
  enum class Presence : std::uint8_t { kPresent, kAbsent, kReturned };
  struct Worker {
    std::map<PieceSlot, std::uint32_t> done;  ///< By slot, the number of the iteration after the one that last did it.
    std::vector<PieceSlot> skipped_first;
    std::vector<Presence> peers;                        ///< What it must think of the others.
    std::vector<std::optional<RoundPosition>> arrived;  ///< By sender, the round of the last piece.
    std::optional<RoundPosition> finished;
    std::uint32_t decided = 0;
  };

  void deadline_missed(const WorkerSweep& sweep, bool skips_rows);
  void check_presence(const WorkerSweep& sweep, const RunStep& step);
  void check_order_of_blocks(const WorkerSweep& sweep, const RunStep& step) const;
  void check_lag_of_work(const WorkerSweep& sweep) const;

  const RelaxedPlot& plot_;
  std::vector<Worker> workers_;
  std::optional<std::uint32_t> last_miss_;  ///< The last iteration in which a deadline was missed.
  /// By epoch, the sweep after which its barrier took place.
  std::map<std::uint32_t, std::uint32_t> barriers_;
  std::optional<std::uint32_t> last_epoch_;
};

}  // namespace concerto::sim
