// What a rank of `concerto train` keeps of a run that cannot go on, and what it says of that.
#pragma once

#include <exception>
#include <memory>
#include <optional>

#include "concerto/data/dataset.hpp"
#include "concerto/model/model.hpp"

#include "app/commands/train/train_run.hpp"
#include "cluster/recovery/survivors.hpp"
#include "cluster/run/ranked_training.hpp"
#include "pipeline/publication.hpp"

namespace concerto {

/// How far a rank has come.
struct RankAchievement {
  std::optional<Model> model;  ///< training is over
  std::optional<Fate> fate;    ///< and the model is judged
};

/// For the first member while all write the model: a survivor must not look at its place during a commit. nullptr where
/// the turn cannot be had, which is no reason not to write.
[[nodiscard]] std::unique_ptr<SurvivorsTurn> hold_off_survivors(const Config& config);
/// For its successor: the turn that it may have had keeps nobody waiting.
void break_survivors_turn(const Config& config);

class LastEpochKeeper {
 public:
  /// Before training. What is given outlives this.
  LastEpochKeeper(TrainRun& run, RankedTraining& training);

  /// Writes the last complete epoch, unless another survivor has, and says where it is or why there is none. What goes
  /// wrong is a warning: the run ends with `failure`. A rank that is expelled writes nothing, and one that is cut off
  /// from members that live writes beside the model.
  void keep(const std::exception& failure, RankAchievement achieved);

 private:
  void write_in_turn(RankAchievement achieved, bool may_go_on);
  [[nodiscard]] Model salvaged_model();

  TrainRun& run_;
  RankedTraining& training_;
  ModelPlaces places_;
  RunPresence presence_;
};

}  // namespace concerto
