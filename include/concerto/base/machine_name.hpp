// The name by which messages of launchers and ranks tell machines apart.
#pragma once

#include <string>

namespace concerto {

/// The host name; a container has its own. Nothing is looked up.
[[nodiscard]] std::string machine_name();

}  // namespace concerto
