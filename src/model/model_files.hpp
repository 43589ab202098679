// The names of a model directory's files.
#pragma once

#include <array>
#include <filesystem>
#include <span>
#include <string_view>

#include "concerto/base/ids.hpp"

#include "io/encryption/stored_file.hpp"
#include "model/manifest.hpp"

namespace concerto::model {

/// One side of a model: the names of its files.
struct SideNames {
  std::string_view factors;
  std::string_view biases;
  std::string_view ids;
  std::string_view features;      ///< optional; see feature_map.hpp
  std::string_view row_features;  ///< optional; the offsets, columns and values of SideFeatures::rows
};
inline constexpr SideNames kUserFiles{"user_factors.bin", "user_biases.bin", "user_ids.bin", "user_features.bin",
                                      "user_row_features.bin"};
inline constexpr SideNames kItemFiles{"item_factors.bin", "item_biases.bin", "item_ids.bin", "item_features.bin",
                                      "item_row_features.bin"};
[[nodiscard]] constexpr const SideNames& names_of(Side side) noexcept {
  return side == Side::kUsers ? kUserFiles : kItemFiles;
}

/// Of the training data: what is known of it once it is gone. Models of formats 1 and 2 have neither.
inline constexpr std::string_view kItemCounts = "item_counts.bin";
inline constexpr std::string_view kTrainedPairs = "trained_pairs.bin";

/// The optional files of SeenItems. A matrix has 64-bit row offsets and 32-bit item rows.
struct MatrixNames {
  std::string_view offsets;
  std::string_view items;
};
inline constexpr MatrixNames kSeenTrained{"seen_trained_offsets.bin", "seen_trained_items.bin"};
inline constexpr MatrixNames kSeenUntrained{"seen_untrained_offsets.bin", "seen_untrained_items.bin"};
inline constexpr std::string_view kSeenValues = "seen_trained_values.bin";
inline constexpr std::string_view kSeenUsers = "seen_untrained_users.bin";
inline constexpr MatrixNames kSeenOther{"seen_other_offsets.bin", "seen_other_items.bin"};
inline constexpr std::string_view kSeenOtherIds = "seen_other_item_ids.bin";
inline constexpr MatrixNames kLines{"seen_lines_offsets.bin", "seen_lines_items.bin"};
inline constexpr std::string_view kLineValues = "seen_lines_values.bin";
inline constexpr std::string_view kLineTimes = "seen_lines_times.bin";
inline constexpr std::string_view kOtherLines = "seen_lines_others.bin";
inline constexpr std::array kSeenFiles = {
    kSeenTrained.offsets, kSeenTrained.items, kSeenValues,   kSeenUntrained.offsets, kSeenUntrained.items, kSeenUsers,
    kSeenOther.offsets,   kSeenOther.items,   kSeenOtherIds, kLines.offsets,         kLines.items,         kLineValues,
    kLineTimes,           kOtherLines};

/// The optional files of Adjustments.
inline constexpr std::string_view kAdjustments = "adjustments.bin";
inline constexpr std::string_view kTrainedUsers = "adjustment_users.bin";
inline constexpr std::string_view kSeenTimes = "adjustment_times.bin";
inline constexpr std::string_view kOwnCounts = "adjustment_counts.bin";

inline constexpr std::array kModelFiles = {kUserFiles.factors,
                                           kUserFiles.biases,
                                           kUserFiles.ids,
                                           kItemFiles.factors,
                                           kItemFiles.biases,
                                           kItemFiles.ids,
                                           kItemCounts,
                                           kTrainedPairs,
                                           model::kManifestName,
                                           kSeenTrained.offsets,
                                           kSeenTrained.items,
                                           kSeenValues,
                                           kSeenUntrained.offsets,
                                           kSeenUntrained.items,
                                           kSeenUsers,
                                           kUserFiles.features,
                                           kItemFiles.features,
                                           kUserFiles.row_features,
                                           kItemFiles.row_features,
                                           kSeenOther.offsets,
                                           kSeenOther.items,
                                           kSeenOtherIds,
                                           kLines.offsets,
                                           kLines.items,
                                           kLineValues,
                                           kLineTimes,
                                           kOtherLines,
                                           kAdjustments,
                                           kTrainedUsers,
                                           kSeenTimes,
                                           kOwnCounts};

/// Error{kBadInput} where the folder has none.
[[nodiscard]] StoredInput open_manifest(const std::filesystem::path& folder);

/// Is there neither an infinity nor a NaN?
[[nodiscard]] bool all_finite(std::span<const float> values);
/// Throws Error{kBadInput} naming the `file` that was to be written. `what` begins the sentence.
void require_finite(std::span<const float> values, std::string_view what, std::string_view file);

}  // namespace concerto::model
