// NCCL operations in place, on buffers in GPU memory that kernels fill and read.
#pragma once

#include <cstddef>
#include <memory>
#include <span>

#include "concerto/comm/communicators.hpp"

#include "base/stream_order.hpp"

namespace concerto {

/// A handle is done when NCCL's stream holds the operation and `order.done` has been recorded, not when the bytes have
/// arrived. If the communicator fails before that event is reached, the buffers hold arbitrary bytes. In all other
/// respects, these operations follow the rules of Communicator, and share one order with its operations.
class DeviceCollectives {
 public:
  virtual ~DeviceCollectives() = default;

  /// `buffer` consists of equal shares in the order of the workers.
  [[nodiscard]] virtual OperationHandle all_gather_in_place(const OperationTag& tag, std::span<std::byte> buffer,
                                                            StreamOrder order) = 0;
  /// Worker k gets `given[k]` from every worker, in their order. All give the same number of bytes to one worker.
  [[nodiscard]] virtual OperationHandle all_to_all_in_place(const OperationTag& tag,
                                                            std::span<const std::span<const std::byte>> given,
                                                            std::span<std::byte> received, StreamOrder order) = 0;
  /// The two halves of a turn of the ring (NcclOptions::ring_purpose).
  [[nodiscard]] virtual OperationHandle send_in_place(const OperationTag& tag, Rank to,
                                                      std::span<const std::byte> buffer, StreamOrder order) = 0;
  [[nodiscard]] virtual OperationHandle receive_in_place(const OperationTag& tag, Rank from,
                                                         std::span<std::byte> buffer, StreamOrder order) = 0;

  /// Returns the name of the communicator that carries host memory.
  [[nodiscard]] virtual std::string_view host_transport() const noexcept = 0;
  /// Whether the GPU has lately been waiting for other workers. From any thread.
  [[nodiscard]] virtual bool is_waiting_for_peers() const noexcept = 0;
};

/// A communicator for workers that all compute on GPUs. Its own operations take host memory and go over Gloo. It fails
/// unless a first transfer between the GPUs succeeds.
[[nodiscard]] Result<std::unique_ptr<Communicator>> make_in_place_nccl_communicator(Store& store, Rank rank, Rank size,
                                                                                    const NcclOptions& options,
                                                                                    const CommLimits& limits);
/// Null unless the communicator was made by that function.
[[nodiscard]] DeviceCollectives* device_collectives(Communicator& communicator) noexcept;

}  // namespace concerto
