// Orders a transfer in GPU memory relative to the kernels before and after it, without blocking the host.
#pragma once

namespace concerto {

/// Two `cudaEvent_t` handles that belong to the owner of the buffer.
struct StreamOrder {
  /// The CUDA event that the buffer's owner records. The transfer starts once this event has occurred.
  void* ready = nullptr;
  void* done = nullptr;  ///< Recorded by the communicator after the transfer.
};

}  // namespace concerto
