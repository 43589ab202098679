// The records of epochs where ranks have no common end of one: those that the coordinator has made
// (services/epoch_service.hpp), or the times of own sweeps. Any rank may come to write the report, so a newcomer is
// told of those before it.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "concerto/train/state.hpp"

namespace concerto {

[[nodiscard]] std::vector<std::byte> encode_records(std::span<const EpochRecord> records);
/// Nothing for other bytes than those.
[[nodiscard]] std::optional<std::vector<EpochRecord>> parse_records(std::span<const std::byte> bytes);

class EpochHistory {
 public:
  /// `earlier`: of a run that was resumed.
  explicit EpochHistory(std::vector<EpochRecord> earlier = {}) : records_(std::move(earlier)) {}

  /// This rank has finished its sweep of that epoch, from 1.
  const EpochRecord& add(std::uint32_t epoch, double seconds);
  /// Those that are missing up to `epoch` have taken no time.
  void extend_to(std::uint32_t epoch);
  /// Takes the record if it is the next, or of an epoch that has no figures here.
  void offer(EpochRecord record);
  /// As far as no later one has figures.
  void drop_unmeasured_after(std::uint32_t epoch);
  /// From epoch 1, without a gap.
  [[nodiscard]] const std::vector<EpochRecord>& records() const noexcept { return records_; }

  /// For a newcomer: the first records, as many as fit into `most_bytes`.
  [[nodiscard]] std::vector<std::byte> encode(std::size_t most_bytes) const;
  /// Takes those of another's that have no time here. False: they are no such bytes.
  [[nodiscard]] bool merge(std::span<const std::byte> bytes);

  // For snapshots that are taken while ranks train.
  /// 0: none is taken.
  void count_snapshots_up_to(std::uint32_t epoch) noexcept { last_of_snapshots_ = epoch; }
  /// What one counts as whose blocks have all reached that epoch. Records may be some epochs behind for good.
  [[nodiscard]] std::uint32_t epoch_of_snapshot(std::uint32_t reached) const noexcept {
    return std::min(reached, last_of_snapshots_);
  }
  void score_by(const Metric& stop_metric) { stop_metric_ = stop_metric; }
  /// With that epoch as the last and the best.
  [[nodiscard]] TrainingCourse course_at(std::uint32_t epoch) const;

 private:
  std::vector<EpochRecord> records_;
  std::uint32_t last_of_snapshots_ = std::numeric_limits<std::uint32_t>::max();
  Metric stop_metric_;
};

}  // namespace concerto
