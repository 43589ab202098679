// What a worker of a synchronous job holds, with a checksum in place of each group of rows. The stages of a round read
// and write the same things as the real ones in mirroring_way.cpp, wide_rows.cpp and rotating_way.cpp. Whatever a stage
// writes is a checksum of all that it has read, so a stage that runs too early or too late gives another value.
#pragma once

#include <array>
#include <cstdint>
#include <initializer_list>
#include <map>
#include <optional>
#include <span>
#include <stdexcept>
#include <vector>

#include "cluster/sync/sweep_schedule.hpp"

namespace concerto::test {

/// The sweeps of a job. They are the same in every epoch.
struct SweepPlot {
  Rank workers = 3;
  std::uint32_t epochs = 2;
  std::array<SweepOutline, 2> sweeps{};  ///< By side.
  bool fetches_mirrors = false;
  std::uint32_t parts_per_worker = 0;  ///< If this is not 0, an epoch is a rotation of SGD instead of the sweeps.
  std::uint64_t seed = 1;

  [[nodiscard]] bool rotates() const { return parts_per_worker > 0; }
  [[nodiscard]] Rotation rotation() const { return {workers, parts_per_worker, seed}; }
  [[nodiscard]] const SweepOutline& outline(Side side) const { return sweeps.at(static_cast<std::size_t>(side)); }
  [[nodiscard]] std::vector<SweepRound> rounds(Side side) const {
    return rotates() ? plan_rounds(rotation()) : plan_rounds(outline(side));
  }
  /// Returns the sides of an epoch's sweeps, in their order.
  [[nodiscard]] std::vector<Side> sides() const {
    return rotates() ? std::vector{Side::kItems} : std::vector{Side::kItems, Side::kUsers};
  }
};

inline void require_of_sweeps(bool holds, const char* otherwise) {
  if (!holds) throw std::logic_error(otherwise);
}

class SweepContents {
 public:
  using Value = std::uint64_t;

  /// `plot` must outlive the contents.
  SweepContents(const SweepPlot& plot, Rank rank) : plot_(&plot), rank_(rank), own_{2 * rank + 1, 2 * rank + 2} {}

  /// Returns the piece that the step sends.
  Value run_step(const StepId& step, const SweepRound& round) {
    switch (round.kind) {
      case RoundKind::kTotals:
      case RoundKind::kSamples:
        return own(other_side(step.side));
      case RoundKind::kRows:
        return plot_->fetches_mirrors ? own(other_side(step.side)) : solve(step.side, mirrors(other_side(step.side)));
      case RoundKind::kPartialSums:
        if (round.pass == 0) begin_turn(step.side, round.block);
        return mix({turn_of(round).state, own(other_side(step.side)), shared_});
      case RoundKind::kResults:
        return turn_of(round).results;
      case RoundKind::kPart:
      case RoundKind::kWideRows:  // The level strong has no such rounds.
      case RoundKind::kTally:
        break;
    }
    Value& part = parts_[plot_->rotation().part(rank_, step.epoch, step.round)];
    own(Side::kUsers) = mix({own(Side::kUsers), part});
    return part = mix({part, own(Side::kUsers)});
  }

  /// `pieces` has the piece of each worker, or none if the round has no exchange. Returns what the worker has made of
  /// them.
  Value install(const StepId& step, const SweepRound& round, std::span<const Value> pieces) {
    Value all = 0;
    for (const Value piece : pieces) all = mix({all, piece});
    switch (round.kind) {
      case RoundKind::kTotals:
      case RoundKind::kSamples:
        return shared_ = mix({shared_, all});
      case RoundKind::kRows:
        if (plot_->fetches_mirrors) return solve(step.side, all);
        return mirrors(step.side) = mix({mirrors(step.side), all});
      case RoundKind::kPartialSums:
        return turn_of(round).results = mix({turn_of(round).state, shared_, all});
      case RoundKind::kResults:
        return apply_results(step.side, round, all);
      case RoundKind::kPart:
      case RoundKind::kWideRows:  // The level strong has no such rounds.
      case RoundKind::kTally:
        break;
    }
    const Rotation rotation = plot_->rotation();
    for (Rank peer = 0; peer < pieces.size(); ++peer) {
      if (peer != rank_ && (step.round >= rotation.passes() || rotation.next(peer) == rank_))
        parts_[rotation.part(peer, step.epoch, step.round)] = pieces[peer];
    }
    return all;
  }

  /// Returns a checksum of everything that the measurement of an epoch reads.
  [[nodiscard]] Value digest() const {
    Value all = mix({own_[0], own_[1], mirrors_[0], mirrors_[1]});
    for (const auto& [tile, value] : wide_) all = mix({all, value});
    for (const auto& [part, value] : parts_) all = mix({all, value});
    return all;
  }
  [[nodiscard]] Value part(std::uint32_t part) const { return parts_.contains(part) ? parts_.at(part) : 0; }

 private:
  /// A tile from its first pass to its last.
  struct Turn {
    std::optional<std::uint32_t> tile;
    Value state = 0;
    Value results = 0;
  };

  static Value mix(std::initializer_list<Value> values) {
    Value sum = 1;
    for (const Value value : values) {
      sum = (sum ^ value) * 0x9e37'79b9'7f4a'7c15U;
      sum ^= sum >> 29U;
    }
    return sum;
  }
  Value& own(Side side) { return own_.at(static_cast<std::size_t>(side)); }
  Value& mirrors(Side side) { return mirrors_.at(static_cast<std::size_t>(side)); }
  Value solve(Side side, Value fixed) { return own(side) = mix({own(side), fixed, shared_}); }

  void begin_turn(Side side, std::uint32_t tile) {
    Turn& turn = turns_.at(tile % kRoundsInFlight);
    require_of_sweeps(!turn.tile, "a tile takes the solver of another that is not finished");
    turn = {tile, wide_[{side, tile}]};
  }
  Turn& turn_of(const SweepRound& round) {
    Turn& turn = turns_.at(round.block % kRoundsInFlight);
    require_of_sweeps(turn.tile == round.block, "a pass finds the state of another tile");
    return turn;
  }
  Value apply_results(Side side, const SweepRound& round, Value results) {
    Turn& turn = turn_of(round);
    turn.state = mix({turn.state, results});
    if (round.pass + 1 < plot_->outline(side).passes) return turn.state;
    turn.tile.reset();
    return wide_[{side, round.block}] = turn.state;
  }

  const SweepPlot* plot_;
  Rank rank_;
  std::array<Value, 2> own_;
  std::array<Value, 2> mirrors_{};
  Value shared_ = 0;  ///< The totals and the samples.
  std::map<std::pair<Side, std::uint32_t>, Value> wide_;
  std::array<Turn, kRoundsInFlight> turns_;
  std::map<std::uint32_t, Value> parts_;
};

}  // namespace concerto::test
