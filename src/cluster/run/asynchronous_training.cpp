// The asynchronous node and its services over real components.
#include "cluster/run/asynchronous_training.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <numeric>
#include <optional>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "cluster/async/driver/asynchronous_driver.hpp"
#include "cluster/async/protocol/block_owners.hpp"
#include "cluster/checkpoint/block_snapshots.hpp"
#include "cluster/control/auto/auto_service.hpp"
#include "cluster/control/hot_rows_service.hpp"
#include "cluster/control/leases/lease_service.hpp"
#include "cluster/control/level_change/level_change_service.hpp"
#include "cluster/control/sentinel/sentinel_service.hpp"
#include "cluster/exchange/rank_steps.hpp"
#include "cluster/membership/connections.hpp"
#include "cluster/metrics/replication_facts.hpp"
#include "cluster/reads/read_service.hpp"
#include "cluster/run/gathered_metrics.hpp"
#include "cluster/run/too_few_workers.hpp"
#include "train/solvers/row_solver.hpp"

namespace concerto {
namespace {

/// Connects a `Group` to the driver of an asynchronous node. It turns each membership view into an assignment of blocks
/// to owners (a `Membership`), until a view ends the training.
///
/// A view with too few workers to hold the model never becomes an assignment. The node pauses under the last
/// assignment, and the lost blocks move when enough workers have joined. All workers skip the same views.
class GroupMembers final : public RunMembers {
 public:
  /// Begins at the view `start`, whose stage is `kStarting`. `setup` and `plan` must outlive this object.
  GroupMembers(const AsynchronousSetup& setup, const BlockPlan& plan, const Roster& start)
      : setup_(setup),
        owners_(placed_tables(plan.placed, plan.blocks, setup.group.setup().config.replication.replicas),
                setup.group.capacity(), start),
        roster_(start) {}

  /// Makes `follow()` pass the training views that contain this worker on to `snapshots`. Call this before `follow()`.
  void attach_snapshots(BlockSnapshots& snapshots) noexcept { snapshots_ = &snapshots; }
  [[nodiscard]] const BlockOwners& owners() const noexcept { return owners_; }
  /// Returns the last view that `follow()` has processed.
  [[nodiscard]] const Roster& roster() const noexcept { return roster_; }
  /// Returns the result of `Group::level_request` as of the last `follow()`.
  [[nodiscard]] const std::optional<OperatorRequest>& level_request() const noexcept { return level_request_; }
  /// Throws the error with which poll() ended the run, if it did.
  void throw_if_wait_failed() const {
    if (wait_failure_) throw Error(*wait_failure_);
  }

  [[nodiscard]] std::shared_ptr<void> on_change(std::function<void()> wake) override {
    return setup_.group.on_change(std::move(wake));
  }

  [[nodiscard]] const Membership* follow() override {
    if (is_over_) return nullptr;
    for (Roster& next : rosters_to_apply()) {
      roster_ = std::move(next);
      is_over_ = roster_.stage != RunStage::kTraining;
      if (is_over_) return nullptr;
      followed_.push_back(roster_);
      const auto moved = has_too_few_workers(roster_, setup_.least_workers) ? std::nullopt : owners_.follow(roster_);
      if (moved && !is_order(roster_.change)) {
        changes_.push_back({roster_, owners_.record().epoch, {roster_.epoch, owners_.record().places.size(), *moved}});
      }
      if (snapshots_ != nullptr && has_this_worker(roster_)) snapshots_->apply_roster(roster_);
    }
    level_request_ = setup_.group.level_request(roster_.epoch);
    return setup_.group.end() ? nullptr : &owners_.record();
  }

  [[nodiscard]] std::vector<Roster> take_rosters() override { return std::exchange(followed_, {}); }
  void conclude() override {
    try {
      setup_.group.advance(roster_, RunStage::kConcluding);
    } catch (const Error&) {
      // The driver learns from `follow()` that the membership has ended, and saves what it has.
      if (!setup_.group.end()) throw;
    }
  }

  void resumed(std::uint64_t record) override {
    if (!setup_.on_resumed || owners_.record().is_leaving(setup_.group.setup().job.rank)) return;
    for (; resumed_ < changes_.size() && changes_[resumed_].record <= record; ++resumed_) {
      const AssignmentChange& change = changes_[resumed_];
      if (has_this_worker(change.roster)) setup_.on_resumed(change.roster, change.moves);
    }
  }

  void poll(const std::stop_token& stop) override {
    if (!wait_ || wait_failure_) return;
    wait_failure_ = wait_->failure(stop);
    if (wait_failure_) give_up({{FailureKind::kRefused, wait_failure_->what()}, setup_.group.setup().job.rank});
  }

  [[nodiscard]] bool is_paused() const override { return wait_.has_value() || setup_.group.is_paused(); }
  void report(const Heartbeat& heartbeat, const std::string& place) override { setup_.group.report(heartbeat, place); }
  void lost_touch(Rank rank) override { setup_.group.report_closed_connection(rank); }
  void miss_link(RankLife peer, Tick silence) override { setup_.group.report_dead_link(peer, silence); }
  void offer(std::uint32_t after, RosterChange change, const std::string& evidence, const std::string& order) override {
    setup_.group.propose_order(after, change, evidence, order);
  }
  void depart() override { setup_.group.depart(); }
  void give_up(const FailRun& why) override { setup_.group.give_up(why); }

 private:
  struct AssignmentChange {
    Roster roster;
    std::uint64_t record = 0;
    BlockMoves moves;
  };

  [[nodiscard]] bool has_this_worker(const Roster& roster) const {
    const JobEnvironment& job = setup_.group.setup().job;
    return roster.has(job.rank, job.incarnation);
  }

  /// Returns the new views up to the last one with enough workers, and starts or ends the wait for more workers.
  [[nodiscard]] std::vector<Roster> rosters_to_apply() {
    std::vector<Roster> rosters = setup_.group.rosters_after(roster_.epoch);
    const auto is_last_too_small = [&] {
      return !rosters.empty() && has_too_few_workers(rosters.back(), setup_.least_workers);
    };
    if (!is_last_too_small()) {
      wait_.reset();
    } else if (std::exchange(wait_formed_, rosters.back().formed) != rosters.back().formed) {
      wait_.emplace(setup_.group.setup(), rosters.back(), setup_.least_workers);
    }
    while (is_last_too_small()) rosters.pop_back();
    return rosters;
  }

  const AsynchronousSetup& setup_;
  BlockOwners owners_;
  Roster roster_;
  std::vector<Roster> followed_;  ///< The processed views that `take_rosters()` has not returned yet.
  std::optional<OperatorRequest> level_request_;
  BlockSnapshots* snapshots_ = nullptr;
  std::vector<AssignmentChange> changes_;
  std::size_t resumed_ = 0;  ///< The number of `changes_` under which training has resumed.
  std::optional<WorkerWait> wait_;
  std::uint32_t wait_formed_ = 0;  ///< The `Roster::formed` of the view under which the wait for more workers began.
  std::optional<Error> wait_failure_;
  bool is_over_ = false;
};

/// A rollback takes back factors, not the level.
LevelState dial_at(const AsynchronousSetup& setup, const Roster& start) {
  LevelState position{setup.first_setting};
  for (const Roster& each : setup.group.rosters_after(0)) {
    if (each.epoch < start.epoch) position.apply_roster(each);
  }
  return position;
}

/// Factors may be rounded on their way unless what travels is added up, or must be what one process computes.
Precision precision_of(const ReplicationConfig& config, SolverTraits solver, const DialSetting& setting) {
  if (config.precision == "fp32" || !solver.solves_rows) return Precision::kFp32;
  if (config.precision == "int8") return Precision::kInt8Changes;
  return level_of_reads(setting, Side::kItems).level == Level::kStrong ? Precision::kInt16AfterStart
                                                                       : Precision::kInt16;
}

/// What a put has room for beside its head.
std::size_t most_block_bytes(Rank ranks) {
  ReplicaMessage put;
  put.kind = ReplicaMessageKind::kPut;
  return kMaxPayload - encode(put, std::vector<FrontierEntry>(ranks), 0).size();
}

/// Every block has bookkeeping for every rank that may come, so room "for any number" would take all memory.
void require_modest_capacity(Rank capacity, std::size_t founders) {
  const std::size_t most = std::max<std::size_t>(4096, 2 * founders);
  if (capacity <= most) return;
  throw Error(ErrorCode::kBadInput,
              fmt::format("must be at most {} at levels bounded and eventual, not {}; each potential worker uses "
                          "memory on every other worker",
                          most, capacity),
              "--max-ranks");
}

BlockPlan plan_of(const AsynchronousSetup& setup, const Roster& start, const DialSetting& setting) {
  if (start.epoch == 1) require_modest_capacity(setup.group.capacity(), start.members.size());
  const ReplicationConfig& config = setup.group.setup().config.replication;
  // Fewer steps take several blocks each; blocks stay small enough to be moved.
  const std::uint32_t steps = std::max(config.rounds, DialSetting{}.steps.front());
  BlockPlan plan =
      plan_blocks(setup.data.lengths(Side::kUsers), setup.data.lengths(Side::kItems), setup.options,
                  static_cast<Rank>(start.members.size()), precision_of(config, setup.options.traits(), setting), steps,
                  configured_hot_rows(config));
  plan.most_payload_bytes = most_block_bytes(setup.group.capacity());
  require_messages_that_pass(plan, setup.group.capacity());
  return plan;
}

/// The node judges its first connections; all else is the group's.
JudgeOptions judge_of_connections(const Group& group, const RankLinks& links, bool is_founder) {
  const ClusterConfig& cluster = group.setup().config.cluster;
  JudgeOptions judge;
  judge.hosts = links.hosts;
  if (!judge.hosts.empty()) judge.hosts.resize(group.capacity());
  if (is_founder) judge.connect_within = Tick(cluster.meet_limit_ms);
  judge.retry_for = Tick{3'000};
  // Who is not reached may have died, and the run may go on after the verdict.
  if (group.setup().job.min_ranks > 0) judge.retry_for += Tick(cluster.dead_after_ms);
  judge.connect_remedy = firewall_remedy(cluster, links);
  return judge;
}

AsynchronousOptions node_options(const AsynchronousSetup& setup, const BlockPlan& blocks, const DialSetting& setting) {
  const ReplicationConfig& config = setup.group.setup().config.replication;
  AsynchronousOptions node;
  node.replicator.self = setup.group.setup().job.rank;
  node.replicator.ranks = setup.group.capacity();
  node.replicator.incarnation = setup.group.setup().job.incarnation;
  node.replicator.window_bytes = std::uint64_t{config.window_kib} << 10;
  node.replicator.has_turns = node.replicator.has_ordered_links = true;
  node.replicator.defers_puts = config.control != "sentinel";
  node.is_adding = !setup.options.traits().solves_rows;
  node.epochs = setup.options.epochs - setup.epochs_before;  // clocks count from there
  node.blocks_per_step = blocks.blocks_per_step;
  node.levels = setting.levels;
  node.steps = setting.steps;
  node.has_deadlines = has_deadlines(setup.options);
  node.patient_sweeps = lag_of(make_row_solver(setup.options)->full_sweep_epochs(), setup.epochs_before);
  node.is_leased = config.placement == "leased" || (config.control == "auto" && node.has_deadlines);
  node.weights = blocks.weights;
  return node;
}

std::vector<BlockId> blocks_owned_by(const Membership& record, Rank rank) {
  std::vector<BlockId> own;
  for (BlockId b = 0; b < record.places.size(); ++b) {
    if (record.places[b].owner == rank) own.push_back(b);
  }
  return own;
}

std::vector<RowRange> users_held_by(const Membership& record, const BlockPlan& plan, Rank rank) {
  std::vector<BlockId> held;
  for (BlockId b = 0; b < record.places.size(); ++b) {
    if (record.places[b].owner == rank || record.places[b].is_backup(rank)) held.push_back(b);
  }
  return plan.rows_of(held, Side::kUsers);
}

class NodeTraining final : public AsynchronousTraining {
 public:
  NodeTraining(AsynchronousSetup setup, const Roster& roster, std::optional<TrainingState> from)
      : setup_(std::move(setup)),
        start_(last_starting_roster(setup_.group, roster)),
        dial_(dial_at(setup_, start_)),
        plan_(plan_of(setup_, start_, dial_.setting)),
        node_(node_options(setup_, plan_, dial_.setting)),
        members_(setup_, plan_, start_),
        trainer_(setup_.backend, setup_.data, setup_.options, setup_.warm_start, plan_, first_users()) {
    trainer_.resume_after(setup_.epochs_before);
    if (from) {
      epochs_ = EpochHistory(std::move(from->course.epochs));
      trainer_.resume(*std::move(from));
    }
    if (is_founder()) trainer_.own(blocks_owned_by(members_.owners().record(), job().rank));
    if (config().replication.sample_seconds > 0.0) sampled_ = sampled_rows(plan_, setup_.options.seed);
    node_.replicator.founders = members_.owners().founders();
    if (setup_.is_partitioned) node_.replicator.first_places = members_.owners().record().places;
    make_services();
  }

  Roster train(const TrainObserver& observer, const std::stop_token& stop) override {
    AsynchronousRun run;
    run.node = node_;
    run.members = &members_;
    run.epochs = &epochs_;
    run.watch = setup_.watch;
    run.stop = stop;
    run.sampling = {config().replication.sample_seconds, sampled_};
    run.last_snapshot = setup_.last_snapshot;
    run.on_loss = [this](const std::string& line) { setup_.group.setup().log.warn(line); };
    run.on_sweep = [this](SweepClock sweep, double seconds) { epoch_service_->sweep_finished(sweep, seconds); };
    for (const auto& service : services_) run.services.push_back(service.get());
    on_epoch_ = observer.on_epoch;
    if (setup_.snapshots != nullptr) {
      run.snapshots = &snapshots_.emplace(BlockSnapshots::Setup{*setup_.snapshots, trainer_, plan_, setup_.options,
                                                                epochs_, setup_.epochs_before, job().rank});
      members_.attach_snapshots(*run.snapshots);
    }
    if (members_.follow() != nullptr) drive_over_mesh(std::move(run));
    members_.throw_if_wait_failed();
    const Roster& last = members_.roster();
    if (last.stage == RunStage::kConcluding && complete_epochs() == 0 && last.has(job().rank, job().incarnation)) {
      throw Error(ErrorCode::kCancelled, "stopped before the first epoch was complete");
    }
    if (const auto end = setup_.group.end()) throw make_run_error(end->why, job().rank);
    return last;
  }

  [[nodiscard]] TrainedBlocks blocks() override {
    TrainedBlocks blocks;
    const auto end = setup_.group.end();
    blocks.epoch = end && end->why.is_stopped ? 0 : complete_epochs();
    blocks.was_stopped = outcome_.was_stopped;
    trainer_.own({});
    blocks.users = trainer_.release(Side::kUsers);
    blocks.items = trainer_.release(Side::kItems);
    blocks.are_users_apart = is_adding();
    for (const BlockId b : outcome_.current) {
      if (plan_.blocks[b].table == Side::kUsers && plan_.rows[b].size() > 0)
        blocks.current_users.push_back(plan_.rows[b]);
    }
    return blocks;
  }

  BlocksWithoutCopy gather_metrics(RankSteps& steps, const Roster& roster, ReplicationFacts& facts) const override {
    facts.schedule = "asynchronous";
    facts.collective = "messages: puts of blocks, and with sgd deltas to their owners";
    facts.seconds = outcome_.seconds;
    facts.compute_seconds = outcome_.compute_seconds;
    facts.bytes_sent = {std::accumulate(outcome_.bytes_sent.begin(), outcome_.bytes_sent.end(), std::uint64_t{0})};
    const Membership& record = members_.owners().record();
    const std::vector<double> by_rank = shares_of_entries(
        setup_.data.lengths(Side::kUsers), setup_.data.lengths(Side::kItems), plan_, record, is_adding());
    std::vector<double> shares;
    for (const Rank rank : roster.ranks()) shares.push_back(by_rank[rank]);
    SampledOwners owners;
    // Of a rank that was lost since, the samples are gone with which the others' are to be compared.
    if (roster.ranks() == members_.roster().ranks()) {
      for (const SampledRow& row : sampled_)
        owners.push_back(roster.index_of(record.places[row.block].owner).value_or(0));
    }
    facts.consistency = gather_consistency_metrics(steps, outcome_, owners, shares);
    for (const auto& service : services_) service->gather_report(steps, roster, facts);
    return outcome_.recovered.sum();
  }

  [[nodiscard]] EpochService& epochs() override { return *epoch_service_; }
  [[nodiscard]] const std::vector<EpochRecord>& records() const override { return epochs_.records(); }

 private:
  [[nodiscard]] const JobEnvironment& job() const { return setup_.group.setup().job; }
  [[nodiscard]] const Config& config() const { return setup_.group.setup().config; }
  [[nodiscard]] bool is_founder() const { return start_.has(job().rank, job().incarnation); }
  [[nodiscard]] bool is_adding() const { return !setup_.options.traits().solves_rows; }
  [[nodiscard]] std::uint32_t complete_epochs() const {
    if (!is_founder() && !outcome_.holds_all) return 0;
    return std::min(setup_.epochs_before + outcome_.sweeps, setup_.options.epochs);
  }

  [[nodiscard]] std::optional<std::vector<RowRange>> first_users() const {
    if (!setup_.is_partitioned) return std::nullopt;
    return users_held_by(members_.owners().record(), plan_, is_founder() ? job().rank : setup_.group.capacity());
  }

  /// The dial comes first: the others find the node under the setting of the roster that they are told of.
  void make_services() {
    LevelRequests requests{std::bind_front(&GroupMembers::level_request, &members_),
                           std::bind_front(&Group::answer_level_request, &setup_.group)};
    LevelChangeService* const dial =
        add(make_level_change_service(for_services_, dial_, std::move(requests), setup_.dial_meter));
    epoch_service_ = add(make_epoch_service(for_services_, setup_.epochs, epochs_, [this](const EpochRecord& record) {
      if (on_epoch_) on_epoch_(record);
    }));
    const SentinelService* const sentinel = add(make_sentinel_service(for_services_));
    add(make_hot_rows_service(for_services_));
    if (setup_.readers != nullptr) add(make_read_service(for_services_, *setup_.readers, start_.epoch));
    if (node_.is_leased) add(make_lease_service(for_services_));
    if (config().replication.control != "auto" || node_.has_deadlines) return;
    AutoServiceCallbacks links;
    links.request_change = std::bind_front(&LevelChangeService::request_change, dial);
    links.is_fixed_by_operator = [dial] { return dial->level_state().is_set_by_operator; };
    links.drift = [sentinel](Side side) { return sentinel->drift()[static_cast<std::size_t>(side)]; };
    links.loss = [this] { return epoch_service_->last_loss(); };
    add(make_auto_service(for_services_, std::move(links)));
  }

  template <class Service>
  Service* add(std::unique_ptr<Service> service) {
    Service* const added = service.get();
    services_.push_back(std::move(service));
    return added;
  }
  void drive_over_mesh(AsynchronousRun run) {
    const Group& group = setup_.group;
    const ClusterConfig& cluster = config().cluster;
    const RankLinks links = group.links(members_.roster());
    const ReservedPort port(links.addresses.at(job().rank), parse_port_range(cluster.ports));
    const auto network = group.make_network();
    MeshOptions mesh = mesh_options(group, members_.roster(), port);
    mesh.prefix = fmt::format("mesh-{}", start_.epoch);  // what was sent before a rollback must not arrive after it
    run.node.judge = judge_of_connections(group, links, is_founder());
    // Long enough for a verdict to come first, and for several attempts to connect anew.
    run.link_silence = std::max(Tick(cluster.stalled_after_ms), 2 * (Tick(cluster.dead_after_ms) + mesh.longest_pause));
    run.first_message_within = run.link_silence + Tick(cluster.meet_limit_ms);
    run.reached_at = mesh.reached_at;
    run.make_mesh = [&](MeshEvents events) {
      return make_mesh(*network, group.setup().meeting_place.store(), mesh, std::move(events));
    };
    run.seconds_before = setup_.seconds();
    run.epochs_before = setup_.epochs_before;
    outcome_ = drive_asynchronous(trainer_, plan_, run);
  }

  AsynchronousSetup setup_;
  Roster start_;
  LevelState dial_;  ///< then
  BlockPlan plan_;
  AsynchronousOptions node_;
  GroupMembers members_;
  AsynchronousTrainer trainer_;
  EpochHistory epochs_;
  std::optional<BlockSnapshots> snapshots_;
  std::vector<SampledRow> sampled_;
  AsynchronousOutcome outcome_;
  std::function<void(const EpochRecord&)> on_epoch_;
  ServiceSetup for_services_{config(), setup_.group.setup().log, setup_.options, setup_.data, plan_, trainer_,
                             node_,    setup_.epochs_before};
  std::vector<std::unique_ptr<RunService>> services_;
  EpochService* epoch_service_ = nullptr;  ///< one of them
};

}  // namespace

std::vector<RowRange> users_at_start(const AsynchronousSetup& setup, const Roster& roster) {
  const Roster start = last_starting_roster(setup.group, roster);
  const BlockPlan plan = plan_of(setup, start, dial_at(setup, start).setting);
  return users_held_by(GroupMembers(setup, plan, start).owners().record(), plan, setup.group.setup().job.rank);
}

void require_messages_that_pass(const BlockPlan& plan, Rank ranks) {
  const std::size_t most = most_block_bytes(ranks);
  for (BlockId b = 0; b < plan.blocks.size(); ++b) {
    // Exact rows replace a change for a worker that lacks its base.
    const std::size_t bytes = plan.blocks[b].bytes * (plan.precision == Precision::kInt8Changes ? sizeof(float) : 1);
    if (bytes <= most) continue;
    throw Error(ErrorCode::kBadInput,
                fmt::format("a block of {} rows takes {} bytes, which exceeds the message size limit of {} bytes; "
                            "reduce model.rank or set replication.level = \"strong\"",
                            plan.row_count(b), bytes, most),
                "replication.level");
  }
}

std::unique_ptr<AsynchronousTraining> make_asynchronous_node(AsynchronousSetup setup, const Roster& roster,
                                                             std::optional<TrainingState> from) {
  return std::make_unique<NodeTraining>(std::move(setup), roster, std::move(from));
}

}  // namespace concerto
