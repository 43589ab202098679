// Implements the count sketch. Each value is added to a random bucket with a random sign. The generator is seeded with
// the sample's number, so all workers make the same choices.
#include "monitor/replica_sketch.hpp"

#include <algorithm>
#include <cmath>
#include <random>

namespace concerto::monitor {

ReplicaSketch make_replica_sketch(std::uint64_t sample, std::span<const float> values,
                                  std::span<const std::uint32_t> owners, std::uint32_t self) {
  ReplicaSketch sketch{sample};
  std::mt19937_64 random(sample);
  for (std::size_t k = 0; k < values.size(); ++k) {
    const std::uint64_t bits = random();
    const std::size_t bucket = (bits >> 1U) % ReplicaSketch::kBuckets;
    const float value = (bits & 1U) != 0 ? values[k] : -values[k];
    sketch.replica[bucket] += value;
    if (owners[k * owners.size() / values.size()] != self) continue;
    sketch.owned[bucket] += value;
    sketch.owned_squares += double{value} * value;
  }
  return sketch;
}

double estimate_consistency(std::span<const ReplicaSketch> sketches) {
  std::array<double, ReplicaSketch::kBuckets> owners{};
  double squares = 0.0;
  for (const ReplicaSketch& sketch : sketches) {
    squares += sketch.owned_squares;
    std::ranges::transform(owners, sketch.owned, owners.begin(), std::plus());
  }
  double sum = 0.0;
  for (const ReplicaSketch& sketch : sketches) {
    double distance = 0.0;
    for (std::size_t k = 0; k < owners.size(); ++k) distance += std::pow(sketch.replica[k] - owners[k], 2);
    if (distance == 0.0 || distance < squares) sum += distance == 0.0 ? 1.0 : 1.0 - std::sqrt(distance / squares);
  }
  return sum / static_cast<double>(sketches.size());
}

}  // namespace concerto::monitor
