// Moves work from slow ranks to idle ones: state machines without clock, thread or socket.
//
// Every rank has a SpeedMeter, which times its passes over its blocks. The coordinator's LeaseBalancer collects the
// reports into *rounds*, one report of each rank that works on a table, and looks for owners with which the slowest
// rank would be done sooner. It proposes them if they would have paid in every one of the last rounds, so that noise
// and a passing hiccup move nothing. At the start it acts on an estimate from the first steps, and is then quick to
// correct that. The more moves a run has seen, the longer it rests between them: about 400 in a day at most.
//
// Only blocks of one writer count: with sgd these are the users, whose entries are the work. A rank keeps one block
// however slow it is, or nobody would learn that it has recovered.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "concerto/node/lease_messages.hpp"
#include "concerto/replication/membership.hpp"
#include "concerto/replication/replicator.hpp"

namespace concerto {

/// A run's blocks and their predicted work. What it views outlives its users.
struct WeightedBlocks {
  std::span<const ReplicatedBlock> blocks;
  std::span<const std::uint64_t> weights;  ///< at least 1
};

/// By rank, up to the highest member: its part of the work of a sweep. The sum is 1.
[[nodiscard]] std::vector<double> work_shares(const WeightedBlocks& work, const Membership& record);

class SpeedMeter {
 public:
  SpeedMeter(const WeightedBlocks& work, Rank self) : work_(work), self_(self) {}

  /// Says whether deadlines can cut this worker's passes short.
  void set_deadlines(bool has_deadlines) noexcept { has_deadlines_ = has_deadlines; }

  /// A step over `blocks`, in this rank's sweep `sweep`, took `seconds`. Linear in the blocks for a new record.
  [[nodiscard]] std::optional<SpeedReport> step_done(const Membership& record, SweepClock sweep,
                                                     std::span<const BlockId> blocks, double seconds);

 private:
  struct Timed {
    double work = 0.0;
    double seconds = 0.0;
  };
  struct Table {
    double whole = 0.0;  ///< the work of a pass
    SweepClock sweep = 0;
    Timed pass;        ///< so far in that sweep
    Timed unreported;  ///< complete passes
  };
  /// Seconds for a unit of work, once, when enough of the first pass has been seen.
  [[nodiscard]] std::optional<double> estimate(const Table& table, double cost);

  WeightedBlocks work_;
  Rank self_;
  bool has_deadlines_ = false;
  std::uint64_t record_ = 0;
  std::array<Table, 2> tables_;      ///< by the Side of steps
  std::vector<double> first_costs_;  ///< by step
  double first_seconds_ = 0.0;
  SweepClock watched_sweeps_ = 1;  ///< With deadlines, the estimate follows so many sweeps.
  bool is_estimating_ = true;
};

struct LeaseProposal {
  std::vector<LeaseMove> moves;
  std::string reason;  ///< one line for people
};

class LeaseBalancer {
 public:
  explicit LeaseBalancer(const WeightedBlocks& work);

  /// With every order of the run, whoever proposed it.
  void follow(const LeaseOrder& order) noexcept;
  /// `seconds`: since training began. A proposal holds for `record` alone; one that is not taken is made again. The
  /// last report of a round may cost the square of a table's blocks, the others the ranks.
  [[nodiscard]] std::optional<LeaseProposal> received(const Membership& record, Rank rank, const SpeedReport& report,
                                                      double seconds);

 private:
  /// By rank: time for a unit of work, where the fastest takes 1; 0: it is to get none.
  using Slowness = std::vector<double>;
  struct Table {
    std::vector<BlockId> blocks;
    std::vector<double> weights;
    std::vector<Rank> owners;
    std::vector<double> loads;      ///< by rank
    std::vector<double> reported;   ///< by rank, seconds in the round that is open; 0: none
    std::vector<double> estimated;  ///< likewise
    std::deque<Slowness> rounds;    ///< the newest first
  };
  /// How sure and how large a gain has to be.
  struct Hysteresis {
    std::size_t rounds = 0;
    double gain = 0.0;  ///< of a pass's time
  };
  /// Other owners for a table.
  struct Plan {
    std::vector<Rank> owners;
    Slowness slowness;
  };

  void restart(const Membership& record);
  /// Nothing while a report is missing; else empties `reported`.
  [[nodiscard]] std::optional<Slowness> close_round(const Table& table, std::vector<double>& reported);
  [[nodiscard]] std::optional<Plan> plan(const Table& table, const std::deque<Slowness>& rounds,
                                         Hysteresis needed) const;
  [[nodiscard]] std::optional<LeaseProposal> decide() const;
  [[nodiscard]] std::optional<LeaseProposal> proposal(const std::array<std::optional<Plan>, 2>& plans) const;

  std::array<Table, 2> tables_;  ///< by Side
  Slowness last_known_;          ///< from either table
  std::uint64_t record_ = 0;
  std::uint32_t rounds_ = 0;  ///< under the record
  std::uint32_t orders_ = 0;
  double ordered_at_ = 0.0;
};

}  // namespace concerto
