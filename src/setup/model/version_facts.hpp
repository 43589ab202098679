// What made the versions of a model, and how two of them differ.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "setup/json_text.hpp"

namespace concerto {

struct VersionFacts {
  std::string name;
  std::uint64_t bytes = 0;
  std::string problem;  ///< why its manifest cannot be read; the three objects are empty then
  std::string trained_json = "{}";
  std::string metrics_json = "{}";
  std::string config_json = "{}";
};

struct VersionList {
  std::optional<std::string> current;
  std::string problem;                 ///< why it cannot be told which is current
  std::vector<VersionFacts> versions;  ///< by the time of training, then by name
};

/// Reads manifests alone. Error{kBadInput} where the directory is none of versions.
[[nodiscard]] VersionList list_versions(const std::filesystem::path& directory);

/// Ids with training entries in one version and none in the other.
struct IdsOfOne {
  std::uint64_t count = 0;
  std::vector<std::string> first;  ///< in ascending order
};

struct IdChanges {
  std::uint64_t kept = 0;
  IdsOfOne gained;
  IdsOfOne lost;
};

struct VersionDifference {
  std::string from;
  std::string to;
  std::vector<JsonChange> settings;  ///< but output.tag
  std::vector<JsonChange> trained;
  std::vector<JsonChange> metrics;
  IdChanges users;
  IdChanges items;
};

/// `from` and `to` are names, or "current". Reads manifests and ids, no factors; names `most_ids` ids of each kind at
/// most. The errors of load_model.
[[nodiscard]] VersionDifference compare_versions(const std::filesystem::path& directory, const std::string& from,
                                                 const std::string& to, std::uint32_t most_ids);

}  // namespace concerto
