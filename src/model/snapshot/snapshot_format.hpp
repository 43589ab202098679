// Encodes and decodes the manifests, receipts and file names of checkpoints, without doing any I/O.
// src/model/FORMATS.md describes the format.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>

#include "concerto/base/ids.hpp"

#include "model/snapshot/snapshot.hpp"

namespace concerto::snapshots {

inline constexpr std::string_view kManifestFile = "manifest.bin";
inline constexpr std::string_view kSetAsideSuffix = ".set-aside";  ///< The suffix of a checkpoint that is set aside.
inline constexpr std::uint32_t kMostPieceFloats = 1U << 20U;

[[nodiscard]] std::string part_file(Rank writer);
[[nodiscard]] std::string directory_name(std::uint64_t number, std::uint32_t epoch);
/// Parses the last component of `path` as a checkpoint name, or returns nothing if it is not one.
[[nodiscard]] std::optional<SnapshotEntry> parse_snapshot_name(const std::filesystem::path& path);
/// Parses `text` as `before`, a decimal number and `after`. Returns the number, or nothing if `text` has another form.
[[nodiscard]] std::optional<std::uint64_t> parse_number_between(std::string_view text, std::string_view before,
                                                                std::string_view after);

[[nodiscard]] std::string encode_manifest(const Snapshot& snapshot);
/// Decodes a manifest, leaving `Snapshot::path` empty. Throws Error{kCorrupt} if it is damaged or does not have each
/// row exactly once, and Error{kUnsupported} for a newer format. `where` is the location for both errors.
[[nodiscard]] Snapshot decode_manifest(std::string_view bytes, const std::string& where);

[[nodiscard]] std::string encode_receipt(const StoredPart& part);
[[nodiscard]] StoredPart decode_receipt(std::string_view bytes, const std::string& where);

}  // namespace concerto::snapshots
