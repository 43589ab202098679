// The manifest of a model directory: what it says, to text and back. It neither opens nor checks the other files.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/model/model.hpp"
#include "concerto/model/objective.hpp"

namespace concerto::model {

inline constexpr std::string_view kManifestName = "manifest.json";
inline constexpr std::uint32_t kHighestRank = 65'536;

struct FileRecord {
  std::string name;
  std::uint64_t bytes = 0;
  std::uint64_t piece_bytes = 0;         ///< of all pieces but the last; 0: the file is one piece
  std::vector<std::uint64_t> checksums;  ///< of the pieces, in order
};

struct Manifest {
  RowIndex users = 0;
  RowIndex items = 0;
  std::uint32_t rank = 0;
  Objective objective;
  bool values_ignored = false;
  float lowest_value = 0.0F;
  float highest_value = 0.0F;
  std::string config_json;
  std::string metrics_json;
  std::string trained_json;
  std::vector<FileRecord> files;
  std::vector<FileRecord> seen_files{};
  IdType user_id_type = IdType::kUnknown;
  IdType item_id_type = IdType::kUnknown;
  std::optional<std::vector<std::string>> given_keys{};
  std::vector<FileRecord> feature_files{};
  std::optional<double> reference_time{};
  std::vector<FileRecord> adjustment_files{};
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
