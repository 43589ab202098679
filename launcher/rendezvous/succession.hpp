// Lets a launcher enter a job that has started without it. Such a launcher either has --join, or was restarted by a
// scheduler to replace a lost node.
#pragma once

#include <cstdint>

#include "comm/job_policy.hpp"
#include "comm/store.hpp"
#include "rendezvous/services.hpp"

namespace concerto {

/// Returns true if the job in `store` is continuing without the previous launcher that had this --node-rank. The keys
/// of a dead launcher remain until its lease expires. While a run appears to be in progress, this can therefore take
/// `options.lost_after` plus a few seconds. Otherwise it takes one store call. Throws Error{kIo} if the store does not
/// answer. Exceptions from `options.pause` propagate.
[[nodiscard]] bool should_replace_lost_launcher(Store& store, const ServiceOptions& options);

struct AgreedPolicy {
  JobPolicy policy;
  Revision revision = 0;  ///< The store revision at which the policy was written.
};

/// Returns the job's policy. Launcher 0 publishes its own, and the other launchers wait for it for up to
/// `options.join_limit`. Throws Error{kIo} if it does not appear.
[[nodiscard]] AgreedPolicy agree_on_policy(Store& store, const ServiceOptions& options);

}  // namespace concerto
