// The buffer of one round: the pieces that a step packs for its peers, and those that come from them.
//
// On a CPU it is host memory. On a GPU it is device memory, which NCCL uses in place, ordered by device events. Other
// transports use a copy on the host.
#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <vector>

#include "base/gpu/stream_order.hpp"
#include "comm/communicator.hpp"
#include "train/backend_arrays.hpp"

namespace concerto {

/// The sizes of a round's pieces, in rows of `width` floats.
struct RoundShape {
  std::vector<RowRange> to;    ///< By peer, its rows of the outgoing array. They may overlap.
  std::vector<RowRange> from;  ///< By peer, its rows of the incoming array.
  std::size_t width = 1;
};

/// Returns consecutive ranges of these sizes.
[[nodiscard]] std::vector<RowRange> back_to_back(std::span<const RowIndex> sizes);

class Transfer {
 public:
  /// `self` is this worker's position. The piece that it sends to itself is only copied.
  Transfer(Backend& backend, Rank self);

  /// Begins a round, and returns the array that its step must fill.
  [[nodiscard]] std::span<float> lay_out(RoundShape shape, bool is_in_place);
  /// Hands the outgoing array to the exchange, once the backend work that was issued so far has filled it.
  void release();
  /// These two are the arguments of the exchange.
  [[nodiscard]] Pieces pieces();
  [[nodiscard]] StreamOrder order() const;
  [[nodiscard]] bool is_in_place() const noexcept { return is_in_place_; }
  /// Returns the incoming array, and makes it visible to later backend work. Call this once the exchange is done, or
  /// in its place if no other worker has a piece.
  [[nodiscard]] std::span<float> acquire();

 private:
  [[nodiscard]] bool is_staged() const noexcept { return device_ != nullptr && !is_in_place_; }

  Backend* backend_;
  Device* device_;
  Rank self_;
  RoundShape shape_;
  bool is_in_place_ = false;
  std::size_t outgoing_ = 0;  ///< The number of floats, after which the incoming array begins.
  BackendFloats floats_;
  std::vector<float> staged_;
  std::unique_ptr<DeviceEvent> ready_;
  std::unique_ptr<DeviceEvent> done_;
};

}  // namespace concerto
