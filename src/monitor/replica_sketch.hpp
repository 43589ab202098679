// Estimates the consistency index during training, without sending the sampled rows anywhere.
//
// A count sketch is linear and preserves distances on average. The sketches of the rows that each worker owns therefore
// add up to the sketch of the owners' state, with which the sketch of each replica is compared.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>

namespace concerto::monitor {

struct ReplicaSketch {
  /// The distance has a relative standard error of 1 / sqrt(2 * kBuckets).
  static constexpr std::size_t kBuckets = 32;

  std::uint64_t sample = 0;  ///< the same number on all workers
  std::array<float, kBuckets> replica{};
  std::array<float, kBuckets> owned{};
  double owned_squares = 0.0;
  bool operator==(const ReplicaSketch&) const = default;
};

/// `values` has rows of equal length, and `owners` names the owner of each.
[[nodiscard]] ReplicaSketch sketch_of(std::uint64_t sample, std::span<const float> values,
                                      std::span<const std::uint32_t> owners, std::uint32_t self);

/// From the sketches of one sample on all workers, which count equally.
[[nodiscard]] double estimate_consistency(std::span<const ReplicaSketch> sketches);

}  // namespace concerto::monitor
