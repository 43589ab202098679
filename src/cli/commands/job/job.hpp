// The arguments of `concerto job`, and how the command connects to a running job.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "cli/process/log.hpp"
#include "cluster/client/job_client.hpp"
#include "comm/job_environment.hpp"

namespace concerto {

/// The options that locate a job. If the first three fields are empty, the job is looked up by name among the current
/// user's jobs.
struct JobLocation {
  std::string control_file;
  std::string access_file;
  std::string rendezvous;  ///< An address "etcd://...", or empty if the job uses the built-in store.
  StoreFiles store_files;
  bool is_trusted_fabric = false;
  [[nodiscard]] bool is_given() const noexcept {
    return !control_file.empty() || !access_file.empty() || !rendezvous.empty();
  }
};
/// Connects to the job. `name` may be empty if a control file or access file identifies the job. Errors from
/// `JobClient` propagate.
[[nodiscard]] JobClient connect_to_job(const JobLocation& place, const std::string& name);
/// Returns the settings for connecting to etcd. Throws Error{kBadInput} if `place.rendezvous` is not an etcd address.
[[nodiscard]] EtcdConfig job_etcd_config(const JobLocation& place, const std::string& name);

struct JobArguments {
  std::string action;
  /// The positional arguments. The first is the job's name, which may be omitted with a control file or access file. It
  /// is followed by the action's operand, such as a level, a rank or a checkpoint.
  std::vector<std::string> positionals;
  JobLocation location;
  std::string expires;  ///< The value of --expires, for the actions `token` and `grant`.
  std::string out;      ///< The value of --out, for the actions `grant` and `init`.
  bool applies = false;
  bool is_json = false;
  std::optional<std::string> table{};  ///< The value of --table, for the action `level`.
  std::optional<std::uint32_t> max_lag{};

  /// Returns the duration in `expires`, or `otherwise` if `expires` is empty.
  [[nodiscard]] std::chrono::seconds validity_period(std::chrono::seconds otherwise) const;
};
/// Runs one action of `concerto job`. Throws Error{kBadInput} if the job does not exist or rejects the request, and
/// Error{kIo} if it does not answer or ends before the request is carried out.
void run_job_action(const JobArguments& arguments, Console& console);

// These actions manage who may access a job and in which role. They are defined in job_access.cpp. `name` is the job's
// name. It may be empty if a control file or access file identifies the job.
void grant_role(const JobArguments& arguments, const std::string& name, Console& console);
void list_access(const JobArguments& arguments, const std::string& name, Console& console);
void revoke_access(const JobArguments& arguments, const std::string& name, Console& console);
void init_etcd(const JobArguments& arguments, const std::string& name, Console& console);

}  // namespace concerto
