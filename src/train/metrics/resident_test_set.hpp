// A test set that stays on a GPU from epoch to epoch, so that only the sums of its metrics reach the host.
#pragma once

#include <map>

#include "train/metrics/ranking.hpp"

namespace concerto {

class ResidentTestSet {
 public:
  /// Copies the test set to the GPU unless it is already there, and returns the value for `Scorer::resident`. Returns
  /// null if there is no GPU or it has too little memory. `part` must be the same in each call. `loaded_seen` is the
  /// training set grouped by user, or null if the backend does not have it.
  [[nodiscard]] ResidentTestSet* load(Backend& backend, const HeldOut& part, const Buffer* loaded_seen);
  [[nodiscard]] bool is_loaded() const noexcept { return entries_ != nullptr; }

  [[nodiscard]] ErrorSums errors(const Scorer& scorer) const;
  /// Adds the ranking metrics to `sums`. Returns false, and adds nothing, if they have to be computed on the host.
  [[nodiscard]] bool add_ranking_metrics(const Scorer& scorer, const HeldOut& part, const CompressedRows& seen,
                                         RowIndex one_in, RankingSums& sums);

 private:
  struct Ranking {
    RowIndex users = 0;
    std::unique_ptr<DeviceRanking> on_device;
  };

  std::unique_ptr<Buffer> entries_;
  const Buffer* seen_ = nullptr;
  /// A copy of the training set by user. Rankings need it with SGD, which stores the training set as a grid.
  std::unique_ptr<Buffer> own_seen_;
  /// Keyed by the names of the metrics and by the sampling interval (one in how many users is ranked).
  std::map<std::pair<std::string, RowIndex>, Ranking> rankings_;
};

}  // namespace concerto
