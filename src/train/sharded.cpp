// A rank's part of a training by many (see sharded.hpp): which entries it takes, and what it gives to the others and
// takes from them. What is decided and kept is in training.hpp, how factors move in sharded_way.hpp.
#include "concerto/train/sharded.hpp"

#include <algorithm>

#include "sharded_way.hpp"
#include "solver_steps.hpp"
#include "stopwatch.hpp"
#include "training.hpp"

namespace concerto {
namespace {

/// The rows of all users by their owners.
Exchange users_by_owner(TrainingRun& run) {
  Exchange exchange{run.users.packed.bytes(), {}};
  for (std::size_t b = 0; b < run.plan.users.blocks.size(); ++b) {
    const RowRange rows = run.plan.users.blocks[b];
    exchange.blocks.push_back(
        {run.plan.users.owners[b], run.users.packed.offset(rows.begin), run.users.packed.bytes_of(rows.size())});
  }
  return exchange;
}

}  // namespace

std::uint32_t best_rounds(const TrainOptions& options, const RowLengths& users, const RowLengths& items, Rank ranks) {
  constexpr double kLeastWork = 2.5e8;  // multiply-adds of a step: some milliseconds of a core
  constexpr double kLeastBytes = 2e6;   // of a step's rows: some milliseconds of a link of 1 to 10 Gbit/s
  constexpr double kFewest = 4;
  constexpr double kMost = 16;
  const WorkModel work = work_of(options);
  const double rows = (static_cast<double>(users.rows) + items.rows) / 2;
  const double sweep = work.per_entry * static_cast<double>(users.entries()) + work.per_row * rows;
  const double bytes = rows * options.rank * sizeof(float);
  const double steps = std::max(sweep / kLeastWork, bytes / kLeastBytes) / ranks;
  return static_cast<std::uint32_t>(std::clamp(steps, kFewest, kMost));
}

Rotation rotation_of(const TrainOptions& options, const ShardedOptions& sharding) {
  return {sharding.ranks, kPartsPerRank, options.seed};
}

NodeOptions node_options(const TrainOptions& options, const ShardedOptions& sharding) {
  NodeOptions node;
  node.rank = sharding.rank;
  node.ranks = sharding.ranks;
  node.epochs = options.epochs;
  node.rounds = sharding.rounds;
  node.rotation = rotation_of(options, sharding);
  node.schedule = options.solver == SolverKind::kSgd          ? ScheduleKind::kRotating
                  : sharding.collective == Collective::kGrams ? ScheduleKind::kSumming
                                                              : ScheduleKind::kAlternating;
  return node;
}

class ShardedTrainer::Impl {
 public:
  Impl(Backend& backend, const Dataset& data, const SharedHeldOut& test, const SharedHeldOut& validation,
       const TrainOptions& options, const std::optional<WarmStart>& warm_start, const ShardedOptions& sharding);

  void adopt(const FactorTable& users, const FactorTable& items, bool are_users_apart);
  void prepare_result();
  Exchange result() { return gathers_users_ ? users_by_owner(run_) : Exchange{}; }
  void measure_result();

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

 private:
  void take_entries(Side side);
  void take_part(const SharedHeldOut& part, MeasuredPart& into);
  [[nodiscard]] std::unique_ptr<ShardedWay> make_way();

  bool gathers_users_ = false;
};

ShardedTrainer::Impl::Impl(Backend& backend, const Dataset& data, const SharedHeldOut& test,
                           const SharedHeldOut& validation, const TrainOptions& options,
                           const std::optional<WarmStart>& warm_start, const ShardedOptions& sharding)
    : run_(backend, data, test, validation, options, sharding) {
  take_entries(Side::kUsers);
  take_entries(Side::kItems);
  take_part(test, run_.test);
  take_part(validation, run_.validation);
  run_.create_tables(warm_start);
  // With sgd items pass from rank to rank with all their state; users never do.
  if (options.solver == SolverKind::kSgd) run_.items.host.state.assign(run_.plan.items.rows, 1.0F);
  for (TrainedTable* table : {&run_.users, &run_.items}) {
    table->packed = PackedRows(table->host.factors.shape(), table->has_state());
  }
  way_ = make_way();
  training_.emplace(run_, *way_);
}

void ShardedTrainer::Impl::take_entries(Side side) {
  TrainedTable& mine = run_.table(side);
  mine.taken = run_.data.rows(side, mine.own);
  mine.entries = mine.taken.view();
  mine.ratings = run_.backend.load_ratings(mine.entries);
}

/// Own users' entries; unknown users' go to the first rank.
void ShardedTrainer::Impl::take_part(const SharedHeldOut& part, MeasuredPart& into) {
  if (!part.is_there()) return;
  into.taken = part.of_users(run_.users.own, run_.sharding.rank == 0);
  into.own = &into.taken;
}

std::unique_ptr<ShardedWay> ShardedTrainer::Impl::make_way() {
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

void ShardedTrainer::Impl::adopt(const FactorTable& users, const FactorTable& items, bool are_users_apart) {
  run_.are_users_apart = are_users_apart;
  run_.users.host.factors = users;
  run_.items.host.factors = items;
  run_.users.write(run_.backend, run_.users.all_rows());
  run_.items.write(run_.backend, run_.items.all_rows());
}

void ShardedTrainer::Impl::prepare_result() {
  const bool is_solved_anew = training_->restore_kept();
  gathers_users_ = run_.are_users_apart || is_solved_anew;
  if (!gathers_users_) return;
  for (const RowRange rows : run_.users.own) run_.users.packed.pack(run_.users.host, rows);
}

void ShardedTrainer::Impl::measure_result() {
  if (gathers_users_) {
    run_.users.packed.unpack(run_.users.all_rows(), run_.users.host);
    run_.users.write(run_.backend, run_.users.all_rows());
  }
  training_->measure_result();
}

ShardedTrainer::ShardedTrainer(Backend& backend, const Dataset& data, const SharedHeldOut& test,
                               const SharedHeldOut& validation, const TrainOptions& options,
                               const std::optional<WarmStart>& warm_start, const ShardedOptions& sharding)
    : impl_(std::make_unique<Impl>(backend, data, test, validation, options, warm_start, sharding)) {}
ShardedTrainer::~ShardedTrainer() = default;

const ShardPlan& ShardedTrainer::plan() const noexcept {
  return impl_->run_.plan;
}
RankShare ShardedTrainer::share() const noexcept {
  const TrainingRun& run = impl_->run_;
  return {run.users.entries, run.items.entries, run.test.own, run.test.whole, run.validation.own};
}
const Objective& ShardedTrainer::objective() const noexcept {
  return impl_->run_.objective;
}
void ShardedTrainer::adopt(const FactorTable& users, const FactorTable& items, bool are_users_apart) {
  impl_->adopt(users, items, are_users_apart);
}
void ShardedTrainer::adopt_course(std::vector<EpochRecord> epochs, std::span<const float> user_rates,
                                  std::span<const float> item_rates) {
  TrainingRun& run = impl_->run_;
  run.users.write_rates(run.backend, user_rates);
  run.items.write_rates(run.backend, item_rates);
  impl_->training_->adopt_records(std::move(epochs));
}
std::uint32_t ShardedTrainer::tie(Continuity continuity) {
  impl_->training_->tie(std::move(continuity));
  return impl_->training_->next_epoch();
}
Exchange ShardedTrainer::facts() {
  return impl_->training_->facts();
}
void ShardedTrainer::take_facts() {
  impl_->training_->take_facts();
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
void ShardedTrainer::measure(std::uint32_t epoch, bool stop) {
  impl_->timed([&] { impl_->training_->measure(epoch, stop); });
}
bool ShardedTrainer::decide(std::uint32_t epoch) {
  return impl_->timed([&] { return impl_->training_->decide(epoch); });
}
void ShardedTrainer::prepare_result() {
  impl_->timed([&] { impl_->prepare_result(); });
}
void ShardedTrainer::measure_result() {
  impl_->timed([&] { impl_->measure_result(); });
}
void ShardedTrainer::take_result() {
  impl_->timed([&] { impl_->training_->take_result(); });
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
const FactorTable& ShardedTrainer::host_table(Side side) const noexcept {
  return impl_->run_.table(side).host.factors;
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
  return impl_->training_->finish();
}
void ShardedTrainer::keep_adopted(std::uint32_t epoch) {
  impl_->training_->keep_unmeasured(epoch);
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
  return impl_->way_->facts();
}

}  // namespace concerto
