// NCCL operations that work in place on GPU buffers, which kernels write and read.
#pragma once

#include <cstddef>
#include <memory>
#include <span>

#include "base/gpu/stream_order.hpp"
#include "comm/communicators.hpp"

namespace concerto {

/// An operation's handle completes when the operation has been enqueued on NCCL's stream and `order.done` has been
/// recorded, not when the bytes have arrived. If the communicator fails before that event is reached, the buffers hold
/// arbitrary bytes. In all other respects, these operations follow the rules of `Communicator`, and are ordered
/// together with its operations.
class DeviceCollectives {
 public:
  virtual ~DeviceCollectives() = default;

  /// Runs an all-gather. `buffer` consists of equal shares in the order of the workers.
  [[nodiscard]] virtual OperationHandle all_gather_in_place(const OperationTag& tag, std::span<std::byte> buffer,
                                                            StreamOrder order) = 0;
  /// Sends `given[k]` to worker k, and fills `received` with the data from all workers in their order. All workers must
  /// send the same number of bytes to any one worker.
  [[nodiscard]] virtual OperationHandle all_to_all_in_place(const OperationTag& tag,
                                                            std::span<const std::span<const std::byte>> given,
                                                            std::span<std::byte> received, StreamOrder order) = 0;
  /// The send and the receive that together make up one step around the ring (see `NcclOptions::ring_purpose`).
  [[nodiscard]] virtual OperationHandle send_in_place(const OperationTag& tag, Rank to,
                                                      std::span<const std::byte> buffer, StreamOrder order) = 0;
  [[nodiscard]] virtual OperationHandle receive_in_place(const OperationTag& tag, Rank from,
                                                         std::span<std::byte> buffer, StreamOrder order) = 0;

  /// Returns the name of the communicator that carries host memory.
  [[nodiscard]] virtual std::string_view host_transport() const noexcept = 0;
  /// Returns true if the GPU has recently been waiting for other workers. Thread-safe.
  [[nodiscard]] virtual bool is_waiting_for_peers() const noexcept = 0;
};

/// Creates a communicator for workers that all compute on GPUs. Its `Communicator` operations take host memory and go
/// over Gloo, or over plain channels in its place. With several workers, creation fails unless a test transfer between
/// the GPUs succeeds.
[[nodiscard]] Result<std::unique_ptr<Communicator>> make_in_place_nccl_communicator(Store& store, Rank rank, Rank size,
                                                                                    const NcclOptions& options,
                                                                                    const CommLimits& limits);
/// Returns the in-place operations of a communicator, or null unless it was created by
/// `make_in_place_nccl_communicator`.
[[nodiscard]] DeviceCollectives* device_collectives(Communicator& communicator) noexcept;

}  // namespace concerto
