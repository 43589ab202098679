// The functions of NVML are declared here from its public interface. They return 0 for success.
#include "comm/nccl/nvlink.hpp"

#include <algorithm>

#include "concerto/base/error.hpp"

#include "base/system/shared_library.hpp"

namespace concerto {

bool lacks_nvlink(std::span<const std::string> bus_ids) try {
  constexpr int kNvlink = 2;  // NVML_P2P_CAPS_INDEX_NVLINK
  int (*start)() = nullptr;
  int (*stop)() = nullptr;
  int (*find)(const char* bus_id, void** gpu) = nullptr;
  int (*ask)(void* gpu, void* other, int capability, int* status) = nullptr;
  const SharedLibrary library = SharedLibrary::load("libnvidia-ml.so.1", {}, "");
  library.resolve("nvmlInit_v2", start);
  library.resolve("nvmlShutdown", stop);
  library.resolve("nvmlDeviceGetHandleByPciBusId_v2", find);
  library.resolve("nvmlDeviceGetP2PStatus", ask);
  if (start() != 0) return false;
  const auto is_unlinked = [&](const std::string& one, const std::string& next) {
    void* gpu = nullptr;
    void* other = nullptr;
    int status = 0;
    return find(one.c_str(), &gpu) == 0 && find(next.c_str(), &other) == 0 && ask(gpu, other, kNvlink, &status) == 0 &&
           status != 0;
  };
  const bool lacks = std::ranges::adjacent_find(bus_ids, is_unlinked) != bus_ids.end();
  (void)stop();
  return lacks;
} catch (const Error&) {
  return false;
}

}  // namespace concerto
