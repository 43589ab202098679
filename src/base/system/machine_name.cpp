// Gets the host name from the kernel.
#include "base/system/machine_name.hpp"

#include <array>

#include <unistd.h>

namespace concerto {

std::string machine_name() {
  std::array<char, 256> name{};
  return gethostname(name.data(), name.size() - 1) == 0 ? name.data() : "an unnamed machine";
}

}  // namespace concerto
