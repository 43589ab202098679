// Prevents blocking CUDA calls from overlapping with NCCL transfers in GPU memory. Transfers of host buffers do not use
// the gate.
//
// An NCCL kernel waits on the GPU for its peers, and waits forever if one of them is lost. A call such as cudaMalloc
// may wait for that kernel while holding a driver lock, and then the transfer can neither time out nor be aborted. The
// caller therefore first locks the gate's mutex and waits for the event of the last transfer. Aborting the transfer
// ends that wait. The communicator launches a transfer only while it holds the mutex, and never blocks to acquire it.
//
// This cannot deadlock. A worker that holds the mutex waits only for transfers that it has already launched, and its
// peers can launch those transfers without needing a later one.
#pragma once

#include <mutex>

namespace concerto {

struct TransferGate {
  std::mutex mutex;
  /// The communicator's cudaEvent_t for its last transfer, or null if no transfer can be pending.
  void* last_transfer = nullptr;
};

[[nodiscard]] inline TransferGate& transfer_gate() noexcept {
  static TransferGate gate;
  return gate;
}

}  // namespace concerto
