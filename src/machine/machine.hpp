// Facts about the machine and this process, read from the operating system.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>

#include "base/system/machine_name.hpp"

namespace concerto {

/// The processor's name as the system gives it; "unknown" where it gives none.
[[nodiscard]] std::string cpu_model();
/// Physical memory in bytes.
[[nodiscard]] std::uint64_t physical_memory_bytes();
/// Bytes that this process may still take: what the system says is available, less where a control group is tighter.
/// `root` as at control_groups.
[[nodiscard]] std::uint64_t available_memory_bytes(const std::filesystem::path& root = "/");
/// Bytes that this process and those beside it have together, used or not: the least limit of its control groups, at
/// most the physical memory.
[[nodiscard]] std::uint64_t memory_capacity_bytes(const std::filesystem::path& root = "/");
/// Whether this process is in other control groups than its parent, so that it does not share their limits with the
/// other workers of its launcher.
[[nodiscard]] bool has_own_control_group();
/// Resident memory that is this process's alone: without programs and mapped files.
[[nodiscard]] std::uint64_t private_bytes();
/// This process's resident memory now, and at its highest.
[[nodiscard]] std::uint64_t resident_bytes();
[[nodiscard]] std::uint64_t peak_resident_bytes();
/// Seconds since this process was started (resolution: a clock tick).
[[nodiscard]] double seconds_since_process_start();

}  // namespace concerto
