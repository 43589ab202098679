// Completes the sums for an owner's slice of a tile if some workers' sums have missed their deadline.
//
// In the first pass, a late worker's last sums stand in for the new ones. A residual holds only for the rows at which
// it was taken, so it is moved as those of the other workers have moved since. The later passes only set the lengths of
// the steps, so the products of the other workers are scaled up by the missing interactions instead. A row keeps its
// value if too few of its interactions took part.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "cluster/relaxed/piece.hpp"

namespace concerto {

class LateSums {
 public:
  /// Residuals and products are estimated only from so many interactions for each factor. Fewer do not span the
  /// directions of the missing ones, so the steps would be too long, and training would diverge.
  static constexpr EntryIndex kInteractionsPerFactor = 4;

  /// A row's sums of the first pass begin with a residual of `residual_floats`.
  explicit LateSums(RowIndex rows = 0, std::size_t residual_floats = 0)
      : counts_(rows), residual_floats_(residual_floats) {}
  /// Call this for each worker in order. It sends sums for the rows at `places` of the slice, of which it has `counts`
  /// interactions. `places` must outlive this object.
  void add_worker(std::span<const RowIndex> places, std::span<const RowIndex> counts);

  /// Keeps the sums of a first pass, even if they are late.
  void keep(const Piece& piece);
  /// Returns the sums of all workers, one after another, with `width` floats for a row. `current` has the payloads that
  /// came in time, by worker.
  [[nodiscard]] std::vector<float> complete(std::uint32_t pass, std::span<const Payload> current, std::size_t width);
  /// Returns the places of the rows that must keep their values after the passes so far.
  [[nodiscard]] std::vector<RowIndex> unsolved_rows() const;

 private:
  struct Worker {
    std::span<const RowIndex> places;
    std::vector<RowIndex> counts;
    Payload last{};
    Payload before_last{};  ///< Only until the pass is complete.
    std::uint32_t reuses = 0;
  };
  void move_late_residuals(std::span<const Payload> current, std::span<const EntryIndex> present, std::size_t width);

  std::vector<Worker> workers_;
  std::vector<EntryIndex> counts_;
  std::size_t residual_floats_;
  std::vector<bool> is_unsolved_;
};

}  // namespace concerto
