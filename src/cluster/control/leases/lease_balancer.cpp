// Collects speed reports into rounds, and decides from these rounds which blocks to move (see lease_balancer.hpp).
#include "cluster/control/leases/lease_balancer.hpp"

#include <algorithm>
#include <cmath>
#include <limits>
#include <numeric>
#include <utility>

#include <fmt/format.h>

#include "cluster/control/leases/lease_bugs.hpp"
#include "cluster/placement/makespan.hpp"
#include "planted_node.hpp"

namespace concerto {
namespace {

/// After the start of a run, blocks are moved only if that pays off in this many consecutive rounds of speed reports
/// for one matrix, or in half as many rounds for both matrices. The initial estimate and its correction need fewer
/// rounds.
constexpr std::size_t kSustainedRounds = 6;
constexpr double kSustainedGain = 0.1;
constexpr double kEstimatedGain = 0.3;
/// Lower thresholds that apply soon after the first rebalancing, which was based on the least information.
constexpr std::size_t kCorrectingRounds = 2;
constexpr double kCorrectingGain = 0.04;
/// With many workers, giving work back to a recovered straggler barely shortens a pass. A worker therefore also gets
/// work if it is busy for less than this fraction of a pass.
constexpr double kIdleBusyFraction = 0.6;
constexpr double kTimingNoise = 0.02;
/// After n rebalancings, the balancer pauses for (n / `kRebalancesPerCooldownUnit`)^2 seconds.
constexpr double kRebalancesPerCooldownUnit = 16.0;

/// Returns each worker's median slowness over the first `count` elements of `rounds`.
std::vector<double> median_slowness(const std::deque<std::vector<double>>& rounds, std::size_t count) {
  std::vector<double> medians(rounds.front().size());
  std::vector<double> values(count);
  for (Rank r = 0; r < medians.size(); ++r) {
    for (std::size_t i = 0; i < count; ++i) values[i] = rounds[i][r];
    std::ranges::sort(values);
    medians[r] = (values[(count - 1) / 2] + values[count / 2]) / 2;
  }
  return medians;
}

/// Returns whether a mostly idle worker gets much more work, given the finishing times before and after a move.
bool gives_idle_worker_work(std::span<const double> before, std::span<const double> after) {
  const double longest = std::ranges::max(before);
  for (Rank r = 0; r < before.size(); ++r) {
    if (before[r] < kIdleBusyFraction * longest && after[r] - before[r] > (1 - kIdleBusyFraction) / 2 * longest)
      return true;
  }
  return false;
}

}  // namespace

std::vector<double> work_shares(const WeightedBlocks& work, const Membership& record) {
  std::vector<double> shares(record.members.size());
  while (!shares.empty() && record.members[shares.size() - 1] == 0) shares.pop_back();
  for (BlockId b = 0; b < record.places.size(); ++b) {
    if (!work.blocks[b].has_many_writers) shares[record.places[b].owner] += static_cast<double>(work.weights[b]);
  }
  const double total = std::max(1.0, std::accumulate(shares.begin(), shares.end(), 0.0));
  for (double& share : shares) share /= total;
  return shares;
}

LeaseBalancer::LeaseBalancer(const WeightedBlocks& work) {
  for (BlockId b = 0; b < work.blocks.size(); ++b) {
    if (work.blocks[b].has_many_writers) continue;
    Table& table = tables_[static_cast<std::size_t>(work.blocks[b].table)];
    table.blocks.push_back(b);
    table.weights.push_back(static_cast<double>(work.weights[b]));
  }
}

void LeaseBalancer::follow(const LeaseOrder& order) noexcept {
  ++orders_;
  ordered_at_ = order.seconds;
}

void LeaseBalancer::restart(const Membership& record) {
  const std::size_t ranks = record.members.size();
  record_ = record.epoch;
  rounds_ = 0;
  // A worker that has never been measured counts as fast, so that it gets work and can be measured.
  last_known_.resize(ranks);
  for (Rank r = 0; r < ranks; ++r) last_known_[r] = record.has(r) ? std::max(1.0, last_known_[r]) : 0.0;
  for (Table& table : tables_) {
    table.owners.clear();
    for (const BlockId b : table.blocks) table.owners.push_back(record.places[b].owner);
    table.loads = finishing_times(table.weights, table.owners, Slowness(ranks, 1.0));
    table.reported.assign(ranks, 0.0);
    table.estimated.assign(ranks, 0.0);
    table.rounds.clear();
  }
}

std::optional<LeaseProposal> LeaseBalancer::received(const Membership& record, Rank rank, const SpeedReport& report,
                                                     double seconds) {
  if (report.record != record.epoch || !record.leaving.empty()) return std::nullopt;
  if (record_ != record.epoch) restart(record);
  Table& table = tables_[static_cast<std::size_t>(report.table)];
  if (table.loads[rank] == 0.0) return std::nullopt;
  std::vector<double>& reported = report.is_estimate ? table.estimated : table.reported;
  reported[rank] = report.seconds;
  auto round = close_round(table, reported);
  if (!round) return std::nullopt;
  if (report.is_estimate) {
    // Estimates are rough because blocks differ in cost, so act only if some worker is clearly slower.
    if (std::ranges::max(*round) * (1 - kEstimatedGain) < 1.0) return std::nullopt;
    return proposal({plan(tables_[0], {*round}, {1, kEstimatedGain}), plan(tables_[1], {*round}, {1, kEstimatedGain})});
  }
  ++rounds_;
  table.rounds.push_front(*std::move(round));
  if (table.rounds.size() > kSustainedRounds) table.rounds.pop_back();
  if (seconds < ordered_at_ + std::pow(orders_ / kRebalancesPerCooldownUnit, 2)) return std::nullopt;
  return decide();
}

std::optional<LeaseBalancer::Slowness> LeaseBalancer::close_round(const Table& table, std::vector<double>& reported) {
  double fastest = std::numeric_limits<double>::max();
  for (Rank r = 0; r < reported.size(); ++r) {
    if (table.loads[r] == 0.0) continue;
    if (reported[r] == 0.0) return std::nullopt;
    fastest = std::min(fastest, reported[r] / table.loads[r]);
  }
  for (Rank r = 0; r < reported.size(); ++r) {
    if (table.loads[r] != 0.0) last_known_[r] = std::exchange(reported[r], 0.0) / table.loads[r] / fastest;
  }
  return last_known_;
}

std::optional<LeaseBalancer::Plan> LeaseBalancer::plan(const Table& table, const std::deque<Slowness>& rounds,
                                                       Hysteresis needed) const {
  if (planted(BalancerBug::kNoHysteresis)) needed.rounds = 1;
  if (table.blocks.empty() || rounds.size() < needed.rounds) return std::nullopt;
  // Each worker keeps at least one block of the matrix that has more blocks.
  const Table& finer = tables_[tables_[1].blocks.size() > tables_[0].blocks.size() ? 1 : 0];
  const bool keeps_one = &table == &finer && !planted(BalancerBug::kTakeLastBlock);
  Slowness slowness = median_slowness(rounds, needed.rounds);
  std::vector<Rank> owners = shorten_makespan(table.weights, table.owners, slowness, keeps_one);
  for (std::size_t i = 0; i < needed.rounds; ++i) {
    const std::vector<double> before = finishing_times(table.weights, table.owners, rounds[i]);
    const std::vector<double> after = finishing_times(table.weights, owners, rounds[i]);
    const double gain = 1.0 - std::ranges::max(after) / std::ranges::max(before);
    if (gain < needed.gain && (gain < -kTimingNoise || !gives_idle_worker_work(before, after))) return std::nullopt;
  }
  return Plan{std::move(owners), std::move(slowness)};
}

std::optional<LeaseProposal> LeaseBalancer::decide() const {
  const auto plans = [&](Hysteresis needed) {
    return std::array{plan(tables_[0], tables_[0].rounds, needed), plan(tables_[1], tables_[1].rounds, needed)};
  };
  const bool is_correcting = orders_ == 1 && rounds_ <= kSustainedRounds;
  const Hysteresis needed =
      is_correcting ? Hysteresis{kCorrectingRounds, kCorrectingGain} : Hysteresis{kSustainedRounds, kSustainedGain};
  const auto of_both = plans({needed.rounds / 2, needed.gain});
  return proposal(of_both[0] && of_both[1] ? of_both : plans(needed));
}

std::optional<LeaseProposal> LeaseBalancer::proposal(const std::array<std::optional<Plan>, 2>& plans) const {
  LeaseProposal made;
  std::array<std::size_t, 2> moved{};
  std::vector<double> times(last_known_.size());
  double before = 0.0;
  double after = 0.0;
  for (std::size_t side = 0; side < plans.size(); ++side) {
    if (!plans[side]) continue;
    const Table& table = tables_[side];
    const Plan& planned = *plans[side];
    for (std::size_t i = 0; i < table.blocks.size(); ++i) {
      if (planned.owners[i] == table.owners[i]) continue;
      made.moves.push_back({table.blocks[i], planned.owners[i]});
      ++moved[side];
    }
    const std::vector<double> now = finishing_times(table.weights, table.owners, planned.slowness);
    for (Rank r = 0; r < times.size(); ++r) times[r] += now[r];
    before += std::ranges::max(now);
    after += std::ranges::max(finishing_times(table.weights, planned.owners, planned.slowness));
  }
  if (made.moves.empty()) return std::nullopt;
  const auto last = static_cast<Rank>(std::ranges::max_element(times) - times.begin());
  Rank first = last;
  for (Rank r = 0; r < times.size(); ++r) {
    if (last_known_[r] != 0.0 && times[r] < times[first]) first = r;
  }
  made.reason = fmt::format(
      "rank {} finishes in {:.0f} % of the time of rank {}; moving {} of the user blocks and {} of the item blocks "
      "should save {:.0f} %",
      first, 100 * times[first] / times[last], last, moved[static_cast<std::size_t>(Side::kUsers)],
      moved[static_cast<std::size_t>(Side::kItems)], 100 * (1 - after / before));
  return made;
}

}  // namespace concerto
