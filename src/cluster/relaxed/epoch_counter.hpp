// Counts epochs at the relaxed levels, and decides when the workers meet at a barrier.
//
// An iteration is one sweep over each side. Except for the first, it counts as a whole epoch only if no worker has
// skipped anything. Workers may see different tallies, so each adopts the highest count that it hears of.
//
// Whatever needs a collective operation, such as an evaluation, a checkpoint or the end of training, needs a barrier.
// Any worker may call for one. A worker that knows of the call waits for all others, and votes for the barrier in its
// tally if it has had every piece of the iteration. The barrier takes place if all vote. Every voter sees that, because
// no voter can go on without the others.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <utility>

#include "cluster/relaxed/piece.hpp"

namespace concerto {

class EpochCounter {
 public:
  /// `completed` epochs of at most `epochs` lie before the first iteration. See `DeadlineOptions::stops_by_loss`.
  EpochCounter(std::uint32_t completed, std::uint32_t epochs, bool stops_by_loss = false);

  /// Asks that the present epoch end at a barrier.
  void call_barrier() noexcept { called_ = std::max(called_, barriers_ + 1); }
  /// Asks that the next iteration be the last, or the present one if it can still `follow_closing`.
  void close() noexcept;
  void hear(const PeerStatus& status) noexcept;
  void begin_iteration() noexcept;
  /// Makes the present iteration the last if that has been asked for since it began. Returns whether it did.
  [[nodiscard]] bool follow_closing() noexcept { return is_closing_ && !std::exchange(is_last_, true); }
  /// `tallies` has an element for each worker, which is empty if its tally has missed the deadline. If `counts` is
  /// false, the iteration is no progress. Returns whether it has completed an epoch at a barrier.
  [[nodiscard]] bool end_iteration(std::span<const std::optional<Tally>> tallies, bool counts);

  [[nodiscard]] double progress() const noexcept { return progress_; }
  [[nodiscard]] std::uint32_t completed() const noexcept { return static_cast<std::uint32_t>(progress_); }
  [[nodiscard]] bool is_called() const noexcept { return called_ > barriers_; }
  /// Returns whether the present iteration is meant to be the last.
  [[nodiscard]] bool is_last() const noexcept { return is_last_; }
  [[nodiscard]] PeerStatus status() const noexcept {
    return {.progress = at_start_, .barriers = called_, .is_closing = is_closing_};
  }

 private:
  std::uint32_t epochs_;
  bool stops_by_loss_;
  double progress_;
  double at_start_ = progress_;
  double heard_ = 0.0;
  std::uint32_t barriers_ = 0;
  std::uint32_t called_ = 0;
  bool is_closing_ = false;
  bool is_last_ = false;
};

}  // namespace concerto
