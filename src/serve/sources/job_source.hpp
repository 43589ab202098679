// A `Source` that serves a running job, from a replica of its factors (replica.hpp) or from its checkpoints. It tracks
// the job's membership to know which workers to read from.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "concerto/base/error.hpp"

#include "cluster/client/job_client.hpp"
#include "serve/sources/replica.hpp"

namespace concerto::serve {

struct JobSourceOptions {
  ReplicaOptions replica{};
  std::chrono::milliseconds refresh{1'000};  ///< The interval between fetches of the changed item factors.
  std::string snapshots{};  ///< The checkpoint directory on this machine, or empty to use the job's path.
  /// Called on a thread of the source when serving must end. It may be called more than once, and later calls should be
  /// ignored. The argument is nullopt if training has finished. It is an error if this reader was revoked, the job was
  /// lost, or its model conflicts with the list rules or does not fit in memory.
  std::function<void(std::optional<Error>)> on_end{};
};

/// Registers as a reader of the job, which asks the workers to listen, and returns without waiting for them. Requests
/// are rejected until the workers have responded. Throws Error if the registration fails.
[[nodiscard]] std::unique_ptr<Source> make_job_source(std::unique_ptr<JobClient> client, JobSourceOptions options);

}  // namespace concerto::serve
