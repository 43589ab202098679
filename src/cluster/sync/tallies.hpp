// The round that ends an iteration at a relaxed level. Its pieces carry each worker's part of the loss. With SGD, they
// also take replicas of the home side to the worker's successors.
#pragma once

#include <span>
#include <vector>

#include "cluster/recovery/holdings.hpp"
#include "cluster/relaxed/piece.hpp"
#include "train/training_run.hpp"

namespace concerto {

/// `sums` is empty if this worker has measured nothing. The blocks `replicated` are saved in `run` and go to the
/// `successors`, which are distances along the ring of workers.
[[nodiscard]] std::vector<Piece> make_tallies(TrainingRun& run, bool has_untrained_rows, const Exchange& sums,
                                              std::span<const EpochBlock> replicated, std::span<const Rank> successors);

/// Keeps what the tallies of all workers have brought, however late.
class ReceivedTallies {
 public:
  /// Stores the replicas in `run`.
  void take(TrainingRun& run, std::span<const Piece> pieces);
  /// Fills in the newest part of the loss that each worker has sent. Returns false if some worker has none, or if this
  /// worker was left behind. Most parts would then be old, and the loss would seem to have converged.
  [[nodiscard]] bool complete(const TrainingRun& run, const Exchange& sums) const;
  /// Returns whether some worker has rows that it has skipped in every iteration.
  [[nodiscard]] bool has_untrained_rows() const noexcept;

 private:
  struct Received {
    std::vector<std::byte> part;  ///< It is empty if the tally had no loss.
    bool is_current = false;
    bool has_untrained_rows = false;
  };
  std::vector<Received> last_;  ///< By worker.
};

}  // namespace concerto
