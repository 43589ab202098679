// Implements the predictions of job_sizes.hpp. docs/sizing.md has simplified versions of the formulas.
#include "cluster/run/sizing/job_sizes.hpp"

#include <algorithm>
#include <utility>

#include "data/prepared/part_files.hpp"

namespace concerto {

std::uint64_t predict_stored_bytes(const WorkerMemory& job, Rank workers) {
  const MemoryShape& shape = job.shape;
  const std::uint64_t of_entry = shape.values ? 8 : 4;
  std::uint64_t in_parts = shape.entries * (2 * of_entry + (job.data->has_read_times ? sizeof(std::int64_t) : 0));
  const std::uint64_t offsets = std::uint64_t{shape.users} + shape.items;
  const auto add = [&](const LoadedHeldOut& set) {
    in_parts += set.facts().entries() * of_entry + set.facts().users * sizeof(EntryIndex);
  };
  add(job.data->test);
  add(job.data->validation);
  std::ranges::for_each(job.data->left_out, add);
  const std::uint64_t copies = std::min<std::uint64_t>(prepared::PartHomes::kCopiesForRecovery, workers);
  return copies * in_parts / workers + offsets * sizeof(EntryIndex);
}

std::optional<std::uint64_t> predict_sent_bytes(const WorkerMemory& job, const ShardedOptions& layout) {
  if (!job.options.traits().solves_rows) return std::nullopt;
  return static_cast<std::uint64_t>(predict_traffic(job.degrees, job.options, layout, layout.ranks).bytes_of_epoch());
}

}  // namespace concerto
