// A rank's part of a training by many (see sharded.hpp): which entries it takes, and what it gives to the others and
// takes from them. What is decided and kept is in training.hpp, how factors move in sharded_way.hpp.
#include "cluster/sync/sharded.hpp"

#include <algorithm>
#include <utility>

#include "base/system/pages.hpp"
#include "cluster/sync/sharded_way.hpp"
#include "train/item_metrics.hpp"
#include "train/metrics/item_penalty.hpp"
#include "train/metrics/stopwatch.hpp"
#include "train/solvers/row_solver.hpp"
#include "train/start.hpp"
#include "train/training.hpp"

namespace concerto {
namespace {

/// kNoRank: of all owners.
std::vector<EpochBlock> blocks_of_owner(const ShardPlan& plan, Side side, Rank owner, std::uint32_t epoch) {
  const std::vector<Rank>& owners = plan.of(side).owners;
  std::vector<EpochBlock> blocks;
  for (std::uint32_t b = 0; b < owners.size(); ++b) {
    if (owner == kNoRank || owners[b] == owner) blocks.push_back({side, b, epoch});
  }
  return blocks;
}

/// Those of the rank that is `distance` places before this one.
std::vector<EpochBlock> users_before(const TrainingRun& run, Rank distance, std::uint32_t epoch) {
  const Rank ranks = run.sharding.ranks;
  return blocks_of_owner(run.plan, Side::kUsers, (run.sharding.rank + ranks - distance) % ranks, epoch);
}

}  // namespace

class ShardedTrainer::Impl {
 public:
  Impl(Backend& backend, const Dataset& data, const SharedHeldOut& test, const SharedHeldOut& validation,
       const TrainOptions& options, const std::optional<WarmStart>& warm_start, const ShardedOptions& sharding);

  void adopt(FactorTable users, FactorTable items, bool are_users_apart);
  /// Those that are missing, of zeros.
  void make_tables();
  void release_entries();
  void prepare_result();
  Exchange result();
  void measure_result();
  void suspend();
  void save_start(std::span<const Rank> successors);
  ReplicaExchange save_epoch(std::uint32_t epoch, std::span<const Rank> successors);
  void take_share(const ShardedOptions& sharding);
  void recompute(std::span<const EpochBlock> users);
  void restore(const ShardedOptions& sharding, const RecoveryPlan& plan, Rank place, std::string_view progress);
  void measure(std::uint32_t epoch, bool stop, bool adjourn);

  /// The items of the last decided epoch, which lost users are solved from, are then the kept ones. The holdings need
  /// them only until the next decision.
  [[nodiscard]] bool keeps_last_items() const {
    return run_.options.traits().solves_rows && run_.options.stop_after == 0;
  }

  /// Runs a compute effect and adds its time.
  template <class Work>
  auto timed(Work work) {
    const Stopwatch watch(compute_seconds_);
    return work();
  }

  TrainingRun run_;
  std::unique_ptr<ShardedWay> way_;
  std::optional<Training> training_;
  double compute_seconds_ = 0.0;
  MoveFacts last_moves_;  ///< for a share that has no way

 private:
  void take_entries(const ShardPlan& plan, Rank place);
  /// Holds the start values of these blocks of users.
  void save_initial(std::vector<EpochBlock> users);
  [[nodiscard]] std::unique_ptr<ShardedWay> make_way();

  SharedHeldOut test_;
  SharedHeldOut validation_;
  std::optional<WarmStart> warm_start_;  ///< Where members change, its tables outlive the trainer.
  std::vector<float> gathered_users_;    ///< for the result, if not all workers have them
  bool is_amid_epoch_ = false;           ///< rounds leave out what was solved before a recovery
};

ShardedTrainer::Impl::Impl(Backend& backend, const Dataset& data, const SharedHeldOut& test,
                           const SharedHeldOut& validation, const TrainOptions& options,
                           const std::optional<WarmStart>& warm_start, const ShardedOptions& sharding)
    : run_(backend, data, test, validation, options, sharding),
      test_(test),
      validation_(validation),
      warm_start_(warm_start) {
  CONCERTO_CHECK(!sharding.is_partitioned || node_options(options, sharding).schedule != ScheduleKind::kAlternating,
                 "users are partitioned that all workers read");
  run_.take_plan(shard_plan(data, run_.options, sharding));
  run_.holdings = std::make_shared<Holdings>(run_.plan, run_.options);
  take_entries(run_.plan, sharding.rank);
  way_ = make_way();
  data.drop_pages();
  release_freed_memory();
  if (!sharding.only_concludes)
    run_.create_tables(warm_start, {RowStore::HostCopyMode::kShared, RowStore::HostCopyMode::kShared});
  data.drop_pages();
  training_.emplace(run_, *way_);
}

void ShardedTrainer::Impl::make_tables() {
  for (const Side side : {Side::kUsers, Side::kItems}) {
    TrainedTable& mine = run_.table(side);
    if (mine.store.exists()) continue;
    run_.create_store(side, RowStore::HostCopyMode::kShared);
    mine.store.assign(run_.blank_table(side));
    mine.stamp(mine.all_rows(), kNoClock);
  }
}

void ShardedTrainer::Impl::release_entries() {
  for (TrainedTable* table : {&run_.users, &run_.items}) {
    table->ratings.reset();
    table->entries = {};
    table->taken = {};
  }
  run_.test.taken = {};
  run_.validation.taken = {};
  run_.test.resident = {};
  run_.validation.resident = {};
  release_freed_memory();
}

/// Where reading fails, own users stay as they were, for salvage(). Unknown users' entries go to the first rank.
void ShardedTrainer::Impl::take_entries(const ShardPlan& plan, Rank place) {
  run_.items.ratings.reset();
  run_.items.entries = {};
  run_.items.taken = {};
  const std::vector<RowRange> users = owned_rows(plan.users, place);
  const LocalRows numbers = run_.sharding.is_partitioned ? local_row_mapping(run_.backend, users, plan.users.rows,
                                                                             run_.options.traits().has_row_rates)
                                                         : LocalRows();
  CompressedMatrix of_users =
      numbers.spread(run_.data.local_rows(run_.model_side(Side::kUsers), users), users, plan.users.rows);
  std::vector<RowRange> items = owned_rows(plan.items, place);
  if (run_.sharding.is_partitioned)
    run_.item_counts =
        counted_entries(run_.data, run_.objective, std::exchange(items, {}), run_.model_side(Side::kItems));
  if (run_.sharding.is_partitioned && run_.device != nullptr)
    run_.item_counts_on_device = run_.device->load_counts(run_.item_counts, plan.users.rows);
  run_.items.taken = run_.data.rows(run_.model_side(Side::kItems), items);
  for (const auto& [whole, part] : {std::pair(&test_, &run_.test), std::pair(&validation_, &run_.validation)}) {
    if (!whole->is_there()) continue;
    part->resident = {};
    if (run_.sharding.is_transposed) {
      load_item_share(run_, *whole, plan, place, numbers, *part);
    } else {
      part->taken = whole->of_users(users, place == 0, numbers);
    }
    part->own = &part->taken;
  }
  run_.users.ratings.reset();
  run_.users.entries = {};
  run_.users.taken = std::move(of_users);
  run_.users.numbers = numbers;
  if (run_.users.store.exists()) run_.users.store.renumber(numbers);
  for (const Side side : {Side::kUsers, Side::kItems}) {
    TrainedTable& mine = run_.table(side);
    mine.own = owned_rows(plan.of(side), place);
    mine.entries = mine.taken.view();
    mine.ratings = run_.backend.load_ratings(mine.entries);
  }
}

void ShardedTrainer::Impl::take_share(const ShardedOptions& sharding) {
  ShardPlan plan = shard_plan(run_.data, run_.options, sharding);
  const bool is_same = sharding.rank == run_.sharding.rank && sharding.ranks == run_.sharding.ranks &&
                       plan.users.owners == run_.plan.users.owners && plan.items.owners == run_.plan.items.owners;
  if (!is_same || run_.items.ratings == nullptr) {
    if (way_ != nullptr) last_moves_ = way_->facts();
    if (!sharding.only_concludes) way_.reset();  // a device need not have room for both shares
    take_entries(plan, sharding.rank);
  }
  run_.plan = std::move(plan);
  run_.sharding = sharding;
  run_.data.drop_pages();
}

void ShardedTrainer::Impl::save_initial(std::vector<EpochBlock> users) {
  if (users.empty()) return;
  std::vector<RowRange> rows;
  for (const EpochBlock& block : users) add_rows(rows, run_.plan.users.blocks[block.block]);
  run_.holdings->save(
      std::move(users),
      start_values(run_.options, run_.model_side(Side::kUsers), run_.lengths(Side::kUsers), warm_start_, rows), {});
}

/// Initial values are the solution for no items: they are drawn again.
void ShardedTrainer::Impl::recompute(std::span<const EpochBlock> users) {
  std::vector<EpochBlock> initial;
  std::vector<EpochBlock> solved;
  for (const EpochBlock& block : users) (block.epoch == 0 ? initial : solved).push_back(block);
  save_initial(std::move(initial));
  training_->recompute_users(solved);
  run_.data.drop_pages();
}

void ShardedTrainer::Impl::restore(const ShardedOptions& sharding, const RecoveryPlan& plan, Rank place,
                                   std::string_view progress) {
  Training::Progress parsed = Training::parse_progress(progress);
  take_share(sharding);
  if (way_ == nullptr) way_ = make_way();
  training_->set_strategy(*way_);
  training_->apply_data_stats(parsed.mean, parsed.values);
  training_->restore(plan, place, std::move(parsed));
  const auto leave_out_solved = [&](TableShards& shards, std::span<const std::uint32_t> clocks) {
    std::vector<bool> is_solved(clocks.size());
    for (std::size_t b = 0; b < clocks.size(); ++b) is_solved[b] = clocks[b] > plan.standing.epoch;
    deal_rounds(shards, sharding.ranks, sharding.rounds, is_solved);
  };
  leave_out_solved(run_.plan.users, plan.user_clocks);
  leave_out_solved(run_.plan.items, plan.item_clocks);
  is_amid_epoch_ = true;
}

void ShardedTrainer::Impl::measure(std::uint32_t epoch, bool stop, bool adjourn) {
  if (std::exchange(is_amid_epoch_, false)) {
    for (TableShards* shards : {&run_.plan.users, &run_.plan.items})
      deal_rounds(*shards, run_.plan.ranks, run_.plan.rounds);
  }
  training_->measure(epoch, stop, adjourn);
}

/// Partitioned users that come from a checkpoint have no replicas during the first epoch. The checkpoint has them.
void ShardedTrainer::Impl::save_start(std::span<const Rank> successors) {
  const std::uint32_t epoch = training_->recovery_status().epoch;
  const auto save = [&](std::vector<EpochBlock> blocks, const RowStore& store) {
    run_.holdings->save(std::move(blocks), store.factors(), store.rates());
  };
  save(blocks_of_owner(run_.plan, Side::kItems, kNoRank, epoch), run_.items.store);
  if (run_.options.traits().solves_rows) return;
  save(users_before(run_, 0, epoch), run_.users.store);
  for (const Rank distance : successors) {
    if (!run_.sharding.is_partitioned) {
      save(users_before(run_, distance, epoch), run_.users.store);
    } else if (epoch == 0) {
      save_initial(users_before(run_, distance, epoch));
    }
  }
  release_freed_memory();
  run_.data.drop_pages();
}

ReplicaExchange ShardedTrainer::Impl::save_epoch(std::uint32_t epoch, std::span<const Rank> successors) {
  training_->end_steps();
  Holdings& holdings = *run_.holdings;
  const std::uint32_t best = training_->kept_epoch();
  holdings.recycle([&](const EpochBlock& block) { return block.epoch + 1 < epoch && block.epoch != best; });
  if (keeps_last_items()) return {};
  if (run_.device == nullptr) {  // A GPU has them in its table, and then in EpochStartCopy.
    holdings.save(blocks_of_owner(run_.plan, Side::kItems, kNoRank, epoch), run_.items.store.factors(),
                  run_.items.store.rates());
  }
  ReplicaExchange exchange;
  if (run_.options.traits().solves_rows) return exchange;
  exchange.own = holdings.save(users_before(run_, 0, epoch), run_.users.store.factors(), run_.users.store.rates());
  for (const Rank distance : successors)
    exchange.others.push_back(holdings.room_for(users_before(run_, distance, epoch)));
  return exchange;
}

std::unique_ptr<ShardedWay> ShardedTrainer::Impl::make_way() {
  if (run_.sharding.only_concludes) return make_alternating_way(run_);  // which holds nothing, and can settle users
  switch (node_options(run_.options, run_.sharding).schedule) {
    case ScheduleKind::kRotating:
      return make_rotating_way(run_);
    case ScheduleKind::kSumming:
      return make_summing_way(run_);
    case ScheduleKind::kAlternating:
      break;
  }
  return make_alternating_way(run_);
}

void ShardedTrainer::Impl::adopt(FactorTable users, FactorTable items, bool are_users_apart) {
  if (way_ == nullptr) way_ = make_way();
  training_->set_strategy(*way_);
  run_.are_users_apart = are_users_apart;
  make_tables();
  run_.users.store.assign(std::move(users));
  run_.items.store.assign(std::move(items));
  run_.items.is_finite = all_finite(run_.items.store.factors(), run_.items.all_rows());
  run_.users.store.upload();
  run_.items.store.upload();
}

void ShardedTrainer::Impl::prepare_result() {
  const bool is_partitioned = run_.sharding.is_partitioned;
  const bool is_solved_anew = training_->restore_best_epoch([&] {
    // Solving them twice would give other bytes. Partitioned users are not worth a second copy for that.
    if (run_.sharding.is_elastic && !is_partitioned) training_->save_best_blocks(Side::kUsers);
    if (run_.sharding.is_elastic && run_.sharding.is_transposed) training_->save_best_blocks(Side::kItems);
  });
  gathered_users_ = std::vector<float>();
  if (is_partitioned || !(run_.are_users_apart || is_solved_anew)) return;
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

/// A worker that joins has drawn users of its own, which would only take the room of those that it is about to get.
void ShardedTrainer::Impl::suspend() {
  make_tables();
  gathered_users_ = std::vector<float>();
  if (!training_->has_data_stats()) run_.users.stamp(run_.users.all_rows(), kNoClock);
  training_->suspend();
}

ShardedTrainer::ShardedTrainer(Backend& backend, const Dataset& data, const SharedHeldOut& test,
                               const SharedHeldOut& validation, const TrainOptions& options,
                               const std::optional<WarmStart>& warm_start, const ShardedOptions& sharding)
    : impl_(std::make_unique<Impl>(backend, data, test, validation, options, warm_start, sharding)) {}
ShardedTrainer::~ShardedTrainer() = default;

const ShardPlan& ShardedTrainer::plan() const noexcept {
  return impl_->run_.plan;
}
ShardPlan ShardedTrainer::model_plan() const {
  ShardPlan plan = impl_->run_.plan;
  if (impl_->run_.sharding.is_transposed) std::swap(plan.users, plan.items);
  return plan;
}
Side ShardedTrainer::model_side(Side side) const noexcept {
  return impl_->run_.model_side(side);
}
bool ShardedTrainer::has_entries() const noexcept {
  return impl_->run_.users.entries.rows > 0;
}
void ShardedTrainer::measure_with(const data::Team& team) {
  impl_->run_.team = team;
}
RankShare ShardedTrainer::share() const {
  const TrainingRun& run = impl_->run_;
  if (run.sharding.is_transposed) {
    const auto read = std::make_shared<const CompressedMatrix>(run.data.rows(Side::kUsers, run.items.own));
    return {read->view(), {}, run.test.own, run.test.whole, run.validation.own, {}, read};
  }
  return {run.users.entries, run.items.entries, run.test.own, run.test.whole, run.validation.own, run.users.numbers};
}
const Objective& ShardedTrainer::objective() const noexcept {
  return impl_->run_.objective;
}
void ShardedTrainer::adopt(FactorTable users, FactorTable items, bool are_users_apart) {
  impl_->adopt(std::move(users), std::move(items), are_users_apart);
}
void ShardedTrainer::adopt_measured(AdoptedCourse course) {
  impl_->training_->adopt_async_history(std::move(course));
}
void ShardedTrainer::release_entries() {
  impl_->release_entries();
}
void ShardedTrainer::adopt_course(std::vector<EpochRecord> epochs, std::span<const float> user_rates,
                                  std::span<const float> item_rates) {
  TrainingRun& run = impl_->run_;
  for (const auto& [store, rates] :
       {std::pair(&run.users.store, user_rates), std::pair(&run.items.store, item_rates)}) {
    std::ranges::copy(rates, store->rates().begin());
    if (!rates.empty()) store->upload();
  }
  impl_->training_->adopt_records(std::move(epochs));
}
std::uint32_t ShardedTrainer::tie(Continuity continuity) {
  impl_->make_tables();
  impl_->training_->set_checkpointing(std::move(continuity));
  return impl_->training_->next_epoch();
}
const ShardedWay& ShardedTrainer::exchange_through(std::function<bool()> has_link_failed, NodeOptions& node) {
  CONCERTO_CHECK(!has_link_failed || impl_->run_.device != nullptr, "only a GPU exchanges in place");
  impl_->run_.has_link_failed = std::move(has_link_failed);
  if (!impl_->run_.sharding.only_concludes) impl_->way_->fit_schedule(node);
  return *impl_->way_;
}
Exchange ShardedTrainer::facts() {
  return impl_->training_->prepare_data_stats();
}
void ShardedTrainer::take_facts() {
  impl_->training_->apply_data_stats();
}
void ShardedTrainer::begin_sweep(std::uint32_t epoch, Side side) {
  impl_->timed([&] { impl_->training_->begin_sweep(epoch, side); });
}
void ShardedTrainer::run_step(const StepId& step) {
  impl_->timed([&] { impl_->way_->run_step(step); });
}
void ShardedTrainer::solve_systems(const StepId& step) {
  impl_->timed([&] { impl_->way_->solve_systems(step); });
}
void ShardedTrainer::install(const StepId& step) {
  impl_->timed([&] { impl_->way_->install(step); });
}
void ShardedTrainer::install_block(const BlockPass& pass) {
  impl_->timed([&] { impl_->way_->install_block(pass); });
}
void ShardedTrainer::end_steps() {
  impl_->timed([&] { impl_->training_->end_steps(); });
}
void ShardedTrainer::confirm_steps() noexcept {
  impl_->training_->confirm_steps();
}
void ShardedTrainer::measure(std::uint32_t epoch, bool stop, bool adjourn) {
  impl_->timed([&] { impl_->measure(epoch, stop, adjourn); });
}
bool ShardedTrainer::decide(std::uint32_t epoch) {
  if (impl_->keeps_last_items() && !holdings().blocks().empty()) {
    holdings().drop([](const EpochBlock&) { return true; });
    release_freed_memory();
  }
  return impl_->timed([&] { return impl_->training_->conclude_epoch(epoch); });
}
void ShardedTrainer::prepare_result() {
  impl_->timed([&] { impl_->prepare_result(); });
}
void ShardedTrainer::measure_result() {
  impl_->timed([&] { impl_->measure_result(); });
}
void ShardedTrainer::take_result() {
  impl_->timed([&] { impl_->training_->apply_result_metrics(); });
}
std::vector<TableRows> ShardedTrainer::own_rows() const {
  std::vector<TableRows> own;
  for (const RowRange rows : impl_->run_.items.own) own.push_back({Side::kItems, rows});
  for (const RowRange rows : impl_->run_.users.own) own.push_back({Side::kUsers, rows});
  return own;
}
std::vector<TableRows> ShardedTrainer::changed_rows(const StepId& step) const {
  return impl_->way_->changed_rows(step);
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
std::vector<PartialGather> ShardedTrainer::partials(const StepId& step) {
  return impl_->way_->partials(step);
}
Exchange ShardedTrainer::rows(const StepId& step) {
  return impl_->way_->rows(step);
}
std::span<std::byte> ShardedTrainer::block(const BlockPass& pass) {
  return impl_->way_->block(pass);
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
  impl_->last_moves_ = moves();
  impl_->way_.reset();
  if (impl_->run_.sharding.is_partitioned) impl_->training_->collect_kept_users();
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
  return impl_->training_->encode_progress();
}
void ShardedTrainer::take_facts(std::string_view progress) {
  const Training::Progress parsed = Training::parse_progress(progress);
  impl_->training_->apply_data_stats(parsed.mean, parsed.values);
}
void ShardedTrainer::recompute(std::span<const EpochBlock> users) {
  impl_->recompute(users);
}
void ShardedTrainer::restore(const ShardedOptions& sharding, const RecoveryPlan& plan, Rank place,
                             std::string_view progress) {
  impl_->restore(sharding, plan, place, progress);
}
void ShardedTrainer::take_share(const ShardedOptions& sharding) {
  impl_->take_share(sharding);
}
void ShardedTrainer::limit_adopted_users(std::span<const RowRange> held) {
  TrainedTable& users = impl_->run_.users;
  users.stamp(users.all_rows(), kNoClock);
  for (const RowRange rows : held) users.stamp(rows, standing().epoch);
  users.kept_clocks = users.clocks;
}
void ShardedTrainer::keep_adopted(std::uint32_t epoch) {
  impl_->training_->keep_unmeasured(epoch);
}
void ShardedTrainer::close_adopted() {
  impl_->training_->mark_last_epoch();
}
std::uint32_t ShardedTrainer::kept_epoch() const noexcept {
  return impl_->training_->kept_epoch();
}
Salvage ShardedTrainer::salvage() {
  return impl_->training_->salvage();
}
double ShardedTrainer::compute_seconds() const noexcept {
  return impl_->compute_seconds_;
}
std::uint64_t ShardedTrainer::progress() const noexcept {
  return impl_->run_.progress.load(std::memory_order_relaxed);
}
MoveFacts ShardedTrainer::moves() const {
  const TrainingRun& run = impl_->run_;
  MoveFacts facts = impl_->way_ != nullptr ? impl_->way_->facts() : impl_->last_moves_;
  if (run.sharding.only_concludes && !run.options.traits().solves_rows) {
    facts.load = load_of({&run.plan.users}, run.sharding.ranks);
  }
  return facts;
}

}  // namespace concerto
