// One rank's part of a training by many: what its node's compute effects do, over a backend that holds its rows, the
// copies that it needs and the entries of the rank's own rows.
//
// Solvers that solve rows: every row has one owner, and the others have mirrors (mirroring_way.cpp). If every row is
// mirrored and none is wide, the factors do not depend on the number of ranks (als with cholesky, subspace: to the byte
// on the cpu). Otherwise they depend on it in their last bits.
// sgd: every rank owns blocks of users and trains on their entries; parts of the items go round (rotation.hpp)
// with all their state. Items are equal everywhere after an epoch; users' rows are current on their owners, and
// everywhere in the result unless they are partitioned. Factors depend on the number of ranks, and on nothing else.
// Sums over rows are made a chunk each and added along the tree of chunks by every rank alike, so that what is decided
// from them is the same everywhere. The buffers of rounds are handed to the driver. Only what happens outside
// the rounds of a sweep, such as filling the mirrors at first, goes through `WorkerLink`.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/team.hpp"
#include "cluster/recovery/holdings.hpp"
#include "cluster/sync/node.hpp"
#include "cluster/sync/transfer.hpp"
#include "compute/backend.hpp"
#include "data/dataset.hpp"
#include "train/salvage.hpp"
#include "train/shards.hpp"
#include "train/state.hpp"
#include "train/trainer.hpp"
#include "train/training_run.hpp"

namespace concerto {

/// What a gather to one rank moves: the same sizes on all, in the order of ranks; `received` on that rank only.
struct PartialGather {
  std::span<const std::byte> mine;
  std::span<std::byte> received;
  std::vector<std::size_t> sizes;
};

[[nodiscard]] ShardPlan shard_plan(const Dataset& data, const TrainOptions& options, const ShardedOptions& sharding);

/// Replicas of users as an epoch has left them.
struct ReplicaExchange {
  BlockParcel own;                  ///< for each successor
  std::vector<BlockParcel> others;  ///< room for those of the rank that is each distance before this one
};

/// Parts of the items to a rank in the rotation of sgd: one is worked on while the other travels.
inline constexpr std::uint32_t kPartsPerRank = 2;

/// The node's part of the options of a run: ranks, epochs and the number of sweeps.
[[nodiscard]] NodeOptions node_options(const TrainOptions& options, const ShardedOptions& sharding);
/// Returns `deadlines` with the fields that depend on the solver and the layout.
[[nodiscard]] DeadlineOptions deadline_options(DeadlineOptions deadlines, const TrainOptions& options,
                                               const ShardedOptions& sharding);

/// Steps of a half-sweep: as many as fine exchanges like, but none that is short both in computing and in sending,
/// beside which handing rows over would be felt (2 ranks over loopback, ML-1M, f = 64: 16 steps wait 12 % of the time,
/// 8 steps 9 %). A pure function of the shapes.
[[nodiscard]] std::uint32_t best_rounds(const TrainOptions& options, RowIndex users, RowIndex items, EntryIndex entries,
                                        Rank ranks);

/// Names the wide rows in a log line or report, as in "items with more than 16 interactions".
[[nodiscard]] std::string describe_wide_rows(const ShardedOptions& layout);

/// How a trainer reaches the other workers outside the rounds of a sweep. Its calls block the compute thread.
struct WorkerLink {
  data::Team team;
  std::function<void(Transfer&)> exchange;
  /// If this is set, buffers are exchanged in GPU memory. It returns whether such an exchange has failed.
  std::function<bool()> has_failed{};
};

/// What moves between ranks.
struct MoveFacts {
  std::string schedule;                     ///< "alternating" or "rotating"
  std::string words;                        ///< what moves how
  std::uint32_t rounds = 0;                 ///< steps of a rank in a sweep
  LoadFacts load;                           ///< predicted, in the solver's units
  std::uint64_t least_bytes_per_epoch = 0;  ///< that this rank must send of rows and sums
};

/// The entries of a rank's users. The rows of other users are empty.
struct RankShare {
  CompressedMatrix by_user;
  const HeldOut* validation = nullptr;  ///< own users'; unknown users' on rank 0. nullptr: there is no such part
  LocalRows user_numbers = {};          ///< of the users in these matrices; global unless users are partitioned
};

/// Rows of one of the tables.
struct TableRows {
  Side side = Side::kUsers;
  RowRange rows;
};

[[nodiscard]] std::vector<TableRows> table_rows(Side side, std::span<const RowRange> ranges);

class ShardedWay;

class ShardedTrainer {
 public:
  /// `data`, `test` and `validation` are the whole run's, the same on all ranks, and outlive the trainer; only the
  /// rank's own rows are asked for, here and where they change. Error{kCorrupt} where own rows of opened data are
  /// damaged.
  ShardedTrainer(Backend& backend, const Dataset& data, const SharedHeldOut& test, const SharedHeldOut& validation,
                 const TrainOptions& options, const std::optional<WarmStart>& warm_start,
                 const ShardedOptions& sharding);
  ~ShardedTrainer();

  [[nodiscard]] const ShardPlan& plan() const noexcept;
  /// This reads the entries again.
  [[nodiscard]] RankShare share() const;
  [[nodiscard]] bool has_entries() const noexcept;

  /// What all ranks must know of the data before the first epoch: to be exchanged once, then taken up.
  [[nodiscard]] Exchange facts();
  void take_facts();
  /// Instead, on a rank that joins: what another's encode_progress() has of them. Error{kCorrupt} for other bytes.
  void take_facts(std::string_view progress);
  [[nodiscard]] bool has_facts() const noexcept;

  /// Before the first epoch, alike on all ranks. Returns the node's first_epoch.
  std::uint32_t tie(Continuity continuity);

  /// Before the first effect, and again after every change of members. Only mirrors, wide rows and partitioned items
  /// need a link.
  void connect(WorkerLink link);
  [[nodiscard]] bool is_on_gpu() const noexcept;

  // The node's compute effects, one at a time.
  /// Returns the rounds of the sweep.
  std::vector<SweepRound> begin_sweep(std::uint32_t epoch, Side side, std::optional<Iteration> iteration = {});
  void run_step(const StepId& step);
  void install(const StepId& step);
  /// At a relaxed level, these two replace `run_step` and `install`. `successors` are as in `save_epoch`. The second
  /// returns `ShardedWay::take_drift`.
  [[nodiscard]] std::vector<Piece> make_pieces(const StepId& step, const StepOrder& order,
                                               std::span<const Rank> successors);
  double take_pieces(const StepId& step, std::span<const Piece> pieces);
  [[nodiscard]] bool is_tally(const StepId& step) const;
  [[nodiscard]] bool is_relaxed() const noexcept;
  /// Returns whether every sweep needs all workers, because they fit a map of side features together.
  [[nodiscard]] bool sweeps_together() const;
  /// See `Training`.
  [[nodiscard]] bool is_measured_together(std::uint32_t epoch) const;
  [[nodiscard]] bool is_closing() const noexcept;
  /// Returns whether some worker has yet to train rows that it skipped in the first iteration.
  [[nodiscard]] bool has_untrained_rows() const noexcept;
  void set_last_epoch(std::uint32_t epoch, bool is_last);
  /// With buffers in GPU memory, these two come before measure(), with a barrier of all workers between them.
  void end_steps();
  void confirm_steps() noexcept;
  /// `stop`: this rank has been asked to stop; then all do, after this epoch.
  /// `adjourn`: it knows of a change of members; then all do.
  void measure(std::uint32_t epoch, bool stop, bool adjourn = false);
  /// Does training go on after this epoch? Error on divergence, and where copies differ: naming table, rows and ranks.
  /// At a relaxed level, it may also follow a tally instead of measure().
  [[nodiscard]] bool decide(std::uint32_t epoch);
  /// After decide(): has any rank asked for that?
  [[nodiscard]] bool is_adjourned() const;
  /// The objective, with the mean once facts have been taken up.
  [[nodiscard]] const Objective& objective() const noexcept;
  /// take_share() reads them again.
  void release_entries();
  /// What is kept becomes the result, exchanged where not all have it and measured where it has not been.
  void prepare_result();
  void measure_result();
  void take_result();

  /// What this rank has made: all its rows; those that the step has left on the host, once its last compute effect is
  /// done; and those that only measure() has, at the end of an epoch.
  [[nodiscard]] std::vector<TableRows> own_rows() const;
  [[nodiscard]] std::vector<TableRows> changed_rows(const StepId& step) const;
  [[nodiscard]] std::vector<TableRows> changed_rows_of_epoch() const;
  /// The host's copy, for the compute lane. A GPU fills it now.
  [[nodiscard]] const FactorTable& host_table(Side side) const;
  /// The same, but only the rows that this worker owns are sure to be current.
  [[nodiscard]] const FactorTable& own_host_rows(Side side) const;

  /// The pieces of a round. Own ones are in the buffer once run_step is done, the others' may be installed once the
  /// exchange is.
  [[nodiscard]] Transfer& transfer(const StepId& step);
  /// See ShardedWay::digests_of_rounds.
  [[nodiscard]] std::vector<std::uint64_t> digests_of_rounds() const;
  /// Does the effects of a whole sweep, with the link's exchange.
  void sweep_now(std::uint32_t epoch, Side side);
  [[nodiscard]] Exchange sums();
  [[nodiscard]] Exchange result();

  /// The record of the last decided epoch.
  [[nodiscard]] const EpochRecord& last_epoch() const;
  [[nodiscard]] std::span<const EpochRecord> epochs() const noexcept;
  /// What was kept, measured; the same on all ranks. After take_result(), once.
  [[nodiscard]] TrainResult finish();

  // Where members change (recovery.hpp).
  [[nodiscard]] Holdings& holdings() noexcept;
  /// With sgd, before the first step: saves what save_epoch() and the exchange of replicas would have.
  void save_start(std::span<const Rank> successors);
  /// With sgd, before measure(): saves what the next epoch overwrites and a loss would call for, and drops what is
  /// older than the epoch before, but for the best. GPUs that exchange in place keep a copy on the device, and save
  /// blocks only in some epochs.
  [[nodiscard]] ReplicaExchange save_epoch(std::uint32_t epoch, std::span<const Rank> successors);
  /// Between any two effects, once no exchange touches a buffer: all whole blocks go to holdings(). Until restore() no
  /// effect is possible, but salvage() is.
  void suspend();
  [[nodiscard]] Standing standing() const;
  /// All but blocks that another rank needs to be as far as this one: facts of the data, records, decisions.
  [[nodiscard]] std::string encode_progress() const;
  /// While suspended: makes the blocks that `lost` lists for this member, and holds them. All members of `team` call
  /// this together. `layout` says who holds the others. Needs the facts. Error{kCorrupt} where entries are damaged.
  void recompute(std::span<const RecoveryPlan::Missing> lost, const RecoveryLayout& layout, const data::Team& team);
  /// Goes on as `plan` says, whose needs for `place` are held, with the share of `sharding`. Error{kCorrupt} where its
  /// entries are damaged; then it stays suspended.
  void restore(const ShardedOptions& sharding, const RecoveryPlan& plan, Rank place, std::string_view progress);
  /// For plan() alone, as after finish().
  void take_share(const ShardedOptions& sharding);

  // Where a run of several ranks cannot go on, at any point before finish().
  /// The last epoch that was decided here, with early stopping the best; 0: none, or it has untrained rows.
  [[nodiscard]] std::uint32_t kept_epoch() const noexcept;
  /// Makes the result of that epoch without the other ranks. Where users are apart, or a stop would have solved them
  /// once more, it costs a half-sweep over all users, whose entries are read a rank's share at a time. Error on
  /// divergence; Error{kCorrupt} where those entries are damaged.
  [[nodiscard]] Salvage salvage();
  /// After finish() or salvage(): copies of other workers' rows that belong to the result, if there are any.
  [[nodiscard]] MirrorCopy result_mirrors() const;

  /// Seconds in compute effects since the start: steps, measuring and all else that is not waiting for others.
  [[nodiscard]] double compute_seconds() const noexcept;
  /// Rows solved and bytes packed or installed: progress for the node.
  [[nodiscard]] std::uint64_t progress() const noexcept;
  [[nodiscard]] MoveFacts moves() const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace concerto
