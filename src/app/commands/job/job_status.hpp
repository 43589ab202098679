// What `concerto job list` and `status` print: tables for people, or one line of JSON.
#pragma once

#include <string>
#include <vector>

#include "concerto/comm/control_file.hpp"
#include "concerto/node/roster.hpp"

#include "cluster/client/job_client.hpp"

namespace concerto {

struct JobStatus {
  std::string job;
  std::vector<Roster> rosters;          ///< none until ranks have met
  std::vector<MemberStatus> members{};  ///< of the last
  std::optional<AuditHead> audit{};
  std::vector<monitor::WorkerProgress> progress{};
};

[[nodiscard]] std::string job_status_text(const JobStatus& status);
[[nodiscard]] std::string job_status_json(const JobStatus& status);
/// Neither tells a secret.
[[nodiscard]] std::string job_list_text(const std::vector<FoundJob>& jobs);
[[nodiscard]] std::string job_list_json(const std::vector<FoundJob>& jobs);

}  // namespace concerto
