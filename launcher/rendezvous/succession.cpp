// Inspects a job's store before the launcher takes part in the job.
#include "rendezvous/succession.hpp"

#include <algorithm>
#include <chrono>
#include <set>
#include <string>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "cluster/membership/roster.hpp"
#include "comm/run_keys.hpp"
#include "rendezvous/peer_link.hpp"

namespace concerto {
namespace {

/// etcd rounds lease times up, and checks for expired leases only twice a second.
constexpr Tick kLeaseSlack{2'500};

bool is_run_under_way(Store& store, const ServiceOptions& options) {
  const Store::Listing rosters = retry_store_call("looking for a run", options.store_silence, options.pause,
                                                  [&] { return store.list(run_keys::kRosters); });
  if (rosters.entries.size() < 2) return false;
  const auto newest = parse_roster(rosters.entries.back().value);
  return newest && newest->stage != RunStage::kDone;
}

void publish_policy(Store& store, const ServiceOptions& options) {
  JobPolicy policy = options.policy;
  policy.nodes = options.assignment.nodes;
  policy.ranks_per_node = options.assignment.ranks_per_node;
  policy.has_coordinator = options.assignment.has_coordinator;
  policy.max_ranks = std::max(policy.max_ranks, policy.world_size());
  const auto write = [&](std::string_view key, const std::string& value) {
    retry_store_call("writing the job's policy", options.store_silence, options.pause,
                     [&] { return store.compare_and_swap(key, 0, value); });
  };
  if (policy.min_ranks > 0) write(run_keys::kMinRanks, std::to_string(policy.min_ranks));
  write(kPolicyKey, encode_policy(policy));
}

}  // namespace

bool should_replace_lost_launcher(Store& store, const ServiceOptions& options) {
  const std::uint32_t node = options.assignment.node_rank;
  const auto leases_end = std::chrono::steady_clock::now() + options.lost_after + kLeaseSlack;
  while (is_run_under_way(store, options)) {
    const bool is_certain = std::chrono::steady_clock::now() >= leases_end;
    std::set<std::uint32_t> living = retry_store_call("listing launchers", options.store_silence, options.pause,
                                                      [&] { return working_launchers(store); });
    const bool has_twin = living.erase(node) > 0;
    if (living.empty()) return false;
    // If the built-in store answers, the launcher that serves it is alive, so there is no need to wait for leases to
    // expire.
    if (is_certain || (!has_twin && !is_etcd(options.assignment.rendezvous))) return !has_twin;
    options.pause(fmt::format("the job to end or to continue without the previous launcher {}", node));
  }
  return false;
}

AgreedPolicy agree_on_policy(Store& store, const ServiceOptions& options) {
  if (!options.is_late && options.assignment.node_rank == 0) publish_policy(store, options);
  const auto end = std::chrono::steady_clock::now() + options.join_limit;
  for (;;) {
    const auto found = retry_store_call("reading the job's policy", options.join_limit, options.pause,
                                        [&] { return store.get(kPolicyKey); });
    if (found) {
      if (const auto policy = parse_policy(found->value)) return {.policy = *policy, .revision = found->created};
      throw Error(ErrorCode::kCorrupt, "the job policy is corrupt or was written by another version", kPolicyKey);
    }
    if (std::chrono::steady_clock::now() >= end) {
      throw Error(ErrorCode::kIo,
                  "launcher 0 has not started the job; check that launcher 0 is running and has the same version",
                  "--rendezvous");
    }
    options.pause("launcher 0 to start the job");
  }
}

}  // namespace concerto
