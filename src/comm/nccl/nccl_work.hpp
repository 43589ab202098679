// The state of a pending operation of the NCCL communicator, whether it goes through NCCL or through the hosts.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "base/gpu/stream_order.hpp"
#include "comm/collectives/operation_book.hpp"
#include "comm/collectives/operation_header.hpp"
#include "comm/nccl/nccl_device.hpp"

namespace concerto {

/// One NCCL call, which carries one message of an operation's payload.
struct NcclCall {
  enum class Kind : std::uint8_t { kSend, kReceive, kBroadcast, kAllGather, kCopy };
  Kind kind = Kind::kSend;
  Rank peer = 0;  ///< The other worker, or the root of a broadcast. Unused for an all-gather.
  const std::byte* source = nullptr;
  std::byte* destination = nullptr;
  std::size_t bytes = 0;  ///< For an all-gather, the size of each worker's share.
};

struct GpuEventDeleter {
  NcclDevice* device = nullptr;
  void operator()(NcclDevice::Mark mark) const noexcept { device->release(mark); }
};
using OwnedGpuEvent = std::unique_ptr<void, GpuEventDeleter>;

[[nodiscard]] inline OwnedGpuEvent record_gpu_event(NcclDevice& device, NcclDevice::Stream stream) {
  return {device.mark(stream), GpuEventDeleter{&device}};
}

struct NcclWork {
  Record record;
  OperationHeader header;
  Rank partner = kNoRank;  ///< The other worker of a point-to-point transfer, or `kNoRank` if all workers take part.
  /// An event on the stream that produces the inputs. Null if `calls` is empty, or if `order` or `on_hosts` is set.
  OwnedGpuEvent ready;
  /// Used instead of `ready` for a transfer that works in place on GPU buffers. Such a transfer counts as complete once
  /// it is enqueued on NCCL's stream.
  std::optional<StreamOrder> order;
  /// Starts an operation on host memory, which NCCL never sees.
  std::function<OperationHandle(Communicator& hosts)> on_hosts;
  std::vector<NcclCall> calls;
  std::uint64_t sent = 0;  ///< The payload bytes, counted as if the operation followed its `Schedule`.
  std::uint64_t received = 0;

  [[nodiscard]] bool is_send() const noexcept { return record->kind() == OperationKind::kSend; }
  /// Completes the operation. The notified caller may abandon the communicator at once, so this object must already
  /// have been removed from every queue.
  void complete(OperationBook& book) const {
    book.count_sent(sent);
    book.count_received(received);
    record->add_moved(sent + received);
    book.complete(record);
  }
};

}  // namespace concerto
