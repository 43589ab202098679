// The rounds of a sweep, and the state machine that takes a worker through them.
//
// Every round has the same three stages. Its step computes and packs a piece for each peer, one exchange moves all
// pieces, and installing takes up what has come. A piece is identified by its epoch, side, round and sender, and the
// round says which block and pass it belongs to. All workers derive the same list of rounds, so the sequence of
// exchanges never depends on timing.
#pragma once

#include <cstdint>
#include <vector>

#include "cluster/effects.hpp"
#include "cluster/sync/rotation.hpp"

namespace concerto {

/// A round begins only when the round that is so many before it has been installed. This bounds the buffers.
inline constexpr std::uint32_t kRoundsInFlight = 3;

struct SweepRound {
  RoundKind kind = RoundKind::kRows;
  std::uint32_t block = 0;  ///< The number of the group of blocks, or of the tile.
  std::uint32_t pass = 0;
  std::uint32_t after = 0;  ///< The step may begin once so many rounds are installed.
  bool exchanges = true;    ///< False if no worker sends anything to another.
  /// At a relaxed level, this worker's predicted work in the step. A step without any is not skipped.
  double work = 0.0;
};

/// What a sweep that solves rows consists of.
struct SweepOutline {
  bool has_totals = false;
  bool has_samples = false;
  std::uint32_t row_rounds = 1;
  bool sends_rows = true;
  std::uint32_t tiles = 0;
  std::uint32_t passes = 1;
  bool is_relaxed = false;
  bool has_tally = false;
};

[[nodiscard]] std::vector<SweepRound> plan_rounds(const SweepOutline& sweep);
[[nodiscard]] std::vector<SweepRound> plan_rounds(const Rotation& rotation, bool is_relaxed = false);

/// One worker's progress through one sweep. Steps, exchanges and installations each begin in the order of the rounds.
class SweepSchedule {
 public:
  SweepSchedule() = default;
  /// Appends the first steps to `out`, as every event appends what has become possible. A sole worker exchanges
  /// nothing. At a relaxed level, a step is listed only when the one before has ended, because it may be skipped by
  /// then. The caller may run steps of rows before they are listed.
  SweepSchedule(std::uint32_t epoch, Side side, std::vector<SweepRound> rounds, Rank workers, EffectList& out,
                bool is_relaxed = false);

  void step_finished(const StepId& step, EffectList& out);
  void rows_exchanged(const StepId& step, EffectList& out);
  void rows_installed(const StepId& step, EffectList& out);

  [[nodiscard]] bool is_complete() const noexcept { return installed_ == rounds_.size(); }
  /// Returns whether this worker has work of its own, rather than waiting for others.
  [[nodiscard]] bool owes() const noexcept { return finished_ < started_ || installed_ < installing_; }
  /// Returns the round of the first step that is not finished, or the last round.
  [[nodiscard]] std::uint32_t round() const noexcept;

 private:
  void advance(EffectList& out);

  std::uint32_t epoch_ = 1;
  Side side_ = Side::kItems;
  std::vector<SweepRound> rounds_;
  std::vector<bool> has_arrived_;
  std::uint32_t steps_ahead_ = 1;
  // The numbers of rounds that have reached each stage.
  std::uint32_t started_ = 0;
  std::uint32_t finished_ = 0;
  std::uint32_t installing_ = 0;
  std::uint32_t installed_ = 0;
};

}  // namespace concerto
