// The manifest of a model directory: what it says, to text and back. It neither opens nor checks the other files.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/model/model.hpp"

namespace concerto::model {

inline constexpr std::string_view kManifestName = "manifest.json";
inline constexpr std::uint32_t kHighestRank = 65'536;

struct FileRecord {
  std::string name;
  std::uint64_t bytes = 0;
  std::uint64_t piece_bytes = 0;         ///< of all pieces but the last; 0: the file is one piece
  std::vector<std::uint64_t> checksums;  ///< of the pieces, in order
};

struct Manifest : ModelMetadata {
  RowIndex users = 0;
  RowIndex items = 0;
  std::uint32_t rank = 0;
  std::vector<FileRecord> files;
  std::vector<FileRecord> seen_files;
  std::vector<FileRecord> feature_files;
  std::vector<FileRecord> adjustment_files;
  std::uint64_t digest = 0;  ///< The checksum of the text that was read, which identifies the model.
};

/// The text of a manifest, its own checksum at its end.
[[nodiscard]] std::string manifest_text(const Manifest& manifest);

/// The manifest that a text says. Error naming `where`: kCorrupt for what is not JSON, altered, or out of bounds;
/// kBadInput for the manifest of something else; kUnsupported for a later format version. Version 1 had one
/// piece a file; versions 1 and 2 do not say when and from what a model was trained.
[[nodiscard]] Manifest parse_manifest(std::string_view text, std::string_view where);

/// Checks only that the text is the JSON of a model's manifest in a known version, and unaltered; the same errors.
void check_manifest_text(std::string_view text, std::string_view where);

}  // namespace concerto::model

namespace concerto {

/// Reads only the manifest of the model that `path` means. Throws the errors of `load_model`.
[[nodiscard]] model::Manifest load_manifest(const std::filesystem::path& path);

}  // namespace concerto
