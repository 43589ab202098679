// Detects whether the GPUs of a machine are connected by NVLink.
#pragma once

#include <span>
#include <string>

namespace concerto {

/// Returns true if the driver's management library says that some of the GPUs with these PCI bus ids have no NVLink
/// connection. Returns false if they all have one, or if the library cannot tell.
[[nodiscard]] bool lacks_nvlink(std::span<const std::string> bus_ids);

}  // namespace concerto
