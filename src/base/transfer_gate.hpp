// Keeps CUDA calls that can block apart from NCCL transfers in GPU memory.
//
// An NCCL kernel waits on the GPU for its peers, forever if one of them is lost. A call such as cudaMalloc may wait for
// that kernel while it holds a lock of the driver, and then the transfer can neither time out nor be aborted. Such a
// call therefore closes the gate, and first waits for the event of the last transfer, which an abort releases. The
// communicator launches a transfer only while it holds the gate itself, and never waits for it.
//
// This cannot deadlock: a worker that holds the gate waits only for transfers that it has launched, and its peers need
// no later transfer to launch those.
#pragma once

#include <mutex>

namespace concerto {

struct TransferGate {
  std::mutex mutex;
  void* last_transfer = nullptr;  ///< A cudaEvent_t of the communicator, or null if no transfer can be pending.
};

[[nodiscard]] inline TransferGate& transfer_gate() noexcept {
  static TransferGate gate;
  return gate;
}

}  // namespace concerto
