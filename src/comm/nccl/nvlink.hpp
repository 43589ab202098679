// Detects whether the GPUs of a machine are connected by NVLink.
#pragma once

#include <span>
#include <string>

namespace concerto {

/// Returns true if the driver's management library says that two consecutive GPUs in this list of PCI bus ids are not
/// connected by NVLink. Returns false otherwise, including if the library cannot tell.
[[nodiscard]] bool lacks_nvlink(std::span<const std::string> bus_ids);

}  // namespace concerto
