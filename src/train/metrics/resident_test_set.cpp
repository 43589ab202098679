// Computes test metrics on a GPU (see resident_test_set.hpp).
#include "train/metrics/resident_test_set.hpp"

#include "compute/device.hpp"

namespace concerto {
namespace {

/// Estimates the GPU memory that `matrix` needs, including the per-user denominators of a few metrics.
std::uint64_t estimate_device_bytes(const CompressedRows& matrix) {
  return matrix.columns.size_bytes() + matrix.values.size_bytes() + 8 * matrix.offsets.size_bytes();
}

}  // namespace

ResidentTestSet* ResidentTestSet::load(Backend& backend, const HeldOut& part, const Buffer* loaded_seen) {
  Device* const device = device_of(backend);
  if (!is_loaded() && device != nullptr &&
      device->has_room_for(estimate_device_bytes(part.known.view()) + std::span(part.unknown).size_bytes()))
    entries_ = device->load_test_set(part);
  seen_ = loaded_seen != nullptr ? loaded_seen : own_seen_.get();
  return is_loaded() ? this : nullptr;
}

ErrorSums ResidentTestSet::errors(const Scorer& scorer) const {
  return device_of(*scorer.backend)
      ->test_errors(*entries_, *scorer.users, *scorer.items, scorer.mean, scorer.low, scorer.high);
}

bool ResidentTestSet::add_ranking_metrics(const Scorer& scorer, const HeldOut& part, const CompressedRows& seen,
                                          RowIndex one_in, RankingSums& sums) {
  Device& device = *device_of(*scorer.backend);
  if (scorer.top_k || sums.keeps_users() || sums.includes_shown()) return false;
  if (seen_ == nullptr && !sums.includes_seen()) {
    const CompressedRows pairs{seen.rows, seen.column_count, seen.offsets, seen.columns, {}};
    if (!device.has_room_for(estimate_device_bytes(pairs))) return false;
    own_seen_ = scorer.backend->load_ratings(pairs);
    seen_ = own_seen_.get();
  }
  Ranking& ranking = rankings_[{sums.names(), one_in}];
  if (!ranking.on_device) {
    const RankingTask task = sums.task_for(part, seen, one_in);
    ranking = {static_cast<RowIndex>(task.users.size()), device.make_ranking(*entries_, task, scorer.item_order)};
  }
  // The host waits for the GPU about once a second, so that a long evaluation can report its progress.
  const double work_of_user = static_cast<double>(scorer.items->bytes()) / sizeof(float);
  const auto batch = static_cast<RowIndex>(std::clamp(scorer.backend->work_per_second() / work_of_user, 64.0, 1e9));
  const std::vector<ListTotals*> totals = sums.add_users(ranking.users);
  LongStep step = ranking_step();
  for (RowRange some; some.end < ranking.users; step.set_progress(some.end, ranking.users)) {
    some = {some.end, some.end + std::min(batch, ranking.users - some.end)};
    ranking.on_device->measure(*scorer.users, *scorer.items, sums.includes_seen() ? nullptr : seen_, some, totals);
    device.finish();
  }
  return true;
}

}  // namespace concerto
