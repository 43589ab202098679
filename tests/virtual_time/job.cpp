// Drives the nodes as the collective driver does. A worker has one compute lane, and a link to every other worker. A
// collective operation is one message to each peer.
#include "virtual_time/job.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <deque>
#include <functional>
#include <future>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <ranges>
#include <stdexcept>
#include <variant>

#include "cluster/placement/range_balancer.hpp"
#include "cluster/recovery/reconciliation.hpp"
#include "cluster/run/sizing/layout.hpp"
#include "support/inproc_communicator.hpp"
#include "virtual_time/judge.hpp"
#include "virtual_time/processor.hpp"

namespace concerto::virtual_time {
namespace {

constexpr double kPollSeconds = 0.02;
constexpr double kLongestJob = 1000.0;

using Event = std::function<void()>;

/// The kinds of work for rows of 32, 16 and 8 bits.
using WorkByBits = std::array<Work, 3>;
constexpr WorkByBits kPacking{Work::kPack32, Work::kPack16, Work::kPack8};
constexpr WorkByBits kUnpacking{Work::kUnpack32, Work::kUnpack16, Work::kUnpack8};

ShardedOptions layout_of(const JobSetup& setup) {
  Config config = setup.config;
  config.replication.level = setup.method.level;
  config.replication.precision = setup.method.precision;
  if (setup.method.has_leases) config.replication.placement = "leased";
  ShardedOptions layout = job_layout(config, setup.options, JobShape(setup.data), setup.workers);
  layout.is_elastic = setup.method.has_leases;
  layout.lineups = {std::ranges::to<Lineup>(std::views::iota(Rank{0}, setup.workers))};
  layout.leases = {{}};
  return layout;
}

class Worker;

struct Job {
  const JobSetup& setup;
  ShardedOptions layout = layout_of(setup);
  std::optional<Judge> judge{};
  std::vector<std::unique_ptr<Worker>> workers{};
  std::multimap<double, Event> events{};
  double now = 0.0;
  double work = 0.0;
  std::uint32_t iteration = 0;         ///< The highest that any worker has begun since they connected.
  std::optional<RangeLeases> order{};  ///< The first move of blocks that a worker has proposed.
  Rank finished = 0;
  JobOutcome outcome{};
};

class Worker {
 public:
  Worker(Job& job, Rank rank) : job_(job), rank_(rank) { (void)meter_.take(); }

  /// Starts a node for the present placement of the blocks.
  void start(double time);
  /// Takes over the blocks of the job's last order. All workers call this together, outside virtual time.
  void reconcile_blocks(Communicator& communicator);

  [[nodiscard]] const ShardedTrainer& trainer() const { return trainer_; }
  [[nodiscard]] const CostMeter& meter() const { return meter_; }
  [[nodiscard]] std::string place() const { return node_->place(); }

 private:
  /// The node and the compute lane each have their own sequence of collective operations.
  enum class Stream : std::uint8_t { kNode, kLane };
  struct Collective {
    std::map<Rank, std::vector<std::byte>> arrived;
    std::function<void(Rank from, std::span<const std::byte> bytes)> take;  ///< Set once this worker has joined.
    Event done;
  };
  using CollectiveId = std::pair<Stream, std::uint64_t>;
  struct LaneTask {
    Event work;
    Event done;
  };

  [[nodiscard]] ShardedOptions sharding() const {
    ShardedOptions own = job_.layout;
    own.rank = rank_;
    return own;
  }
  void at(double time, Event event);
  void keep_polling();

  void compute(Event work, Event done);
  void run_lane(const Event& run);
  void charge_rows(const WorkByBits& kinds, RowEncoding encoding, std::size_t bytes, double nanoseconds);
  [[nodiscard]] RowEncoding encoding_of_exchanges() const {
    return job_.layout.sends_changes ? RowEncoding::kChanges : RowEncoding::kExact;
  }

  void transmit(Rank peer, std::size_t bytes, std::function<void(Worker&)> arrive);
  void join(Stream stream, const std::function<std::span<const std::byte>(Rank)>& given, Collective collective);
  void complete_if_possible(const CollectiveId& id);
  void exchange(Stream stream, const Pieces& pieces, Event done);
  void all_gather(const Exchange& what, Event done);
  void exchange_for_lane(const Pieces& pieces);
  [[nodiscard]] WorkerLink make_link();
  [[nodiscard]] bool wants_to_move_blocks(std::uint32_t epochs_left, const ComputeTimes& times);
  void end_epoch(bool goes_on);

  void perform(const ExchangeFacts& e);
  void perform(const BeginSweep& e);
  void perform(const RunStep& e);
  void perform(const SendMessage& e);
  void perform(const InstallRows& e);
  void perform(const MeasureEpoch& e);
  void perform(const DecideEpoch& e);
  void perform(const ExchangeRows& e) {
    exchange(Stream::kNode, trainer_.transfer(e.step).pieces(), [this, e] { node_->rows_exchanged(e.step); });
  }
  void perform(const ExchangeSums&) {
    all_gather(trainer_.sums(), [this] { node_->sums_exchanged(); });
  }
  void perform(const PrepareResult&) {
    compute([this] { trainer_.prepare_result(); }, [this] { node_->result_prepared(); });
  }
  void perform(const ExchangeResult&) {
    all_gather(trainer_.result(), [this] { node_->result_exchanged(); });
  }
  void perform(const MeasureResult&) {
    compute([this] { trainer_.measure_result(); }, [this] { node_->result_measured(); });
  }
  void perform(const TakeResult&) {
    compute([this] { trainer_.take_result(); }, [this] { node_->result_taken(); });
  }
  void perform(const MeetAtEnd&) {
    all_gather({}, [this] { node_->met_at_end(); });
  }
  void perform(const FinishRun&) { ++job_.finished; }

  Job& job_;
  Rank rank_;
  Processor processor_{job_.setup, rank_};
  ThreadPool pool_{1};
  CostMeter meter_;
  ChargingBackend backend_{pool_, meter_};
  SharedHeldOut no_part_;
  ShardedTrainer trainer_{backend_, job_.setup.data, no_part_, no_part_, job_.setup.options, std::nullopt, sharding()};
  std::optional<Node> node_;
  std::uint32_t first_epoch_ = 1;
  std::optional<RangeBalancer> balancer_;
  bool wants_to_adjourn_ = false;
  double busy_seconds_ = 0.0;          ///< Since the last epoch.
  std::vector<double> epoch_seconds_;  ///< By worker.

  std::vector<double> links_ = std::vector<double>(job_.setup.workers);  ///< By peer, the time when the link is free.
  std::map<CollectiveId, Collective> collectives_;
  std::map<Stream, std::uint64_t> joined_;
  std::deque<LaneTask> lane_;      ///< The first task is running.
  std::optional<Pieces> awaited_;  ///< The exchange for which that task is suspended.
  Coroutine coroutine_;
};

// ---- The driver's loop and the compute lane ----

void Worker::start(double time) {
  const JobSetup& setup = job_.setup;
  trainer_.connect(make_link());
  NodeOptions options = node_options(setup.options, sharding());
  options.first_epoch = first_epoch_ = trainer_.tie({});
  if (trainer_.is_relaxed()) {
    DeadlineOptions& deadlines = options.deadlines.emplace(deadline_options({}, setup.options, job_.layout));
    if (setup.method.level == "bounded") deadlines.most_misses.fill(TableLevel{Level::kBounded}.most_misses());
    deadlines.window_bytes = std::uint64_t{setup.config.replication.window_kib} << 10U;
  }
  const bool is_first = !node_;
  node_.emplace(options, 1);
  const TableShards& home = trainer_.plan().of(job_.layout.home);
  if (setup.method.has_leases) balancer_.emplace(RangeBalancerOptions{home.work, home.owners, 1.0, !is_first});
  wants_to_adjourn_ = false;
  busy_seconds_ = 0.0;
  at(processor_.end_of(time, meter_.take()), [this] {
    if (trainer_.is_relaxed() && trainer_.is_closing()) node_->deadlines()->epochs().close();
    node_->start();
  });
  if (is_first && trainer_.is_relaxed()) keep_polling();
}

void Worker::reconcile_blocks(Communicator& communicator) {
  const ShardPlan plan = shard_plan(job_.setup.data, job_.setup.options, sharding());
  RecoveryLayout layout;
  layout.kind =
      job_.setup.options.traits().solves_rows ? RecoveryLayout::Kind::kMirrored : RecoveryLayout::Kind::kRotating;
  layout.home = job_.layout.home;
  layout.staying = job_.layout.lineups.back();
  layout.owners = {plan.users.owners, plan.items.owners};
  layout.keeps_best = false;
  bool has_state = true;
  RecoveryFacts facts;
  const RowLengths lengths = job_.setup.data.lengths(layout.home);
  EntryIndex entries = 0;
  for (const RowRange rows : owned_rows(plan.of(layout.home), rank_))
    entries += lengths.offsets[rows.end] - lengths.offsets[rows.begin];
  meter_.charge(Work::kMove, static_cast<double>(entries), [&] {
    reconcile(trainer_, has_state, communicator, {1, layout, sharding(), {}}, facts);
  });
}

/// Queues one turn of the driver's loop.
void Worker::at(double time, Event event) {
  job_.events.emplace(processor_.end_of(time, 0.0), [this, event = std::move(event)] {
    if (Deadlines* const deadlines = node_->deadlines()) deadlines->time_passed(job_.now);
    event();
    for (auto effects = node_->take_effects(); !effects.empty(); effects = node_->take_effects()) {
      for (const Effect& effect : effects) std::visit([this](const auto& e) { perform(e); }, effect);
    }
  });
}

void Worker::keep_polling() {
  at(job_.now + kPollSeconds, [this] { keep_polling(); });
}

void Worker::compute(Event work, Event done) {
  lane_.push_back({std::move(work), std::move(done)});
  if (lane_.size() == 1) run_lane([this] { coroutine_.start(lane_.front().work); });
}

/// Lets the first task really run until it ends or waits, and goes on when that work has taken its virtual time.
void Worker::run_lane(const Event& run) {
  run();
  const double price = meter_.take();
  job_.work += price;
  const double seconds = processor_.end_of(job_.now, price) - job_.now;
  at(job_.now + seconds, [this, seconds] {
    busy_seconds_ += seconds;
    if (Deadlines* const deadlines = node_->deadlines()) deadlines->add_busy_time(seconds);
    if (const auto pieces = std::exchange(awaited_, std::nullopt))
      return exchange(Stream::kLane, *pieces, [this] { run_lane([this] { coroutine_.resume(); }); });
    lane_.front().done();
    lane_.pop_front();
    if (!lane_.empty()) run_lane([this] { coroutine_.start(lane_.front().work); });
  });
}

void Worker::charge_rows(const WorkByBits& kinds, RowEncoding encoding, std::size_t bytes, double nanoseconds) {
  const std::size_t halvings = std::min<std::size_t>(std::to_underlying(encoding), 2);
  const double rows =
      static_cast<double>(bytes << halvings) / static_cast<double>(job_.setup.options.rank * sizeof(float));
  meter_.record(kinds.at(halvings), rows, nanoseconds);
}

// ---- Links ----

void Worker::transmit(Rank peer, std::size_t bytes, std::function<void(Worker&)> arrive) {
  constexpr std::size_t kFraming = 48;
  const JobSetup& setup = job_.setup;
  const double rows = setup.data.lengths(Side::kUsers).rows + setup.data.lengths(Side::kItems).rows;
  const double of_epoch = rows * setup.options.rank * sizeof(float) / setup.workers;
  double& free_at = links_[peer];
  free_at = std::max(free_at, job_.now) + setup.scenario.sending * static_cast<double>(bytes + kFraming) / of_epoch;
  Worker& to = *job_.workers[peer];
  to.at(free_at + setup.scenario.delay, [&to, arrive = std::move(arrive)] { arrive(to); });
}

void Worker::join(Stream stream, const std::function<std::span<const std::byte>(Rank)>& given, Collective collective) {
  const CollectiveId id{stream, joined_[stream]++};
  for (Rank peer = 0; peer < job_.setup.workers; ++peer) {
    if (peer == rank_) continue;
    std::vector<std::byte> bytes(std::from_range, given(peer));
    const std::size_t size = bytes.size();
    transmit(peer, size, [id, from = rank_, bytes = std::move(bytes)](Worker& to) {
      to.collectives_[id].arrived[from] = bytes;
      to.complete_if_possible(id);
    });
  }
  collective.arrived = std::move(collectives_[id].arrived);
  collectives_[id] = std::move(collective);
  at(job_.now, [this, id] { complete_if_possible(id); });
}

void Worker::complete_if_possible(const CollectiveId& id) {
  const auto found = collectives_.find(id);
  if (found == collectives_.end() || !found->second.take || found->second.arrived.size() + 1 < job_.setup.workers)
    return;
  const Collective collective = std::move(collectives_.extract(found).mapped());
  for (const auto& [from, bytes] : collective.arrived) collective.take(from, bytes);
  collective.done();
}

void Worker::exchange(Stream stream, const Pieces& pieces, Event done) {
  const auto take = [pieces](Rank from, std::span<const std::byte> bytes) {
    if (bytes.size() != pieces.from[from].size()) throw std::runtime_error("a piece has another size than expected");
    std::ranges::copy(bytes, pieces.from[from].begin());
  };
  take(rank_, pieces.to[rank_]);
  join(stream, [&](Rank peer) { return pieces.to[peer]; }, {{}, take, std::move(done)});
}

void Worker::all_gather(const Exchange& what, Event done) {
  std::vector<std::byte> own;
  for (const GatherBlock& block : what.blocks) {
    if (block.owner == rank_) own.append_range(what.buffer.subspan(block.offset, block.bytes));
  }
  const auto take = [what](Rank from, std::span<const std::byte> bytes) {
    for (const GatherBlock& block : what.blocks) {
      if (block.owner != from) continue;
      std::ranges::copy(bytes.first(block.bytes), what.buffer.subspan(block.offset).begin());
      bytes = bytes.subspan(block.bytes);
    }
  };
  join(Stream::kNode, [&](Rank /*peer*/) { return std::span(own); }, {{}, take, std::move(done)});
}

void Worker::exchange_for_lane(const Pieces& pieces) {
  awaited_ = pieces;
  coroutine_.suspend();
}

WorkerLink Worker::make_link() {
  const std::size_t count = job_.setup.workers;
  const auto all_to_all = [this, count](std::span<const std::byte> given, std::span<std::byte> received,
                                        std::span<const std::size_t> sizes) {
    Pieces pieces;
    for (std::size_t peer = 0; peer < count; ++peer) {
      given = given.subspan(pieces.to.emplace_back(given.first(sizes[rank_ * count + peer])).size());
      received = received.subspan(pieces.from.emplace_back(received.first(sizes[peer * count + rank_])).size());
    }
    exchange_for_lane(pieces);
  };
  return {{{rank_, count}, all_to_all}, [this](Transfer& transfer) { exchange_for_lane(transfer.pieces()); }};
}

// ---- Effects ----

void Worker::perform(const ExchangeFacts& /*e*/) {
  if (trainer_.has_facts()) return node_->facts_exchanged();
  all_gather(trainer_.facts(), [this] {
    trainer_.take_facts();
    node_->facts_exchanged();
  });
}

void Worker::perform(const BeginSweep& e) {
  const std::uint32_t number = e.iteration ? e.iteration->number : e.epoch;
  if (number > job_.iteration) {
    job_.iteration = number;
    if (job_.judge) job_.outcome.curve.push_back({job_.now, job_.judge->loss()});
  }
  const auto rounds = std::make_shared<std::vector<SweepRound>>();
  compute([this, e, rounds] { *rounds = trainer_.begin_sweep(e.epoch, e.side, e.iteration); },
          [this, e, number, rounds] {
            const bool compares_speeds = balancer_ && number == first_epoch_;
            if (e.iteration && (wants_to_adjourn_ || compares_speeds)) node_->deadlines()->epochs().call_barrier();
            node_->sweep_begun(std::move(*rounds));
          });
}

/// A row is encoded once, however many peers get it, so the largest piece stands for the step.
void Worker::perform(const RunStep& e) {
  const auto pieces = std::make_shared<std::vector<Piece>>();
  const auto work = [this, e, pieces] {
    if (!e.order) {
      const double taken = meter_.time([&] { trainer_.run_step(e.step); });
      const auto size = [](std::span<const std::byte> piece) { return piece.size(); };
      const Pieces sent = trainer_.transfer(e.step).pieces();
      return charge_rows(kPacking, encoding_of_exchanges(), std::ranges::max(sent.to | std::views::transform(size)),
                         taken);
    }
    const double taken = meter_.time([&] { *pieces = trainer_.make_pieces(e.step, *e.order, {}); });
    const auto largest = std::ranges::max_element(*pieces, {}, &Piece::bytes);
    if (largest != pieces->end()) charge_rows(kPacking, largest->encoding, largest->bytes(), taken);
  };
  compute(work, [this, step = e.step, pieces] {
    if (job_.judge) job_.judge->take(trainer_, step.side);
    node_->step_finished(step, std::move(*pieces));
  });
}

void Worker::perform(const SendMessage& e) {
  const std::size_t bytes = encode_head(e.message, 0).size() + (e.message.piece ? e.message.piece->bytes() : 0);
  transmit(e.to, bytes, [message = e.message, from = rank_, moves = job_.outcome.moves](Worker& to) {
    if (moves == to.job_.outcome.moves) to.node_->deadlines()->receive(from, message);
  });
}

void Worker::perform(const InstallRows& e) {
  const auto work = [this, e] {
    if (!e.pieces) {
      std::size_t bytes = 0;
      for (const std::span<std::byte> piece : trainer_.transfer(e.step).pieces().from) bytes += piece.size();
      return charge_rows(kUnpacking, encoding_of_exchanges(), bytes, meter_.time([&] { trainer_.install(e.step); }));
    }
    double taken = meter_.time([&] { (void)trainer_.take_pieces(e.step, *e.pieces); });
    ComputeTimes times;
    for (const Piece& piece : *e.pieces) {
      if (piece.sender != rank_) charge_rows(kUnpacking, piece.encoding, piece.bytes(), std::exchange(taken, 0.0));
      if (piece.slot.kind != RoundKind::kTally || !piece.is_current) continue;
      times.seconds.push_back(piece.tally.seconds);
      times.sweep_ratios.push_back(piece.tally.sweep_ratio);
    }
    if (!balancer_ || wants_to_adjourn_ || times.seconds.size() < job_.setup.workers) return;
    const bool is_last = node_->deadlines()->epochs().is_last();
    wants_to_adjourn_ = wants_to_move_blocks(is_last ? 0 : job_.setup.options.epochs - e.step.epoch, times);
  };
  compute(work, [this, step = e.step] {
    if (job_.judge) job_.judge->take(trainer_, step.side);  // Under strong, wide rows change only here.
    node_->rows_installed(step);
  });
}

void Worker::perform(const MeasureEpoch& e) {
  const auto work = [this, e] {
    if (trainer_.is_relaxed()) trainer_.set_last_epoch(e.epoch, e.is_last);
    trainer_.measure(e.epoch, false, wants_to_adjourn_);
  };
  compute(work, [this] { node_->epoch_measured(); });
}

void Worker::perform(const DecideEpoch& e) {
  const auto goes_on = std::make_shared<bool>(false);
  compute([this, e, goes_on] { *goes_on = trainer_.decide(e.epoch); },
          [this, e, goes_on] {
            const std::optional<double> loss = trainer_.last_epoch().loss;
            if (rank_ == 0 && !job_.judge && loss) job_.outcome.curve.push_back({job_.now, *loss});
            if (trainer_.is_relaxed() && trainer_.is_closing()) node_->deadlines()->epochs().close();
            e.is_tallied ? node_->epoch_decided(true) : end_epoch(*goes_on);
          });
}

void Worker::end_epoch(bool goes_on) {
  const auto conclude = [this, goes_on](bool adjourns) {
    if (!goes_on) job_.order.reset();
    adjourns&& goes_on ? node_->adjourn() : node_->epoch_decided(goes_on);
  };
  if (!balancer_ || trainer_.is_relaxed() || !goes_on) return conclude(trainer_.is_adjourned());
  epoch_seconds_.assign(job_.setup.workers, std::exchange(busy_seconds_, 0.0));
  Exchange seconds{std::as_writable_bytes(std::span(epoch_seconds_)), {}};
  for (Rank rank = 0; rank < job_.setup.workers; ++rank)
    seconds.blocks.push_back({rank, rank * sizeof(double), sizeof(double)});
  all_gather(seconds, [this, conclude] {
    const EpochRecord& record = trainer_.last_epoch();
    const std::uint32_t last = record.last_epoch > 0 ? record.last_epoch : job_.setup.options.epochs;
    conclude(wants_to_move_blocks(last - record.epoch, {epoch_seconds_}));
  });
}

bool Worker::wants_to_move_blocks(std::uint32_t epochs_left, const ComputeTimes& times) {
  const std::optional<RangeLeases> blocks = balancer_->plan_rebalance(times, epochs_left);
  if (!job_.order) job_.order = blocks;
  return blocks.has_value();
}

/// The store takes the order and tells the workers in two round trips, and they reconnect and agree in eight more. The
/// blocks take at most as long as one worker's rows of an epoch.
void move_blocks(Job& job) {
  job.layout.lineups.push_back(job.layout.lineups.back());
  job.layout.leases.push_back(*std::exchange(job.order, std::nullopt));
  const InprocGroup group = make_inproc_group(job.setup.workers, {});
  std::vector<std::future<void>> reconciled;
  reconciled.reserve(job.setup.workers);
  for (Rank rank = 0; rank < job.setup.workers; ++rank)
    reconciled.push_back(
        std::async(std::launch::async, [&, rank] { job.workers[rank]->reconcile_blocks(*group.ranks[rank]); }));
  for (std::future<void>& one : reconciled) one.get();
  ++job.outcome.moves;
  job.finished = 0;
  job.iteration = 0;
  for (const auto& worker : job.workers)
    worker->start(job.now + 20 * job.setup.scenario.delay + job.setup.scenario.sending);
}

}  // namespace

double JobOutcome::seconds_until(double loss) const {
  if (!(curve.back().loss <= loss)) return std::numeric_limits<double>::infinity();
  for (std::size_t k = curve.size() - 1; k > 0; --k) {
    const Point& before = curve[k - 1];
    if (before.loss > loss)
      return std::lerp(before.seconds, curve[k].seconds, (before.loss - loss) / (before.loss - curve[k].loss));
  }
  return curve.front().seconds;
}

JobOutcome run_job(const JobSetup& setup, CostMeter& meter) {
  Job job{setup};
  if (setup.has_judge) job.judge.emplace(setup);
  for (Rank rank = 0; rank < setup.workers; ++rank) job.workers.push_back(std::make_unique<Worker>(job, rank));
  for (const auto& worker : job.workers) worker->start(0.0);
  const Worker& first = *job.workers.front();
  while (job.finished < setup.workers) {
    if (job.now > kLongestJob || job.events.empty())
      throw std::runtime_error("the job does not end in " + first.place());
    const auto next = job.events.extract(job.events.begin());
    job.now = next.key();
    next.mapped()();
    if (job.finished == setup.workers && job.order) move_blocks(job);
  }
  for (const auto& worker : job.workers) {
    meter.add(worker->meter());
    if (job.judge) job.judge->take(worker->trainer(), Side::kUsers);
  }
  const EpochRecord& last = first.trainer().last_epoch();
  job.outcome.curve.push_back({job.now, job.judge ? job.judge->loss() : last.loss.value()});
  job.outcome.epochs = last.epoch;
  job.outcome.epoch_price = job.work / setup.workers / job.outcome.epochs;
  return job.outcome;
}

}  // namespace concerto::virtual_time
