// Starting a kernel on the host machine, in its stream (streams.hpp).
#pragma once

#include <functional>
#include <tuple>
#include <type_traits>

#include "device/simt.cuh"
#include "runtime/runtime.hpp"
#include "streams.hpp"

namespace concerto::cuda {

/// Runs `kernel` on every thread of `shape`. Arguments are converted to the kernel's parameters first, as on a device.
template <class... Parameters, class... Arguments>
void launch(const Stream& stream, const char* name, void (*kernel)(Parameters...), const LaunchShape& shape,
            Arguments&&... arguments) {
  const std::tuple<std::remove_cv_t<Parameters>...> values(static_cast<Parameters>(arguments)...);
  simt::put_kernel(stream, reinterpret_cast<const void*>(kernel), name, [=] {
    simt::run_grid(name, {shape.grid_x, shape.grid_y, 1}, shape.block, shape.shared_bytes,
                   [&] { std::apply(kernel, values); });
  });
}

}  // namespace concerto::cuda
