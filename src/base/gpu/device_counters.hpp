// Counts this process's GPU and NCCL operations for the report.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace concerto {

enum class DeviceCount : std::uint8_t {
  kBytesToDevice,
  kBytesToHost,
  /// The number of times that the host waited for a stream or an event. Some internal waits are not counted.
  kSynchronizations,
  kKernelLaunches,
  kNcclGroups,      ///< The rounds of data that NCCL has been given, each as one group of sends and receives.
  kHostAgreements,  ///< The exchanges in which the hosts have compared their plans for such rounds.
  kSends,
  kReceives,
};

inline constexpr std::array<std::string_view, 8> kDeviceCountNames = {
    "bytes_to_device", "bytes_to_host", "synchronizations", "kernel_launches", "nccl_groups",
    "host_agreements", "sends",         "receives"};

/// Returns the process-wide counters, indexed by `DeviceCount`.
[[nodiscard]] inline std::array<std::atomic<std::uint64_t>, kDeviceCountNames.size()>& device_counts() noexcept {
  static std::array<std::atomic<std::uint64_t>, kDeviceCountNames.size()> counts{};
  return counts;
}

inline void add_device_count(DeviceCount what, std::uint64_t amount = 1) noexcept {
  device_counts()[static_cast<std::size_t>(what)].fetch_add(amount, std::memory_order_relaxed);
}

}  // namespace concerto
