// A lease, a watch, and a queue of things to write.
#include "rendezvous/peer_link.hpp"

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <random>
#include <set>
#include <thread>

#include <fmt/format.h>
#include <nlohmann/json.hpp>
#include <sys/eventfd.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "options/variables.hpp"
#include "supervise/launcher_failure_detector.hpp"

namespace concerto {
namespace {

constexpr std::string_view kPrefix = "launchers/";
constexpr const char* kFailureKey = "launchers/failure";
/// How often a watching thread looks whether launchers are late.
constexpr std::chrono::milliseconds kWatchStep{200};
constexpr std::chrono::milliseconds kBetweenTries{100};
/// For the last words of a job that has failed: those who miss them see the lease end.
constexpr std::chrono::milliseconds kLastWords{1'000};

std::string key_of(std::uint32_t node, std::string_view what) {
  return fmt::format("{}{}/{}", kPrefix, node, what);
}

Tick link_time() {
  return std::chrono::duration_cast<Tick>(std::chrono::steady_clock::now().time_since_epoch());
}

double in_seconds(Tick time) {
  return std::chrono::duration<double>(time).count();
}

}  // namespace

std::string to_json(const JobFailure& failure) {
  return nlohmann::json{{"node", failure.node},
                        {"rank", failure.rank},
                        {"status", failure.status},
                        {"message", failure.message},
                        {"is_join_timeout", failure.is_join_timeout},
                        {"last_lines", failure.last_lines}}
      // Lines are bytes that ranks wrote: what is not UTF-8 is replaced.
      .dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

JobFailure parse_job_failure(const std::string& text) {
  try {
    const auto json = nlohmann::json::parse(text);
    JobFailure failure{json.at("node"), json.at("rank"), json.at("status"), json.at("message"), json.at("last_lines")};
    failure.is_join_timeout = json.value("is_join_timeout", false);
    return failure;
  } catch (const nlohmann::json::exception& error) {
    throw Error(ErrorCode::kCorrupt, "the failure record is corrupt", kFailureKey, error.what());
  }
}

void fail_job(Store& store, const JobFailure& failure) {
  constexpr std::chrono::seconds kPatience{10};
  (void)write_once(store, kFailureKey, to_json(failure), std::chrono::steady_clock::now() + kPatience);
}

std::optional<std::string> host_of_launcher(Store& store, std::uint32_t node) {
  const auto found = store.get(key_of(node, "alive"));
  return found && found.value() ? std::optional(found.value()->value) : std::nullopt;
}

Result<std::set<std::uint32_t>> working_launchers(Store& store) {
  const auto listing = store.list(kPrefix);
  if (!listing) return listing.failure();
  std::set<std::uint32_t> nodes;
  for (const StoreEntry& entry : listing.value().entries) {
    if (entry.key == kFailureKey) return std::set<std::uint32_t>();
    const std::string_view rest = std::string_view(entry.key).substr(kPrefix.size());
    const auto node = whole_number(rest.substr(0, rest.find('/')));
    if (node && rest.ends_with("/alive")) nodes.insert(*node);
    if (node && rest.ends_with("/ended")) nodes.erase(*node);
  }
  return nodes;
}

class LauncherPeerLink::Impl {
 public:
  Impl(Store& store, const LauncherPeerLinkOptions& options)
      : store_(store),
        options_(options),
        wake_(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)),
        // Numbers of processes repeat in containers.
        occupant_(fmt::format("process {} on {}\n{}", ::getpid(), options.host, std::random_device()())),
        judge_(options.lost_after, options.store_silence, link_time()) {
    CONCERTO_CHECK(static_cast<bool>(wake_), "no descriptor for events");
    // While a thousand launchers join, the first is slow and not gone.
    const Tick patience = options_.store_silence.value_or(options_.join_limit);
    const auto required = [&](const char* doing, const auto& call) {
      return retry_store_call(doing, patience, options_.pause, call);
    };
    take_seat(patience);
    // Those that have no key any more are not waited for.
    for (std::uint32_t node = 0; options_.is_late && node < options_.nodes; ++node) take_presence(node, nullptr);
    take_presence(options_.node, &options_.host);
    Store::Listing listing = required("listing launchers", [&] { return store_.list(kPrefix); });
    std::ranges::sort(listing.entries, {}, &StoreEntry::modified);
    for (const StoreEntry& entry : listing.entries) take(entry.key, &entry.value);
    seen_ = listing.revision;
    watch_ = required("watching launchers", [&] { return store_.watch(kPrefix, seen_); });
    required("registering this launcher", [&] { return take_lease(); });
    judge_.note_store_answer(link_time());
    writer_ = std::thread([this] { write(); });
    watcher_ = std::thread([this] { watch(); });
  }

  ~Impl() {
    {
      std::unique_lock lock(mutex_);
      is_ending_ = true;
      changed_.notify_all();
      while (!changed_.wait_for(lock, kLastWords, [this] { return is_gone_.load(); })) {
        if (has_failed_ || judge_.store_health(link_time()) != StoreHealth::kAnswering) give_store_up();
      }
    }
    writer_.join();
    {
      const std::lock_guard lock(mutex_);
      watch_->interrupt();
    }
    watcher_.join();
  }
  Impl(const Impl&) = delete;
  Impl& operator=(const Impl&) = delete;

  void publish(std::string key, std::string value) {
    const std::lock_guard lock(mutex_);
    if (key == kFailureKey) has_failed_ = true;
    words_.emplace_back(std::move(key), std::move(value));
    changed_.notify_all();
  }
  void say(std::string_view word, int value = 1) { publish(key_of(options_.node, word), std::to_string(value)); }

  [[nodiscard]] int wake_descriptor() const noexcept { return wake_.get(); }
  [[nodiscard]] std::uint32_t node() const noexcept { return options_.node; }
  [[nodiscard]] bool have_all_joined() const noexcept { return have_all_joined_.load(); }

  std::vector<PeerEvent> take_events() {
    eventfd_t count = 0;
    eventfd_read(wake_.get(), &count);
    const std::lock_guard lock(mutex_);
    return std::exchange(events_, {});
  }

 private:
  void take_seat(Tick patience) {
    if (options_.is_late) options_.node = options_.nodes;
    for (;; ++options_.node) {
      seat_ = fmt::format("seats/{}", options_.node);
      const SwapOutcome seat = retry_store_call("claiming the node rank", patience, options_.pause,
                                                [&] { return store_.compare_and_swap(seat_, 0, occupant_); });
      if (seat.swapped || !seat.present || seat.present->value == occupant_) return;
      if (options_.is_late) continue;
      const std::string& other = seat.present->value;
      throw Error(ErrorCode::kBadInput,
                  fmt::format("{} is already launcher {} of this job; give each launcher a unique --node-rank",
                              other.substr(0, other.find('\n')), options_.node),
                  "--node-rank");
    }
  }

  /// A launcher that has started its job alone leaves it to the ranks to judge the store, until others depend on it.
  [[nodiscard]] bool is_alone() const {
    return options_.nodes == 1 && options_.node == 0 && (is_embedded() || !has_late_peers_);
  }

  void tell(PeerEvent event) {
    const std::lock_guard lock(mutex_);
    if (events_.empty()) eventfd_write(wake_.get(), 1);
    events_.push_back(std::move(event));
  }

  [[nodiscard]] bool is_embedded() const { return !options_.store_silence; }

  /// Each call would take its time limit to say so again. With the mutex held.
  void give_store_up() {
    is_gone_ = true;
    store_.limit_calls(Tick{1});
    changed_.notify_all();
  }

  void store_is_gone(const std::string& evidence, bool is_revoked = false) {
    {
      const std::lock_guard lock(mutex_);
      if (is_gone_) return;
      give_store_up();
    }
    if (is_alone()) return;
    const bool is_peer = is_embedded() && options_.node > 0;
    tell(StoreGone{
        is_peer, is_peer ? evidence : fmt::format("lost the rendezvous store ({}): {}", store_.description(), evidence),
        is_revoked});
  }

  [[nodiscard]] std::string unheard() const {
    return fmt::format("no heartbeat for {} s (killed, out of memory or disconnected)",
                       in_seconds(options_.lost_after));
  }

  // -- the writing thread: the lease in time, and words until the store has taken them --

  void write() {
    std::unique_lock lock(mutex_);
    Tick renew_at = link_time() + judge_.renewal_interval();
    while (!is_gone_ && !(is_ending_ && words_.empty())) {
      const bool is_due = link_time() >= renew_at;
      if (!is_due && words_.empty()) {
        changed_.wait_for(lock, renew_at - link_time());
        continue;
      }
      const Word word = is_due ? Word() : words_.front();
      lock.unlock();
      const Result<void> done = is_due ? renew() : put(word);
      if (!done && !may_pass(done.failure())) store_is_gone(done.failure().message, done.failure().is_revoked);
      lock.lock();
      if (!done) {
        renew_at = link_time();
        changed_.wait_for(lock, kBetweenTries, [this] { return is_gone_.load(); });
      } else if (is_due) {
        judge_.note_store_answer(link_time());
        renew_at = link_time() + judge_.renewal_interval();
      } else {
        words_.pop_front();
      }
    }
    lock.unlock();
    if (!is_gone_ && lease_ != 0) (void)store_.revoke(lease_);  // else it ends by itself
    lock.lock();
    is_gone_ = true;
    changed_.notify_all();
  }

  using Word = std::pair<std::string, std::string>;

  /// Each key is written once, so a repetition does no harm, and the first failure stays.
  Result<void> put(const Word& word) {
    const auto written = store_.compare_and_swap(word.first, 0, word.second);
    // The first launcher may end on this word, and its store with it: nothing more is asked of that.
    if (word.first == key_of(options_.node, "left")) is_gone_ = true;
    return written ? Result<void>() : written.failure();
  }

  Result<LeaseId> take_lease() {
    const Result<LeaseId> lease = store_.grant_lease(options_.lost_after);
    if (!lease) return lease.failure();
    const auto written = store_.put(key_of(options_.node, "alive"), options_.host, lease.value());
    if (!written) return written.failure();
    return lease_ = lease.value();
  }

  [[nodiscard]] bool has_just_woken() {
    const std::lock_guard lock(mutex_);
    judge_.note_running(link_time());
    return judge_.has_just_resumed(link_time());
  }

  Result<void> renew() {
    if (lease_ != 0) {
      const auto left = store_.keep_alive(lease_);
      if (left) return {};
      const bool may_take_another = !is_embedded() || is_alone() || has_just_woken();
      if (left.failure().kind != FailureKind::kLost || !may_take_another) return left.failure();
      lease_ = 0;
    }
    // The job may have ended meanwhile, and another may have its name.
    const auto seat = store_.get(seat_);
    if (!seat) return seat.failure();
    if (!seat.value() || seat.value()->value != occupant_) {
      return Failure{FailureKind::kConflict,
                     "the store has lost its data, or the job ended while this launcher was disconnected"};
    }
    const auto lease = take_lease();
    return lease ? Result<void>() : lease.failure();
  }

  // -- the watching thread --

  void watch() {
    const Tick late_at = link_time() + options_.join_limit;
    while (!is_gone_) {
      const auto batch = watch_->next(kWatchStep);
      if (!batch.ok()) return store_is_gone(batch.failure().message, batch.failure().is_revoked);
      if (batch.value().is_reset) {
        for (const std::uint32_t node : joined_) take_presence(node, nullptr);
      }
      for (const StoreEvent& event : batch.value().events) {
        take(event.entry.key, event.is_deletion ? nullptr : &event.entry.value);
        seen_ = std::max(seen_, event.entry.modified);
      }
      if (!is_alone()) judge_store();
      judge_peers();
      if (!have_all_joined_ && !is_late_ && link_time() > late_at) report_late();
      if (is_embedded() && options_.node > 0 && !batch.value().events.empty()) {
        // Changes gather meanwhile: else launcher 0 would send each of N words in N messages. Longer while it
        // needs its time for handshakes.
        const Tick pause(std::min(options_.nodes, 1'000U) * (have_all_joined_ ? 1 : 4));
        std::unique_lock lock(mutex_);
        changed_.wait_for(lock, pause, [this] { return is_gone_.load(); });
      }
    }
  }

  /// A key that has this value now, or (null) is gone.
  void take(const std::string& key, const std::string* value) {
    if (key == kFailureKey) {
      if (value == nullptr) return;
      has_failed_ = true;
      say("heard");
      return tell(JobFailed{parse_job_failure(*value)});
    }
    const std::string_view rest = std::string_view(key).substr(kPrefix.size());
    const std::size_t slash = rest.find('/');
    const auto node = whole_number(rest.substr(0, slash));
    if (slash == std::string_view::npos || !node) return;
    const std::string_view what = rest.substr(slash + 1);
    if (what == "alive") take_presence(*node, value);
    if (value == nullptr) return;
    if (what == "stopping") tell(PeerStopping{*node, static_cast<int>(whole_number(*value).value_or(0))});
    if (what == "heard") tell(PeerHeard{*node});
    if (what == "ended") tell(PeerEnded{*node});
    if (what != "left") return;
    left_.insert(*node);
    tell(PeerLeft{*node});
    if (*node == 0 && options_.node > 0 && is_embedded()) store_is_gone("launcher 0 has exited");
  }

  void take_presence(std::uint32_t node, const std::string* host) {
    if (host != nullptr && joined_.insert(node).second) {
      if (node >= options_.nodes) has_late_peers_ = true;
      if (options_.is_late || (node < options_.nodes && ++founders_ == options_.nodes)) have_all_joined_ = true;
      tell(PeerJoined{node, *host});
    }
    if (node == options_.node || left_.contains(node)) return;
    const std::lock_guard lock(mutex_);
    host != nullptr ? judge_.forget(node) : judge_.note_vanished(node, link_time());
  }

  void judge_store() {
    std::unique_lock lock(mutex_);
    judge_.note_running(link_time());
    const StoreHealth health = judge_.store_health(link_time());
    lock.unlock();
    if (std::exchange(health_, health) == health) return;
    const double limit = in_seconds(options_.store_silence.value_or(Tick{0}));
    if (health == StoreHealth::kLost) {
      store_is_gone(is_embedded() ? unheard() : fmt::format("no response for {} s (--store-silence)", limit));
    } else if (health == StoreHealth::kSilent) {
      tell(StoreWavers{
          true, fmt::format("waiting for {}, which is not responding (timeout {} s)", store_.description(), limit)});
    } else {
      tell(StoreWavers{false, store_.description() + " is responding again"});
      // The old connection may be dead without knowing it.
      auto anew = store_.watch(kPrefix, seen_);
      lock.lock();
      if (anew) watch_.swap(anew.value());
      lock.unlock();
    }
  }

  void judge_peers() {
    std::unique_lock lock(mutex_);
    judge_.note_running(link_time());
    for (const std::uint32_t node : judge_.suspects(link_time())) {
      lock.unlock();
      // A watch of etcd may be behind, and show the end of a lease before the new one.
      const auto present = is_embedded() ? std::optional<StoreEntry>() : store_.get(key_of(node, "alive"));
      if (!present) return;
      if (!present.value()) tell(PeerLost{node, unheard() + (is_embedded() ? ", or its access was revoked" : "")});
      lock.lock();
      judge_.forget(node);
    }
  }

  void report_late() {
    is_late_ = true;
    for (std::uint32_t node = 0; node < options_.nodes; ++node) {
      if (joined_.contains(node)) continue;
      tell(PeerLost{node, fmt::format("the node has not joined within {} s", in_seconds(options_.join_limit))});
    }
  }

  Store& store_;
  LauncherPeerLinkOptions options_;
  Descriptor wake_;
  std::string seat_;
  std::string occupant_;
  std::atomic<bool> have_all_joined_{false};
  std::atomic<bool> has_late_peers_{false};
  std::atomic<bool> has_failed_{false};
  std::atomic<bool> is_gone_{false};  ///< the store, or this launcher from it
  LeaseId lease_ = 0;                 ///< the writing thread's

  // The watching thread's.
  std::set<std::uint32_t> joined_;
  std::set<std::uint32_t> left_;
  std::uint32_t founders_ = 0;  ///< among those that have joined
  Revision seen_ = 0;
  StoreHealth health_ = StoreHealth::kAnswering;
  bool is_late_ = false;

  std::mutex mutex_;
  std::condition_variable changed_;
  LauncherFailureDetector judge_;
  std::unique_ptr<StoreWatch> watch_;  ///< exchanged by the watching thread alone
  std::deque<Word> words_;
  std::vector<PeerEvent> events_;
  bool is_ending_ = false;

  std::thread writer_;
  std::thread watcher_;
};

LauncherPeerLink::LauncherPeerLink(Store& store, const LauncherPeerLinkOptions& options)
    : impl_(std::make_unique<Impl>(store, options)) {}
LauncherPeerLink::~LauncherPeerLink() = default;

void LauncherPeerLink::publish_failure(const JobFailure& failure) {
  impl_->publish(kFailureKey, to_json(failure));
}

void LauncherPeerLink::publish_stopping(int signal) {
  impl_->say("stopping", signal);
}

void LauncherPeerLink::publish_ended() {
  impl_->say("ended");
}

void LauncherPeerLink::publish_left() {
  impl_->say("left");
}

int LauncherPeerLink::wake_descriptor() const noexcept {
  return impl_->wake_descriptor();
}

std::vector<PeerEvent> LauncherPeerLink::take_events() {
  return impl_->take_events();
}

std::uint32_t LauncherPeerLink::node() const noexcept {
  return impl_->node();
}

bool LauncherPeerLink::have_all_joined() const noexcept {
  return impl_->have_all_joined();
}

}  // namespace concerto
