// What a model is, as one line of JSON.
#pragma once

#include <string>

#include "concerto/model/model.hpp"

#include "setup/model/version_facts.hpp"

namespace concerto {

/// `manifest`, that of `model`, without its list of files. Users and items are those that have training entries.
/// `tag`: its name, if it is a version.
[[nodiscard]] std::string model_to_json(const Model& model, const std::string& manifest, const std::string& tag);

/// One line each; docs/versions.md has the fields.
[[nodiscard]] std::string versions_to_json(const VersionList& list);
[[nodiscard]] std::string difference_to_json(const VersionDifference& difference);

}  // namespace concerto
