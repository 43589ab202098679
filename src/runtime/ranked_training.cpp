// A rank's run, put together.
#include "runtime/ranked_training.hpp"

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <mutex>
#include <utility>

#include <fmt/format.h>
#include <unistd.h>

#include "concerto/base/checksum.hpp"
#include "concerto/base/error.hpp"
#include "concerto/comm/stores.hpp"
#include "concerto/train/sharded_popularity.hpp"

#include "runtime/asynchronous_training.hpp"
#include "runtime/cluster/fabric.hpp"
#include "runtime/cluster/rendezvous.hpp"
#include "runtime/collective_driver.hpp"
#include "runtime/rank_steps.hpp"
#include "runtime/run_snapshots.hpp"

namespace concerto {
namespace {

std::chrono::milliseconds milliseconds(std::uint32_t count) {
  return std::chrono::milliseconds(count);
}

Collective collective_of(const JobEnvironment& job, const RankedInputs& inputs) {
  using Kind = CollectiveWish::Kind;
  const std::string& word = inputs.config.replication.collective;
  const CollectiveWish wish{word == "grams"     ? Kind::kGrams
                            : word == "factors" ? Kind::kFactors
                                                : Kind::kAuto,
                            inputs.config.compute.deterministic};
  const Dataset& train = inputs.data.train;
  return choose_collective(train.lengths(Side::kUsers).rows, train.lengths(Side::kItems).rows, inputs.options,
                           job.world_size, wish);
}

RankFacts facts_of(const JobEnvironment& job, const JobStore& meeting_place, const RankedInputs& inputs,
                   const Backend& backend) {
  RankFacts facts;
  facts.version = CONCERTO_VERSION;
  facts.world_size = job.world_size;
  facts.config_json = comparable_config(config_to_json(inputs.config));
  facts.data = inputs.data.parts;
  facts.place = place_of_this_process(inputs.config.cluster);
  find_way_to_store(facts.place, inputs.config.cluster, job.store.empty() ? inputs.config.cluster.store : job.store);
  facts.place.authority = meeting_place.own_authority();
  find_device(facts.place, inputs.config.cluster, backend.name() == "cuda");
  facts.process = static_cast<std::uint64_t>(getpid());
  facts.incarnation = job.incarnation;
  return facts;
}

/// After training nobody listens to heartbeats, and an exchange with a lost machine waits for its limit. A launcher
/// that has missed the machine asks to stop, and kills long before that. So once a stop is asked for, exchanges end
/// when nothing has moved for `limit`. Whatever takes time must therefore be done in work_together().
std::jthread watch_the_end(Communicator& communicator, const std::stop_token& stop, std::chrono::milliseconds limit) {
  return std::jthread([&communicator, stop, limit](const std::stop_token& over) {
    constexpr std::chrono::milliseconds kLookEvery{100};
    std::mutex mutex;
    std::unique_lock lock(mutex);
    std::condition_variable_any pause;
    std::chrono::milliseconds still{0};
    for (std::uint64_t received = 0; still < limit;) {
      if (pause.wait_for(lock, over, kLookEvery, [&] { return over.stop_requested(); })) return;
      const std::uint64_t before = std::exchange(received, communicator.counters().bytes_received);
      still = received == before && stop.stop_requested() ? still + kLookEvery : milliseconds(0);
    }
    communicator.abort("this rank is asked to stop, and nothing comes from the others");
  });
}

}  // namespace

RankedTraining::RankedTraining(const JobEnvironment& job, const JobStore& meeting_place, const RankedInputs& inputs,
                               Backend& backend, const Log& log)
    : job_(job),
      store_(meeting_place.store()),
      inputs_(inputs),
      log_(log),
      meeting_place_(meeting_place),
      backend_(backend) {
  const Config& config = inputs.config;
  sharding_.rank = job.rank;
  sharding_.ranks = job.world_size;
  const Dataset& train = inputs.data.train;
  sharding_.rounds = config.replication.rounds > 0 ? config.replication.rounds
                                                   : best_rounds(inputs.options, train.lengths(Side::kUsers),
                                                                 train.lengths(Side::kItems), job.world_size);
  sharding_.digest_every = config.replication.digest_every;
  sharding_.collective = collective_of(job, inputs);
  const auto begin = std::chrono::steady_clock::now();
  try {
    trainer_ = std::make_unique<ShardedTrainer>(backend, inputs.data.train, inputs.data.test, inputs.data.validation,
                                                inputs.options, inputs.warm_start, sharding_);
  } catch (const std::exception& error) {
    publish_failure(store_, job.rank, {job.rank, error.what()});  // the others wait to meet this rank
    throw;
  }
  load_seconds_ = std::chrono::duration<double>(std::chrono::steady_clock::now() - begin).count();
  const std::vector<RankFacts> ranks =
      meet(store_, job, facts_of(job, meeting_place, inputs, backend), milliseconds(config.cluster.meet_limit_ms));
  std::vector<RankPlace> places;
  for (const RankFacts& rank : ranks) {
    places.push_back(rank.place);
    incarnations_.push_back(rank.incarnation);
    const std::string marked = mark_ + facts_to_json(rank);
    mark_ = checksum_text(checksum(std::as_bytes(std::span(marked))));
  }
  links_ = choose_links(places, config);
  if (links_.collectives == "channel" && config.security.plain_channel) {
    log.warn(
        "security.plain_channel: what ranks send each other is NOT encrypted, and they believe who they say they are");
  }
  connections_.emplace(job, meeting_place, config, links_, fmt::format("collectives/{}", kFirstMembership));
  publishing_.emplace(connections_->communicator(), kFirstMembership, Purpose::kPublication);
  const std::string why = links_.why_not_nccl.empty() ? "" : fmt::format(" (not NCCL: {})", links_.why_not_nccl);
  log.info(fmt::format("rank {} of {} has met the others; {} connects them{}", job.rank, job.world_size,
                       connections_->communicator().name(), why));
  if (inputs.snapshots == nullptr) return;
  RankSteps beginning(connections_->communicator(), kFirstMembership, Purpose::kDataFacts);
  resumed_ = inputs.snapshots->begin_together(inputs.data, *trainer_, beginning);
}

TrainResult RankedTraining::train(const TrainObserver& observer, const std::stop_token& stop, ReplicationFacts& facts) {
  const Config& config = inputs_.config;
  std::optional<Pace> pace;
  if (config.emulation.pace > 0.0) pace.emplace(config.emulation, job_.rank, job_.world_size);
  std::optional<VersionLog> versions;
  if (!config.output.versions.empty()) {
    const Dataset& data = inputs_.data.train;
    const auto shape = [&](Side side) {
      return TableShape{data.lengths(side).rows, inputs_.options.rank, inputs_.options.objective.biases};
    };
    versions.emplace(config.output.versions, job_.rank, job_.world_size, shape(Side::kUsers), shape(Side::kItems));
  }
  result_ = train_watched({pace ? &*pace : nullptr, versions ? &*versions : nullptr}, observer, stop, facts);
  if (!result_->was_stopped && job_.world_size > 1) {
    end_watch_ = watch_the_end(connections_->communicator(), stop, milliseconds(config.cluster.dead_after_ms));
  }
  if (versions) work_together([&] { versions->finish(); });
  if (pace) facts.pacing = pacing_of_all(*pace);
  return *std::exchange(result_, std::nullopt);
}

Salvage RankedTraining::salvage() {
  return result_ ? Salvage{*std::exchange(result_, std::nullopt)} : trainer_->salvage();
}

PacingFacts RankedTraining::pacing_of_all(const Pace& pace) {
  std::vector<double> numbers(2 * std::size_t{job_.world_size});
  std::vector<GatherBlock> blocks;
  for (Rank r = 0; r < job_.world_size; ++r) blocks.push_back({r, r * 2 * sizeof(double), 2 * sizeof(double)});
  numbers[2 * std::size_t{job_.rank}] = pace.error();
  numbers[2 * std::size_t{job_.rank} + 1] = pace.held_seconds();
  RankSteps steps(connections_->communicator(), kFirstMembership, Purpose::kPacing);
  steps.all_gather(std::as_writable_bytes(std::span(numbers)), blocks);
  PacingFacts facts;
  for (Rank r = 0; r < job_.world_size; ++r) {
    facts.errors.push_back(numbers[2 * std::size_t{r}]);
    facts.held_seconds.push_back(numbers[2 * std::size_t{r} + 1]);
  }
  return facts;
}

JudgeOptions RankedTraining::judge_options() const {
  const ClusterConfig& cluster = inputs_.config.cluster;
  JudgeOptions options;
  options.limits = {milliseconds(cluster.heartbeat_ms), milliseconds(cluster.dead_after_ms),
                    milliseconds(cluster.stalled_after_ms)};
  options.blame_after = options.limits.dead_after + milliseconds(1000);
  options.hosts = links_.hosts;
  if (job_.store.starts_with("embedded://")) {
    // It ends with its launcher, and does not come back.
    options.store = fmt::format("the first launcher (store {})", store_.description());
    options.store_silence = std::max(options.limits.dead_after, store_patience(job_.world_size));
  } else {
    options.store = store_.description();
    options.store_silence = milliseconds(cluster.store_silence_ms);
    options.store_remedy = "; cluster.store_silence_ms says how long it is waited for";
  }
  return options;
}

TrainResult RankedTraining::train_watched(const StepWatch& watch, const TrainObserver& observer,
                                          const std::stop_token& stop, ReplicationFacts& facts) {
  facts.level = inputs_.config.replication.level;
  facts.collectives = connections_->communicator().name();
  facts.links_in_the_clear = links_.in_the_clear;
  facts.ranks = job_.world_size;
  const LoadFacts load = trainer_->moves().load;
  facts.largest_load = load.mean > 0.0 ? load.largest / load.mean : 1.0;
  const JudgeOptions judge = judge_options();
  RankRun run;
  run.node = node_options(inputs_.options, sharding_);
  run.node.judge = judge;
  run.incarnation = job_.incarnation;
  run.membership = kFirstMembership;
  run.stop = stop;
  run.watch = watch;
  run.snapshots = inputs_.snapshots;
  const bool has_epochs_left = !resumed_ || resumed_->course.epoch < inputs_.options.epochs;
  if (facts.level != "strong" && job_.world_size > 1 && has_epochs_left) {
    trainer_->tie({std::nullopt, inputs_.snapshots});
    facts.schedule = "asynchronous";
    facts.collective = "messages: puts of blocks, and with sgd deltas to their owners";
    return train_asynchronously(
        {job_, meeting_place_, inputs_, links_, backend_, connections_->communicator(), incarnations_, judge, run},
        *trainer_, std::exchange(resumed_, std::nullopt), observer, stop, facts);
  }
  run.node.first_epoch = trainer_->tie({std::exchange(resumed_, std::nullopt), inputs_.snapshots});
  run.on_epoch = observer.on_epoch;
  Heartbeats heartbeats(store_, job_.rank, job_.world_size, judge.limits.dead_after);
  run.heartbeats = &heartbeats;
  const RankOutcome outcome = drive_rank(*trainer_, connections_->communicator(), run);
  if (outcome.failure) throw error_of(*outcome.failure, job_.rank);

  const MoveFacts moves = trainer_->moves();
  facts.schedule = moves.schedule;
  facts.collective = moves.words;
  facts.rounds = moves.rounds;
  facts.bytes_sent = outcome.bytes_sent;
  facts.bytes_sent_at_end = outcome.bytes_sent_at_end;
  facts.least_bytes_per_epoch = moves.least_bytes_per_epoch;
  facts.seconds = outcome.seconds;
  facts.compute_seconds = outcome.compute_seconds;
  return trainer_->finish();
}

WritingFacts RankedTraining::write_model(const Model& model, const ModelTarget& target) {
  return write_model_together(model, target, trainer_->plan(), connections_->communicator(), kFirstMembership);
}

bool RankedTraining::is_any(bool mine) {
  std::vector<std::uint8_t> said(job_.world_size);
  std::vector<GatherBlock> blocks;
  for (Rank r = 0; r < job_.world_size; ++r) blocks.push_back({r, r, 1});
  said[job_.rank] = mine ? 1 : 0;
  publishing_->all_gather(std::as_writable_bytes(std::span(said)), blocks);
  return std::ranges::find(said, 1) != said.end();
}

std::uint8_t RankedTraining::decision_of_first(const std::function<std::uint8_t()>& decide) {
  std::uint8_t decision = 0;
  publishing_->work_together([&] {
    if (job_.rank == 0) decision = decide();
  });
  publishing_->broadcast(0, std::as_writable_bytes(std::span(&decision, 1)));
  return decision;
}

std::string RankedTraining::word_of_first(const std::string& mine) {
  return publishing_->text_of_first(mine);
}

PairSample RankedTraining::sample_pairs(ThreadPool& pool) {
  constexpr std::size_t kNumbers = PairSample::kMost + 1;  // how many there are, and they
  std::vector<std::uint64_t> numbers(kNumbers * job_.world_size);
  const Dataset& train = inputs_.data.train;
  PairSample mine;
  work_together([&] { mine = concerto::sample_pairs(trainer_->share().by_user, train.users(), train.items(), pool); });
  const std::span<std::uint64_t> own = std::span(numbers).subspan(kNumbers * job_.rank, kNumbers);
  own.front() = mine.lowest.size();
  std::ranges::copy(mine.lowest, own.begin() + 1);
  std::vector<GatherBlock> blocks;
  constexpr std::size_t kBytes = kNumbers * sizeof(std::uint64_t);
  for (Rank r = 0; r < job_.world_size; ++r) blocks.push_back({r, r * kBytes, kBytes});
  publishing_->all_gather(std::as_writable_bytes(std::span(numbers)), blocks);
  std::vector<PairSample> all(job_.world_size);
  for (Rank r = 0; r < job_.world_size; ++r) {
    const std::span<const std::uint64_t> theirs = std::span(numbers).subspan(kNumbers * r, kNumbers);
    const auto begin = theirs.begin() + 1;
    all[r].lowest.assign(begin, begin + static_cast<std::ptrdiff_t>(theirs.front()));
  }
  return sample_of_all(all);
}

std::optional<MetricValues> RankedTraining::popularity() {
  const RankShare share = trainer_->share();
  if (share.test == nullptr) return std::nullopt;
  RankSteps steps(connections_->communicator(), kFirstMembership, Purpose::kPopularity);
  ShardedPopularity measured(inputs_.data.train, trainer_->plan(), job_.rank, share, inputs_.options.metrics);
  Exchange items;
  steps.work_together([&] { items = measured.item_sums(); });
  steps.all_gather(items.buffer, items.blocks);
  Exchange users;
  steps.work_together([&] { users = measured.user_sums(); });
  steps.all_gather(users.buffer, users.blocks);
  return measured.values();
}

}  // namespace concerto
