// `concerto job list|status|level|token|leave|rollback`: what they are given.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "concerto/comm/job_environment.hpp"

#include "app/log.hpp"

namespace concerto {

struct JobArguments {
  std::string action;
  std::vector<std::string>
      words;  ///< the job's name, which a control file makes needless; then level, rank or snapshot
  std::string control_file;
  std::string rendezvous;  ///< "etcd://..."; empty: the store is embedded
  StoreFiles store_files;
  bool is_trusted_fabric = false;
  std::uint32_t token_life_s = 3'600;
  bool is_json = false;
  std::optional<std::string> table{};  ///< level
  std::optional<std::uint32_t> max_lag{};
};
/// Error{kBadInput} where there is no such job or it refuses; kIo where it does not answer, or ends first.
void run_job_action(const JobArguments& arguments, Console& console);

}  // namespace concerto
