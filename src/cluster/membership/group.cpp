// Creates or joins a run, and derives the options of the `Member` from this worker's settings (see group.hpp).
#include "cluster/membership/group.hpp"

#include <algorithm>
#include <chrono>
#include <list>
#include <mutex>
#include <span>
#include <utility>

#include <fmt/format.h>

#include "base/checksum.hpp"
#include "cluster/membership/connections.hpp"
#include "cluster/membership/member_driver.hpp"
#include "cluster/membership/member_locations.hpp"
#include "comm/patient_calls.hpp"
#include "comm/ports.hpp"
#include "comm/run_keys.hpp"
#include "comm/stores.hpp"

namespace concerto {
namespace {

/// What a worker knows about a run when it begins to take part.
struct GroupOrigin {
  std::vector<RankFacts> founders;
  RunRecords records;
};

struct GroupListeners {
  std::mutex mutex;
  std::list<std::function<void()>> callbacks;
};

class ReaderListSubscription {
 public:
  void listen(std::function<void(const ReaderList&)> follow) {
    const std::scoped_lock lock(mutex_);
    follow_ = std::move(follow);
    if (follow_) follow_(readers_);
  }
  void update(const RunRecords& records) {
    ReaderList roll{records.values_under(run_keys::kReaders), records.values_under(run_keys::kRevoked)};
    std::erase_if(roll.readers, [&](const auto& reader) { return roll.revoked.contains(reader.first); });
    const std::scoped_lock lock(mutex_);
    if (std::exchange(readers_, roll) != roll && follow_) follow_(readers_);
  }

 private:
  std::mutex mutex_;
  ReaderList readers_;
  std::function<void(const ReaderList&)> follow_;
};

std::chrono::steady_clock::time_point rendezvous_deadline(const GroupSetup& setup) {
  return std::chrono::steady_clock::now() + Tick(setup.config.cluster.meet_limit_ms);
}

template <class Value>
void require_store_success(const Result<Value>& result, const std::string& doing) {
  if (!result) throw Error(ErrorCode::kIo, result.failure().message, "rendezvous store, " + doing);
}

GroupOrigin create_run(const GroupSetup& setup) {
  Store& store = setup.meeting_place.store();
  std::vector<RankFacts> founders = meet(store, setup.job, setup.facts, Tick(setup.config.cluster.meet_limit_ms));
  std::multimap<Rank, RankFacts> workers;
  for (Rank rank = 0; rank < founders.size(); ++rank) workers.emplace(rank, founders[rank]);
  const std::string warning = compare_backends(workers, setup.config.compute.deterministic);
  if (setup.job.rank == 0 && !warning.empty()) setup.log.warn(warning);
  Roster first;
  for (Rank rank = 0; rank < founders.size(); ++rank) first.members.push_back({rank, founders[rank].incarnation});
  // All workers derive the same view, and each tries to write it, because any of the others may be lost by now.
  require_store_success(write_once(store, run_keys::roster(1), encode_roster(first), rendezvous_deadline(setup)),
                        "creating the run");
  return {std::move(founders), RunRecords(std::move(first))};
}

/// Logs a warning if some initial worker has a different kind of backend (CPU or GPU) than this joining worker.
void compare_backend_of_joiner(const GroupSetup& setup, const std::vector<RankFacts>& founders) {
  const auto other = std::ranges::find(founders, !setup.facts.place.uses_gpu,
                                       [](const RankFacts& facts) { return facts.place.uses_gpu; });
  if (other == founders.end()) return;
  setup.log.warn(
      compare_backends({{static_cast<Rank>(other - founders.begin()), *other}, {setup.job.rank, setup.facts}},
                       setup.config.compute.deterministic));
}

GroupOrigin find_existing_run(const GroupSetup& setup) {
  Store& store = setup.meeting_place.store();
  const JobEnvironment& job = setup.job;
  const auto deadline = rendezvous_deadline(setup);
  const auto has_begun = [](const StoreEntry& entry) {
    return entry.key == run_keys::roster(1) || entry.key == run_keys::kFailure;
  };
  require_store_success(follow_until(store, std::string(run_keys::kAll), deadline, has_begun), "looking up the run");
  const auto listing = repeat_until(deadline, [&] { return store.list(run_keys::kAll); });
  require_store_success(listing, "looking up the run");
  RunRecords records;
  records.take(listing.value());
  if (const auto& failure = records.failure()) throw make_run_error(failure->why, job.rank);
  if (records.rosters().empty()) {
    throw Error(
        ErrorCode::kIo,
        "there is no run to join: the initial workers did not complete the rendezvous within cluster.meet_limit_ms",
        fmt::format("job {}", job.job));
  }
  if (const Incarnation latest = records.latest_life(job.rank); latest >= job.incarnation) {
    throw Error(
        ErrorCode::kBadInput,
        fmt::format(
            "rank {} has already been in the run as incarnation {}; a joining worker needs a higher incarnation number",
            job.rank, latest),
        "CONCERTO_INCARNATION");
  }
  const auto count = static_cast<Rank>(records.rosters().front().members.size());
  std::vector<RankFacts> founders =
      meet_founders(store, count, job.rank, setup.facts, Tick(setup.config.cluster.meet_limit_ms));
  compare_backend_of_joiner(setup, founders);
  return {std::move(founders), std::move(records)};
}

std::string compute_run_id(const std::vector<RankFacts>& founders) {
  std::string mark;
  for (const RankFacts& founder : founders) {
    const std::string marked = mark + facts_to_json(founder);
    mark = checksum_text(checksum(std::as_bytes(std::span(marked))));
  }
  return mark;
}

DetectorLimits detector_limits(const ClusterConfig& cluster) {
  return {Tick(cluster.heartbeat_ms), Tick(cluster.dead_after_ms), Tick(cluster.stalled_after_ms)};
}

std::string fixed_level_reason(const Config& config, std::size_t founders) {
  if (founders == 1)
    return "cannot change the level: a run that starts with one worker is always strong; start the job with two or "
           "more workers";
  if (config.replication.may_relax()) return {};
  return "cannot change the level: the run is fixed at level strong; start the job with "
         "replication.control = \"manual\"";
}

MemberOptions member_options(const GroupSetup& setup, const MemberLocations& places, const RankLinks& links,
                             std::size_t founders) {
  const ClusterConfig& cluster = setup.config.cluster;
  MemberOptions options;
  options.self = {setup.job.rank, setup.job.incarnation};
  options.min_ranks = setup.job.min_ranks;
  options.least_workers = setup.least_workers;
  options.replaces_founder = setup.replaces_founder;
  options.limits = detector_limits(cluster);
  options.level_refusal = fixed_level_reason(setup.config, founders);
  options.connect_remedy = firewall_remedy(cluster, links);
  options.host = [&places](Rank rank) { return places.host(rank); };
  options.store = setup.meeting_place.store().description();
  if (setup.job.store.starts_with("embedded://")) {
    // The built-in store ends with its launcher, and does not come back.
    options.store = fmt::format("the first launcher (store {})", options.store);
    options.store_silence = std::max(options.limits.dead_after, store_patience(setup.job.world_size));
    options.has_own_store = setup.job.world_size == 1 && !setup.job.joins;
  } else {
    options.store_silence = Tick(cluster.store_silence_ms);
    options.store_remedy = "; increase cluster.store_silence_ms to wait longer";
  }
  return options;
}

}  // namespace

class Group::Impl {
 public:
  Impl(GroupSetup given, GroupOrigin origin);

  [[nodiscard]] Roster roster() const {
    return driver().query([](const Member& member) { return member.roster(); });
  }
  [[nodiscard]] std::optional<GroupEnd> end() const {
    return driver().query([](const Member& member) { return member.end(); });
  }
  /// Waits until `is_so` holds or the run is done. Throws if this worker's membership has ended.
  void await(const std::function<bool(const Member&)>& is_so) const {
    driver().await(is_so);
    if (const auto ended = end()) throw make_run_error(ended->why, setup.job.rank);
  }
  [[nodiscard]] MemberDriver& driver() const noexcept { return *driver_; }

  GroupSetup setup;
  /// A copy of the configuration for the group's threads, which run while the original is still being changed.
  Config initial_config = setup.config;
  Rank capacity;
  std::string run_id;
  MemberLocations places;
  bool has_spare_ports = false;
  std::shared_ptr<GroupListeners> listeners = std::make_shared<GroupListeners>();
  std::shared_ptr<ReaderListSubscription> reader_list = std::make_shared<ReaderListSubscription>();

 private:
  [[nodiscard]] MemberHooks make_hooks(const RankLinks& first, const RankLinks& now);
  [[nodiscard]] bool has_heartbeat_ports(const RankLinks& first, const RankLinks& now) const;
  [[nodiscard]] std::unique_ptr<Mesh> make_heartbeat_mesh(const std::string& address, MeshEvents events);
  void join() const;

  std::vector<std::string> trusted_;
  std::optional<ReservedPort> port_;
  std::unique_ptr<Network> network_;  ///< A separate network, so that heartbeats never queue behind factors.
  std::unique_ptr<MemberDriver> driver_;
};

Group::Impl::Impl(GroupSetup given, GroupOrigin origin)
    : setup(std::move(given)),
      capacity(origin.founders.front().capacity),
      run_id(compute_run_id(origin.founders)),
      places(initial_config, origin.founders, capacity) {
  const JobEnvironment& job = setup.job;
  Store& store = setup.meeting_place.store();
  if (job.rank >= capacity) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("rank {} cannot join: the maximum number of workers in this run is {}", job.rank, capacity),
                "--max-ranks");
  }
  places.update_locations(origin.records);
  const std::vector<Roster>& rosters = origin.records.rosters();
  const RankLinks first = places.links(rosters.front());
  const RankLinks now = job.joins ? places.links_after_join(rosters.back(), job.rank, setup.facts.place) : first;
  if (job.joins) apply_to_join(store, job, setup.facts, Tick(setup.config.cluster.meet_limit_ms));
  driver_ = std::make_unique<MemberDriver>(store, setup.log, member_options(setup, places, now, origin.founders.size()),
                                           std::move(origin.records), setup.stop);
  driver_->start(make_hooks(first, now));
  if (job.joins) join();
}

MemberHooks Group::Impl::make_hooks(const RankLinks& first, const RankLinks& now) {
  MemberHooks hooks;
  has_spare_ports = has_heartbeat_ports(first, now);
  if (has_spare_ports) {
    hooks.make_mesh = [this, address = now.addresses.at(setup.job.rank)](MeshEvents events) {
      return make_heartbeat_mesh(address, std::move(events));
    };
  }
  hooks.on_records = [this](const RunRecords& records) {
    const std::vector<std::string> authorities = places.update_locations(records);
    if (std::exchange(trusted_, authorities) != authorities) setup.meeting_place.trust(authorities);
    reader_list->update(records);
  };
  hooks.on_change = [this] {
    const std::scoped_lock lock(listeners->mutex);
    for (const auto& wake : listeners->callbacks) wake();
  };
  hooks.rollback_refusal = setup.rollback_refusal;
  return hooks;
}

bool Group::Impl::has_heartbeat_ports(const RankLinks& first, const RankLinks& now) const {
  const ClusterConfig& cluster = setup.config.cluster;
  const bool spans_machines = !now.hosts.empty();
  if (capacity == 1 || !cluster.channel_reached_at.empty()) return false;
  if (spans_machines && (cluster.channel_port != 0 || is_loopback(first.addresses.front()))) return false;
  // A port counts as spare only if the range also has room for joining workers and for other jobs that share it.
  constexpr std::uint32_t kRoomForJobs = 4;
  const std::optional<PortRange> range = parse_port_range(cluster.ports);
  const Rank here = std::max(places.count_in_network(setup.facts.place.network), setup.job.local_size);
  return !range || range->size() >= kRoomForJobs * here * 2;
}

std::unique_ptr<Mesh> Group::Impl::make_heartbeat_mesh(const std::string& address, MeshEvents events) {
  const JobEnvironment& job = setup.job;
  std::optional<PortRange> range = parse_port_range(initial_config.cluster.ports);
  // Heartbeats use the lower half of the port range, which leaves the upper half for exchanging factors.
  if (range) range->last = static_cast<std::uint16_t>(range->first + range->size() / 2);
  MeshOptions options;
  options.self = {job.job, Role::kRank, job.rank, job.incarnation};
  options.size = capacity;
  options.listen_address = host_and_port(address, port_.emplace(address, range).number());
  options.prefix = "heartbeats";
  options.seed = job.rank;
  options.connect_limit = store_patience(job.world_size);
  // Reconnect quickly, so that a connection that was only reset is back before it counts as closed.
  options.first_pause = Tick{20};
  options.longest_pause = DetectorTimes(detector_limits(initial_config.cluster)).closed_for / 2;
  options.peers.emplace();
  network_ = make_rank_network(job, setup.meeting_place, initial_config);
  return make_mesh(*network_, setup.meeting_place.store(), options, std::move(events));
}

/// Joins the run. Other workers may join meanwhile, so the compatibility check is repeated for the exact view that this
/// worker adds itself to.
void Group::Impl::join() const {
  while (!driver().query([](const Member& member) { return member.has_joined() || member.is_over(); })) {
    const Roster newest = roster();
    (void)places.links_after_join(newest, setup.job.rank, setup.facts.place);
    driver().update([&](Member& member) { member.suits(newest.epoch); });
    driver().await([&](const Member& member) { return member.has_joined() || member.roster().epoch > newest.epoch; });
  }
  const std::optional<GroupEnd> ended = end();
  if (ended && ended->kind != GroupEnd::Kind::kTooLate) throw make_run_error(ended->why, setup.job.rank);
}

Roster last_starting_roster(const Group& group, const Roster& roster) {
  Roster start;
  for (Roster& each : group.rosters_after(0)) {
    if (each.epoch <= roster.epoch && each.stage == RunStage::kStarting) start = std::move(each);
  }
  return start;
}

Error make_run_error(const FailRun& failure, Rank rank) {
  const bool is_refusal = failure.failure.kind == FailureKind::kRefused && failure.blamed != kNoRank;
  const ErrorCode code = is_refusal ? ErrorCode::kBadInput : ErrorCode::kIo;
  // A message about this worker's own failure does not name the worker. All other messages already name their subject.
  const std::string where = failure.blamed == rank ? fmt::format("rank {}", rank) : "";
  return Error(failure.is_stopped ? ErrorCode::kCancelled : code, failure.failure.message, where)
      .because(failure.reason);
}

Group::Group(GroupSetup setup) {
  setup.facts.capacity = std::max(setup.job.max_ranks, setup.job.world_size);
  GroupOrigin origin = setup.job.joins ? find_existing_run(setup) : create_run(setup);
  impl_ = std::make_unique<Impl>(std::move(setup), std::move(origin));
}

Group::~Group() = default;

const GroupSetup& Group::setup() const noexcept {
  return impl_->setup;
}

Roster Group::roster() const {
  return impl_->roster();
}

std::vector<Roster> Group::rosters_after(std::uint32_t epoch) const {
  return impl_->driver().query([&](const Member& member) {
    const std::vector<Roster>& recorded = member.records().rosters();
    std::vector<Roster> later;
    for (std::size_t at = epoch; at < member.roster().epoch; ++at) {
      later.push_back(at < recorded.size() ? recorded[at] : member.roster());
    }
    return later;
  });
}

Rank Group::capacity() const noexcept {
  return impl_->capacity;
}

RankLinks Group::links(const Roster& roster) const {
  return impl_->places.links(roster);
}

std::unique_ptr<Network> Group::make_network() const {
  return make_rank_network(setup().job, setup().meeting_place, impl_->initial_config);
}

bool Group::has_spare_ports() const noexcept {
  return impl_->has_spare_ports;
}

const std::string& Group::run_id() const noexcept {
  return impl_->run_id;
}

bool Group::is_paused() const noexcept {
  return impl_->driver().is_paused();
}

std::optional<GroupEnd> Group::end() const {
  return impl_->end();
}

std::optional<OperatorRequest> Group::level_request(std::uint32_t followed) const {
  return impl_->driver().query(
      [&](const Member& member) { return member.roster().epoch == followed ? member.level_to_set() : std::nullopt; });
}

std::shared_ptr<void> Group::on_change(std::function<void()> wake) {
  const std::shared_ptr<GroupListeners> listeners = impl_->listeners;
  const std::scoped_lock lock(listeners->mutex);
  const auto place = listeners->callbacks.insert(listeners->callbacks.end(), std::move(wake));
  return {listeners.get(), [listeners, place](void*) {
            const std::scoped_lock erasing(listeners->mutex);
            listeners->callbacks.erase(place);
          }};
}

std::shared_ptr<void> Group::on_readers_change(std::function<void(const ReaderList&)> follow) {
  impl_->reader_list->listen(std::move(follow));
  return {impl_->reader_list.get(), [roll = impl_->reader_list](void*) { roll->listen({}); }};
}

void Group::report(const Heartbeat& heartbeat, std::string place) {
  impl_->driver().report(heartbeat, std::move(place));
}

void Group::depart() {
  impl_->driver().update([](Member& member) { member.depart(); });
}

void Group::propose_order(std::uint32_t after, RosterChange change, std::string evidence, std::string order) {
  impl_->driver().update([&](Member& member) { member.offer(after, change, std::move(evidence), std::move(order)); });
}

void Group::apply_final_config() {
  std::string refusal = fixed_level_reason(setup().config, rosters_after(0).front().members.size());
  impl_->driver().update([&](Member& member) { member.refuse_levels(std::move(refusal)); });
}

std::chrono::steady_clock::time_point Group::last_progress() const noexcept {
  return impl_->driver().last_progress();
}

void Group::answer_level_request(std::string name, std::string words) {
  impl_->driver().update([&](Member& member) { member.answer(std::move(name), std::move(words)); });
}

void Group::give_up(const FailRun& why) {
  impl_->driver().update([&](Member& member) { member.give_up(why); });
  impl_->driver().await([](const Member&) { return false; });
}

Roster Group::advance(const Roster& from, RunStage stage, const std::string& note) {
  impl_->driver().update([&](Member& member) { member.advance(from.epoch, stage, note); });
  return await_next(from);
}

Roster Group::await_next(const Roster& from) {
  impl_->await([&](const Member& member) { return member.roster().epoch > from.epoch; });
  const std::vector<Roster> later = rosters_after(from.epoch);
  return later.empty() ? from : later.front();  // A `kDone` view has no successor.
}

void Group::await_verdict(const Roster& from, const Failure& failure, const std::vector<Rank>& suspects) {
  impl_->driver().update([&](Member& member) { member.collective_failed(from.formed, failure, suspects); });
  impl_->await([&](const Member& member) { return member.roster().formed > from.formed; });
}

void Group::confirm_membership() {
  std::uint64_t ticket = 0;
  impl_->driver().update([&](Member& member) { ticket = member.confirm(); });
  impl_->await([&](const Member& member) { return member.is_confirmed(ticket); });
}

}  // namespace concerto
