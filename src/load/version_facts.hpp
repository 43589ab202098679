// Lists the versions of a model with their settings and metrics, and compares two versions.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "load/json_text.hpp"

namespace concerto {

struct VersionFacts {
  std::string name;
  std::uint64_t bytes = 0;
  std::string problem;  ///< The error if the manifest cannot be read. The three JSON objects are then empty.
  std::string trained_json = "{}";
  std::string metrics_json = "{}";
  std::string config_json = "{}";
};

struct VersionList {
  std::optional<std::string> current;
  std::string problem;                 ///< The error if the current version cannot be determined.
  std::vector<VersionFacts> versions;  ///< Sorted by the time of training or last change, then by name.
};

/// Lists the versions in `directory`, reading only their manifests. Throws Error{kBadInput} if it is not a directory of
/// versions.
[[nodiscard]] VersionList list_versions(const std::filesystem::path& directory);

/// The ids that are in use (`IdMap::is_used`) in only one of two versions.
struct ExclusiveIds {
  std::uint64_t count = 0;
  std::vector<std::string> first;  ///< The first few of these ids, in ascending order.
};

struct IdChanges {
  std::uint64_t kept = 0;
  ExclusiveIds gained;
  ExclusiveIds lost;
};

struct VersionDifference {
  std::string from;
  std::string to;
  std::vector<JsonChange> settings;  ///< The changed settings, except `output.tag`.
  std::vector<JsonChange> trained;
  std::vector<JsonChange> metrics;
  IdChanges users;
  IdChanges items;
};

/// Compares two versions. `from` and `to` are version names, or "current". Reads manifests and ids, but no factors.
/// Each list of gained or lost ids has at most `most_ids` elements. Throws the same errors as `load_model`.
[[nodiscard]] VersionDifference compare_versions(const std::filesystem::path& directory, const std::string& from,
                                                 const std::string& to, std::uint32_t most_ids);

}  // namespace concerto
