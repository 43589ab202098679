// Faults that tests can plant in the emulator, and a count of the work that it has done. Defined in machine.cpp.
#pragma once

#include <cstdint>
#include <string>

namespace concerto::simt {

enum class Fault : std::uint8_t {
  kNone,
  kWrongFragmentLayout,  ///< Tensor-core instructions take their operands from the wrong lanes.
  kNoKernelImage,        ///< Every launch fails, as on a GPU that the program was not compiled for.
};

/// Sets the fault for the whole process. The initial fault is from the environment variable SIMT_FAULT, which may be
/// "wrong-fragment-layout" or "no-kernel-image".
void plant_fault(Fault fault) noexcept;

/// Makes the kernels with this name do nothing, in the whole process. An empty name ends that.
void skip_kernel(const std::string& name);

/// Returns how many thread blocks this process has run of the kernel that was launched under this name.
[[nodiscard]] std::uint64_t blocks_run(const std::string& kernel);

}  // namespace concerto::simt
