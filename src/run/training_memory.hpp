// Predicts the memory that training needs in addition to the data. `train` uses it to reject a run that does not fit,
// and `doctor` to report that in advance.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string_view>

#include "concerto/config/config.hpp"

#include "compute/backend.hpp"
#include "load/training_features.hpp"
#include "machine/engine.hpp"
#include "train/trainer.hpp"

namespace concerto {

/// Memory sizes for evaluating the previous model, as `output.publish_if` may require. The users are evaluated in
/// groups.
struct PreviousModelSizes {
  /// `previous` is the shape of the previous model's user matrix. `users` and `entries` are the counts on one of the
  /// `workers`.
  PreviousModelSizes(const TableShape& previous, RowIndex users, EntryIndex entries, std::size_t workers = 1);

  std::uint64_t user_bytes;   ///< The bytes for one user's previous factors and interactions.
  std::uint64_t group_bytes;  ///< The bytes for one group of users.
};

struct ComparisonBytes {
  std::uint64_t beside_items = 0;
  TableShape items{};  ///< Those of the previous model, which are divided among the workers.

  [[nodiscard]] std::uint64_t of_worker(std::size_t workers) const;
};

/// Returns the bytes needed to evaluate the previous model. They are 0 if no condition needs it or there is no such
/// model.
[[nodiscard]] ComparisonBytes predict_comparison_bytes(const Config& config, const MemoryShape& shape);

/// Returns the bytes that each of so many workers needs to read its rows from `model.warm_start`, or 0 without one.
[[nodiscard]] std::uint64_t predict_warm_start_bytes(const Config& config, const MemoryShape& shape,
                                                     std::size_t workers);

/// Returns the memory requirement to report when a run that streams the directory `prepared` cannot get `need_bytes`.
/// If raising the limit by that much would make the run load the data instead of streaming it, the size of the data is
/// added.
[[nodiscard]] std::uint64_t memory_to_request(const std::filesystem::path& prepared, std::uint64_t need_bytes);

/// Returns the peak host memory of single-process training, in bytes.
[[nodiscard]] std::uint64_t predict_host_bytes(const Config& config, const MemoryShape& shape, std::string_view backend,
                                               std::uint64_t feature_bytes);

/// Throws Error{kOutOfMemory} if training does not fit in memory. The message says how much memory is needed and
/// suggests a remedy, such as a lower `model.rank`. GPU memory is checked before host memory, because a lack of it may
/// move the work to the CPU.
void require_training_memory(const Config& config, const TrainOptions& options, const Dataset& train,
                             const TrainingFeatures& features, Engine& engine);

}  // namespace concerto
