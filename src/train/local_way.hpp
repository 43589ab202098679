// The ways of one process, which owns all rows: nothing travels, and the host's tables are those of the last complete
// epoch, whatever steps have done since.
#pragma once

#include <cstdint>
#include <memory>

#include "train/training_way.hpp"

namespace concerto {

class LocalWay : public TrainingWay {
 public:
  /// How many steps a sweep has, numbered from 0 as rounds.
  [[nodiscard]] virtual std::uint32_t steps(Side side) const = 0;
  void end_epoch() override;

 protected:
  explicit LocalWay(TrainingRun& run) : run_(run) {}
  TrainingRun& run_;
};

/// Loads the run's entries as the solver wants them: both orientations, or for sgd one grid of the whole matrix.
[[nodiscard]] std::unique_ptr<LocalWay> make_local_way(TrainingRun& run);

}  // namespace concerto
