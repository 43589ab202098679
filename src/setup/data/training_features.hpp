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
  /// Equal on workers whose files give the trained rows the same features.
  [[nodiscard]] std::uint64_t digest(Side side) const;
};

/// Reads data.user_features and data.item_features, if they are set, and logs a line for each. Throws Error{kBadInput}
/// if a file cannot be used, or has none of the ids of the training data.
[[nodiscard]] TrainingFeatures load_features(const Config& config, const Dataset& train, ThreadPool& pool,
                                             const Log& log);

}  // namespace concerto
