// What the planted bugs are called.
#pragma once

#include "cluster/planted/node_bugs.hpp"

namespace concerto::sim {

[[nodiscard]] const char* name_of(NodeBug bug);

}  // namespace concerto::sim
