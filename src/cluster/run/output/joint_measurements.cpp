// Computes the pair sample and the popularity baseline over all workers' interactions (see joint_measurements.hpp).
#include "cluster/run/output/joint_measurements.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "concerto/train/sharded_popularity.hpp"

namespace concerto {

PairSample sample_pairs_together(RankSteps& steps, const Dataset& train, const PairSample& stored,
                                 const RankShare& share, ThreadPool& pool) {
  constexpr std::size_t kNumbers = PairSample::kMost + 1;  // The count, followed by the values.
  std::vector<std::uint64_t> numbers(kNumbers * steps.ranks());
  PairSample mine = stored;
  steps.work_together([&] {
    if (mine.empty()) mine = sample_pairs(share.by_user, share.user_numbers, train.users(), train.items(), pool);
  });
  const std::span<std::uint64_t> own = std::span(numbers).subspan(kNumbers * steps.rank(), kNumbers);
  own.front() = mine.lowest.size();
  std::ranges::copy(mine.lowest, own.begin() + 1);
  std::vector<GatherBlock> blocks(steps.ranks());
  constexpr std::size_t kBytes = kNumbers * sizeof(std::uint64_t);
  for (Rank r = 0; r < steps.ranks(); ++r) blocks[r] = {r, r * kBytes, kBytes};
  steps.all_gather(std::as_writable_bytes(std::span(numbers)), blocks);
  std::vector<PairSample> all(steps.ranks());
  for (Rank r = 0; r < steps.ranks(); ++r) {
    const std::span<const std::uint64_t> theirs = std::span(numbers).subspan(kNumbers * r, kNumbers);
    const auto begin = theirs.begin() + 1;
    all[r].lowest.assign(begin, begin + static_cast<std::ptrdiff_t>(theirs.front()));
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
