// Formats the output of `concerto job list` and `concerto job status`, as human-readable tables or as one line of JSON.
#pragma once

#include <string>
#include <vector>

#include "cluster/client/job_client.hpp"
#include "cluster/membership/roster.hpp"
#include "comm/tls/control_file.hpp"

namespace concerto {

struct JobStatus {
  std::string job;
  std::vector<Roster> rosters;          ///< All membership views, oldest first. Empty until the rendezvous is complete.
  std::vector<MemberStatus> members{};  ///< The workers in the newest membership view.
  std::optional<AuditHead> audit{};
  std::vector<monitor::WorkerProgress> progress{};
};

[[nodiscard]] std::string job_status_text(const JobStatus& status);
[[nodiscard]] std::string job_status_json(const JobStatus& status);
/// Formats a list of jobs. Neither the text nor the JSON form includes a job's secrets.
[[nodiscard]] std::string job_list_text(const std::vector<FoundJob>& jobs);
[[nodiscard]] std::string job_list_json(const std::vector<FoundJob>& jobs);

}  // namespace concerto
