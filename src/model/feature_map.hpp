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
  FactorTable weights{};  ///< a row for each feature, with a bias if the model has biases
  /// Cold factors of the length n get the length scale * n^(1 - pull) * length^pull. The last one of a softmax model
  /// does not count.
  float length = 1.0F;
  float pull = 0.0F;
  float scale = 1.0F;
  float strength = 1.0F;     ///< model.feature_strength
  float last_factor = 1.0F;  ///< of a cold row in a softmax model
};

/// Writes what the map gives for a row of encoded features to row `place` of `to`.
void apply_map(const FeatureMap& map, const CompressedRows& features, RowIndex row, FactorTable& to, RowIndex place);

/// Turns the result of apply_map into the factors of a cold row.
void calibrate(const FeatureMap& map, const Objective& objective, std::span<float> factors);

namespace model {

/// Passes the content of a side's feature file to `write` in pieces.
void write_feature_image(const SideFeatures& features, const std::function<void(std::span<const std::byte>)>& write);

/// `shape` is that of the side's factors. Throws Error{kCorrupt} naming `where` if the content does not fit it.
[[nodiscard]] SideFeatures read_feature_image(std::span<const std::byte> image, const TableShape& shape,
                                              const std::string& where);
/// Reads the encoded features of `rows` rows, and throws the same error.
[[nodiscard]] CompressedMatrix read_row_features(std::span<const std::byte> image, RowIndex rows, RowIndex features,
                                                 const std::string& where);

}  // namespace model
}  // namespace concerto
