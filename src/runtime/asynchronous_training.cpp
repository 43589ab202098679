// Levels but strong over real components.
#include "runtime/asynchronous_training.hpp"

#include <algorithm>
#include <numeric>
#include <optional>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "runtime/block_snapshots.hpp"
#include "runtime/gathered_metrics.hpp"
#include "runtime/metrics/replication_facts.hpp"
#include "runtime/rank_steps.hpp"

namespace concerto {
namespace {

Membership record_of(const ShardPlan& plan, const BlockPlan& blocks, std::vector<Incarnation> incarnations) {
  std::vector<Rank> owners = plan.items.owners;
  owners.insert(owners.end(), plan.users.owners.begin(), plan.users.owners.end());
  return first_membership(blocks.placed, std::move(incarnations), owners);
}

TableLevel level_of(const ReplicationConfig& run, const TableReplicationConfig& table) {
  const bool is_same = table.level == "same";
  const std::string& level = is_same ? run.level : table.level;
  return {level == "strong"    ? Level::kStrong
          : level == "bounded" ? Level::kBounded
                               : Level::kEventual,
          is_same ? run.max_lag : table.max_lag};
}

/// Factors may be rounded on their way unless what travels is added up, or must be what one process computes.
Precision precision_of(const ReplicationConfig& config, SolverKind solver) {
  const bool has_strong =
      level_of(config, config.users).level == Level::kStrong || level_of(config, config.items).level == Level::kStrong;
  const bool is_exact = config.precision == "fp32" || solver == SolverKind::kSgd || has_strong;
  return is_exact ? Precision::kFp32 : Precision::kInt16;
}

AsynchronousOptions node_options(const AsynchronousSetup& setup, const BlockPlan& blocks) {
  const ReplicationConfig& config = setup.inputs.config.replication;
  AsynchronousOptions node;
  node.replicator.self = setup.job.rank;
  node.replicator.ranks = setup.job.world_size;
  node.replicator.incarnation = setup.job.incarnation;
  node.replicator.window_bytes = std::uint64_t{config.window_kib} << 10;
  node.is_adding = setup.inputs.options.solver == SolverKind::kSgd;
  node.epochs = setup.inputs.options.epochs;
  node.blocks_per_step = blocks.blocks_per_step;
  static_assert(static_cast<int>(Side::kUsers) == 0, "levels are by Side");
  node.levels = {level_of(config, config.users), level_of(config, config.items)};
  node.weights = blocks.weights;
  node.judge = setup.judge;
  node.judge.connect_within = Tick(setup.inputs.config.cluster.meet_limit_ms);
  node.judge.retry_for = Tick{3'000};
  node.judge.connect_remedy = firewall_remedy(setup.inputs.config.cluster, setup.links);
  return node;
}

/// What this rank has measured of itself.
void take_up(const AsynchronousOutcome& outcome, ReplicationFacts& facts) {
  facts.seconds = outcome.seconds;
  facts.compute_seconds = outcome.compute_seconds;
  facts.bytes_sent = {std::accumulate(outcome.bytes_sent.begin(), outcome.bytes_sent.end(), std::uint64_t{0})};
}

std::vector<BlockId> blocks_owned_by(const Membership& record, Rank rank) {
  std::vector<BlockId> own;
  for (BlockId b = 0; b < record.places.size(); ++b) {
    if (record.places[b].owner == rank) own.push_back(b);
  }
  return own;
}

AsynchronousOutcome drive_over_mesh(const AsynchronousSetup& setup, AsynchronousTrainer& trainer,
                                    const BlockPlan& blocks, AsynchronousRun run) {
  Store& store = setup.meeting_place.store();
  const auto network = make_rank_network(setup.job, setup.meeting_place, setup.inputs.config, setup.links);
  const ClusterConfig& cluster = setup.inputs.config.cluster;
  const ReservedPort port(setup.links.addresses.at(setup.job.rank), parse_port_range(cluster.ports));
  const MeshOptions mesh = mesh_options(setup.job, cluster, setup.links, port);
  run.reached_at = mesh.reached_at;
  run.make_mesh = [&](MeshEvents events) { return make_mesh(*network, store, mesh, std::move(events)); };
  run.communicator = &setup.communicator;
  return drive_asynchronous(trainer, blocks, run);
}

/// Seconds are this rank's own sweeps; what was measured belongs to the end.
std::vector<EpochRecord> with_last_measured(std::vector<EpochRecord> epochs, EpochRecord last) {
  if (epochs.empty()) epochs.emplace_back();
  last.epoch = epochs.back().epoch;
  last.seconds = epochs.back().seconds;
  epochs.back() = std::move(last);
  return epochs;
}

}  // namespace

void require_messages_that_pass(const BlockPlan& plan, Rank ranks) {
  ReplicaMessage put;
  put.kind = ReplicaMessageKind::kPut;
  const std::size_t besides = encode(put, std::vector<FrontierEntry>(ranks), 0).size();
  for (BlockId b = 0; b < plan.blocks.size(); ++b) {
    if (plan.blocks[b].bytes + besides <= kMaxPayload) continue;
    throw Error(ErrorCode::kBadInput,
                fmt::format("{} rows that travel together have {} bytes, and a message carries at most {}; choose a "
                            "lower model.rank, or replication.level = \"strong\"",
                            plan.rows[b].size(), plan.blocks[b].bytes, kMaxPayload - besides),
                "replication.level");
  }
}

TrainResult train_asynchronously(const AsynchronousSetup& setup, ShardedTrainer& trainer,
                                 std::optional<TrainingState> from, const TrainObserver& observer,
                                 const std::stop_token& stop, ReplicationFacts& facts) {
  RankSteps beginning(setup.communicator, kFirstMembership, Purpose::kReadiness);
  const Exchange of_data = trainer.facts();
  beginning.all_gather(of_data.buffer, of_data.blocks);
  trainer.take_facts();

  const Dataset& data = setup.inputs.data.train;
  TrainOptions options = setup.inputs.options;
  options.objective = trainer.objective();
  const BlockPlan blocks =
      plan_blocks(data.lengths(Side::kUsers), data.lengths(Side::kItems), options, setup.job.world_size,
                  precision_of(setup.inputs.config.replication, options.solver));
  require_messages_that_pass(blocks, setup.job.world_size);
  AsynchronousRun run;
  run.node = node_options(setup, blocks);
  const std::uint32_t before = from ? from->course.epoch : 0;  // clocks count from there
  std::vector<EpochRecord> epochs = from ? std::move(from->course.epochs) : std::vector<EpochRecord>{};
  run.node.epochs -= before;
  run.record = record_of(trainer.plan(), blocks, setup.incarnations);
  // All begin together, however long each takes to make its blocks ready.
  std::optional<AsynchronousTrainer> ready;
  beginning.work_together([&] {
    ready.emplace(setup.backend, data, options, setup.inputs.warm_start, blocks);
    if (from) ready->resume(*std::move(from));
    ready->own(blocks_owned_by(run.record, setup.job.rank));
  });
  AsynchronousTrainer& asynchronous = *ready;
  run.watch = setup.end.watch;
  run.stop = stop;
  run.sampling.every_seconds = setup.inputs.config.replication.sample_seconds;
  if (run.sampling.every_seconds > 0.0) run.sampling.rows = sampled_rows(blocks, options.seed);
  run.on_sweep = [&](SweepClock sweep, double seconds) {
    EpochRecord& record = epochs.emplace_back();
    record.epoch = before + sweep;
    record.seconds = seconds;
    // What a fast rank does beyond its share is not progress of the run.
    if (observer.on_epoch && record.epoch <= options.epochs) observer.on_epoch(record);
  };
  std::optional<BlockSnapshots> snapshots;
  if (setup.end.snapshots != nullptr) {
    run.snapshots = &snapshots.emplace(BlockSnapshots::Setup{*setup.end.snapshots, asynchronous, blocks, options,
                                                             epochs, before, setup.job.rank, setup.job.world_size});
  }
  Heartbeats heartbeats(setup.meeting_place.store(), setup.job.rank, setup.job.world_size,
                        setup.judge.limits.dead_after);
  run.heartbeats = &heartbeats;
  const AsynchronousOutcome outcome = drive_over_mesh(setup, asynchronous, blocks, run);
  const bool is_adding = run.node.is_adding;
  const std::uint32_t complete = std::min(before + outcome.sweeps, options.epochs);
  const auto adopt = [&] {
    trainer.adopt(asynchronous.table(Side::kUsers), asynchronous.table(Side::kItems), is_adding);
    trainer.adopt_course({epochs.begin(), std::ranges::lower_bound(epochs, complete, {}, &EpochRecord::epoch)},
                         asynchronous.rates(Side::kUsers), asynchronous.rates(Side::kItems));
  };
  const auto end_if_failed = [&](const std::optional<FailRun>& failure) {
    if (!failure) return;
    adopt();
    trainer.keep_adopted(failure->is_stopped ? 0 : complete);
    throw error_of(*failure, setup.job.rank);
  };
  end_if_failed(outcome.failure);
  if (complete == 0) {
    heartbeats.finish();  // or ranks that end later take this one's silence for its death
    throw Error(ErrorCode::kCancelled, "stopped before the first epoch was complete");
  }
  take_up(outcome, facts);
  RankRun end = setup.end;
  end.heartbeats = &heartbeats;
  end.watch = {};
  end.trained = {complete, outcome.was_stopped, adopt};
  const RankOutcome ended = drive_rank(trainer, setup.communicator, end);
  end_if_failed(ended.failure);
  RankSteps gathering(setup.communicator, kFirstMembership, Purpose::kConsistencyMetrics);
  facts.consistency = gather_consistency_metrics(
      gathering, outcome, run,
      shares_of_entries(data.lengths(Side::kUsers), data.lengths(Side::kItems), blocks, run.record, is_adding));
  TrainResult result = trainer.finish();
  result.epochs = with_last_measured(std::move(epochs), ended.epochs.back());
  return result;
}

}  // namespace concerto
