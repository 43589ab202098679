// A running job as a source: a replica of it (replica.hpp) that follows its members, and its snapshots.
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
  std::chrono::milliseconds refresh{1'000};  ///< between two fetches of the items that have changed
  std::string snapshots{};                   ///< their folder here; empty: as the job names it
  /// From a thread of the source; the first call counts. Training is over; or with an error, this reader is revoked,
  /// the job is lost, or its model does not suit the rules or the memory.
  std::function<void(std::optional<Error>)> on_end{};
};

/// Returns once the ranks have been asked to listen; requests are refused until they have answered. The errors of
/// JobClient's calls.
[[nodiscard]] std::unique_ptr<Source> make_job_source(std::unique_ptr<JobClient> client, JobSourceOptions options);

}  // namespace concerto::serve
