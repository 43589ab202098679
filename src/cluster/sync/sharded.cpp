// A rank's part of a training by many (see sharded.hpp): which entries it takes, and what it gives to the others and
// takes from them. What is decided and kept is in training.hpp, how factors move in sharded_way.hpp.
#include "cluster/sync/sharded.hpp"

#include <algorithm>
#include <map>
#include <utility>

#include "base/system/pages.hpp"
#include "cluster/recovery/lost_blocks.hpp"
#include "cluster/sync/interactions.hpp"
#include "cluster/sync/sharded_way.hpp"
#include "cluster/sync/tallies.hpp"
#include "train/features/row_priors.hpp"
#include "train/metrics/stopwatch.hpp"
#include "train/solvers/row_solver.hpp"
#include "train/start.hpp"
#include "train/training.hpp"

namespace concerto {
namespace {

/// Sending replicas through the host takes far longer than an epoch on a GPU.
constexpr std::uint32_t kEpochsPerReplica = 8;

/// The blocks of the home side of the rank that is `distance` places before this one.
std::vector<EpochBlock> blocks_before(const TrainingRun& run, Rank distance, std::uint32_t epoch) {
  const Rank ranks = run.sharding.ranks;
  return blocks_of_owner(run.plan, run.sharding.home, (run.sharding.rank + ranks - distance) % ranks, epoch);
}

}  // namespace

class ShardedTrainer::Impl {
 public:
  Impl(Backend& backend, const Dataset& data, const SharedHeldOut& test, const SharedHeldOut& validation,
       const TrainOptions& options, const std::optional<WarmStart>& warm_start, const ShardedOptions& sharding);

  std::vector<Piece> make_tally(std::uint32_t epoch, const StepOrder& order, std::span<const Rank> successors);
  [[nodiscard]] bool is_tally(const StepId& step) const { return way_->rounds()[step.round].kind == RoundKind::kTally; }
  void release_entries();
  void prepare_result();
  Exchange result();
  void measure_result();
  void suspend();
  void save_start(std::span<const Rank> successors);
  ReplicaExchange save_epoch(std::uint32_t epoch, std::span<const Rank> successors);
  void take_share(const ShardedOptions& sharding);
  void recompute(std::span<const RecoveryPlan::Missing> lost, const RecoveryLayout& layout, const data::Team& team);
  void restore(const ShardedOptions& sharding, const RecoveryPlan& plan, Rank place, std::string_view progress);
  /// Frees the way, and keeps what a recovery needs of its mirrors.
  void end_way();

  /// Runs a compute effect and adds its time.
  template <class Work>
  auto timed(Work work) {
    const Stopwatch watch(compute_seconds_);
    return work();
  }

  TrainingRun run_;
  WorkerLink link_;
  std::unique_ptr<ShardedWay> way_;
  std::optional<Training> training_;
  double compute_seconds_ = 0.0;
  MoveFacts last_moves_;        ///< for a share that has no way
  bool is_at_barrier_ = false;  ///< Whether all workers measure the epoch that is decided next.
  Exchange tallied_sums_;       ///< Empty unless this worker's last tally had its part of the loss.
  ReceivedTallies tallies_;
  bool has_tallied_loss_ = false;
  bool is_kept_epoch_trained_ = true;

 private:
  void take_entries(const ShardPlan& plan, Rank place);
  void begin_saving(std::uint32_t epoch);
  /// Holds the start values of these blocks.
  void save_initial(std::span<const EpochBlock> blocks);
  void recompute_mirrored(std::uint32_t epoch, std::span<const EpochBlock> own, const RecoveryLayout& layout,
                          const data::Team& team);
  [[nodiscard]] std::unique_ptr<ShardedWay> make_way();

  SharedHeldOut test_;
  SharedHeldOut validation_;
  std::optional<WarmStart> warm_start_;  ///< Where members change, its tables outlive the trainer.
  std::vector<float> gathered_users_;    ///< for the result, if not all workers have them
};

ShardedTrainer::Impl::Impl(Backend& backend, const Dataset& data, const SharedHeldOut& test,
                           const SharedHeldOut& validation, const TrainOptions& options,
                           const std::optional<WarmStart>& warm_start, const ShardedOptions& sharding)
    : run_(backend, data, test, validation, options, sharding),
      test_(test),
      validation_(validation),
      warm_start_(warm_start) {
  run_.take_plan(shard_plan(data, run_.options, sharding));
  run_.holdings = std::make_shared<Holdings>(run_.plan, run_.options);
  take_entries(run_.plan, sharding.rank);
  way_ = make_way();
  data.drop_pages();
  release_freed_memory();
  run_.create_tables(warm_start, {RowStore::HostCopyMode::kShared, RowStore::HostCopyMode::kShared});
  data.drop_pages();
  training_.emplace(run_, *way_);
}

void ShardedTrainer::Impl::release_entries() {
  drop_interactions(run_.users);
  drop_interactions(run_.items);
  run_.test.taken = {};
  run_.validation.taken = {};
  run_.test.resident = {};
  run_.validation.resident = {};
  release_freed_memory();
}

/// Where reading fails, the entries of the home side stay as they were, for salvage(). Unknown users' entries go to the
/// first rank.
void ShardedTrainer::Impl::take_entries(const ShardPlan& plan, Rank place) {
  const Side home = run_.sharding.home;
  const auto numbers_of = [&](Side side) {
    if (!run_.is_partitioned(side)) return LocalRows();
    return local_row_mapping(run_.backend, owned_rows(plan.of(side), place), plan.of(side).rows,
                             run_.options.traits().has_row_rates);
  };
  for (const auto& [whole, part] : {std::pair(&test_, &run_.test), std::pair(&validation_, &run_.validation)}) {
    if (!whole->is_there()) continue;
    part->resident = {};
    part->taken = whole->of_users(owned_rows(plan.users, place), place == 0, numbers_of(Side::kUsers));
    part->own = &part->taken;
  }
  for (const Side side : {other_side(home), home}) {
    if (side != home || run_.has_mirrors()) drop_interactions(run_.table(side));
    load_interactions(run_, side, owned_rows(plan.of(side), place), numbers_of(side));
  }
}

void ShardedTrainer::Impl::end_way() {
  if (way_ == nullptr) return;
  last_moves_ = way_->facts();
  if (MirrorCopy mirrors = way_->release_mirrors(); mirrors.rows != nullptr) run_.last_mirrors = std::move(mirrors);
  way_.reset();
}

/// Mirrors change the entries, so their way always reads them anew.
void ShardedTrainer::Impl::take_share(const ShardedOptions& sharding) {
  ShardPlan plan = shard_plan(run_.data, run_.options, sharding);
  const bool is_same = sharding.rank == run_.sharding.rank && sharding.ranks == run_.sharding.ranks &&
                       sharding.is_relaxed == run_.sharding.is_relaxed && plan.users.owners == run_.plan.users.owners &&
                       plan.items.owners == run_.plan.items.owners;
  if (!is_same || run_.items.ratings == nullptr) {
    end_way();  // a device need not have room for both shares
    if (!run_.has_mirrors()) take_entries(plan, sharding.rank);
  }
  run_.plan = std::move(plan);
  run_.sharding = sharding;
  run_.data.drop_pages();
}

void ShardedTrainer::Impl::save_initial(std::span<const EpochBlock> blocks) {
  for (const Side side : {Side::kUsers, Side::kItems}) {
    std::vector<EpochBlock> of_side;
    std::ranges::copy_if(blocks, std::back_inserter(of_side),
                         [side](const EpochBlock& one) { return one.side == side; });
    std::vector<RowRange> rows;
    for (const EpochBlock& block : of_side) add_rows(rows, run_.plan.of(side).blocks[block.block]);
    if (rows.empty()) continue;
    run_.holdings->save(std::move(of_side), start_values(run_.options, side, run_.lengths(side), warm_start_, rows),
                        {});
  }
}

/// Initial values are drawn again. Mirrors restore those of a warm start, which a worker has only of its first rows.
void ShardedTrainer::Impl::recompute(std::span<const RecoveryPlan::Missing> lost, const RecoveryLayout& layout,
                                     const data::Team& team) {
  std::map<std::uint32_t, std::vector<EpochBlock>> own_by_epoch;
  for (const auto& [block, owner] : lost) {
    std::vector<EpochBlock>& own = own_by_epoch[block.epoch];
    if (owner == team.index()) own.push_back(block);
  }
  for (const auto& [epoch, own] : own_by_epoch) {
    if (epoch == 0 && (!run_.has_mirrors() || layout.draws_start)) {
      save_initial(own);
    } else if (run_.has_mirrors()) {
      recompute_mirrored(epoch, own, layout, team);
    } else if (!own.empty()) {
      training_->recompute_home_blocks(own);
    }
  }
  run_.data.drop_pages();
}

void ShardedTrainer::Impl::recompute_mirrored(std::uint32_t epoch, std::span<const EpochBlock> own,
                                              const RecoveryLayout& layout, const data::Team& team) {
  Holdings& holdings = *run_.holdings;
  SpreadFactors factors{run_.plan};
  for (const Side side : {Side::kUsers, Side::kItems}) {
    TableShards& shards = side == Side::kUsers ? factors.plan.users : factors.plan.items;
    std::ranges::transform(layout.owners_of(side), shards.owners.begin(),
                           [&](Rank owner) { return layout.staying[owner]; });
  }
  factors.priors_of = [this](Side side, std::span<const RowIndex> rows) { return run_.priors(side).priors_of(rows); };
  for (const EpochBlock& block : own)
    add_rows(factors.lost_rows(block.side), run_.plan.of(block.side).blocks[block.block]);
  factors.read_block = [&](Side side, std::uint32_t b) {
    // Within an epoch, only the next version of a block may be left.
    return holdings.copy_of({side, b, holdings.has({side, b, epoch}) ? epoch : epoch + 1});
  };
  factors.mirrors = run_.best_mirrors(run_.options.stop_after > 0 ? std::optional(epoch) : std::nullopt);
  const auto made =
      recompute_lost_blocks({run_.backend, run_.data, run_.settled_options(), run_.sharding.home}, factors, team);
  for (const EpochBlock& block : own) holdings.save({block}, made.at(static_cast<std::size_t>(block.side)), {});
}

void ShardedTrainer::Impl::restore(const ShardedOptions& sharding, const RecoveryPlan& plan, Rank place,
                                   std::string_view progress) {
  Training::Progress parsed = Training::parse_progress(progress);
  is_kept_epoch_trained_ = parsed.is_trained;
  take_share(sharding);
  if (run_.has_mirrors()) take_entries(run_.plan, sharding.rank);
  if (way_ == nullptr) way_ = make_way();
  way_->forget_mirrors();
  training_->set_strategy(*way_);
  training_->apply_data_stats(parsed.mean, parsed.values);
  training_->restore(plan, place, std::move(parsed));
}

/// Partitioned rows that come from a checkpoint have no replicas during the first epoch. The checkpoint has them.
void ShardedTrainer::Impl::save_start(std::span<const Rank> successors) {
  const std::uint32_t epoch = training_->recovery_status().epoch;
  const auto save = [&](std::vector<EpochBlock> blocks, const RowStore& store) {
    run_.holdings->save(std::move(blocks), store.factors(), store.rates());
  };
  const Side other = other_side(run_.sharding.home);
  save(blocks_of_owner(run_.plan, other, kNoRank, epoch), run_.table(other).store);
  save(blocks_before(run_, 0, epoch), run_.home().store);
  for (const Rank distance : successors) {
    if (!run_.sharding.is_partitioned) {
      save(blocks_before(run_, distance, epoch), run_.home().store);
    } else if (epoch == 0) {
      save_initial(blocks_before(run_, distance, epoch));
    }
  }
  release_freed_memory();
  run_.data.drop_pages();
}

/// Drops the saved blocks that are too old, and saves the side that every worker has.
void ShardedTrainer::Impl::begin_saving(std::uint32_t epoch) {
  Holdings& holdings = *run_.holdings;
  const std::uint32_t best = training_->kept_epoch();
  const std::uint32_t oldest = epoch - std::min(epoch, run_.is_in_place() ? kEpochsPerReplica : 1);
  if (run_.sharding.is_relaxed) holdings.relabel_newest(oldest);  // An absent worker sends no new replicas.
  holdings.recycle([&](const EpochBlock& block) { return block.epoch < oldest && block.epoch != best; });
  // A GPU has them in its table, and then in EpochStartCopy, unless an epoch can take several iterations.
  if (run_.device == nullptr || run_.sharding.is_relaxed) {
    const Side other = other_side(run_.sharding.home);
    const RowStore& store = run_.table(other).store;
    holdings.save(blocks_of_owner(run_.plan, other, kNoRank, epoch), store.factors(), store.rates());
  }
}

ReplicaExchange ShardedTrainer::Impl::save_epoch(std::uint32_t epoch, std::span<const Rank> successors) {
  training_->end_steps();
  if (run_.is_in_place() && epoch % kEpochsPerReplica != 0 && epoch < run_.options.epochs) return {};
  begin_saving(epoch);
  Holdings& holdings = *run_.holdings;
  ReplicaExchange exchange;
  exchange.own = holdings.save(blocks_before(run_, 0, epoch), run_.home().store.factors(), run_.home().store.rates());
  for (const Rank distance : successors)
    exchange.others.push_back(holdings.room_for(blocks_before(run_, distance, epoch)));
  return exchange;
}

std::unique_ptr<ShardedWay> ShardedTrainer::Impl::make_way() {
  return run_.options.traits().solves_rows ? make_mirroring_way(run_, link_) : make_rotating_way(run_, link_);
}

/// A worker that votes for a barrier measures and saves the epoch there.
std::vector<Piece> ShardedTrainer::Impl::make_tally(std::uint32_t epoch, const StepOrder& order,
                                                    std::span<const Rank> successors) {
  training_->end_steps();
  tallied_sums_ = {};
  if (order.skips) return {};
  if (order.votes) return make_tallies(run_, order.is_untrained, {}, {}, {});
  const bool is_saved = run_.is_home_apart && run_.sharding.is_elastic;
  if (is_saved) begin_saving(epoch);
  if (!order.is_untrained) {  // Their loss takes a pass over all interactions, for which it is too slow.
    training_->measure_loss(epoch);
    tallied_sums_ = training_->sums();
  }
  return make_tallies(run_, order.is_untrained, tallied_sums_,
                      is_saved ? blocks_before(run_, 0, epoch) : std::vector<EpochBlock>(), successors);
}

void ShardedTrainer::Impl::prepare_result() {
  const bool is_partitioned = run_.sharding.is_partitioned;
  const bool is_solved_anew = training_->restore_best_epoch([&] {
    // Solving them twice would give other bytes. Partitioned users are not worth a second copy for that.
    if (run_.sharding.is_elastic && !is_partitioned) training_->save_best_blocks(Side::kUsers);
  });
  gathered_users_ = std::vector<float>();
  if (is_partitioned || !(run_.is_home_apart || is_solved_anew)) return;
  const std::size_t floats = packed_floats(run_.shape(Side::kUsers), false);
  gathered_users_.resize(run_.plan.users.rows * floats);
  for (const RowRange rows : run_.users.own) {
    pack_rows(run_.users.store.factors(), {}, rows, &gathered_users_[rows.begin * floats]);
  }
}

Exchange ShardedTrainer::Impl::result() {
  Exchange exchange{std::as_writable_bytes(std::span(gathered_users_)), {}};
  const std::size_t bytes = packed_floats(run_.shape(Side::kUsers), false) * sizeof(float);
  for (std::size_t b = 0; b < run_.plan.users.blocks.size() && !gathered_users_.empty(); ++b) {
    const RowRange rows = run_.plan.users.blocks[b];
    exchange.blocks.push_back({run_.plan.users.owners[b], rows.begin * bytes, rows.size() * bytes});
  }
  return exchange;
}

void ShardedTrainer::Impl::measure_result() {
  if (const std::vector<float> users = std::exchange(gathered_users_, {}); !users.empty()) {
    unpack_rows(users.data(), run_.users.all_rows(), run_.users.store.factors(), {});
    run_.users.store.upload();
    std::ranges::fill(run_.users.kept_clocks, training_->kept_epoch());
  }
  training_->evaluate_result();
}

/// A worker that joins has drawn rows of its own, which would only take the room of those that it is about to get.
void ShardedTrainer::Impl::suspend() {
  is_at_barrier_ = false;
  gathered_users_ = std::vector<float>();
  for (const Side side : {Side::kUsers, Side::kItems}) {
    if (training_->has_data_stats() || (side != run_.sharding.home && !run_.has_mirrors())) continue;
    run_.table(side).stamp(run_.table(side).all_rows(), kNoClock);
  }
  training_->suspend();
  if (run_.has_mirrors()) end_way();
}

std::vector<TableRows> table_rows(Side side, std::span<const RowRange> ranges) {
  std::vector<TableRows> all;
  for (const RowRange rows : ranges) all.push_back({side, rows});
  return all;
}

ShardedTrainer::ShardedTrainer(Backend& backend, const Dataset& data, const SharedHeldOut& test,
                               const SharedHeldOut& validation, const TrainOptions& options,
                               const std::optional<WarmStart>& warm_start, const ShardedOptions& sharding)
    : impl_(std::make_unique<Impl>(backend, data, test, validation, options, warm_start, sharding)) {}
ShardedTrainer::~ShardedTrainer() = default;

const ShardPlan& ShardedTrainer::plan() const noexcept {
  return impl_->run_.plan;
}
bool ShardedTrainer::has_entries() const noexcept {
  return impl_->run_.users.entries.rows > 0;
}
RankShare ShardedTrainer::share() const {
  const TrainingRun& run = impl_->run_;
  const std::vector<RowRange> users = owned_rows(run.plan.users, run.sharding.rank);
  return {run.users.numbers.spread(run.data.local_rows(Side::kUsers, users), users, run.plan.users.rows),
          run.validation.own, run.users.numbers};
}
const Objective& ShardedTrainer::objective() const noexcept {
  return impl_->run_.objective;
}
void ShardedTrainer::release_entries() {
  impl_->release_entries();
}
std::uint32_t ShardedTrainer::tie(Continuity continuity) {
  impl_->training_->set_checkpointing(std::move(continuity));
  return impl_->training_->next_epoch();
}
void ShardedTrainer::connect(WorkerLink link) {
  CONCERTO_CHECK(!link.has_failed || is_on_gpu(), "only a GPU exchanges in place");
  impl_->run_.has_link_failed = link.has_failed;
  impl_->link_ = std::move(link);
  impl_->tallies_ = {};
  impl_->way_->forget_peers();
}
bool ShardedTrainer::is_on_gpu() const noexcept {
  return impl_->run_.device != nullptr;
}
Exchange ShardedTrainer::facts() {
  return impl_->training_->prepare_data_stats();
}
void ShardedTrainer::take_facts() {
  impl_->training_->apply_data_stats();
}
std::vector<SweepRound> ShardedTrainer::begin_sweep(std::uint32_t epoch, Side side,
                                                    std::optional<Iteration> iteration) {
  impl_->has_tallied_loss_ = false;
  impl_->timed([&] {
    if (!iteration) return impl_->training_->begin_sweep(epoch, side);
    impl_->way_->set_iteration(iteration->number);
    impl_->training_->begin_relaxed_sweep(epoch, side, iteration->is_new, iteration->is_last);
  });
  return impl_->way_->rounds();
}
void ShardedTrainer::sweep_now(std::uint32_t epoch, Side side) {
  begin_sweep(epoch, side);
  impl_->way_->run_rounds_now(epoch, side);
}
void ShardedTrainer::run_step(const StepId& step) {
  impl_->timed([&] { impl_->way_->run_step(step); });
}
void ShardedTrainer::install(const StepId& step) {
  impl_->timed([&] { impl_->way_->install(step); });
}
std::vector<Piece> ShardedTrainer::make_pieces(const StepId& step, const StepOrder& order,
                                               std::span<const Rank> successors) {
  impl_->run_.advance(1);
  if (order.is_last) impl_->training_->make_iteration_last(step.side);
  return impl_->timed([&] {
    return impl_->is_tally(step) ? impl_->make_tally(step.epoch, order, successors)
                                 : impl_->way_->make_pieces(step, order);
  });
}
double ShardedTrainer::take_pieces(const StepId& step, std::span<const Piece> pieces) {
  impl_->run_.advance(1);
  impl_->timed([&] {
    impl_->way_->take_pieces(step, pieces);
    impl_->tallies_.take(impl_->run_, pieces);
    impl_->has_tallied_loss_ = impl_->is_tally(step) && impl_->tallies_.complete(impl_->run_, impl_->tallied_sums_);
  });
  return impl_->way_->take_drift();
}
bool ShardedTrainer::is_tally(const StepId& step) const {
  return impl_->is_tally(step);
}
bool ShardedTrainer::is_relaxed() const noexcept {
  return impl_->run_.sharding.is_relaxed;
}
bool ShardedTrainer::is_measured_together(std::uint32_t epoch) const {
  return impl_->training_->is_measured_together(epoch);
}
bool ShardedTrainer::is_closing() const noexcept {
  return impl_->training_->is_closing();
}
bool ShardedTrainer::has_untrained_rows() const noexcept {
  return impl_->tallies_.has_untrained_rows();
}
bool ShardedTrainer::sweeps_together() const {
  TrainingRun& run = impl_->run_;
  return run.has_mirrors() && (run.priors(Side::kUsers).is_used() || run.priors(Side::kItems).is_used());
}
void ShardedTrainer::set_last_epoch(std::uint32_t epoch, bool is_last) {
  impl_->training_->set_last_epoch(epoch, is_last);
}
void ShardedTrainer::end_steps() {
  impl_->timed([&] { impl_->training_->end_steps(); });
}
void ShardedTrainer::confirm_steps() noexcept {
  impl_->training_->confirm_steps();
}
void ShardedTrainer::measure(std::uint32_t epoch, bool stop, bool adjourn) {
  impl_->is_at_barrier_ = true;
  const bool is_trained = !has_untrained_rows();
  impl_->timed([&] { impl_->training_->measure(epoch, stop, adjourn, is_trained); });
}
bool ShardedTrainer::decide(std::uint32_t epoch) {
  impl_->is_kept_epoch_trained_ = !has_untrained_rows();
  if (impl_->run_.options.traits().solves_rows && !holdings().blocks().empty()) {
    holdings().drop([](const EpochBlock&) { return true; });
    release_freed_memory();
  }
  if (std::exchange(impl_->is_at_barrier_, false))
    return impl_->timed([&] { return impl_->training_->conclude_epoch(epoch); });
  impl_->timed(
      [&] { impl_->training_->conclude_tallied_epoch(epoch, std::exchange(impl_->has_tallied_loss_, false)); });
  return true;
}
void ShardedTrainer::prepare_result() {
  impl_->timed([&] { impl_->prepare_result(); });
}
void ShardedTrainer::measure_result() {
  impl_->timed([&] { impl_->measure_result(); });
}
void ShardedTrainer::take_result() {
  impl_->timed([&] { impl_->training_->apply_result_metrics(impl_->link_.team); });
}
std::vector<TableRows> ShardedTrainer::own_rows() const {
  std::vector<TableRows> own = table_rows(Side::kItems, impl_->run_.items.own);
  own.append_range(table_rows(Side::kUsers, impl_->run_.users.own));
  return own;
}
std::vector<TableRows> ShardedTrainer::changed_rows(const StepId& step) const {
  return impl_->is_tally(step) ? changed_rows_of_epoch() : impl_->way_->changed_rows(step);
}
std::vector<TableRows> ShardedTrainer::changed_rows_of_epoch() const {
  return impl_->way_->changed_rows_of_epoch();
}
const FactorTable& ShardedTrainer::host_table(Side side) const {
  return impl_->run_.table(side).store.factors();
}
const FactorTable& ShardedTrainer::own_host_rows(Side side) const {
  const TrainedTable& table = impl_->run_.table(side);
  return table.store.with_current_rows(table.own);
}
Transfer& ShardedTrainer::transfer(const StepId& step) {
  return impl_->way_->transfer(step);
}
std::vector<std::uint64_t> ShardedTrainer::digests_of_rounds() const {
  return impl_->way_->digests_of_rounds();
}
Exchange ShardedTrainer::sums() {
  return impl_->training_->sums();
}
Exchange ShardedTrainer::result() {
  return impl_->result();
}
const EpochRecord& ShardedTrainer::last_epoch() const {
  return impl_->training_->last_epoch();
}
TrainResult ShardedTrainer::finish() {
  impl_->end_way();
  impl_->training_->collect_kept_rows();
  return impl_->training_->finish();
}
bool ShardedTrainer::has_facts() const noexcept {
  return impl_->training_->has_data_stats();
}
bool ShardedTrainer::is_adjourned() const {
  return impl_->training_->is_pause_requested();
}
std::span<const EpochRecord> ShardedTrainer::epochs() const noexcept {
  return impl_->training_->epochs();
}
Holdings& ShardedTrainer::holdings() noexcept {
  return *impl_->run_.holdings;
}
void ShardedTrainer::save_start(std::span<const Rank> successors) {
  impl_->save_start(successors);
}
ReplicaExchange ShardedTrainer::save_epoch(std::uint32_t epoch, std::span<const Rank> successors) {
  return impl_->timed([&] { return impl_->save_epoch(epoch, successors); });
}
void ShardedTrainer::suspend() {
  impl_->suspend();
}
Standing ShardedTrainer::standing() const {
  return impl_->training_->recovery_status();
}
std::string ShardedTrainer::encode_progress() const {
  return impl_->training_->encode_progress(impl_->is_kept_epoch_trained_);
}
void ShardedTrainer::take_facts(std::string_view progress) {
  const Training::Progress parsed = Training::parse_progress(progress);
  impl_->training_->apply_data_stats(parsed.mean, parsed.values);
}
void ShardedTrainer::recompute(std::span<const RecoveryPlan::Missing> lost, const RecoveryLayout& layout,
                               const data::Team& team) {
  impl_->recompute(lost, layout, team);
}
void ShardedTrainer::restore(const ShardedOptions& sharding, const RecoveryPlan& plan, Rank place,
                             std::string_view progress) {
  impl_->restore(sharding, plan, place, progress);
}
void ShardedTrainer::take_share(const ShardedOptions& sharding) {
  impl_->take_share(sharding);
}
std::uint32_t ShardedTrainer::kept_epoch() const noexcept {
  return impl_->is_kept_epoch_trained_ ? impl_->training_->kept_epoch() : 0;
}
Salvage ShardedTrainer::salvage() {
  if (impl_->run_.has_mirrors()) impl_->end_way();
  return impl_->training_->salvage();
}
MirrorCopy ShardedTrainer::result_mirrors() const {
  return impl_->run_.best_mirrors(kept_epoch());
}
double ShardedTrainer::compute_seconds() const noexcept {
  return impl_->compute_seconds_;
}
std::uint64_t ShardedTrainer::progress() const noexcept {
  return impl_->run_.progress.load(std::memory_order_relaxed);
}
MoveFacts ShardedTrainer::moves() const {
  return impl_->way_ != nullptr ? impl_->way_->facts() : impl_->last_moves_;
}

}  // namespace concerto
