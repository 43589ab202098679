// Memory that training steps write and read, and that collectives transfer between workers.
//
// On a CPU it is host memory. On a GPU it is device memory, which NCCL uses in place, synchronized by device events.
// Other transports use a staging copy on the host.
#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <vector>

#include "base/gpu/stream_order.hpp"
#include "train/training_run.hpp"

namespace concerto {

/// A range of consecutive floats in a buffer.
struct BufferPart {
  std::size_t first = 0;
  std::size_t size = 0;
  [[nodiscard]] std::size_t end() const noexcept { return first + size; }
};

class ExchangeBuffer {
 public:
  /// Up to `transfers` transfers, numbered from 0, may use parts of the buffer at the same time. `run` must outlive the
  /// buffer.
  explicit ExchangeBuffer(TrainingRun& run, std::size_t transfers = 1);

  /// Makes room for `floats` values. The contents may be lost.
  void reserve(std::size_t floats);
  /// Returns the memory of `part` that the backend reads and writes.
  [[nodiscard]] std::span<float> floats(BufferPart part);
  /// Returns the memory of `part` that the communicator reads and writes.
  [[nodiscard]] std::span<std::byte> bytes(BufferPart part);

  /// Hands `part` to a transfer. The backend work issued so far must fill `part`, and must be the last to use the parts
  /// that the transfer will write.
  void release_to_transfer(BufferPart part, std::size_t transfer = 0);
  /// Makes the received `part` visible to later backend work. Call this once the transfer's handle is done.
  void acquire_from_transfer(BufferPart part, std::size_t transfer = 0);
  [[nodiscard]] StreamOrder order(std::size_t transfer = 0) const;

 private:
  struct Events {
    std::unique_ptr<DeviceEvent> ready;
    std::unique_ptr<DeviceEvent> done;
  };
  [[nodiscard]] std::span<float> on_host(BufferPart part) { return std::span(host_).subspan(part.first, part.size); }

  TrainingRun* run_;
  std::vector<float> host_;
  std::unique_ptr<DeviceMemory> device_;
  std::vector<Events> events_;
};

/// The layout of an all-gather to which worker k contributes `floats[k]` values. Offsets are relative to the first byte
/// of the all-gather. If it runs in place, each block is padded to the length of the longest.
struct GatherLayout {
  GatherLayout(std::span<const std::size_t> floats, bool is_in_place);

  [[nodiscard]] BufferPart part_of(Rank worker) const {
    return {blocks[worker].offset / sizeof(float), blocks[worker].bytes / sizeof(float)};
  }

  std::vector<GatherBlock> blocks;
  std::size_t size = 0;  ///< The total size in floats.
};

/// Rounds `floats` up to a multiple of 16 bytes, because NCCL copies 16 bytes at a time between buffers with this
/// alignment.
[[nodiscard]] constexpr std::size_t aligned_floats(std::size_t floats) noexcept {
  return (floats + 3) / 4 * 4;
}

}  // namespace concerto
