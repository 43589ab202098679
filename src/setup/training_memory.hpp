// What memory training takes beyond its data: for `train`, which refuses what does not fit, and for `doctor`, which
// says so beforehand.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string_view>

#include "concerto/compute/backend.hpp"
#include "concerto/config/config.hpp"
#include "concerto/train/trainer.hpp"

#include "setup/engine.hpp"

namespace concerto {

/// How `output.publish_if` divides the users to measure the previous model on them.
struct ComparisonSizes {
  /// `previous` is the shape of that model's users. `users` and `entries` are those of one of the `workers`.
  ComparisonSizes(const TableShape& previous, RowIndex users, EntryIndex entries, std::size_t workers = 1);

  std::uint64_t user_bytes;   ///< for a user's previous factors and interactions
  std::uint64_t group_bytes;  ///< for the users that are measured together
};

/// Returns the memory that measuring the previous model takes, or 0 if no condition needs it or there is no such model.
[[nodiscard]] std::uint64_t predict_comparison_bytes(const Config& config, const MemoryShape& shape);

/// Returns the additional memory to ask for if a run that streams `prepared` has no room for `need_bytes`. This
/// includes the data if, with that much memory, the run would no longer stream it.
[[nodiscard]] std::uint64_t need_without_streaming(const std::filesystem::path& prepared, std::uint64_t need_bytes);

/// Host memory that training by one process takes at most.
[[nodiscard]] std::uint64_t predict_host_bytes(const Config& config, const MemoryShape& shape, std::string_view backend,
                                               std::uint64_t feature_bytes);

/// Refuses training that does not fit: by the GPU's memory first, since it may leave the work to the cpu; then by the
/// host's. Error{kOutOfMemory}, which names the rank and the memory that would do.
void require_training_memory(const Config& config, const MemoryShape& shape, Engine& engine, bool streams = false,
                             std::uint64_t feature_bytes = 0, const TrainOptions& options = {});

}  // namespace concerto
