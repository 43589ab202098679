// Creates a launcher's `JobServices`, which give it access to the job's store and to credentials for its workers.
#pragma once

#include <chrono>
#include <filesystem>
#include <functional>
#include <memory>
#include <string>

#include "concerto/comm/job_policy.hpp"
#include "concerto/comm/trust.hpp"

#include "options/assignment.hpp"
#include "rendezvous/job_services.hpp"
#include "rendezvous/retry.hpp"

namespace concerto {

struct ServiceOptions {
  Assignment assignment;  ///< Its job name is empty if only launcher 0 knows the name.
  std::filesystem::path join_file;
  std::string join_token;  ///< From the environment. It takes precedence over the file.
  StoreFiles store_files;
  bool is_trusted_fabric = false;
  std::chrono::milliseconds join_limit{300'000};
  std::chrono::milliseconds lost_after{5'000};
  std::chrono::milliseconds store_silence{60'000};  ///< How long to wait for an etcd that does not answer.
  std::chrono::milliseconds look_every{2'000};      ///< The interval of checking for a second launcher 0.
  std::string host;                                 ///< The name of this machine.
  RetryPause pause;
  /// Called before launcher 0 creates files that need cleaning up. `pause` is not called afterwards.
  std::function<void()> done_waiting = [] {};
  std::filesystem::path control_file{};  ///< If empty, the default path for the job's name is used.
  bool is_late = false;                  ///< The job began without this launcher, whatever `assignment` says.
  JobPolicy policy{};                    ///< Only launcher 0 uses this.
  std::chrono::seconds certificate_life = kCertificateLife;
};

/// Connects this launcher to its job, and starts background threads.
///
/// With etcd, launcher 0 claims the job's name and erases the keys of an earlier run, and the others wait for it.
/// Otherwise launcher 0 creates the certificate authority and starts the built-in store. The rendezvous name need not
/// resolve on its machine. If there are several launchers, it writes the join file, unless it has a token made in
/// advance. The others wait up to `join_limit` for the token, for the name to resolve, and for an answer.
///
/// Throws Error{kIo} if an address or a file is unavailable or nobody answers, and Error{kBadInput} for a token of
/// another job or for options that differ from launcher 0's.
[[nodiscard]] std::unique_ptr<JobServices> make_job_services(const ServiceOptions& options);

}  // namespace concerto
