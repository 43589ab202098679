// Early stopping where the record of an epoch comes when training has gone on: a rank keeps a copy of what it has
// measured until the record says whether that was the best.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "concerto/train/adopted_course.hpp"

namespace concerto {

class RankSteps;

/// The users that a worker keeps of the best epoch if they are partitioned.
struct OwnUsers {
  std::vector<RowRange> rows;
  std::size_t row_floats = 0;
};

class BestEpoch {
 public:
  BestEpoch(Metric metric, std::uint32_t stop_after) : metric_(std::move(metric)), stop_after_(stop_after) {}

  /// A copy for that epoch, or more users of one. Of those that wait for their records three are kept, more while they
  /// are small.
  void offer(std::uint32_t epoch, EpochFactors factors);
  /// Each record once, in order.
  void judge(const EpochRecord& record);

  /// 0: none yet.
  [[nodiscard]] std::uint32_t epoch() const noexcept { return epoch_; }
  [[nodiscard]] bool has_waited_in_vain() const noexcept { return has_waited_in_vain_; }

  /// Puts the best epoch into `course` with what this rank has of it, if anything.
  void describe(AdoptedCourse& course) const;
  /// The same on all members: the items of the copy nearest to it, and everybody's users or only the `own`. Error{kIo}
  /// as of RankSteps.
  void gather(RankSteps& steps, AdoptedCourse& course, std::optional<OwnUsers> own = std::nullopt) const;

 private:
  Metric metric_;
  std::uint32_t stop_after_;
  std::map<std::uint32_t, std::shared_ptr<EpochFactors>> candidates_;
  std::shared_ptr<const EpochFactors> best_;
  std::uint32_t epoch_ = 0;
  double score_ = 0.0;
  std::uint32_t distance_ = 0;  ///< from it to the epoch of `best_`
  std::uint32_t unscored_ = 0;  ///< So many epochs since then have had no score.
  EpochRecord last_;
  bool has_waited_in_vain_ = false;
};

}  // namespace concerto
