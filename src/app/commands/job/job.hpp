// `concerto job`: what its actions are given, and how a job is reached.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "concerto/comm/job_environment.hpp"

#include "app/process/log.hpp"
#include "cluster/client/job_client.hpp"

namespace concerto {

/// Without any of the first three, a job is found by its name among this user's.
struct JobPlace {
  std::string control_file;
  std::string access_file;
  std::string rendezvous;  ///< "etcd://..."; empty: the store is embedded
  StoreFiles store_files;
  bool is_trusted_fabric = false;
  [[nodiscard]] bool is_given() const noexcept {
    return !control_file.empty() || !access_file.empty() || !rendezvous.empty();
  }
};
/// `name` is empty where a file says it. The errors of JobClient.
[[nodiscard]] JobClient reach_job(const JobPlace& place, const std::string& name);
/// Error{kBadInput} where the rendezvous is no etcd.
[[nodiscard]] EtcdConfig etcd_of(const JobPlace& place, const std::string& name);

struct JobArguments {
  std::string action;
  std::vector<std::string>
      words;  ///< the job's name, which a control file makes needless; then level, rank or snapshot
  JobPlace place;
  std::string expires;  ///< token, grant
  std::string out;      ///< grant, init
  bool applies = false;
  bool is_json = false;
  std::optional<std::string> table{};  ///< level
  std::optional<std::uint32_t> max_lag{};

  /// What `expires` says, if anything.
  [[nodiscard]] std::chrono::seconds life(std::chrono::seconds otherwise) const;
};
/// Error{kBadInput} where there is no such job or it refuses; kIo where it does not answer, or ends first.
void run_job_action(const JobArguments& arguments, Console& console);

}  // namespace concerto
