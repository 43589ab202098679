// Manifests and receipts of snapshots as bytes, and the names of their files; src/model/FORMATS.md describes them. It
// opens no file.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>

#include "concerto/base/ids.hpp"
#include "concerto/model/snapshot.hpp"

namespace concerto::snapshots {

inline constexpr std::string_view kManifestFile = "manifest.bin";
inline constexpr std::string_view kSetAside = ".set-aside";  ///< at the end of a snapshot's name
inline constexpr std::uint32_t kMostPieceFloats = 1U << 20U;

[[nodiscard]] std::string part_file(Rank writer);
[[nodiscard]] std::string directory_name(std::uint64_t number, std::uint32_t epoch);
/// Nothing where the last word of `path` is not the name of a snapshot.
[[nodiscard]] std::optional<SnapshotEntry> entry_named(const std::filesystem::path& path);
/// N of a text that is `before`, the digits of N, and `after`.
[[nodiscard]] std::optional<std::uint64_t> number_between(std::string_view text, std::string_view before,
                                                          std::string_view after);

[[nodiscard]] std::string encode_manifest(const Snapshot& snapshot);
/// All but the path. Error naming `where`: kCorrupt for what is altered, or does not have each row exactly once;
/// kUnsupported for a later format.
[[nodiscard]] Snapshot decode_manifest(std::string_view bytes, const std::string& where);

[[nodiscard]] std::string encode_receipt(const StoredPart& part);
[[nodiscard]] StoredPart decode_receipt(std::string_view bytes, const std::string& where);

}  // namespace concerto::snapshots
