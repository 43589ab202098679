// Reads the user and item features of a training run, matches them with the ids of the training data, and encodes them.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"

#include "data/dataset.hpp"
#include "data/features/encoding.hpp"
#include "train/features/ridge.hpp"
#include "train/trainer.hpp"

namespace concerto {

struct LoadedFeatures {
  std::string source;
  FeatureEncoding encoding;
  std::shared_ptr<const RowFeatures> trained;
  EncodedRows cold;  ///< The ids that have no interactions, with their features.
};

struct TrainingFeatures {
  std::array<std::optional<LoadedFeatures>, 2> sides;

  [[nodiscard]] const std::optional<LoadedFeatures>& for_side(Side side) const noexcept {
    return sides[static_cast<std::size_t>(side)];
  }
  [[nodiscard]] bool empty() const noexcept { return !sides[0] && !sides[1]; }
  /// Sets TrainOptions::features.
  void apply_to(TrainOptions& options) const;
  /// Returns the peak memory in bytes for fitting the linear maps from features to factors, on each of the workers that
  /// share the rows.
  [[nodiscard]] std::uint64_t fitting_bytes(const TrainOptions& options, std::size_t sharing_workers = 1) const;
  /// Returns the size of the factors that are regressed on the features of a side, which is 0 if it has none.
  [[nodiscard]] std::uint64_t regressed_bytes(Side side, const TrainOptions& options) const;
  /// Returns a digest that is equal on workers whose files assign the same features to the same rows.
  [[nodiscard]] std::uint64_t digest(Side side) const;
};

/// Returns a callback for `FeatureFileOptions::require_memory` whose error names the file. A limit of 0 means the
/// machine's own limit.
[[nodiscard]] std::function<void(std::uint64_t)> feature_memory_check(const std::string& path,
                                                                      std::uint64_t limit_bytes);

/// Reads `data.user_features` and `data.item_features`, if they are set, and logs a line for each. Throws
/// Error{kBadInput} if a file cannot be used or has none of the ids of the training data, and Error{kOutOfMemory} if it
/// is too large. `detected` holds the column names of the interaction file, if they are known. `has_only_likes` says
/// that all interactions are positive.
[[nodiscard]] TrainingFeatures load_features(const Config& config, const Dataset& train, const Log& log,
                                             const ColumnNames& detected = {}, bool has_only_likes = false);

}  // namespace concerto
