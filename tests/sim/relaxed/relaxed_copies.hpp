// Stands in for the trainers of a relaxed job. The contents of rows are version numbers, so it can check what each step
// reads and what each piece is applied to. A broken promise is thrown as a std::logic_error.
//
// The compute lane keeps the order of its effects, so an effect can act on the versions as soon as the node asks for
// it.
#pragma once

#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "sim/relaxed/relaxed_plot.hpp"
#include "sim/relaxed/worker_sweep.hpp"

namespace concerto::sim {

class RelaxedCopies {
 public:
  /// `plot` must outlive this object.
  explicit RelaxedCopies(const RelaxedPlot& plot);

  /// Checks the rows that a step reads, and returns its pieces. `is_on_time` says that no deadline has been missed yet.
  [[nodiscard]] std::vector<Piece> run_step(const WorkerSweep& sweep, const RunStep& step, double now, bool is_on_time);
  void step_finished(const WorkerSweep& sweep, const RunStep& step, double now);
  void piece_arrived(Rank from, Rank to, const Piece& piece);
  void install(const WorkerSweep& sweep, const InstallRows& install);
  void check_all_equal() const;

 private:
  /// What a piece carries. A version of solved rows is 1 plus the number of the sweep that solved them.
  struct Contents {
    std::uint64_t version = 0;
    std::uint64_t base = 0;     ///< The version to which a change applies.
    std::uint64_t updates = 0;  ///< For a part of SGD, the number of steps that have gone into it.
  };
  /// The owner and slot of some rows. Parts of SGD have no owner.
  using Block = std::pair<Rank, PieceSlot>;

  [[nodiscard]] Payload pack(const Contents& contents) const;
  [[nodiscard]] static Contents unpack(const Piece& piece);
  [[nodiscard]] std::vector<Piece> solve_rows(const WorkerSweep& sweep, const RunStep& step);
  [[nodiscard]] std::vector<Piece> train_part(const WorkerSweep& sweep, const RunStep& step, bool is_on_time);
  void check_rows_read(const WorkerSweep& sweep, bool is_on_time) const;
  void check_drift(const WorkerSweep& sweep, double now) const;
  void install_rows(const WorkerSweep& sweep, std::uint32_t round, const Piece& piece);

  const RelaxedPlot& plot_;
  std::vector<std::map<Block, Contents>> copies_;             ///< By worker.
  std::vector<std::map<Block, std::uint64_t>> arrived_;       ///< By worker, the newest versions that it has received.
  std::map<Block, std::map<std::uint64_t, double>> made_at_;  ///< The time when each version was complete.
};

}  // namespace concerto::sim
