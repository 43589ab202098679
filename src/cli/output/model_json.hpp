// Describes models and model versions as JSON.
#pragma once

#include <string>

#include "concerto/model/model.hpp"

#include "load/version_facts.hpp"

namespace concerto {

/// Returns the model's `manifest` as one line of JSON, without the list of files and the checksum. "users" and "items"
/// count only the ids in use, which include cold users and items. `tag` is the model's version name, or empty if it has
/// none.
[[nodiscard]] std::string model_to_json(const Model& model, const std::string& manifest, const std::string& tag);

/// These functions return one line of JSON, for `concerto versions --json`.
[[nodiscard]] std::string versions_to_json(const VersionList& list);
[[nodiscard]] std::string difference_to_json(const VersionDifference& difference);

}  // namespace concerto
