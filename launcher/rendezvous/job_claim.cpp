// A lease, two keys, and a thread that keeps them.
#include "rendezvous/job_claim.hpp"

#include <algorithm>
#include <future>
#include <random>
#include <sstream>
#include <vector>

#include <fmt/format.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "base/system/machine_name.hpp"
#include "comm/tls/join.hpp"
#include "http/periodic_task.hpp"
#include "rendezvous/peer_link.hpp"

namespace concerto {
namespace {

using Clock = std::chrono::steady_clock;

constexpr const char* kHolder = "job/holder";
constexpr const char* kOpen = "job/open";

std::string shape_of(const Assignment& assignment) {
  return fmt::format("{} launchers and {} ranks", assignment.nodes, assignment.world_size());
}

/// The second line tells apart containers of one name, whose processes have the same numbers.
std::string this_process() {
  return fmt::format("process {} on {}\n{}", ::getpid(), machine_name(), std::random_device()());
}

/// Throws, and ends the job, where `announced` is not what shape_of() says of this launcher.
void require_shape(Store& store, const std::string& announced, const Assignment& assignment) {
  std::uint32_t nodes = 0;
  std::uint32_t ranks = 0;
  std::string word;
  std::istringstream(announced) >> nodes >> word >> word >> ranks;
  const auto conflict = shape_conflict({nodes, ranks / std::max(nodes, 1U)}, assignment.node_rank,
                                       {assignment.nodes, assignment.ranks_per_node});
  if (!conflict) return;
  fail_job(store, {0, kNoRank, exit_status(ErrorCode::kBadInput), *conflict, {}});
  throw Error(ErrorCode::kBadInput, *conflict);
}

}  // namespace

JobClaim::JobClaim(Store& store, const Assignment& assignment, const ClaimLimits& limits)
    : store_(store), limits_(limits), shape_(shape_of(assignment)), holder_(this_process()) {
  take_name(assignment);
  keeper_ = std::jthread([this](const std::stop_token& stop) { keep(stop); });
  retry_store_call("deleting the keys of an earlier run", limits_.store_silence, limits_.pause,
                   [this] { return erase_all(); });
  if (assignment.nodes == 1) return;
  retry_store_call("announcing the job", limits_.store_silence, limits_.pause,
                   [this] { return store_.put(kOpen, shape_, lease_); });
  is_announcing_ = true;
}

JobClaim::JobClaim(Store& store, Revision job_revision, const ClaimLimits& limits)
    : store_(store), limits_(limits), holder_(this_process()), inherited_job_(job_revision) {
  keeper_ = std::jthread([this](const std::stop_token& stop) {
    (void)hold();
    keep(stop);
  });
}

JobClaim::~JobClaim() {
  keeper_.request_stop();
  // A store that is silent is not waited for: the lease ends by itself, and the next run of this name clears up.
  auto asked = std::async(std::launch::async, [this] {
    keeper_.join();
    return store_.get(kHolder);
  });
  if (asked.wait_for(std::chrono::seconds(3)) == std::future_status::timeout)
    store_.limit_calls(std::chrono::milliseconds(1));
  const auto present = asked.get();
  if (!present) return;
  // Whoever slept through the end of its lease has nothing to clear away any more.
  if (!is_bequeathed_ && present.value() && present.value()->value == holder_ && !erase_all()) return;
  (void)store_.revoke(lease_);
}

/// Keeps the name or takes it, also anew after a silence of the store has ended the lease. Returns who has it.
Result<std::string> JobClaim::hold() {
  if (lease_ != 0) {
    const auto left = store_.keep_alive(lease_);
    if (!left && left.failure().kind != FailureKind::kLost) return left.failure();
    // An heir looks each time: one that was given up in its turn may have woken and taken the name for a moment.
    if (left && has_name_ && inherited_job_ == 0) return holder_;
    if (!left) lease_ = 0;
  }
  has_name_ = false;
  if (lease_ == 0) {
    const auto granted = store_.grant_lease(limits_.time_to_live);
    if (!granted) return granted.failure();
    lease_ = granted.value();
  }
  const Result<Revision> replaced = revision_to_replace();
  if (!replaced) return replaced.failure();
  const auto outcome = store_.compare_and_swap(kHolder, replaced.value(), holder_, lease_);
  if (!outcome) return outcome.failure();
  const std::optional<StoreEntry>& present = outcome.value().present;
  has_name_ = outcome.value().swapped || (present && present->lease == lease_);
  if (has_name_) return holder_;
  return present ? present->value.substr(0, present->value.find('\n')) : std::string("another process");
}

/// An heir does not wait for the lease of the launcher before it, as the job may end sooner.
Result<Revision> JobClaim::revision_to_replace() {
  if (inherited_job_ == 0) return Revision{0};
  const auto holder = store_.get(kHolder);
  if (!holder) return holder.failure();
  const auto policy = store_.get(kPolicyKey);
  if (!policy) return policy.failure();
  if (!policy.value() || policy.value()->created != inherited_job_) {
    return Failure{FailureKind::kConflict, "the job has ended"};
  }
  return holder.value() ? holder.value()->modified : 0;
}

void JobClaim::take_name(const Assignment& assignment) {
  const Clock::time_point end = Clock::now() + limits_.patience;
  for (;;) {
    const std::string holder =
        retry_store_call("claiming the job name", limits_.store_silence, limits_.pause, [this] { return hold(); });
    if (has_name_) return;
    if (Clock::now() >= end) {
      throw Error(ErrorCode::kBadInput,
                  fmt::format("job {} is already running ({}); choose another job name{}", assignment.job, holder,
                              assignment.nodes > 1 ? ", or give this launcher a unique --node-rank" : ""),
                  "--job");
    }
    limits_.pause(fmt::format("the job name {}, which is in use by another launcher 0 ({})", assignment.job, holder));
  }
}

/// Returns how many keys there were. A large job has thousands, and etcd writes those together that come together.
Result<std::size_t> JobClaim::erase_all() {
  const auto left = store_.list("");
  if (!left) return left.failure();
  const std::vector<StoreEntry>& entries = left.value().entries;
  const std::size_t hands = std::clamp<std::size_t>(entries.size() / 16, 1, 16);
  const auto erase_share = [&](std::size_t first) -> Result<void> {
    for (std::size_t i = first; i < entries.size(); i += hands) {
      if (entries[i].key == kHolder) continue;
      if (const auto erased = store_.erase(entries[i].key); !erased) return erased.failure();
    }
    return {};
  };
  std::vector<std::future<Result<void>>> shares;
  for (std::size_t i = 0; i < hands; ++i) shares.push_back(std::async(std::launch::async, erase_share, i));
  for (auto& share : shares) {
    if (const Result<void> done = share.get(); !done) return done.failure();
  }
  return entries.size();
}

void JobClaim::keep(const std::stop_token& stop) {
  while (serve::sleep_unless_stopped(std::min(limits_.announce_every, limits_.time_to_live / 3), stop)) {
    // Ranks and launchers notice for themselves that the store is gone.
    if (hold() && has_name_ && is_announcing_) (void)store_.put(kOpen, shape_, lease_);
  }
}

void await_claim(Store& store, const Assignment& assignment, std::chrono::milliseconds limit, const RetryPause& pause) {
  const Clock::time_point end = Clock::now() + limit;
  std::optional<Revision> first_seen;
  for (;;) {
    const auto found = store.get(kOpen);
    std::string reason = fmt::format("no launcher has registered job {}", assignment.job);
    if (!found.ok()) {
      reason = found.failure().message;
    } else {
      const Revision written = found.value() ? found.value()->modified : 0;
      if (!first_seen) first_seen = written;
      if (written != 0 && written != *first_seen) return require_shape(store, found.value()->value, assignment);
      if (written != 0) {
        const auto twin = host_of_launcher(store, assignment.node_rank);
        reason = twin ? fmt::format("job {} is already running with --node-rank {} on {}", assignment.job,
                                    assignment.node_rank, *twin)
                      : fmt::format("the keys of job {} may be left over from an earlier run", assignment.job);
      }
    }
    if (Clock::now() >= end) {
      throw Error(
          ErrorCode::kIo,
          fmt::format("launcher 0 was not found within {} s: {}", std::chrono::duration<double>(limit).count(), reason),
          "--rendezvous");
    }
    pause("launcher 0: " + reason);
  }
}

}  // namespace concerto
