// A copy, in GPU memory, of the factors with which a worker began an epoch.
//
// Kernels and collectives are queued before their inputs have arrived. After a worker is lost, everything that the
// epoch wrote may therefore be wrong, and the surviving worker rolls back to this copy. Partitioned users are not
// copied, because they can be solved again or have replicas. The copy also lets the host read a checkpoint while the
// GPU trains the next epoch.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <vector>

#include "train/state.hpp"
#include "train/training_run.hpp"

namespace concerto {

class EpochStartCopy {
 public:
  /// Copies the current factors. `run` must have a device, and must outlive this object.
  explicit EpochStartCopy(TrainingRun& run);
  /// Returns true if the device has room for the copy, in addition to everything that an epoch needs.
  [[nodiscard]] static bool fits(const TrainingRun& run);

  /// Restores the factor matrices and their block clocks to the start of the epoch. Blocks of partitioned users that
  /// have changed cannot be restored, and get `kNoClock`.
  void roll_back();
  /// Downloads the saved factors and rates of `side`, which must not be partitioned. Does not wait for the work of the
  /// current epoch.
  [[nodiscard]] TableState read(Side side) const;
  [[nodiscard]] const std::vector<std::uint32_t>& clocks(Side side) const { return saved_table(side).clocks; }
  [[nodiscard]] const std::vector<std::uint32_t>& kept_clocks(Side side) const { return saved_table(side).kept_clocks; }

 private:
  struct Table {
    std::vector<RowRun> runs;
    std::unique_ptr<DeviceMemory> rows;
    std::function<void()> restore_map;
    std::vector<std::uint32_t> clocks;
    std::vector<std::uint32_t> kept_clocks;
  };
  [[nodiscard]] const Table& saved_table(Side side) const { return tables_[static_cast<std::size_t>(side)]; }

  TrainingRun* run_;
  std::array<Table, 2> tables_;
  std::unique_ptr<DeviceEvent> copied_;
};

}  // namespace concerto
