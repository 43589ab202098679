// The loop around an asynchronous node: its turns, the members, and time.
#include "cluster/async/driver/asynchronous_driver.hpp"

#include <algorithm>
#include <chrono>
#include <limits>
#include <utility>

#include "base/codec/little_endian.hpp"
#include "cluster/async/driver/asynchronous_loop.hpp"

namespace concerto {
namespace {

constexpr auto kTickEvery = std::chrono::milliseconds(100);
constexpr std::uint64_t kTicksASignOfLife = 10;

}  // namespace

bool AsynchronousLoop::poll_membership() {
  is_notifying_services_ = has_membership_change_.exchange(false);
  // Before every event: a rank that wakes has lost its lease before anybody has told it so.
  if (members_.is_paused() != is_paused_) {
    is_paused_ = !is_paused_;
    is_notifying_services_ = true;  // a renewed lease is for the blocks of the newest roster
    dispatch_event([&](AsynchronousEffects& out) {
      node_.pause(is_paused_, out);
      if (is_paused_ && run_.node.is_leased) node_.lease_changed(false, out);
    });
  }
  if (!is_notifying_services_) return true;
  const Membership* const record = members_.follow();
  if (record == nullptr) return false;
  if (std::exchange(applied_record_, record->epoch) != record->epoch) apply_membership(*record);
  for (const Roster& roster : members_.take_rosters()) {
    for (RunService* service : run_.services) service->on_roster(*this, roster);
  }
  if (!is_paused_ && !node_.replicator().has_lease()) {
    dispatch_event([&](AsynchronousEffects& out) { node_.lease_changed(true, out); });
    if (const auto publish = std::exchange(unpublished_, {})) publish();
  }
  is_notifying_services_ = false;
  return true;
}

void AsynchronousLoop::apply_membership(const Membership& record) {
  if (std::exchange(outcome_.record, record).members != record.members) {
    std::vector<RankLife> lives;
    for (Rank r = 0; r < record.members.size(); ++r) {
      if (r != self_ && record.has(r)) lives.push_back({r, record.members[r]});
    }
    peers_ = lives.size();
    mesh_->set_peers(lives);
    links_.members(record.members, now());
    meter_.members_changed();
  }
  meter_.owners_changed();
  owns_users_ = false;
  for (BlockId b = 0; b < plan_.blocks.size(); ++b) {
    if (record.places[b].owner != self_) continue;
    owns_users_ |= plan_.blocks[b].table == Side::kUsers;
    if (record.places[b].term == 1 && !node_.replicator().is_member()) log_version(b);
  }
  dispatch_event([&](AsynchronousEffects& out) { node_.membership(record, out); });
}

void AsynchronousLoop::report_to_members() {
  if (reported_departure_ != membership_epoch() && node_.may_leave()) {
    reported_departure_ = membership_epoch();
    members_.depart();
  }
  const bool has_nothing_to_do =
      node_.is_in_place() && !node_.is_working() && !node_.waits_for() && !is_paused_ && are_steps_allowed_;
  if (has_nothing_to_do && std::exchange(reported_resumed_, membership_epoch()) != membership_epoch())
    members_.resumed(membership_epoch());
  if (node_.phase() == RunPhase::kFinished && node_.is_coordinator() && !is_paused_) {
    members_.conclude();
    has_membership_change_ = true;
    events_.push([] {});
  }
}

/// Time has passed, or something was heard.
void AsynchronousLoop::poll_after_event() {
  members_.poll(run_.stop);
  if (run_.stop.stop_requested() && !std::exchange(is_stopping_, true)) {
    dispatch_event([&](AsynchronousEffects& out) { node_.end_training(out); });
  }
  const Clock::time_point before = std::exchange(watched_, Clock::now());
  // For longer than a second it was this rank that stood still.
  if (!is_paused_) awake_ += std::min<Clock::duration>(watched_ - before, std::chrono::seconds(1));
  if (watched_ - ticked_ >= kTickEvery) tick();
  dispatch_event([&](AsynchronousEffects& out) { node_.watch(now(), out); });
  if (node_.is_over()) return;
  if (run_.node.has_deadlines) sweep_done(static_cast<SweepClock>(node_.progress()));
  for (RunService* service : run_.services) service->poll(*this);
  resume_steps();
  send_marker_if_due();
  if (run_.snapshots != nullptr && node_.phase() == RunPhase::kTraining && node_.is_in_place() && !is_paused_) {
    run_.snapshots->tick(now(), node_, snapshot_sender());
  }
  report_to_members();
}

void AsynchronousLoop::tick() {
  ticked_ = watched_;
  dispatch_event([&](AsynchronousEffects& out) { node_.tick(out); });
  members_.report(heartbeat(is_lane_busy_ && !unpublished_), node_.place());
  if (!owns_users_) sweep_done(completed_sweeps());  // it may be the one that shows progress
  if (++ticks_ % kTicksASignOfLife != 0) return;
  for (const auto& [peer, connection] : connections_) send_keep_alive(peer);
  if (const auto dead = links_.dead_link(now())) {
    members_.miss_link({dead->peer, outcome_.record.members[dead->peer]}, dead->silent_for);
  } else {
    members_.miss_link({}, {});
  }
}

/// While all are connected: a sample that one of them lacks is of no use.
void AsynchronousLoop::send_marker_if_due() {
  if (!node_.is_coordinator() || !node_.is_in_place() || connections_.size() < peers_) return;
  const auto number = meter_.sample_if_due();
  if (!number) return;
  std::vector<std::byte> payload;
  append_numbers(payload, *number);
  for (const auto& [peer, connection] : connections_) post(peer, mesh_type::kMarker, payload);
}

std::chrono::milliseconds AsynchronousLoop::longest_sleep() const {
  constexpr double kPollSeconds = 0.02;
  const std::optional<double> deadline = node_.deadline();
  const double seconds = deadline ? std::min(kPollSeconds, *deadline - meter_.seconds()) : kPollSeconds;
  return std::chrono::ceil<std::chrono::milliseconds>(std::chrono::duration<double>(seconds));
}

SweepClock AsynchronousLoop::completed_sweeps() const {
  SweepClock sweeps = std::numeric_limits<SweepClock>::max();
  for (BlockId b = 0; b < plan_.blocks.size(); ++b) {
    if (plan_.blocks[b].is_read_by_all) sweeps = std::min(sweeps, node_.replicator().clock(b));
  }
  return node_.epoch_of(sweeps);
}

void AsynchronousLoop::finish() {
  meter_.finish();
  outcome_.was_stopped = node_.was_stopped();
  outcome_.sweeps = std::max(completed_sweeps(), node_.position().completed);
  const Replicator& replicator = node_.replicator();
  outcome_.holds_all = !outcome_.record.places.empty();
  for (BlockId b = 0; b < outcome_.record.places.size(); ++b) {
    if (plan_.blocks[b].is_read_by_all && !replicator.holds(b)) outcome_.holds_all = false;
    const BlockPlace& place = outcome_.record.places[b];
    const bool is_backup = place.is_backup(self_) && replicator.version(b) > Version{place.term, 0};
    if (plan_.blocks[b].is_read_by_all || replicator.owns(b) || is_backup) outcome_.current.push_back(b);
  }
}

AsynchronousOutcome AsynchronousLoop::run() {
  const auto listening = members_.on_change([this] {
    has_membership_change_ = true;
    events_.push([] {});
  });
  lane_.emplace();
  mesh_ = run_.make_mesh(mesh_events());
  node_.judge().reached_at(run_.reached_at.empty() ? mesh_->address() : run_.reached_at);
  swept_at_ = meter_.seconds();
  for (std::optional<std::function<void()>> event; poll_membership(); event = events_.pop(longest_sleep())) {
    if (run_.node.has_deadlines)
      dispatch_event([&](AsynchronousEffects& out) { node_.time_passed(meter_.seconds(), out); });
    if (event) (*event)();
    poll_after_event();
    if (node_.is_over()) break;
  }
  is_notifying_services_ = true;
  // The others learn why before they see connections end.
  if (outcome_.failure) members_.give_up(*outcome_.failure);
  members_.miss_link({}, {});
  finish();
  stop_compute_thread();
  for (RunService* service : run_.services) service->finish(*this);
  mesh_->set_peers({});  // nothing that is queued matters any more
  mesh_.reset();
  return std::move(outcome_);
}

AsynchronousOutcome drive_asynchronous(AsynchronousTrainer& trainer, const BlockPlan& plan,
                                       const AsynchronousRun& run) {
  return AsynchronousLoop(trainer, plan, run).run();
}

}  // namespace concerto
