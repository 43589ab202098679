// Computes the pair sample and the popularity baseline over all workers' interactions (see joint_measurements.hpp).
#include "cluster/run/output/joint_measurements.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <span>
#include <vector>

#include "cluster/exchange/gathered_values.hpp"
#include "cluster/sync/sharded_popularity.hpp"
#include "data/pair_sample.hpp"

namespace concerto {

PairSample sample_pairs_together(RankSteps& steps, const Dataset& train, const PairSample& stored,
                                 const RankShare& share, ThreadPool& pool) {
  PairSample mine = stored;
  steps.work_together([&] {
    if (mine.empty()) mine = sample_pairs(share.by_user, share.user_numbers, train.users(), train.items(), pool);
  });
  // The count, followed by the values.
  std::array<std::uint64_t, PairSample::kMost + 1> own{mine.lowest.size()};
  std::ranges::copy(mine.lowest, own.begin() + 1);
  std::vector<PairSample> all;
  for (const auto& theirs : all_gather_values(steps, own)) {
    const std::span<const std::uint64_t> lowest = std::span(theirs).subspan(1, theirs.front());
    all.emplace_back().lowest.assign(lowest.begin(), lowest.end());
  }
  return sample_of_all(all);
}

std::optional<MetricValues> evaluate_popularity_together(RankSteps& steps, const Dataset& train,
                                                         const ShardedTrainer& trainer, const TrainOptions& options) {
  const RankShare share = trainer.share();
  if (share.test == nullptr) return std::nullopt;
  const ShardPlan plan = trainer.model_plan();
  ShardedPopularity measured(train, plan, steps.rank(), share, options.metrics);
  Exchange items;
  steps.work_together([&] { items = measured.item_sums(); });
  steps.all_gather(items.buffer, items.blocks);
  Exchange users;
  steps.work_together([&] { users = measured.user_sums(); });
  steps.all_gather(users.buffer, users.blocks);
  return measured.values();
}

}  // namespace concerto
