// Implements the source for a running job. One thread watches the job's key-value store, and another keeps the item
// factors fresh for reads at the level `eventual`.
#include "serve/sources/job_source.hpp"

#include <algorithm>
#include <cstdint>
#include <exception>
#include <map>
#include <memory>
#include <mutex>
#include <random>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "comm/channel.hpp"
#include "comm/job_environment.hpp"
#include "comm/roles.hpp"
#include "comm/run_keys.hpp"
#include "comm/tls/networks.hpp"
#include "comm/trust.hpp"
#include "http/periodic_task.hpp"
#include "serve/sources/replica.hpp"
#include "serve/views/model_views.hpp"

namespace concerto::serve {
namespace {

// The network connections from a reader, such as `concerto serve`, to the workers of a running job. `ask` blocks the
// calling thread, while responses and disconnections arrive on the network's thread.

class ChannelLinks final : public ReaderLinks {
 public:
  struct WorkerAddress {
    Identity rank;
    std::string address;
    bool operator==(const WorkerAddress&) const = default;
  };

  explicit ChannelLinks(std::unique_ptr<Network> network) : network_(std::move(network)) {}
  ~ChannelLinks() override;

  /// Sets the workers to stay connected to. Starts the missing connections and closes those to other workers. Does not
  /// block.
  void set_workers(const std::vector<WorkerAddress>& doors);
  /// Returns the error of a worker whose last connection attempt failed, or an empty string if there is none.
  [[nodiscard]] std::string connection_error();

  [[nodiscard]] std::vector<Rank> ranks() override;
  [[nodiscard]] std::vector<ReadResponse> ask(std::vector<WorkerRequest> questions, Deadline deadline) override;

 private:
  struct Link {
    WorkerAddress door;
    std::shared_ptr<Channel> channel{};
    bool is_connecting = false;
    std::string failure{};
  };
  struct PendingRequest {
    const Channel* channel = nullptr;
    ReadResponse* answer = nullptr;
  };
  void connect(const WorkerAddress& door);
  void on_message(Channel& channel, const Message& message);
  void on_disconnect(const Channel& channel);

  std::mutex mutex_;
  std::condition_variable changed_;
  std::map<Rank, Link> links_;
  std::map<std::uint64_t, PendingRequest> pending_;  ///< The pending requests, by request id.
  std::uint64_t last_id_ = 0;
  std::unique_ptr<Network> network_;
};

ChannelLinks::~ChannelLinks() {
  set_workers({});
  network_.reset();
}

void ChannelLinks::set_workers(const std::vector<WorkerAddress>& doors) {
  std::vector<WorkerAddress> missing;
  {
    const std::scoped_lock lock(mutex_);
    std::erase_if(links_, [&](const auto& one) {
      const Link& link = one.second;
      if (std::ranges::count(doors, link.door) > 0) return false;
      if (link.channel) link.channel->cut({FailureKind::kAborted, "the worker is no longer a member of the job"});
      std::erase_if(pending_, [&](const auto& awaited) { return awaited.second.channel == link.channel.get(); });
      return true;
    });
    for (const WorkerAddress& door : doors) {
      Link& link = links_.try_emplace(door.rank.index, Link{door}).first->second;
      if (!link.channel && !std::exchange(link.is_connecting, true)) missing.push_back(door);
    }
  }
  changed_.notify_all();
  for (const WorkerAddress& door : missing) connect(door);
}

void ChannelLinks::connect(const WorkerAddress& door) {
  constexpr std::chrono::milliseconds kConnectLimit{5'000};
  const ChannelEvents events{[this](Channel& channel, const Message& message) { on_message(channel, message); },
                             [this](Channel& channel, const Failure&) { on_disconnect(channel); }};
  network_->start_connect(
      door.address, door.rank, events, kConnectLimit, [this, door](Result<std::shared_ptr<Channel>> made) {
        const std::scoped_lock lock(mutex_);
        const auto found = links_.find(door.rank.index);
        if (found == links_.end() || found->second.door != door || found->second.channel) return;
        Link& link = found->second;
        link.is_connecting = false;
        link.failure = made ? "" : fmt::format("{} is unreachable: {}", to_string(door.rank), made.failure().message);
        if (made) link.channel = std::move(made).value();
      });
}

void ChannelLinks::on_message(Channel& channel, const Message& message) {
  std::optional<ReadResponse> answer = parse_read_response(message);
  if (!answer) return channel.cut({FailureKind::kCorrupt, "the worker sent a malformed response"});
  const std::scoped_lock lock(mutex_);
  const auto found = pending_.find(answer->id);
  if (found == pending_.end() || found->second.channel != &channel) return;
  *found->second.answer = *std::move(answer);
  pending_.erase(found);
  changed_.notify_all();
}

void ChannelLinks::on_disconnect(const Channel& channel) {
  const std::scoped_lock lock(mutex_);
  std::erase_if(pending_, [&](const auto& awaited) { return awaited.second.channel == &channel; });
  for (auto& [rank, link] : links_) {
    if (link.channel.get() == &channel) link.channel.reset();
  }
  changed_.notify_all();
}

std::string ChannelLinks::connection_error() {
  const std::scoped_lock lock(mutex_);
  const auto failed = std::ranges::find_if(links_, [](const auto& one) { return !one.second.failure.empty(); });
  return failed != links_.end() ? failed->second.failure : "";
}

std::vector<Rank> ChannelLinks::ranks() {
  const std::scoped_lock lock(mutex_);
  std::vector<Rank> connected;
  for (const auto& [rank, link] : links_) {
    if (link.channel) connected.push_back(rank);
  }
  return connected;
}

std::vector<ReadResponse> ChannelLinks::ask(std::vector<WorkerRequest> questions, Deadline deadline) {
  std::vector<ReadResponse> answers(questions.size());
  std::unique_lock lock(mutex_);
  const std::uint64_t first = last_id_ + 1;
  for (std::size_t k = 0; k < questions.size(); ++k) {
    ReadRequest& question = questions[k].question;
    question.id = ++last_id_;
    const auto link = links_.find(questions[k].rank);
    if (link == links_.end() || !link->second.channel || !link->second.channel->send(encode_read(question))) continue;
    pending_[question.id] = {link->second.channel.get(), &answers[k]};
  }
  const std::uint64_t end = last_id_ + 1;
  changed_.wait_until(lock, deadline, [&] { return pending_.lower_bound(first) == pending_.lower_bound(end); });
  pending_.erase(pending_.lower_bound(first), pending_.lower_bound(end));
  return answers;
}

using JobClock = std::chrono::steady_clock;

constexpr std::chrono::milliseconds kStorePollInterval{250};
/// With etcd, the workers trust a reader only as long as it keeps renewing its leased key.
constexpr std::chrono::milliseconds kRegisterEvery{2'000};
constexpr std::chrono::milliseconds kRegistrationTtl{7'000};
/// How long a failed read is retried. This outlasts a handover of blocks, but not the recovery from a lost worker, in
/// which case the client is told to retry.
constexpr std::chrono::milliseconds kRetryReadFor{500};
constexpr std::chrono::milliseconds kRetryReadAfter{20};
/// How long the server keeps serving `eventual` reads while the job's store does not respond.
constexpr std::chrono::seconds kJobTimeout{60};

/// Creates credentials with a new certificate authority and a random reader number, for use with etcd. Sets
/// `fingerprint` to that of the authority.
Credentials make_reader_credentials(const std::string& job, std::string& fingerprint) {
  const JobAuthority authority(job);
  std::random_device draw;
  Credentials credentials = authority.issue(
      {job, Role::kReader, std::uniform_int_distribution<std::uint32_t>(100'000'000, 999'999'999)(draw), 0});
  fingerprint = authority.fingerprint();
  credentials.trusted = {fingerprint};
  return credentials;
}

class JobSource final : public Source {
 public:
  JobSource(std::unique_ptr<JobClient> client, JobSourceOptions options)
      : options_(std::move(options)),
        client_(std::move(client)),
        keyring_(std::make_shared<Keyring>(
            client_->credentials() ? *client_->credentials() : make_reader_credentials(client_->job(), fingerprint_))),
        self_(holder_of(keyring_->credentials())),
        links_(make_keyring_network(keyring_, {.linger = std::chrono::milliseconds(100)})),
        replica_(links_, options_.replica) {
    if (const Result<void> done = register_self(); !done) {
      throw Error(done.failure().kind == FailureKind::kRefused ? ErrorCode::kBadInput : ErrorCode::kIo,
                  done.failure().message, error_location());
    }
    options_.replica.log.info(fmt::format("reading from job {} as {}", client_->job(), to_string(self_)));
    following_ = std::jthread([this](const std::stop_token& stop) { run_store_loop(stop); });
    refreshing_ = std::jthread([this](const std::stop_token& stop) { run_refresh_loop(stop); });
  }

  ~JobSource() override {
    client_->store().limit_calls(kStorePollInterval);
    refreshing_.request_stop();
    following_ = {};
    links_.set_workers({});
    refreshing_ = {};
    (void)client_->store().erase(own_key());
  }

  std::optional<Reading> try_read(const Query& query) override { return replica_.try_read(query); }

  Reading read_blocking(const Query& query, Deadline deadline) override {
    if (query.level.kind == ReadLevel::Kind::kAt) return read_checkpoint(query.level.version, deadline);
    for (const Deadline last = std::min(deadline, JobClock::now() + kRetryReadFor);;) {
      try {
        Reading reading = replica_.read(query, deadline);
        is_failing_ = is_failing_ && query.level.kind == ReadLevel::Kind::kEventual;
        return reading;
      } catch (const Refusal&) {
        if (is_failing_ || JobClock::now() + kRetryReadAfter >= last) {
          is_failing_ = true;
          throw;
        }
      }
      std::this_thread::sleep_for(kRetryReadAfter);
    }
  }

  [[nodiscard]] SourceStatus status() const override {
    SourceStatus status = replica_.status();
    const std::scoped_lock lock(mutex_);
    if (!last_error_.empty()) status.error = last_error_;
    status.failed_loads = failed_refreshes_;
    return status;
  }

  void reload_rules() override { replica_.reload_rules(); }

 private:
  [[nodiscard]] std::string error_location() const { return "job " + client_->job(); }
  [[nodiscard]] std::string own_key() const { return std::string(run_keys::kReaders) + name_in_keys(self_); }

  [[nodiscard]] Reading read_checkpoint(const std::string& name, Deadline deadline) {
    const std::optional<Replica::JobInfo> facts = replica_.job_info();
    if (!facts) throw Refusal(503, "starting", "the job has not described its model yet; retry later");
    const std::string folder = options_.snapshots.empty() ? facts->snapshots : options_.snapshots;
    if (folder.empty())
      throw Refusal(404, "unknown_version", "the job writes no checkpoints, because output.checkpoints is not set");
    std::optional<SnapshotEntry> entry;
    try {
      const std::vector<SnapshotEntry> all = list_snapshots(folder);
      const auto of_epoch = std::ranges::find_if(all, [&](const SnapshotEntry& one) {
        return name.starts_with("epoch-") && one.name.ends_with("-" + name) && !one.is_set_aside;
      });
      entry = of_epoch != all.end() ? *of_epoch : find_snapshot(folder, name);
    } catch (const Error& error) {
      throw Refusal(404, "unknown_version",
                    "at=VERSION must refer to a checkpoint, and the lookup in the job's checkpoint directory failed on "
                    "this server: " +
                        error.message());
    }
    const auto load = [&] {
      const Snapshot found = read_snapshot(entry->path);
      if (found.head.data != facts->data)
        throw Refusal(404, "unknown_version", "the checkpoint was trained on different data than the job");
      return view_of_snapshot(found, facts->catalog);
    };
    // A cached view keeps its catalog alive, so the address identifies the catalog uniquely.
    const std::string key = fmt::format("{} {}", entry->name, fmt::ptr(facts->catalog.get()));
    return {version_cache_.find_or_load(key, deadline, load), entry->name};
  }

  [[nodiscard]] Result<void> register_self() {
    Store& store = client_->store();
    const Result<LeaseId> lease = fingerprint_.empty() ? Result<LeaseId>(0) : store.grant_lease(kRegistrationTtl);
    if (!lease) return lease.failure();
    const Result<Revision> put = store.put(own_key(), fingerprint_, lease.value());
    if (!put) return put.failure();
    register_at_ = fingerprint_.empty() ? JobClock::time_point::max() : JobClock::now() + kRegisterEvery;
    return {};
  }

  /// Checks that this reader is not revoked, renews its registration if due, and connects to the workers that accept
  /// readers.
  [[nodiscard]] Result<void> sync_with_store() {
    Store& store = client_->store();
    const auto revoked = store.get(revocation_key(self_));
    if (!revoked) return revoked.failure();
    if (revoked.value())
      return Failure{FailureKind::kRefused, fmt::format("{} is revoked: {}", to_string(self_), revoked.value()->value)};
    if (JobClock::now() >= register_at_) {
      const Result<bool> runs = client_->is_running();
      if (!runs || !runs.value())
        return runs ? Failure{FailureKind::kLost, "none of the job's launchers is running"} : runs.failure();
      if (Result<void> done = register_self(); !done) return done;
    }
    const auto listing = store.list(run_keys::kReplicas);
    if (!listing) return listing.failure();
    std::vector<ChannelLinks::WorkerAddress> doors;
    std::vector<std::string> authorities{fingerprint_};
    for (const StoreEntry& entry : listing.value().entries) {
      const auto rank = parse_name_in_keys(self_.job, "rank/" + entry.key.substr(run_keys::kReplicas.size()));
      const std::string address = entry.value.substr(0, entry.value.find(' '));
      if (!rank || !roster_.has(rank->index, rank->incarnation) || !is_store_address("embedded://" + address)) continue;
      doors.push_back({*rank, address});
      authorities.push_back(entry.value.substr(std::min(address.size() + 1, entry.value.size())));
    }
    if (!fingerprint_.empty()) keyring_->trust(std::move(authorities));
    links_.set_workers(doors);
    return {};
  }

  void adopt_roster_if_newer(const StoreEntry& entry) {
    if (auto roster = parse_roster(entry.value); roster && (roster_.members.empty() || roster->epoch > roster_.epoch))
      roster_ = *std::move(roster);
  }

  /// Updates `roster_` from the store, waiting up to `kStorePollInterval` for a new membership view.
  [[nodiscard]] Result<void> poll_rosters() {
    if (!watch_) {
      const auto listing = client_->store().list(run_keys::kRosters);
      if (!listing) return listing.failure();
      for (const StoreEntry& entry : listing.value().entries) adopt_roster_if_newer(entry);
      auto made = client_->store().watch(run_keys::kRosters, listing.value().revision);
      if (!made) return made.failure();
      watch_ = std::move(made).value();
      return {};
    }
    const auto batch = watch_->next(kStorePollInterval);
    if (!batch) return watch_.reset(), batch.failure();
    for (const StoreEvent& event : batch.value().events) adopt_roster_if_newer(event.entry);
    return {};
  }

  void run_store_loop(const std::stop_token& stop) {
    for (JobClock::time_point heard = JobClock::now(); !stop.stop_requested();) {
      Result<void> looked = poll_rosters();
      if (roster_.stage >= RunStage::kPublishing) return options_.on_end(std::nullopt);
      if (looked) looked = sync_with_store();
      if (looked) {
        heard = JobClock::now();
        continue;
      }
      const Failure& failure = looked.failure();
      if (failure.kind == FailureKind::kRefused)
        return options_.on_end(Error(ErrorCode::kIo, failure.message, error_location()));
      if (JobClock::now() - heard > kJobTimeout) {
        return options_.on_end(
            Error(ErrorCode::kIo, "the job has ended or is not responding: " + failure.message, error_location()));
      }
      sleep_unless_stopped(kStorePollInterval, stop);
    }
  }

  void run_refresh_loop(const std::stop_token& stop) {
    constexpr std::chrono::seconds kWarnAfter{10};
    bool is_ready = false;
    bool has_told = false;
    for (JobClock::time_point fine = JobClock::now(); !stop.stop_requested();) {
      const JobClock::time_point began = JobClock::now();
      std::string trouble;
      try {
        replica_.refresh(began + std::chrono::hours(1));
        if (!std::exchange(is_ready, true) || has_told)
          options_.replica.log.info("loaded the job's item factors at " + replica_.status().version);
        fine = JobClock::now();
        has_told = false;
      } catch (const Error& error) {  // The error arose in this process, so a retry would only burden the workers.
        return options_.on_end(error);
      } catch (const std::exception& error) {
        trouble = links_.connection_error().empty() ? error.what() : links_.connection_error();
        if (JobClock::now() - fine > kWarnAfter && !std::exchange(has_told, true)) options_.replica.log.warn(trouble);
      }
      std::unique_lock lock(mutex_);
      failed_refreshes_ += trouble.empty() ? 0 : 1;
      last_error_ = trouble;
      lock.unlock();
      // Wait at least as long as the refresh took, so that workers spend at most half their time on one reader.
      poll_owners_for(std::max<JobClock::duration>(trouble.empty() ? options_.refresh : kStorePollInterval,
                                                   JobClock::now() - began),
                      stop);
    }
  }

  void poll_owners_for(JobClock::duration time, const std::stop_token& stop) {
    constexpr std::chrono::seconds kSurveyEvery{1};
    const JobClock::time_point end = JobClock::now() + time;
    while (sleep_unless_stopped(std::min<JobClock::duration>(kSurveyEvery, end - JobClock::now()), stop) &&
           JobClock::now() < end) {
      try {
        replica_.poll_owners(JobClock::now() + kSurveyEvery);
      } catch (const std::exception&) {  // The next refresh reports the problem.
        return;
      }
    }
  }

  JobSourceOptions options_;
  std::unique_ptr<JobClient> client_;
  /// The fingerprint of the certificate authority that this reader created. Empty unless the store is etcd.
  std::string fingerprint_;
  std::shared_ptr<Keyring> keyring_;
  Identity self_;
  ChannelLinks links_;
  Replica replica_;
  VersionCache version_cache_;
  std::atomic<bool> is_failing_{false};  ///< While this is set, a failed read is not retried.
  Roster roster_;                        ///< This and the next two members are used only by the thread `following_`.
  std::unique_ptr<StoreWatch> watch_;
  JobClock::time_point register_at_;
  mutable std::mutex mutex_;
  std::string last_error_;
  std::uint64_t failed_refreshes_ = 0;
  std::jthread following_;
  std::jthread refreshing_;
};

}  // namespace

std::unique_ptr<Source> make_job_source(std::unique_ptr<JobClient> client, JobSourceOptions options) {
  return std::make_unique<JobSource>(std::move(client), std::move(options));
}

}  // namespace concerto::serve
