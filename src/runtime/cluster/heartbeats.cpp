// Heartbeats and failures as keys of the store.
#include "runtime/cluster/heartbeats.hpp"

#include <charconv>

#include <fmt/format.h>

#include "concerto/comm/patient_calls.hpp"

namespace concerto {
namespace {

constexpr std::string_view kPrefix = "ranks/";
constexpr std::string_view kDetails = "details/";
/// What a rank that ends waits for the store.
constexpr std::chrono::milliseconds kLastCall{1'000};
constexpr std::string_view kFinished = "finished";
/// In place of who is blamed.
constexpr std::string_view kStopped = "stopped ";

/// "details/3/heartbeat" as (3, "heartbeat"); nothing for other keys.
std::optional<std::pair<Rank, std::string_view>> parse_key(std::string_view key) {
  key.remove_prefix(key.find('/') + 1);
  Rank rank = 0;
  const auto [end, status] = std::from_chars(key.data(), key.data() + key.size(), rank);
  if (status != std::errc{} || end == key.data() + key.size() || *end != '/') return std::nullopt;
  return std::pair(rank, key.substr(static_cast<std::size_t>(end - key.data()) + 1));
}

std::string heartbeat_key(Rank rank) {
  return fmt::format("{}{}/heartbeat", kDetails, rank);
}

/// Writes without a lease, again for a moment where it is not known whether the store has it.
bool put_surely(Store& store, const std::string& key, std::string_view value) {
  return repeat_until(std::chrono::steady_clock::now() + kLastCall, [&] { return store.put(key, value); }).ok();
}

}  // namespace

std::string failure_key(Rank rank) {
  return fmt::format("ranks/{}/failure", rank);
}

std::optional<RankFailure> parse_failure(const std::string& value) {
  if (value.starts_with(kStopped)) return RankFailure{kNoRank, value.substr(kStopped.size()), true};
  RankFailure failure;
  const auto [end, status] = std::from_chars(value.data(), value.data() + value.size(), failure.blamed);
  const auto begin = static_cast<std::size_t>(end - value.data());
  if (status != std::errc{} || begin >= value.size()) return std::nullopt;
  failure.message = value.substr(begin + 1);
  return failure;
}

void publish_failure(Store& store, Rank rank, const RankFailure& failure) {
  constexpr std::size_t kMostText = 4000;
  const std::string first = failure.is_stopped ? std::string(kStopped) : fmt::format("{} ", failure.blamed);
  put_surely(store, failure_key(rank), first + failure.message.substr(0, kMostText));
}

Heartbeats::Heartbeats(Store& store, Rank rank, Rank ranks, std::chrono::milliseconds lease_time)
    : store_(store), rank_(rank), ranks_(ranks), lease_time_(lease_time) {
  std::vector<std::string> prefixes{std::string(kPrefix)};
  const std::vector<Rank> followed = followed_ranks(rank, ranks);
  if (followed.size() + 1 == ranks) {
    prefixes.emplace_back(kDetails);
  } else {
    prefixes.push_back(heartbeat_key(rank));
    for (const Rank other : followed) prefixes.push_back(heartbeat_key(other));
  }
  threads_.emplace_back([this](const std::stop_token& stop) { publish_loop(stop); });
  for (const std::string& prefix : prefixes) {
    threads_.emplace_back([this, prefix](const std::stop_token& stop) { watch_loop(prefix, stop); });
  }
}

Heartbeats::~Heartbeats() {
  end_threads();
  if (lease_ != 0) (void)store_.revoke(lease_);
}

void Heartbeats::end_threads() {
  if (threads_.empty()) return;
  for (std::jthread& thread : threads_) thread.request_stop();
  store_.limit_calls(kLastCall);
  threads_.clear();
}

void Heartbeats::listen(std::optional<HeartbeatEvents> events) {
  const std::scoped_lock lock(listener_mutex_);
  listener_ = std::move(events);
  if (!listener_) return;
  for (const auto& what : lasting_) what(*listener_);
}

void Heartbeats::tell(const std::function<void(const HeartbeatEvents&)>& what) {
  const std::scoped_lock lock(listener_mutex_);
  if (listener_) what(*listener_);
}

void Heartbeats::tell_lasting(std::function<void(const HeartbeatEvents&)> what) {
  const std::scoped_lock lock(listener_mutex_);
  if (listener_) what(*listener_);
  lasting_.push_back(std::move(what));
}

void Heartbeats::publish(const Heartbeat& heartbeat) {
  const std::scoped_lock lock(mutex_);
  next_ = heartbeat;
  changed_.notify_all();
}

void Heartbeats::finish() {
  end_threads();
  // Without the lease: it may end now. A store that does not take this is not asked again.
  if (!put_surely(store_, heartbeat_key(rank_), kFinished)) lease_ = 0;
}

void Heartbeats::publish_failure(const RankFailure& failure) {
  for (std::jthread& thread : threads_) thread.request_stop();
  store_.limit_calls(kLastCall);
  concerto::publish_failure(store_, rank_, failure);
  end_threads();
  lease_ = 0;  // left to run out: its end must not be heard of before the reason is
}

void Heartbeats::publish_loop(const std::stop_token& stop) {
  while (!stop.stop_requested()) {
    std::optional<Heartbeat> now;
    {
      std::unique_lock lock(mutex_);
      changed_.wait_for(lock, stop, lease_time_ / 3, [this] { return next_.has_value(); });
      now = std::exchange(next_, std::nullopt);
    }
    if (stop.stop_requested()) return;
    if (const Result<void> beaten = beat(now); !beaten && !outlast(beaten.failure(), stop)) return;
  }
}

Result<void> Heartbeats::beat(const std::optional<Heartbeat>& heartbeat) {
  if (lease_ != 0) {
    const auto left = store_.keep_alive(lease_);
    if (!left && left.failure().kind != FailureKind::kLost) return left.failure();
    if (!left) lease_ = 0;
  }
  if (lease_ == 0) {
    const auto granted = store_.grant_lease(lease_time_);
    if (!granted) return granted.failure();
    lease_ = granted.value();
  }
  if (!heartbeat) return {};
  // One that is lost is followed by another.
  const auto written = store_.put(heartbeat_key(rank_), to_text(*heartbeat), lease_);
  return written ? Result<void>{} : written.failure();
}

bool Heartbeats::outlast(const Failure& failure, const std::stop_token& stop) {
  if (!may_pass(failure)) {
    tell_lasting([message = failure.message](const HeartbeatEvents& events) { events.store_lost(message); });
    return false;
  }
  std::unique_lock lock(mutex_);
  changed_.wait_for(lock, stop, std::chrono::milliseconds(100), [] { return false; });
  return true;
}

void Heartbeats::watch_loop(const std::string& prefix, const std::stop_token& stop) {
  while (!stop.stop_requested()) {
    if (const Result<void> ended = follow(prefix, stop); !ended && !outlast(ended.failure(), stop)) return;
  }
}

Result<void> Heartbeats::follow(const std::string& prefix, const std::stop_token& stop) {
  const auto listing = store_.list(prefix);
  if (!listing) return listing.failure();
  const auto watch = store_.watch(prefix, listing.value().revision);
  if (!watch) return watch.failure();
  for (const StoreEntry& entry : listing.value().entries) take({false, entry});
  const std::stop_callback wake(stop, [&] { watch.value()->interrupt(); });
  while (!stop.stop_requested()) {
    const auto batch = watch.value()->next(std::chrono::minutes(1));
    if (!batch) return batch.failure();
    for (const StoreEvent& event : batch.value().events) take(event);
  }
  return {};
}

void Heartbeats::take(const StoreEvent& event) {
  const auto parsed = parse_key(event.entry.key);
  if (!parsed || parsed->first >= ranks_) return;
  const auto [rank, name] = *parsed;
  if (name == "heartbeat") {
    if (event.is_deletion) {
      tell([rank = rank](const HeartbeatEvents& events) { events.lost(rank, "its lease in the store has ended"); });
    } else if (event.entry.value == kFinished) {
      tell_lasting([rank = rank](const HeartbeatEvents& events) { events.finished(rank); });
    } else if (const auto heartbeat = parse_heartbeat(event.entry.value)) {
      tell([rank = rank, heartbeat](const HeartbeatEvents& events) { events.heard(rank, *heartbeat); });
    }
    return;
  }
  if (name != "failure" || event.is_deletion || rank == rank_) return;
  if (const auto failure = parse_failure(event.entry.value)) {
    tell_lasting([rank = rank, failure](const HeartbeatEvents& events) { events.failed(rank, *failure); });
  }
}

}  // namespace concerto
