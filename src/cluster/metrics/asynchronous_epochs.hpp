// The epoch records of an asynchronous run, whose workers do not finish epochs together. They are either the records
// that the coordinator has made (epoch_service.hpp), or the times of this worker's own sweeps. Any worker may end up
// writing the report, so a joining worker receives the records from before it joined.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "train/state.hpp"

namespace concerto {

[[nodiscard]] std::vector<std::byte> encode_records(std::span<const EpochRecord> records);
/// Parses the output of `encode_records`. Returns nullopt if the bytes are malformed.
[[nodiscard]] std::optional<std::vector<EpochRecord>> parse_records(std::span<const std::byte> bytes);

class EpochHistory {
 public:
  /// `earlier` holds the records from before the run was resumed.
  explicit EpochHistory(std::vector<EpochRecord> earlier = {}) : records_(std::move(earlier)) {}

  /// Records that this worker has finished its sweep of `epoch`, which counts from 1.
  const EpochRecord& add(std::uint32_t epoch, double seconds);
  /// Appends records with a time of 0 for the missing epochs up to `epoch`.
  void extend_to(std::uint32_t epoch);
  /// Adopts `record` if it is for the next epoch, or if it adds metrics or a time to an epoch that has no metrics yet.
  void merge_record(EpochRecord record);
  /// Removes the trailing records after `epoch` that have no metrics.
  void drop_unmeasured_after(std::uint32_t epoch);
  /// Returns the records from epoch 1, without gaps.
  [[nodiscard]] const std::vector<EpochRecord>& records() const noexcept { return records_; }

  /// Encodes the records for a joining worker. Later records are left out if they do not all fit into `most_bytes`.
  [[nodiscard]] std::vector<std::byte> encode(std::size_t most_bytes) const;
  /// Calls `merge_record()` with each record that another worker has encoded. Returns false if the bytes are malformed.
  [[nodiscard]] bool merge(std::span<const std::byte> bytes);

  // The remaining methods serve checkpoints that are taken while the workers keep training.
  /// Sets the highest epoch that a checkpoint may be labeled with. With 0, no checkpoint is taken.
  void limit_snapshot_epoch(std::uint32_t epoch) noexcept { max_snapshot_epoch_ = epoch; }
  /// Returns the epoch to label a checkpoint with if all its blocks have reached epoch `reached`. It can be lower,
  /// because the records may lag a few epochs behind for the whole run.
  [[nodiscard]] std::uint32_t epoch_of_snapshot(std::uint32_t reached) const noexcept {
    return std::min(reached, max_snapshot_epoch_);
  }
  void set_stop_metric(const Metric& stop_metric) { stop_metric_ = stop_metric; }
  /// Returns the training history up to `epoch`, with that epoch as both the last and the best one.
  [[nodiscard]] TrainingCourse history_until(std::uint32_t epoch) const;

 private:
  std::vector<EpochRecord> records_;
  std::uint32_t max_snapshot_epoch_ = std::numeric_limits<std::uint32_t>::max();
  Metric stop_metric_;
};

}  // namespace concerto
