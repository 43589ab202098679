// Loads a worker's data. The workers convert the text input to prepared data together, and each writes one part of it
// into a directory beside the model or the input. Each worker then reads only its own rows, from that directory or from
// the workers that have them.
#pragma once

#include <memory>
#include <stop_token>

#include "base/team.hpp"
#include "cluster/start/part_service.hpp"
#include "load/training_data.hpp"

namespace concerto {

/// The data that a job has prepared for itself. Both fields are null if the worker reads the input directly, for
/// example because it is small or already prepared, or because no folder is writable.
struct JobDirectory {
  std::shared_ptr<void> files;  ///< Keeps the directory from being removed.
  std::shared_ptr<PartService> parts;
};

struct JobData {
  JobDirectory directory;
  LoadedData data;
};

struct JobLoading {
  const Config& config;  // NOLINT(*-ref-data-members): an argument
  DataSpec rules;
  MemoryBudget budget;
  data::Team team;
  Log log;
  std::stop_token stop;
  WorkerLinks links;
};

/// Loads the same data as `Loader::load`, but shares the work. All members of the team must call it within
/// `Team::run_together`.
[[nodiscard]] JobData load_job_data(const JobLoading& job, ThreadPool& pool);

}  // namespace concerto
