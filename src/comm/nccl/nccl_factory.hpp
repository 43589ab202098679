// Making a communicator of devices from its parts; tests give others than the real ones.
#pragma once

#include <memory>

#include "comm/communicators.hpp"
#include "comm/nccl/nccl_device.hpp"
#include "comm/nccl/nccl_library.hpp"

namespace concerto {

/// Like make_nccl_communicator, but without the test transfer.
[[nodiscard]] Result<std::unique_ptr<Communicator>> connect_nccl(Store& store, NcclLibrary library,
                                                                 std::shared_ptr<NcclDevice> device, Rank rank,
                                                                 Rank size, const NcclOptions& options,
                                                                 const CommLimits& limits);

}  // namespace concerto
