// How a launcher gets its place in a job that has begun without it: one with --join, and one that a scheduler has
// started again for a node that was lost.
#pragma once

#include <cstdint>

#include "concerto/comm/job_policy.hpp"
#include "concerto/comm/store.hpp"

#include "rendezvous/services.hpp"

namespace concerto {

/// Whether the job in `store` trains on without the launcher that had this one's --node-rank. The keys of dead
/// launchers last as long as their leases, so while a run seems under way the answer takes `options.lost_after` and a
/// few seconds; else one call. Error{kIo} where the store does not answer; and what `options.pause` throws.
[[nodiscard]] bool await_succession(Store& store, const ServiceOptions& options);

struct AgreedPolicy {
  JobPolicy policy;
  Revision revision = 0;  ///< at which it was written
};

/// Launcher 0 publishes its own; the others wait for that, up to `options.join_limit`. Error{kIo} where it does not
/// come.
[[nodiscard]] AgreedPolicy agree_on_policy(Store& store, const ServiceOptions& options);

}  // namespace concerto
