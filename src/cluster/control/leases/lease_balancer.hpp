// Moves work from slow workers to idle ones. These are state machines without a clock, thread or socket.
//
// Every worker has a `SpeedMeter`, which times the worker's passes over its blocks. The coordinator's `LeaseBalancer`
// collects the reports into *rounds*. A round has one report from each worker that works on a given matrix. The
// balancer looks for an assignment with which the slowest worker would finish sooner. It proposes the assignment only
// if it would have paid off in every one of the last rounds, so noise and brief delays move nothing. At the start, it
// acts on an estimate from the first steps, and then corrects that estimate quickly. The more often a run has been
// rebalanced, the longer the balancer pauses in between, which allows at most about 400 rebalancings in a day.
//
// Only blocks with a single writer are moved. With SGD these are the user blocks, whose interactions make up the work.
// Even a very slow worker keeps one block, because otherwise its recovery would go unnoticed.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "cluster/async/replication/membership.hpp"
#include "cluster/async/replication/replicator.hpp"
#include "cluster/control/leases/lease_messages.hpp"

namespace concerto {

/// A run's blocks and their predicted work. The arrays must outlive all objects that use these views.
struct WeightedBlocks {
  std::span<const ReplicatedBlock> blocks;
  std::span<const std::uint64_t> weights;  ///< The predicted work of each block, at least 1.
};

/// Returns each worker's fraction of the work of a sweep, indexed by rank number up to the highest member. The
/// fractions sum to 1.
[[nodiscard]] std::vector<double> work_shares(const WeightedBlocks& work, const Membership& record);

class SpeedMeter {
 public:
  SpeedMeter(const WeightedBlocks& work, Rank self) : work_(work), self_(self) {}

  /// Sets whether deadlines can cut this worker's passes short.
  void set_deadlines(bool has_deadlines) noexcept { has_deadlines_ = has_deadlines; }

  /// Records that a step over `blocks` in this worker's sweep `sweep` took `seconds`. Returns a report if one is due.
  /// The first call with a new `record` takes O(blocks) time.
  [[nodiscard]] std::optional<SpeedReport> step_done(const Membership& record, SweepClock sweep,
                                                     std::span<const BlockId> blocks, double seconds);

 private:
  struct Timed {
    double work = 0.0;
    double seconds = 0.0;
  };
  struct Table {
    double whole = 0.0;  ///< The predicted work of a whole pass.
    SweepClock sweep = 0;
    Timed pass;        ///< The work and time so far in `sweep`.
    Timed unreported;  ///< The sum of the finished passes that have not been reported yet.
  };
  /// Returns the estimated seconds per unit of work, given a step with this `cost` per unit. It returns a value at most
  /// once, when enough of the first steps have been timed.
  [[nodiscard]] std::optional<double> estimate(const Table& table, double cost);

  WeightedBlocks work_;
  Rank self_;
  bool has_deadlines_ = false;
  std::uint64_t record_ = 0;
  std::array<Table, 2> tables_;      ///< Indexed by the `Side` that steps update.
  std::vector<double> first_costs_;  ///< The seconds per unit of work of each of the first steps.
  double first_seconds_ = 0.0;
  /// If deadlines can cut passes short, the initial speed estimate is made after this many sweeps.
  SweepClock watched_sweeps_ = 1;
  bool is_estimating_ = true;
};

struct LeaseProposal {
  std::vector<LeaseMove> moves;
  std::string reason;  ///< A one-line explanation for the user.
};

class LeaseBalancer {
 public:
  explicit LeaseBalancer(const WeightedBlocks& work);

  /// Records a rebalancing. Call this with every `LeaseOrder` of the run, whichever worker proposed it.
  void follow(const LeaseOrder& order) noexcept;
  /// Takes a worker's report, and returns the block moves to propose, if any. `seconds` is the time since training
  /// began. A proposal is valid only for `record`. If it is not accepted, later rounds may repeat it. The last report
  /// of a round may take time quadratic in the blocks of a matrix. Most other reports take O(workers) time.
  [[nodiscard]] std::optional<LeaseProposal> received(const Membership& record, Rank rank, const SpeedReport& report,
                                                      double seconds);

 private:
  /// Each worker's time per unit of work, relative to the fastest worker. 0 means that the worker must get no work.
  using Slowness = std::vector<double>;
  struct Table {
    std::vector<BlockId> blocks;
    std::vector<double> weights;
    std::vector<Rank> owners;
    std::vector<double> loads;  ///< The predicted work of each worker.
    /// The seconds that each worker has reported in the current round, or 0 if it has not reported yet.
    std::vector<double> reported;
    std::vector<double> estimated;  ///< The seconds that each worker has reported as its initial estimate, or 0.
    std::deque<Slowness> rounds;    ///< The workers' slowness in each completed round of reports, newest first.
  };
  /// How much time a new assignment must save, and in how many rounds of speed reports, before blocks are moved.
  struct Hysteresis {
    std::size_t rounds = 0;
    double gain = 0.0;  ///< The required saving, as a fraction of the time of a pass over the blocks.
  };
  /// A new assignment of one matrix's blocks to owners.
  struct Plan {
    std::vector<Rank> owners;
    Slowness slowness;
  };

  void restart(const Membership& record);
  /// Returns the workers' slowness in the completed round of reports, and resets `reported`. Returns nullopt if a
  /// report is still missing.
  [[nodiscard]] std::optional<Slowness> close_round(const Table& table, std::vector<double>& reported);
  [[nodiscard]] std::optional<Plan> plan(const Table& table, const std::deque<Slowness>& rounds,
                                         Hysteresis needed) const;
  [[nodiscard]] std::optional<LeaseProposal> decide() const;
  [[nodiscard]] std::optional<LeaseProposal> proposal(const std::array<std::optional<Plan>, 2>& plans) const;

  std::array<Table, 2> tables_;  ///< Indexed by `Side`.
  Slowness last_known_;          ///< Each worker's latest slowness, from either matrix.
  std::uint64_t record_ = 0;
  /// The number of rounds of speed reports completed under the current assignment of blocks.
  std::uint32_t rounds_ = 0;
  std::uint32_t orders_ = 0;
  double ordered_at_ = 0.0;
};

}  // namespace concerto
