// The services of a job for real: its certificate authority and store in the first launcher, and the way to them in the
// others.
#pragma once

#include <chrono>
#include <filesystem>
#include <functional>
#include <memory>
#include <string>

#include "comm/job_policy.hpp"
#include "comm/trust.hpp"
#include "options/assignment.hpp"
#include "rendezvous/job_services.hpp"
#include "rendezvous/retry.hpp"

namespace concerto {

struct ServiceOptions {
  Assignment assignment;  ///< without the job's name where launcher 0 alone knows it
  std::filesystem::path join_file;
  std::string join_token;  ///< of the environment; goes before the file
  StoreFiles store_files;
  bool is_trusted_fabric = false;
  std::chrono::milliseconds join_limit{300'000};
  std::chrono::milliseconds lost_after{5'000};
  std::chrono::milliseconds store_silence{60'000};  ///< how long an etcd that does not answer is waited for
  std::chrono::milliseconds look_every{2'000};      ///< a launcher 0 that waits looks who answers at the rendezvous
  std::string host;                                 ///< the name of this machine
  RetryPause pause;
  /// Called before something is made that must be cleared away; nobody is waited for after it.
  std::function<void()> done_waiting = [] {};
  std::filesystem::path control_file{};  ///< empty: the default for the job's name
  bool is_late = false;                  ///< the job has begun without this launcher, whatever `assignment` says
  JobPolicy policy{};                    ///< counts in launcher 0 alone
  std::chrono::seconds certificate_life = kCertificateLife;
};

/// With etcd: launcher 0 claims the job's name and clears what an earlier run has left under it, the others wait for
/// it; each talks to etcd alone. Without, in launcher 0: makes the authority and starts the store, which only this
/// machine reaches where there is one launcher; with more it writes the join file, unless it has a token made in
/// advance; the rendezvous need not resolve there. In the others: waits for a token, for the name and for an answer,
/// at most for join_limit. Starts threads. Errors: kIo where an address or file is not to be had, or nobody answers;
/// kBadInput for a token of another job, or options that differ from launcher 0's.
[[nodiscard]] std::unique_ptr<JobServices> make_job_services(const ServiceOptions& options);

}  // namespace concerto
