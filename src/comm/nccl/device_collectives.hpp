// NCCL operations that work in place on GPU buffers, which kernels write and read.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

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

  /// Moves one round of data in device memory, as one NCCL group of sends and receives. Unless the round has been
  /// announced, the hosts first compare its tag and its sizes.
  [[nodiscard]] virtual OperationHandle exchange_in_place(const OperationTag& tag, const Pieces& pieces,
                                                          StreamOrder order) = 0;
  /// Announces the next `rounds` calls of exchange_in_place, and compares them with the other workers' in ONE exchange
  /// between the hosts. `digests` has two numbers for each peer: checksums of the sizes of all pieces that go to it,
  /// and of those that come from it. These rounds then start without any message between the hosts.
  ///
  /// The numbers for peer k are at 2k and 2k + 1, and those for this worker itself are ignored. The caller need not
  /// wait for the handle. If any two workers disagree, all fail before NCCL sees one of the rounds.
  [[nodiscard]] virtual OperationHandle agree_on_rounds(const OperationTag& tag, std::uint32_t rounds,
                                                        std::span<const std::uint64_t> digests) = 0;

  /// Returns the name of the communicator that carries host memory.
  [[nodiscard]] virtual std::string_view host_transport() const noexcept = 0;
  /// Returns true if the GPU has recently been waiting for other workers. Thread-safe.
  [[nodiscard]] virtual bool is_waiting_for_peers() const noexcept = 0;
};

/// Returns the in-place operations of a communicator, or null unless it was created by `make_nccl_communicator`.
[[nodiscard]] inline DeviceCollectives* device_collectives(Communicator& communicator) noexcept {
  return dynamic_cast<DeviceCollectives*>(&communicator);
}

}  // namespace concerto
