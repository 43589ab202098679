// Keeps the candidate copies, selects the best epoch, and assembles it from all members (see best_epoch.hpp).
#include "cluster/async/epochs/best_epoch.hpp"

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <string>
#include <vector>

#include "base/codec/record.hpp"
#include "cluster/exchange/gathered_values.hpp"
#include "data/partition.hpp"

namespace concerto {
namespace {

constexpr std::size_t kMinCandidates = 3;
constexpr std::size_t kCandidateByteBudget = std::size_t{32} << 20U;

std::size_t row_runs_bytes(const EpochFactors::Rows& runs) {
  std::size_t bytes = 0;
  for (const auto& [first, run] : runs) bytes += run.size() * sizeof(float);
  return bytes;
}

/// Broadcasts the runs of consecutive rows that the member `root` has in `mine`, and adds those that `to` lacks. Other
/// members do not read `mine`.
void broadcast_row_runs(RankSteps& steps, Rank root, const EpochFactors::Rows& mine, EpochFactors::Rows& to) {
  std::vector<std::byte> bytes;
  for (const auto& [first, run] : mine) {
    if (steps.rank() == root && !to.contains(first)) append_fields(bytes, first, run);
  }
  broadcast_list(steps, root, bytes);
  for (RecordDecoder fields(bytes); !fields.is_at_end();) {
    const auto first = fields.next<RowIndex>();
    to.emplace(first, fields.next<std::vector<float>>());
  }
}

/// Broadcasts the runs of consecutive rows that the member `root` has, one run at a time. Copies the rows that are in
/// `missing` to `to`, and removes them from `missing`.
void broadcast_needed_rows(RankSteps& steps, Rank root, const EpochFactors::Rows& mine, OwnUsers& missing,
                           EpochFactors::Rows& to) {
  std::vector<RowIndex> firsts;
  for (const auto& [first, run] : mine) firsts.push_back(first);
  broadcast_list(steps, root, firsts);
  for (const RowIndex first : firsts) {
    std::vector<float> run = steps.rank() == root ? mine.at(first) : std::vector<float>{};
    broadcast_list(steps, root, run);
    const RowRange sent{first, static_cast<RowIndex>(first + run.size() / missing.row_floats)};
    for (const RowRange rows : rows_within(missing.rows, sent)) {
      const auto part =
          std::span(run).subspan((rows.begin - first) * missing.row_floats, rows.size() * missing.row_floats);
      to[rows.begin].assign(part.begin(), part.end());
    }
    missing.rows = rows_without(missing.rows, std::span(&sent, 1));
  }
}

}  // namespace

void BestEpoch::add_candidate(std::uint32_t epoch, EpochFactors factors) {
  if (const auto known = candidates_.find(epoch); known != candidates_.end()) {
    known->second->users.merge(factors.users);
    return;
  }
  candidates_.erase(candidates_.begin(), candidates_.upper_bound(last_.epoch));
  if (candidates_.size() >= kMinCandidates) {
    const auto newest = std::prev(candidates_.end());
    const std::size_t each = row_runs_bytes(newest->second->users) + row_runs_bytes(newest->second->items);
    if (each * candidates_.size() > kCandidateByteBudget) candidates_.erase(newest);
  }
  candidates_[epoch] = std::make_shared<EpochFactors>(std::move(factors));
}

void BestEpoch::update_best(const EpochRecord& record) {
  // While blocks change owners, consecutive epochs may be computed from the same sums. That does not mean that training
  // has stalled.
  const bool repeats =
      record.loss == last_.loss && record.validation == last_.validation && record.eval_seconds == last_.eval_seconds;
  last_ = record;
  const auto scored = std::ranges::find(record.validation, metric_.name, &std::pair<std::string, double>::first);
  if (scored == record.validation.end()) ++unscored_;
  if (scored == record.validation.end() || repeats) return;
  const double score = scored->second;
  if (epoch_ == 0 || (metric_.higher_is_better() ? score > score_ : score < score_)) {
    epoch_ = record.epoch;
    score_ = score;
    unscored_ = 0;
    // Choose the first copy at or after this epoch, or else the newest. `EpochLedger` chooses measurements in the same
    // way.
    auto chosen = candidates_.lower_bound(epoch_);
    if (chosen == candidates_.end() && !candidates_.empty()) --chosen;
    if (chosen != candidates_.end()) {
      best_ = chosen->second;
      distance_ = std::max(chosen->first, epoch_) - std::min(chosen->first, epoch_);
    }
  }
  should_stop_early_ = record.epoch - epoch_ >= stop_after_ + unscored_;
}

void BestEpoch::copy_best_to(AdoptedCourse& course) const {
  if (!best_) return;
  course.best_epoch = epoch_;
  course.best_score = score_;
  course.best = *best_;
}

void BestEpoch::gather(RankSteps& steps, AdoptedCourse& course, std::optional<OwnUsers> own) const {
  struct BestCopySummary {
    double score;
    std::uint32_t epoch;
    std::uint32_t distance;
    std::uint32_t is_settled;
    std::uint32_t should_stop_early;
  };
  const EpochFactors none;
  const EpochFactors& mine = best_ ? *best_ : none;
  const std::vector<BestCopySummary> all = all_gather_values(
      steps,
      BestCopySummary{score_, best_ ? epoch_ : 0, distance_, mine.is_settled ? 1U : 0U, should_stop_early_ ? 1U : 0U});
  std::vector<Rank> holders;
  for (Rank place = 0; place < all.size(); ++place) {
    if (all[place].epoch > 0 && (holders.empty() || all[place].epoch == all[holders[0]].epoch))
      holders.push_back(place);
  }
  if (holders.empty()) return;
  const BestCopySummary& first = all[holders.front()];
  course.best_epoch = first.epoch;
  course.best_score = first.score;
  course.stopped_early = first.should_stop_early != 0;
  course.best.is_settled = true;
  std::ranges::sort(holders, {}, [&](Rank place) { return std::pair(all[place].distance, place); });
  broadcast_row_runs(steps, holders.front(), mine.items, course.best.items);
  for (const Rank place : holders) {
    course.best.is_settled &= all[place].is_settled != 0 && all[place].distance == all[holders.front()].distance;
    own ? broadcast_needed_rows(steps, place, mine.users, *own, course.best.users)
        : broadcast_row_runs(steps, place, mine.users, course.best.users);
  }
}

}  // namespace concerto
