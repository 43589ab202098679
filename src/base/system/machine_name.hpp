// The name that identifies this machine in messages from launchers and workers.
#pragma once

#include <string>

namespace concerto {

/// Returns the host name, without a DNS lookup. A container usually has its own host name.
[[nodiscard]] std::string machine_name();

}  // namespace concerto
