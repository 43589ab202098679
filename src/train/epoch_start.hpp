// The factors with which a worker on a GPU began an epoch, in a copy on the GPU.
//
// Kernels and collectives are queued before their inputs have arrived. After a lost worker, everything that the epoch
// wrote may therefore be wrong, and the worker returns to this copy. Partitioned users are not copied, because they can
// be solved again or have replicas. The copy also lets the host read a checkpoint while the GPU trains the next epoch.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <vector>

#include "concerto/train/state.hpp"

#include "train/training_run.hpp"

namespace concerto {

class EpochStart {
 public:
  /// The run has a device, and outlives this.
  explicit EpochStart(TrainingRun& run);
  /// Whether the device has room for one, beside all that an epoch needs.
  [[nodiscard]] static bool fits(const TrainingRun& run);

  /// Returns the tables and their clocks to the start. Partitioned users that were changed belong to no epoch.
  void roll_back();
  /// The table as it was, with its rates. The side is not partitioned. It does not wait for the work of the epoch.
  [[nodiscard]] TableState read(Side side) const;
  [[nodiscard]] const std::vector<std::uint32_t>& clocks(Side side) const { return of(side).clocks; }
  [[nodiscard]] const std::vector<std::uint32_t>& kept_clocks(Side side) const { return of(side).kept_clocks; }

 private:
  struct Table {
    std::vector<RowRun> runs;
    std::unique_ptr<DeviceMemory> rows;
    std::function<void()> restore_map;
    std::vector<std::uint32_t> clocks;
    std::vector<std::uint32_t> kept_clocks;
  };
  [[nodiscard]] const Table& of(Side side) const { return tables_[static_cast<std::size_t>(side)]; }

  TrainingRun* run_;
  std::array<Table, 2> tables_;
  std::unique_ptr<DeviceEvent> copied_;
};

}  // namespace concerto
