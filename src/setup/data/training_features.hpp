// The features of a training run: read, matched with the ids of the training data, and encoded.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/train/trainer.hpp"

#include "data/features/encoding.hpp"
#include "train/features/ridge.hpp"

namespace concerto {

struct LoadedFeatures {
  std::string source;
  FeatureEncoding encoding;
  std::shared_ptr<const RowFeatures> trained;
  EncodedRows cold;  ///< the ids that have no interactions
};

struct TrainingFeatures {
  std::array<std::optional<LoadedFeatures>, 2> sides;

  [[nodiscard]] const std::optional<LoadedFeatures>& of(Side side) const noexcept {
    return sides[static_cast<std::size_t>(side)];
  }
  [[nodiscard]] bool empty() const noexcept { return !sides[0] && !sides[1]; }
  /// Sets TrainOptions::features.
  void give_to(TrainOptions& options) const;
  /// The most memory that fitting the maps takes.
  [[nodiscard]] std::uint64_t fitting_bytes(const TrainOptions& options) const;
  /// Equal on workers whose files give the same rows the same features.
  [[nodiscard]] std::uint64_t digest(Side side) const;
};

/// A value for FeatureFileOptions::require_memory whose error names the file. A limit of 0 means that of the machine.
[[nodiscard]] std::function<void(std::uint64_t)> feature_memory_check(const std::string& path,
                                                                      std::uint64_t limit_bytes);

/// Reads data.user_features and data.item_features, if they are set, and logs a line for each. Throws Error{kBadInput}
/// if a file cannot be used, or has none of the ids of the training data, and Error{kOutOfMemory} if it is too large.
/// `detected` are the names of the columns of the interactions, if they are known. See RowFeatures for the last
/// argument.
[[nodiscard]] TrainingFeatures load_features(const Config& config, const Dataset& train, ThreadPool& pool,
                                             const Log& log, const ColumnNames& detected = {},
                                             bool has_only_likes = false);

}  // namespace concerto
