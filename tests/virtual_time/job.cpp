// As in the product, a worker has one thread for steps, packing and measurements, and one that unpacks blocks. A step
// begins only when the second has caught up. A slow worker is slow in both, and each has a link to every other.
#include "virtual_time/job.hpp"

#include <algorithm>
#include <cmath>
#include <deque>
#include <functional>
#include <limits>
#include <map>
#include <set>
#include <stdexcept>

#include "base/codec/little_endian.hpp"
#include "base/random/rng.hpp"
#include "base/thread_pool.hpp"
#include "cluster/async/driver/asynchronous_messages.hpp"
#include "cluster/async/epochs/epoch_service.hpp"
#include "cluster/async/protocol/block_owners.hpp"
#include "cluster/control/leases/lease_service.hpp"
#include "train/row_store.hpp"

namespace concerto::virtual_time {
namespace {

constexpr double kPollSeconds = 0.02;
constexpr double kLongestJob = 400.0;

using Event = std::function<void()>;
using NodeEvent = std::function<void(AsynchronousNode&, AsynchronousEffects&)>;

/// Collects the rows that the owners publish, and computes their loss without charge.
class Judge {
 public:
  Judge(const JobSetup& setup, const BlockPlan& plan, ThreadPool& pool)
      : plan_(plan), objective_(setup.options.objective), backend_(make_cpu_backend(pool)) {
    for (const Side side : {Side::kUsers, Side::kItems}) {
      Matrix& matrix = matrices_[static_cast<std::size_t>(side)];
      matrix.rows = {0, setup.data.lengths(side).rows};
      matrix.entries = setup.data.rows(side, std::span(&matrix.rows, 1));
      matrix.ratings = backend_->load_ratings(matrix.entries.view());
      matrix.store = RowStore(*backend_, FactorTable({matrix.rows.end, setup.options.rank, false}));
    }
  }

  void take(BlockId block, const std::vector<float>& rows) {
    RowStore& store = matrices_[static_cast<std::size_t>(plan_.blocks[block].table)].store;
    unpack_rows(rows.data(), plan_.rows[block], store.factors(), {});
  }

  [[nodiscard]] double loss() const {
    const auto& [users, items] = matrices_;
    const Buffer& x = users.store.buffer();
    const Buffer& y = items.store.buffer();
    return backend_->entry_loss(*users.ratings, users.rows, x, y, objective_) +
           backend_->penalty(*users.ratings, users.rows, x, objective_) +
           backend_->penalty(*items.ratings, items.rows, y, objective_) +
           objective_.base_weight() * backend_->inner_product(*backend_->gram(x), *backend_->gram(y));
  }

 private:
  struct Matrix {
    RowRange rows;
    CompressedMatrix entries;
    std::unique_ptr<Buffer> ratings;
    RowStore store;
  };
  const BlockPlan& plan_;
  Objective objective_;
  std::unique_ptr<Backend> backend_;
  std::array<Matrix, 2> matrices_;
};

/// Draws its speed for each period of time, so every method meets the same disturbances.
class Processor {
 public:
  Processor(const JobSetup& setup, Rank rank)
      : setup_(setup), rank_(rank), offset_(Random(setup.options.seed, rank).uniform()) {}

  /// Returns the time at which work of this price ends. Work without a price still waits for the end of a pause.
  [[nodiscard]] double end_of(double time, double price) const {
    const Scenario& scenario = setup_.scenario;
    double work = price / setup_.epoch_price * (rank_ + 1 == setup_.workers ? scenario.slowness : 1.0);
    for (auto period = static_cast<std::uint64_t>(time / scenario.period + offset_);; ++period) {
      Random random(setup_.options.seed, (period + 1) << 16U | rank_);
      const double usual = 0.95 + 0.1 * random.uniform();
      const double speed = usual * (random.uniform() < scenario.disturbed ? scenario.speed : 1.0);
      const double end = std::max(time, (static_cast<double>(period + 1) - offset_) * scenario.period);
      if (speed > 0.0 && work <= (end - time) * speed) return time + work / speed;
      work -= (end - std::exchange(time, end)) * speed;
    }
  }

 private:
  const JobSetup& setup_;
  Rank rank_;
  double offset_;
};

Work packing(Precision precision) {
  if (precision == Precision::kFp32) return Work::kPack32;
  return precision == Precision::kInt16 ? Work::kPack16 : Work::kPack8;
}

Work unpacking(Precision precision) {
  if (precision == Precision::kFp32) return Work::kUnpack32;
  return precision == Precision::kInt16 ? Work::kUnpack16 : Work::kUnpack8;
}

Roster first_roster(Rank workers) {
  Roster roster;
  roster.stage = RunStage::kTraining;
  for (Rank rank = 0; rank < workers; ++rank) roster.members.push_back({rank, 1, false});
  return roster;
}

class Worker;

struct Job {
  const JobSetup& setup;
  CostMeter& meter;
  ThreadPool pool{1};
  Log log{};
  BlockPlan plan = plan_blocks(setup.data.lengths(Side::kUsers), setup.data.lengths(Side::kItems), setup.options,
                               setup.workers, setup.method.precision);
  Roster roster = first_roster(setup.workers);
  BlockOwners owners{placed_tables(plan.placed, plan.blocks, 2), setup.workers, roster};
  Judge judge{setup, plan, pool};
  std::vector<std::unique_ptr<Worker>> workers{};
  std::multimap<double, Event> events{};
  double now = 0.0;
  double work = 0.0;
  JobOutcome outcome{};
};

AsynchronousOptions node_options(const Job& job, Rank rank) {
  AsynchronousOptions node;
  node.replicator = {.self = rank,
                     .ranks = job.setup.workers,
                     .window_bytes = std::uint64_t{job.setup.config.replication.window_kib} << 10U,
                     .founders = job.owners.founders(),
                     .has_ordered_links = true};
  node.epochs = job.setup.options.epochs;
  node.levels.fill({job.setup.method.level});
  node.steps = DialSetting{}.steps;
  node.weights = job.plan.weights;
  node.is_leased = job.setup.method.has_leases;
  node.has_deadlines = job.setup.method.has_deadlines;
  return node;
}

class Worker final : public ServiceHost {
 public:
  Worker(Job& job, Rank rank) : job_(job), rank_(rank) {
    EpochInputs inputs;
    inputs.measures_from_start = job.setup.options.tolerance > 0.0;
    append_numbers(inputs.data_facts, 0.0, 1.0F, 1.0F, std::uint8_t{0});  // See Training::encode_progress.
    services_.push_back(make_epoch_service(for_services_, inputs, history_, {}));
    if (options_.is_leased) services_.push_back(make_lease_service(for_services_));
    follow(job.roster, job.owners.record());
    std::vector<BlockId> own;
    for (BlockId b = 0; b < record_.places.size(); ++b) {
      if (node_.replicator().owns(b)) own.push_back(b);
    }
    trainer_.own(own);
    at(0.0, [this] { connect(); });
  }

  [[nodiscard]] const AsynchronousTrainer& trainer() const { return trainer_; }
  [[nodiscard]] const AsynchronousNode& node() const override { return node_; }
  [[nodiscard]] const Membership& record() const override { return record_; }
  [[nodiscard]] double seconds() const override { return job_.now; }
  [[nodiscard]] RunCounters counters() const override { return {}; }
  [[nodiscard]] std::function<void()> waker() override { return {}; }
  void submit_event(NodeEvent event) override { tell(event, {}); }

  bool send(Rank peer, std::uint16_t type, std::vector<std::byte> payload) override {
    transmit(peer, payload.size(), [type, payload, from = rank_](Worker& to) {
      const auto service = std::ranges::find(to.services_, type, &RunService::message_type);
      if (!(*service)->on_message(to, from, payload)) throw std::runtime_error("a service has rejected a message");
    });
    return true;
  }

  void run_between_steps(Event work, Event done) override {
    work();
    occupy([done](double /*seconds*/) { done(); });
  }

  /// The store needs a round trip to take an order, and another to tell the workers.
  void propose_roster(std::uint32_t after, RosterChange change, std::string evidence, std::string order) override {
    if (after != job_.roster.epoch) return;
    ++job_.roster.epoch;
    job_.roster.change = change;
    job_.roster.evidence = std::move(evidence);
    job_.roster.order = std::move(order);
    job_.owners.follow(job_.roster);
    ++job_.outcome.moves;
    for (const auto& worker : job_.workers) {
      worker->at(job_.now + 4 * job_.setup.scenario.delay,
                 std::bind_front(&Worker::follow, worker.get(), job_.roster, job_.owners.record()));
    }
  }

 private:
  void connect() {
    for (Rank peer = 0; peer < job_.setup.workers; ++peer) {
      if (peer != rank_)
        submit_event([peer](AsynchronousNode& node, AsynchronousEffects& out) { node.connected(peer, 1, out); });
    }
    keep_polling();
  }

  void keep_polling() {
    at(job_.now + kPollSeconds, [this] { keep_polling(); });
  }

  void follow(const Roster& roster, const Membership& record) {
    record_ = record;
    allow_steps(false);
    submit_event([this](AsynchronousNode& node, AsynchronousEffects& out) { node.membership(record_, out); });
    for (const auto& service : services_) service->on_roster(*this, roster);
  }

  void allow_steps(bool are_allowed) {
    if (std::exchange(are_steps_allowed_, are_allowed) == are_allowed) return;
    submit_event(
        [are_allowed](AsynchronousNode& node, AsynchronousEffects& out) { node.allow_steps(are_allowed, out); });
  }

  /// Queues one turn of the product's event loop.
  void at(double time, Event event) {
    job_.events.emplace(processor_.end_of(time, 0.0), [this, event = std::move(event)] {
      submit_event([this](AsynchronousNode& node, AsynchronousEffects& out) { node.time_passed(job_.now, out); });
      event();
      for (const auto& service : services_) service->poll(*this);
      allow_steps(occupied_ == 0 &&
                  std::ranges::all_of(services_, [this](const auto& service) { return service->allows_steps(*this); }));
      const std::optional<double> deadline = node_.deadline();
      if (deadline && std::exchange(alarm_, *deadline) != *deadline) at(*deadline, [] {});
      const double sweeps = options_.has_deadlines ? node_.position().sweep() - 1 : std::floor(node_.progress());
      if (sweeps > static_cast<double>(job_.outcome.curve.size())) {
        job_.outcome.curve.push_back({job_.now, job_.judge.loss()});
      }
    });
  }

  /// Queues the work that has been charged on a thread, and returns how long it will take there.
  double pay(double& busy_until) {
    const double price = job_.meter.take();
    if (price == 0.0) return 0.0;
    const double began = std::max({job_.now, busy_until, unpacking_until_});
    if (&busy_until == &busy_until_) job_.work += price;
    busy_until = processor_.end_of(began, price);
    return busy_until - began;
  }

  void occupy(std::function<void(double seconds)> done) {
    const double taken = pay(busy_until_);
    ++occupied_;
    allow_steps(false);
    at(std::max(job_.now, busy_until_), [this, taken, done = std::move(done)] {
      --occupied_;
      done(taken);
    });
  }

  void transmit(Rank peer, std::size_t bytes, std::function<void(Worker&)> arrive) {
    constexpr std::size_t kFraming = 48;
    const JobSetup& setup = job_.setup;
    const double rows = setup.data.lengths(Side::kUsers).rows + setup.data.lengths(Side::kItems).rows;
    const double of_epoch = rows * setup.options.rank * sizeof(float) / setup.workers;
    double& free_at = links_[peer];
    free_at = std::max({free_at, job_.now, unpacking_until_}) +
              setup.scenario.sending * static_cast<double>(bytes + kFraming) / of_epoch;
    Worker& to = *job_.workers[peer];
    to.at(peer == rank_ ? job_.now : free_at + setup.scenario.delay, [&to, arrive = std::move(arrive)] { arrive(to); });
  }

  void send_block(Rank peer, const ReplicaMessage& message) {
    const SharedPayload payload =
        trainer_.shared_payload(message, node_.replicator().acknowledged(peer, message.block));
    transmit(peer, encode(message, {}, 0).size() + payload.bytes.size(), [message, payload, from = rank_](Worker& to) {
      const std::vector<FrontierEntry> frontier(payload.bytes.empty() ? 0 : to.links_.size());
      const auto receive = [&](AsynchronousNode& node, AsynchronousEffects& out) {
        if (!node.received(from, message, frontier, out)) throw std::runtime_error("a node has rejected a message");
      };
      to.tell(receive, payload.bytes);
    });
  }

  void send_gram_part(const std::vector<std::byte>& part) {
    const auto take = [part, from = rank_](Worker& to) {
      if (!to.trainer_.take_gram_part(from, part)) throw std::runtime_error("a trainer has rejected a Gram matrix");
    };
    for (Rank peer = 0; peer < job_.setup.workers && !part.empty(); ++peer)
      peer == rank_ ? take(*this) : transmit(peer, part.size(), take);
  }

  void perform(const ReplicaEffect& effect, std::span<const std::byte> payload) {
    const bool is_own = effect.kind == ReplicaEffectKind::kReplace;
    if (!is_own && effect.kind != ReplicaEffectKind::kInstall) return;
    job_.meter.charge(unpacking(job_.plan.precision), is_own ? 0 : job_.plan.row_count(effect.block), [&] {
      if (!trainer_.perform(effect, payload)) throw std::runtime_error("a trainer has rejected a block");
    });
    pay(unpacking_until_);
    if (job_.plan.blocks[effect.block].table != last_step_.table) set_apart_.insert(effect.block);
    for (const auto& service : services_) service->on_effect_performed(*this, effect);
    if (is_own) job_.judge.take(effect.block, trainer_.copy_state(effect.block));
  }

  void tell(const NodeEvent& event, std::span<const std::byte> payload) {
    AsynchronousEffects out;
    event(node_, out);
    for (const ReplicaEffect& effect : out.replica.list)
      effect.kind == ReplicaEffectKind::kSend ? send_block(effect.peer, effect.message) : perform(effect, payload);
    for (const auto& sent : out.sends) {
      transmit(sent.peer, encode_run_message(sent.message).size(), [sent, from = rank_](Worker& to) {
        to.submit_event(
            [&](AsynchronousNode& node, AsynchronousEffects& more) { node.received(from, sent.message, more); });
      });
    }
    if (out.step) begin(*out.step);
  }

  void begin(const BlockStep& step) {
    // Blocks that have arrived for the matrix that was being read are copied once more.
    for (const BlockId b : std::exchange(set_apart_, {})) job_.meter.owe(Work::kUnpack32, job_.plan.row_count(b));
    last_step_ = step;
    trainer_.prepare(step, node_.replicator(), node_.level(step).level);
    pay(busy_until_);
    // A worker that has got blocks copies all of its interactions.
    const unsigned loads = backend_.orientations_loaded;
    job_.meter.charge(Work::kMove, 0.0, [&] { trainer_.load(step); });
    const double share = static_cast<double>(job_.setup.data.entries()) / job_.setup.workers;
    job_.meter.charge(Work::kMove, share * (backend_.orientations_loaded - loads), [] {});
    pay(busy_until_);
    double rows = 0.0;
    for (const BlockId b : step.blocks) rows += job_.plan.row_count(b);
    job_.meter.charge(packing(job_.plan.precision), rows, [&] { trainer_.run(step); });
    for (const auto& service : services_) service->step_begins(*this, step);
    occupy([this, step](double taken) {
      send_gram_part(trainer_.gram_part(step));
      submit_event(&AsynchronousNode::step_finished);
      for (const auto& service : services_) service->step_done(*this, step, taken);
    });
  }

  Job& job_;
  Rank rank_;
  Processor processor_{job_.setup, rank_};
  ChargingBackend backend_{job_.pool, job_.meter};
  AsynchronousOptions options_ = node_options(job_, rank_);
  AsynchronousNode node_{options_, job_.plan.blocks};
  AsynchronousTrainer trainer_{backend_, job_.setup.data, job_.setup.options, std::nullopt, job_.plan};
  ServiceSetup for_services_{job_.setup.config, job_.log, job_.setup.options, job_.setup.data, job_.plan,
                             trainer_,          options_};
  EpochHistory history_;
  std::vector<std::unique_ptr<RunService>> services_;
  Membership record_;
  std::vector<double> links_ = std::vector<double>(job_.setup.workers);
  double busy_until_ = 0.0;
  double unpacking_until_ = 0.0;
  BlockStep last_step_;
  std::set<BlockId> set_apart_;
  double alarm_ = 0.0;
  int occupied_ = 0;
  bool are_steps_allowed_ = true;
};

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
  Job job{setup, meter};
  for (Rank rank = 0; rank < setup.workers; ++rank) job.workers.push_back(std::make_unique<Worker>(job, rank));
  const Worker& first = *job.workers.front();
  while (first.node().phase() != RunPhase::kFinished) {
    if (job.now > kLongestJob) throw std::runtime_error("the job does not end; " + first.node().describe());
    const auto next = job.events.extract(job.events.begin());
    job.now = next.key();
    next.mapped()();
  }
  for (BlockId b = 0; b < job.plan.blocks.size(); ++b) {
    const std::uint64_t digest = first.trainer().digest(b);
    for (const auto& worker : job.workers) {
      if (worker->trainer().digest(b) != digest) throw std::runtime_error("the replicas differ");
    }
  }
  job.outcome.curve.push_back({job.now, job.judge.loss()});
  job.outcome.epochs = first.node().progress();
  job.outcome.epoch_price = job.work / setup.workers / job.outcome.epochs;
  return job.outcome;
}

}  // namespace concerto::virtual_time
