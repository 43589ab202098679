// Implements the exchanges of a recovery (see reconciliation.hpp).
#include "cluster/recovery/reconciliation.hpp"

#include <algorithm>
#include <cstddef>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "cluster/exchange/gathered_values.hpp"
#include "cluster/exchange/rank_steps.hpp"

namespace concerto {
namespace {

using TransferWave = std::vector<RecoveryPlan::Transfer>;

/// Splits the plan's transfers into rounds, called waves, each of which sends the next few blocks of every unfinished
/// transfer. This bounds the memory in transit and the duration of each operation.
std::vector<TransferWave> cut_into_waves(const RecoveryPlan& plan, const Holdings& holdings) {
  constexpr std::size_t kPieceBytes = std::size_t{8} << 20U;
  std::vector<TransferWave> waves;
  for (const RecoveryPlan::Transfer& transfer : plan.transfers) {
    std::size_t pieces = 0;
    std::size_t bytes = kPieceBytes;
    for (const EpochBlock& block : transfer.blocks) {
      if (bytes >= kPieceBytes) {
        if (waves.size() == pieces) waves.emplace_back();
        waves[pieces++].push_back({transfer.from, transfer.to, {}});
        bytes = 0;
      }
      waves[pieces - 1].back().blocks.push_back(block);
      bytes += holdings.bytes_of(block);
    }
  }
  return waves;
}

class Reconciler {
 public:
  Reconciler(ShardedTrainer& trainer, Communicator& communicator, const ReconcileOptions& options)
      : trainer_(&trainer),
        communicator_(&communicator),
        options_(&options),
        steps_(communicator, options.membership, Purpose::kRecovery) {}

  void run(bool& has_standing, RecoveryFacts& facts) {
    steps_.work_together([&] {
      trainer_->suspend();
      if (has_standing) standing_ = trainer_->standing();
    });
    level_relaxed_versions();
    plan_and_transfer();
    const std::string mine = own_position() == plan_.leader ? trainer_->encode_progress() : "";
    const std::string progress = gather_messages(steps_, std::as_bytes(std::span(mine)))[plan_.leader];
    trainer_->take_facts(progress);

    // Only SGD restores older rows. With ALS, solving them from the current ones gets closer to the lost rows.
    if (options_->layout.kind == RecoveryLayout::Kind::kRotating) {
      facts.blocks_restored += recreate_missing_blocks([&] { steps_.work_together([&] { take_older_replicas(); }); });
      facts.blocks_restored += recreate_missing_blocks([&] { steps_.work_together([&] { restore_from_snapshot(); }); });
    }
    facts.blocks_recomputed += recreate_missing_blocks([&] {
      steps_.work_as_team([&](const data::Team& team) { trainer_->recompute(plan_.missing, options_->layout, team); });
    });
    CONCERTO_CHECK(plan_.missing.empty(), "blocks are missing that their owners have solved");

    // All workers have the blocks that they need, since each round of transfers ends with a barrier. No worker returns
    // until all have dropped their other blocks.
    steps_.work_together([&] {
      if (!std::ranges::binary_search(options_->layout.staying, own_position())) return;
      trainer_->restore(options_->sharding, plan_, own_position(), progress);
      has_standing = true;
    });
  }

 private:
  [[nodiscard]] Rank own_position() const { return steps_.rank(); }

  /// At a relaxed level, workers may be in different epochs, and a block's label does not say that it was solved. Any
  /// recent version therefore stands for the last complete epoch. With mirrors, the first epoch starts over as under
  /// strong.
  void level_relaxed_versions() {
    const std::uint32_t furthest = std::ranges::max(all_gather_values(steps_, standing_ ? standing_->epoch : 0));
    const bool starts_over = furthest == 0 && options_->layout.kind == RecoveryLayout::Kind::kMirrored;
    if (!standing_ || !trainer_->is_relaxed() || starts_over) return;
    trainer_->holdings().relabel_newest(furthest);
    trainer_->holdings().drop([furthest](const EpochBlock& block) { return block.epoch > furthest; });
  }

  void plan_and_transfer() {
    std::vector<Inventory> members;
    for (const std::string& message :
         gather_messages(steps_, encode_inventory({standing_, trainer_->holdings().blocks()}))) {
      std::optional<Inventory> inventory = parse_inventory(std::as_bytes(std::span(message)));
      if (!inventory) {
        const Rank rank = steps_.rank_at(static_cast<Rank>(members.size()));
        throw Error(ErrorCode::kCorrupt, fmt::format("cannot parse the block list of rank {}", rank));
      }
      members.push_back(*std::move(inventory));
    }
    std::optional<RecoveryPlan> plan = plan_recovery(options_->layout, members);
    if (!plan) {
      steps_.fail_together(Error(ErrorCode::kIo,
                                 "all workers that had the factors were lost before the joining workers received them; "
                                 "if output.checkpoints is set, use --resume to continue from the last checkpoint"));
    }
    plan_ = *std::move(plan);
    for (const TransferWave& wave : cut_into_waves(plan_, trainer_->holdings())) transfer(wave);
  }

  void transfer(const TransferWave& wave) {
    Holdings& holdings = trainer_->holdings();
    std::vector<std::pair<Rank, BlockParcel>> sent;
    std::vector<std::pair<Rank, BlockParcel>> received;
    for (const auto& [from, to, blocks] : wave) {
      if (from == own_position()) sent.emplace_back(to, holdings.pack(blocks));
      if (to == own_position()) received.emplace_back(from, holdings.room_for(blocks));
    }
    const OperationTag tag{options_->membership, Purpose::kRecovery, waves_++, 1};
    std::vector<OperationHandle> operations;
    operations.reserve(received.size() + sent.size());
    for (const auto& [from, parcel] : received) operations.push_back(communicator_->receive(tag, from, parcel.bytes()));
    for (const auto& [to, parcel] : sent) operations.push_back(communicator_->send(tag, to, parcel.bytes()));
    for (const OperationHandle& operation : operations) wait(operation);
    for (const auto& [from, parcel] : received) holdings.put(parcel);
    wait(communicator_->barrier(tag));
  }

  void wait(const OperationHandle& operation) {
    const Result<void> done = communicator_->wait(operation);
    if (done) return;
    communicator_->abort(done.failure().message);  // Abort before the buffers are freed.
    throw Error(ErrorCode::kIo, done.failure().message, std::string(to_string(Purpose::kRecovery)));
  }

  /// Runs `make` on all members, distributes the new blocks, and returns how many blocks are no longer missing.
  std::uint32_t recreate_missing_blocks(const std::function<void()>& make) {
    const std::size_t before = plan_.missing.size();
    if (before == 0) return 0;
    make();
    plan_and_transfer();
    return static_cast<std::uint32_t>(before - plan_.missing.size());
  }

  /// GPUs send replicas only in some epochs. Like those of a checkpoint, they serve only if they are trained further.
  void take_older_replicas() {
    Holdings& holdings = trainer_->holdings();
    for (const auto& [lost, owner] : plan_.missing) {
      if (plan_.standing.phase != Standing::Phase::kTraining || lost.epoch != plan_.standing.epoch) continue;
      if (options_->layout.keeps_best && lost.epoch == plan_.standing.best_epoch) continue;  // It may be the result.
      for (std::uint32_t epoch = lost.epoch; epoch-- > 1 && !holdings.has(lost);)
        holdings.relabel({lost.side, lost.block, epoch}, lost.epoch);
    }
  }

  /// Restores lost blocks from a checkpoint, but only if they will be trained further. In a final result, old factors
  /// would not match those of the other side.
  void restore_from_snapshot() {
    if (own_position() != 0 || !options_->read_snapshot || plan_.standing.phase != Standing::Phase::kTraining) return;
    std::vector<EpochBlock> blocks;
    std::vector<RowRange> rows;
    for (const RecoveryPlan::Missing& missing : plan_.missing) {
      if (missing.block.epoch != plan_.standing.epoch) continue;
      blocks.push_back(missing.block);
      add_rows(rows, trainer_->plan().of(options_->layout.home).blocks[missing.block.block]);
    }
    std::optional<TrainingState> state = options_->read_snapshot(options_->layout.home, rows);
    if (!state) return;
    TableState& read = state->of(options_->layout.home);
    for (const EpochBlock& block : blocks) {
      trainer_->holdings().save({block}, read.factors, read.rates);
      read.factors.release(trainer_->plan().of(options_->layout.home).blocks[block.block]);
    }
  }

  ShardedTrainer* trainer_;
  Communicator* communicator_;
  const ReconcileOptions* options_;
  RankSteps steps_;
  std::optional<Standing> standing_;
  RecoveryPlan plan_;
  std::uint64_t waves_ = 0;
};

}  // namespace

void reconcile(ShardedTrainer& trainer, bool& has_standing, Communicator& communicator, const ReconcileOptions& options,
               RecoveryFacts& facts) {
  Reconciler(trainer, communicator, options).run(has_standing, facts);
}

}  // namespace concerto
