// The linear map from the features of users or items to their factors, and its file in a model directory.
#pragma once

#include <cstddef>
#include <functional>
#include <span>
#include <string>

#include "concerto/model/model.hpp"

#include "data/features/encoding.hpp"

namespace concerto {

struct FeatureMap {
  FeatureEncoding encoding;
  FactorTable weights{};  ///< One row per feature, with a bias if the model has biases.
  /// Calibration rescales a cold row's factors from their norm n to `scale * n^(1 - pull) * length^pull`, so `pull`
  /// moves the norm toward `length`. The last factor of a softmax model is not part of the norm.
  float length = 1.0F;
  float pull = 0.0F;
  float scale = 1.0F;
  float strength = 1.0F;  ///< The value of `model.feature_strength`, or 1 if the solver does not support that setting.
  float last_factor = 1.0F;  ///< The last factor of a cold row in a softmax model.
};

/// Applies the map to row `row` of the encoded `features`, and writes the result to row `place` of `to`.
void apply_feature_map(const FeatureMap& map, const CompressedRows& features, RowIndex row, FactorTable& to,
                       RowIndex place);

/// Turns the result of apply_feature_map into the factors of a cold row.
void calibrate_cold_factors(const FeatureMap& map, const Objective& objective, std::span<float> factors);

namespace model {

/// Serializes the feature map of the users or items, and passes the bytes to `write` in pieces.
void write_feature_image(const SideFeatures& features, const std::function<void(std::span<const std::byte>)>& write);

/// Parses the output of `write_feature_image`. Throws Error{kUnsupported} for an unknown format version, and
/// Error{kCorrupt} if the image is invalid or does not match `shape`, the shape of the corresponding factor matrix.
/// `where` is the error's location.
[[nodiscard]] SideFeatures read_feature_image(std::span<const std::byte> image, const TableShape& shape,
                                              const std::string& where);
/// Parses the encoded features of `rows` rows. Throws Error{kCorrupt} if they are invalid. `where` is the error's
/// location.
[[nodiscard]] CompressedMatrix read_row_features(std::span<const std::byte> image, RowIndex rows, RowIndex features,
                                                 const std::string& where);

}  // namespace model
}  // namespace concerto
