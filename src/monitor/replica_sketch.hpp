// Estimates the consistency index (how closely the replicas agree with the owners' rows) during training, without
// sending the sampled rows over the network.
//
// A count sketch is linear and preserves distances in expectation. The sketches of the rows that each worker owns
// therefore add up to a sketch of the owners' state, and the sketch of each replica is compared with that sum.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>

namespace concerto::monitor {

struct ReplicaSketch {
  /// The estimated distance has a relative standard error of 1 / sqrt(2 * kBuckets).
  static constexpr std::size_t kBuckets = 32;

  std::uint64_t sample = 0;  ///< The sample's number, which is the same on all workers.
  std::array<float, kBuckets> replica{};
  std::array<float, kBuckets> owned{};
  double owned_squares = 0.0;
  bool operator==(const ReplicaSketch&) const = default;
};

/// Sketches one worker's copy of the sampled rows. `values` holds rows of equal length, `owners` gives the owner of
/// each row, and `self` is this worker.
[[nodiscard]] ReplicaSketch make_replica_sketch(std::uint64_t sample, std::span<const float> values,
                                                std::span<const std::uint32_t> owners, std::uint32_t self);

/// Returns the consistency index from all workers' sketches of one sample. Each worker has the same weight.
[[nodiscard]] double estimate_consistency(std::span<const ReplicaSketch> sketches);

}  // namespace concerto::monitor
