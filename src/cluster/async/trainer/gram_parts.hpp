// Lets the workers share the work on a Gram matrix. Each owner sums the blocks that it solves in a half-sweep, and
// sends that part with their versions. A reader uses the parts whose versions it holds, and sums the other blocks
// itself. A part that is lost or late therefore costs only time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <utility>
#include <vector>

#include "cluster/async/trainer/asynchronous.hpp"
#include "train/solvers/row_solver.hpp"

namespace concerto {

struct GramPart {
  std::vector<std::pair<BlockId, Version>> blocks;
  std::vector<float> sum;  ///< The upper triangle, in the layout of `PackedGram`.

  void add(std::span<const float> more);
  [[nodiscard]] std::vector<std::byte> encode() const;
};

class GramParts {
 public:
  GramParts(const BlockPlan& plan, std::uint32_t rank) : plan_(plan), floats_(SystemLayout{rank}.gram_floats()) {}

  /// Stores a received part, keeping only the newest for each worker and matrix. Returns false if the bytes are
  /// malformed.
  [[nodiscard]] bool add_received(Rank from, std::span<const std::byte> bytes);
  /// Adds up the parts that match this worker's replicas of `blocks`, which are all blocks of one matrix.
  [[nodiscard]] PartialGram sum_matching_parts(std::span<const BlockId> blocks, const Replicator& replicator) const;

 private:
  const BlockPlan& plan_;
  std::size_t floats_;
  std::map<std::pair<Rank, Side>, GramPart> parts_;
};

}  // namespace concerto
