// Implements the threads of `MemberDriver` (see member_driver.hpp). No thread holds the mutex while it calls the store,
// the mesh, the log or the `on_change` listener.
#include "cluster/membership/member_driver.hpp"

#include <exception>
#include <map>
#include <optional>
#include <span>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/progress/activity.hpp"
#include "comm/patient_calls.hpp"
#include "comm/run_keys.hpp"

namespace concerto {
namespace {

constexpr std::uint16_t kBeatMessage = 1;
constexpr Tick kStoreRetryAfter{100};
constexpr Tick kShutdownCallTimeout{1'000};

void broadcast_heartbeat(Mesh& mesh, const std::vector<RankLife>& peers, const Beat& beat) {
  const std::string text = to_text(beat);
  const auto bytes = std::as_bytes(std::span(text));
  for (const RankLife& peer : peers) {
    // Errors are ignored, because another heartbeat follows soon.
    if (const auto connection = mesh.connection(peer.rank)) {
      (void)mesh.send(peer.rank, *connection, {kBeatMessage, beat.roster, {bytes.begin(), bytes.end()}});
    }
  }
}

template <class Value>
Result<void> discard_result_value(const Result<Value>& result) {
  return result ? Result<void>{} : result.failure();
}

}  // namespace

MemberDriver::MemberDriver(Store& store, const Log& log, const MemberOptions& options, RunRecords records,
                           std::stop_token stop)
    : store_(store),
      log_(log),
      self_(options.self),
      times_(options.limits),
      stop_(std::move(stop)),
      works_until_(times_.pause_after),
      member_(options, std::move(records), Tick{0}) {}

void MemberDriver::start(MemberHooks hooks) {
  hooks_ = std::move(hooks);
  member_.has_channels(static_cast<bool>(hooks_.make_mesh));
  hooks_.on_records(member_.records());
  for (const auto loop :
       {&MemberDriver::run_clock_loop, &MemberDriver::run_store_call_loop, &MemberDriver::run_lease_loop,
        &MemberDriver::run_watch_loop, &MemberDriver::run_heartbeat_poll_loop, &MemberDriver::check_rollbacks}) {
    threads_.emplace_back([this, loop] { (this->*loop)(); });
  }
}

MemberDriver::~MemberDriver() {
  {
    const std::scoped_lock lock(mutex_);
    is_closing_ = true;
  }
  changed_.notify_all();
  closing_.request_stop();
  store_.limit_calls(kShutdownCallTimeout);
  threads_.clear();
  if (mesh_) mesh_->set_peers({});  // Queued heartbeats are not worth waiting for.
  mesh_.reset();
  flush_log_lines();
}

void MemberDriver::update(const std::function<void(Member&)>& event) {
  const std::scoped_lock lock(mutex_);
  member_.pass_time(now());
  const std::uint64_t progress = member_.beat().job_progress;
  event(member_);
  member_.decide();
  if (member_.beat().job_progress != progress) last_progress_ = now();
  const ObservedState outline{member_.roster().epoch, member_.is_paused(), member_.is_over(),
                              member_.level_to_set().value_or(OperatorRequest{}).name};
  // A caller of `is_paused()` may have seen a pause that the member never noticed, so report the resumption anyway.
  const Tick before = works_until_.exchange(member_.works_until());
  const bool has_resumed = before != member_.works_until() && now() >= before;
  if (std::exchange(observed_state_, outline) != outline || has_resumed) has_changed_ = must_wake_clock_ = true;
  if (must_wake_clock_ || member_.has_call()) changed_.notify_all();
}

Heartbeat MemberDriver::heartbeat_with_activity() const {
  Heartbeat heartbeat = reported_;
  heartbeat.progress += progress_counter();
  heartbeat.owes = heartbeat.owes || is_progress_expected();
  return heartbeat;
}

void MemberDriver::report(const Heartbeat& heartbeat, std::string place) {
  update([&](Member& member) {
    reported_ = heartbeat;
    member.report(heartbeat_with_activity(), std::move(place));
  });
}

void MemberDriver::update_records(const std::function<void(Member&)>& event) {
  update([&](Member& member) {
    event(member);
    hooks_.on_records(member.records());
    must_wake_clock_ = true;
  });
}

void MemberDriver::handle_store_failure(const Failure& failure) {
  if (may_pass(failure)) return;
  // The store may reject the calls of an evicted worker, but still lets it read the records that show its eviction.
  if (const auto listing = failure.kind == FailureKind::kRefused ? store_.list(run_keys::kAll) : failure) {
    update_records([&](Member& member) { member.watched(listing.value()); });
  }
  update([&](Member& member) { member.store_lost(failure.message); });
}

void MemberDriver::await(const std::function<bool(const Member&)>& is_so) {
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [&] { return member_.is_over() || is_so(member_); });
}

bool MemberDriver::sleep_until(Tick time) {
  std::unique_lock lock(mutex_);
  return !changed_.wait_until(lock, origin_ + time, [this] { return is_ending(); });
}

void MemberDriver::run_clock_loop() {
  std::vector<RankLife> linked;
  for (bool is_last = false; !is_last;) {
    update([this](Member& member) {
      if (stop_.stop_requested()) member.hurry();
      // A rollback resets the highest training epoch that was reported. An old heartbeat must not raise it again.
      if (member.roster().stage == RunStage::kStarting) reported_.epoch = 0;
      member.report(heartbeat_with_activity(), "");
    });
    std::unique_lock lock(mutex_);
    is_last = is_ending();
    must_wake_clock_ = false;
    const bool has_changed = std::exchange(has_changed_, false);
    const std::optional<Beat> beat = std::exchange(has_new_link_, false) ? member_.beat() : member_.take_beat();
    // The process may keep running long after its membership ends, to save an epoch. Close the channels, so that the
    // other workers do not wait for that.
    const std::vector<RankLife> peers = member_.end() ? std::vector<RankLife>{} : member_.channel_peers();
    Mesh* const mesh = mesh_.get();
    lock.unlock();

    if (mesh != nullptr && std::exchange(linked, peers) != peers) mesh->set_peers(peers);
    if (mesh != nullptr && beat) broadcast_heartbeat(*mesh, peers, *beat);
    flush_log_lines();
    if (has_changed) hooks_.on_change();

    lock.lock();
    changed_.wait_for(lock, times_.tick_every, [this] { return must_wake_clock_ || is_ending(); });
  }
}

void MemberDriver::flush_log_lines() {
  std::unique_lock lock(mutex_);
  const std::vector<MemberLine> lines = member_.take_lines();
  lock.unlock();
  for (const auto& [level, text] : lines) level == LogLevel::kWarning ? log_.warn(text) : log_.info(text);
}

void MemberDriver::run_store_call_loop() {
  for (;;) {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [this] { return is_ending() || member_.has_call(); });
    const std::optional<StoreCall> call = member_.take_call();
    if (is_ending() || !call) return;
    lock.unlock();

    Result<void> outcome;
    if (call->kind != StoreCall::Kind::kRead) {
      outcome = write_to_store(*call);
    } else if (auto listing = store_.list(run_keys::kAll)) {
      update_records([&](Member& member) { member.listed(std::move(listing).value()); });
      continue;
    } else {
      outcome = listing.failure();
    }
    if (!outcome) handle_store_failure(outcome.failure());
    update([&](Member& member) { member.call_ended(outcome.ok()); });
  }
}

Result<void> MemberDriver::write_to_store(const StoreCall& call) {
  if (call.kind == StoreCall::Kind::kCreate)
    return discard_result_value(store_.compare_and_swap(call.key, 0, call.value));
  if (call.kind == StoreCall::Kind::kPut) return discard_result_value(store_.put(call.key, call.value, lease_));
  return discard_result_value(store_.erase(call.key));
}

void MemberDriver::run_lease_loop() {
  for (Tick next{0}; sleep_until(next);) {
    next = now() + times_.renew_every;
    if (const Result<void> renewed = renew_lease(); !renewed) {
      handle_store_failure(renewed.failure());
      next = now() + kStoreRetryAfter;
    }
  }
}

Result<void> MemberDriver::renew_lease() {
  const Tick began = now();
  Result<void> kept = lease_ == 0 ? Failure{FailureKind::kLost, {}} : discard_result_value(store_.keep_alive(lease_));
  if (!kept) {
    if (kept.failure().kind != FailureKind::kLost) return kept;
    // An expired lease does not evict a worker. Only the membership views determine whether it is still a member.
    const auto granted = store_.grant_lease(times_.lease);
    if (!granted) return granted.failure();
    lease_ = granted.value();
  }
  const Beat beat = query([](const Member& member) { return member.beat(); });
  const auto next_roster = store_.get(run_keys::roster(beat.roster + 1));
  if (!next_roster) return next_roster.failure();
  if (const auto put = store_.put(run_keys::heartbeat(self_.rank), to_text(beat), lease_); !put) return put.failure();
  update([&](Member& member) { member.renewed(began, next_roster.value().has_value()); });
  return {};
}

void MemberDriver::run_watch_loop() {
  for (Tick next{0}; sleep_until(next); next = now() + kStoreRetryAfter) {
    if (const Result<void> ended = watch_store(); !ended) handle_store_failure(ended.failure());
  }
}

Result<void> MemberDriver::watch_store() {
  const auto listing = store_.list(run_keys::kAll);
  if (!listing) return listing.failure();
  update_records([&](Member& member) { member.watched(listing.value()); });
  const auto stream = store_.watch(run_keys::kAll, listing.value().revision);
  if (!stream) return stream.failure();
  const std::stop_callback wake(closing_.get_token(), [&] { stream.value()->interrupt(); });
  while (sleep_until(Tick{0})) {
    const auto batch = stream.value()->next(std::chrono::minutes(1));
    if (!batch) return batch.failure();
    // The store has lost events. Start over with a new listing, which also gives the revision to watch from.
    if (batch.value().is_reset) break;
    update_records([&](Member& member) {
      for (const StoreEvent& event : batch.value().events) member.watched(event);
    });
  }
  return {};
}

void MemberDriver::run_heartbeat_poll_loop() {
  try {
    std::unique_ptr<Mesh> mesh = hooks_.make_mesh ? hooks_.make_mesh(mesh_events()) : nullptr;
    update([&](Member&) {
      mesh_ = std::move(mesh);
      must_wake_clock_ = true;
    });
  } catch (const Error& error) {
    log_.info(
        fmt::format("rank {} is sending its heartbeats through the rendezvous store: {}", self_.rank, error.what()));
    update([](Member& member) { member.has_channels(false); });
  }
  // Initial workers delay the first poll, because their channels are usually connected by then.
  Tick next = query([](const Member& member) { return member.has_joined(); }) ? times_.poll_every : Tick{0};
  while (sleep_until(next)) {
    next = now() + times_.poll_every;
    for (const auto& peer : query([](const Member& member) { return member.monitor().peers(); })) {
      if (peer.has_channel) continue;
      const auto found = store_.get(run_keys::heartbeat(peer.life.rank));
      if (!found) break;
      const StoreEntry entry = found.value().value_or(StoreEntry{});
      update([&](Member& member) { member.monitor().polled(peer.life.rank, parse_beat(entry.value), entry.modified); });
    }
  }
}

MeshEvents MemberDriver::mesh_events() {
  const auto lives = std::make_shared<std::map<Rank, Incarnation>>();
  MeshEvents events;
  events.on_connected = [this, lives](Rank peer, Incarnation life, ConnectionNumber) {
    update([&](Member&) {
      (*lives)[peer] = life;
      has_new_link_ = must_wake_clock_ = true;
    });
  };
  events.on_message = [this](Rank peer, ConnectionNumber, const Message& message) {
    const auto beat = parse_beat({reinterpret_cast<const char*>(message.payload.data()), message.payload.size()});
    if (beat) update([&, heard = *beat](Member& member) { member.monitor().heard(peer, heard); });
  };
  events.on_disconnected = [this, lives](Rank peer, ConnectionNumber, const Failure&) {
    update([&](Member& member) { member.monitor().closed({peer, (*lives)[peer]}); });
  };
  return events;
}

void MemberDriver::check_rollbacks() {
  for (;;) {
    std::unique_lock lock(mutex_);
    changed_.wait(lock, [this] { return is_ending() || member_.rollback_to_check(); });
    const std::optional<OperatorRequest> asked = member_.rollback_to_check();
    if (is_ending() || !asked) return;
    lock.unlock();

    const OperatorRequest& request = *asked;
    std::string refusal = "this run does not write checkpoints; set output.checkpoints to a directory to enable them";
    try {
      if (hooks_.rollback_refusal) refusal = hooks_.rollback_refusal(request.snapshot);
    } catch (const std::exception& error) {
      refusal = error.what();
    }
    update([&](Member& member) { member.rollback_checked(request.name, refusal); });
  }
}

}  // namespace concerto
