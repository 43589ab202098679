// The versions of a model, for people. For programs they are in model_json.hpp.
#pragma once

#include <ostream>

#include "setup/model/version_facts.hpp"

namespace concerto {

/// A line for each, the current one with a star.
void print_versions(std::ostream& out, const VersionList& list);

/// A line for each thing that differs.
void print_difference(std::ostream& out, const VersionDifference& difference);

}  // namespace concerto
