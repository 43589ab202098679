// A test set that stays on a GPU from epoch to epoch, so that only the sums of its metrics reach the host.
#pragma once

#include <map>

#include "train/metrics/ranking.hpp"

namespace concerto {

class ResidentTestSet {
 public:
  /// Returns what Scorer::resident should be: null without a GPU, or if that has no room. `part` must be the same in
  /// each call. `loaded_seen` is the training set by user, or null if the backend does not have it.
  [[nodiscard]] ResidentTestSet* load(Backend& backend, const HeldOut& part, const Buffer* loaded_seen);
  [[nodiscard]] bool is_loaded() const noexcept { return entries_ != nullptr; }

  [[nodiscard]] ErrorSums errors(const Scorer& scorer) const;
  /// Returns false, and adds nothing, if the host has to measure the lists.
  [[nodiscard]] bool rank(const Scorer& scorer, const HeldOut& part, const CompressedRows& seen, RowIndex one_in,
                          RankingSums& sums);

 private:
  struct Ranking {
    RowIndex users = 0;
    std::unique_ptr<DeviceRanking> on_device;
  };

  std::unique_ptr<Buffer> entries_;
  const Buffer* seen_ = nullptr;
  std::unique_ptr<Buffer> own_seen_;  ///< SGD has its training set in a grid, so its rankings need this copy.
  std::map<std::pair<std::string, RowIndex>, Ranking> rankings_;  ///< by the names of the metrics and the sample
};

}  // namespace concerto
