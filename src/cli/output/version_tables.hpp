// Prints the versions of a model as human-readable tables. See model_json.hpp for the JSON form.
#pragma once

#include <ostream>

#include "load/version_facts.hpp"

namespace concerto {

/// Prints one line per version, and marks the current version with a star.
void print_versions(std::ostream& out, const VersionList& list);

/// Prints one line for each setting, training fact or metric that differs, followed by the changes in users and items.
void print_difference(std::ostream& out, const VersionDifference& difference);

}  // namespace concerto
