// The records of epochs where ranks have no common end of one: each keeps the times of its own sweeps. Any rank may
// come to write the report, so a newcomer is told of those before it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>
#include <vector>

#include "concerto/train/trainer.hpp"

namespace concerto {

class EpochHistory {
 public:
  /// `earlier`: of a run that was resumed.
  explicit EpochHistory(std::vector<EpochRecord> earlier = {}) : records_(std::move(earlier)) {}

  /// This rank has finished its sweep of that epoch, from 1.
  const EpochRecord& add(std::uint32_t epoch, double seconds);
  /// Those that are missing up to `epoch` have taken no time.
  void extend_to(std::uint32_t epoch);
  /// From epoch 1, without a gap.
  [[nodiscard]] const std::vector<EpochRecord>& records() const noexcept { return records_; }

  /// For a newcomer: the first records, as many as fit into `most_bytes`.
  [[nodiscard]] std::vector<std::byte> encode(std::size_t most_bytes) const;
  /// Takes those of another's that have no time here. False: they are no such bytes.
  [[nodiscard]] bool merge(std::span<const std::byte> bytes);

 private:
  std::vector<EpochRecord> records_;
};

}  // namespace concerto
