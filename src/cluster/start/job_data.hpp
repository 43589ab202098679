// The data of a worker. The workers prepare text together, into one directory for each file system beside the model.
// Each then reads only its own rows, and can read any others if a worker is lost.
#pragma once

#include <memory>
#include <stop_token>

#include "cluster/start/shared_directory.hpp"
#include "data/team/team.hpp"
#include "setup/data/training_data.hpp"

namespace concerto {

struct JobData {
  std::unique_ptr<SharedDirectory> directory;  ///< null if the data was prepared before, is small, or had no place
  LoadedData data;
};

struct JobLoading {
  const Config& config;  // NOLINT(*-ref-data-members): an argument
  ReadingRules rules;
  MemoryBudget budget;
  data::Team team;
  Log log;
  std::stop_token stop;
};

/// Gives the results of Loader::load. All members of the team call it within Team::together.
[[nodiscard]] JobData load_job_data(const JobLoading& job, ThreadPool& pool);

}  // namespace concerto
