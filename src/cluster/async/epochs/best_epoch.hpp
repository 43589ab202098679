// Early stopping for asynchronous training, where an epoch's record arrives after training has moved on. Each worker
// keeps a copy of the factors that it measured, until the record shows whether that epoch was the best.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "train/adopted_course.hpp"

namespace concerto {

class RankSteps;

/// The user rows of the best epoch that a worker keeps if the users are partitioned.
struct OwnUsers {
  std::vector<RowRange> rows;
  std::size_t row_floats = 0;
};

class BestEpoch {
 public:
  BestEpoch(Metric metric, std::uint32_t stop_after) : metric_(std::move(metric)), stop_after_(stop_after) {}

  /// Adds a copy of the factors for an epoch, or more users to an existing copy. Up to three copies are kept while they
  /// wait for their records, or more if they are small.
  void add_candidate(std::uint32_t epoch, EpochFactors factors);
  /// Updates the best epoch from a record. Call this once for each record, in order.
  void update_best(const EpochRecord& record);

  /// Returns the best epoch, or 0 if there is none yet.
  [[nodiscard]] std::uint32_t epoch() const noexcept { return epoch_; }
  [[nodiscard]] bool should_stop_early() const noexcept { return should_stop_early_; }

  /// Writes the best epoch and this worker's copy of its factors to `course`. Does nothing if this worker has no copy.
  void copy_best_to(AdoptedCourse& course) const;
  /// Assembles the best epoch in `course`, and must be called by all members. The items come from the copy closest to
  /// that epoch. Each worker gets all users, or only those in `own`. Throws Error{kIo} as `RankSteps` does.
  void gather(RankSteps& steps, AdoptedCourse& course, std::optional<OwnUsers> own = std::nullopt) const;

 private:
  Metric metric_;
  std::uint32_t stop_after_;
  std::map<std::uint32_t, std::shared_ptr<EpochFactors>> candidates_;
  std::shared_ptr<const EpochFactors> best_;
  std::uint32_t epoch_ = 0;
  double score_ = 0.0;
  std::uint32_t distance_ = 0;  ///< The number of epochs between `epoch_` and the epoch of the copy `best_`.
  std::uint32_t unscored_ = 0;  ///< The number of epochs since `epoch_` that had no score.
  EpochRecord last_;
  bool should_stop_early_ = false;
};

}  // namespace concerto
