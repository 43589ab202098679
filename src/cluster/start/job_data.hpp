// The data of a worker. The workers prepare text together, and each writes one part of it into a directory beside the
// model. Each then reads only its own rows, from that directory or from the workers that have them.
#pragma once

#include <memory>
#include <stop_token>

#include "cluster/start/part_service.hpp"
#include "cluster/start/shared_directory.hpp"
#include "data/team/team.hpp"
#include "setup/data/training_data.hpp"

namespace concerto {

/// The data that a job has prepared for itself. Both are null if it was prepared before, is small, or had no place.
struct JobDirectory {
  std::unique_ptr<SharedDirectory> files;
  std::shared_ptr<PartService> parts;
};

struct JobData {
  JobDirectory directory;
  LoadedData data;
};

struct JobLoading {
  const Config& config;  // NOLINT(*-ref-data-members): an argument
  ReadingRules rules;
  MemoryBudget budget;
  data::Team team;
  Log log;
  std::stop_token stop;
  WorkerLinks links;
};

/// Gives the results of Loader::load. All members of the team call it within Team::together.
[[nodiscard]] JobData load_job_data(const JobLoading& job, ThreadPool& pool);

}  // namespace concerto
