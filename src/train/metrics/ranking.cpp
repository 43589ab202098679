// Ranking metrics over ranked lists (see ranking.hpp). Definitions: the comment of metrics.hpp.
#include "train/metrics/ranking.hpp"

#include <algorithm>
#include <cmath>
#include <cstring>

#include "concerto/base/error.hpp"

#include "train/metrics/statistics.hpp"

namespace concerto {
namespace {

/// A binary search whose only branch does not depend on the items, and so is predicted well.
bool has_item(std::span<const RowIndex> ascending, RowIndex item) {
  if (ascending.empty()) return false;
  std::size_t first = 0;
  for (std::size_t size = ascending.size(); size > 1; size -= size / 2)
    first += static_cast<std::size_t>(ascending[first + size / 2] <= item) * (size / 2);
  return ascending[first] == item;
}

/// Places count from 0.
double place_divisor(MetricKind kind, std::size_t place) {
  if (kind == MetricKind::kNdcg) return std::log2(static_cast<double>(place) + 2.0);
  return kind == MetricKind::kAveragePrecision || kind == MetricKind::kReciprocalRank ? static_cast<double>(place) + 1.0
                                                                                      : 1.0;
}

ListMetric::Count hit_count(MetricKind kind) {
  if (kind == MetricKind::kAveragePrecision) return ListMetric::Count::kHitsSoFar;
  return kind == MetricKind::kHitRate || kind == MetricKind::kReciprocalRank ? ListMetric::Count::kFirstOnly
                                                                             : ListMetric::Count::kOne;
}

/// The sum that ListMetric describes, over the ascending places of the hits.
double sum_of_hits(const Metric& metric, std::span<const std::uint32_t> places) {
  const ListMetric::Count count = hit_count(metric.kind);
  double sum = 0.0;
  for (std::uint32_t hit = 0; hit < places.size() && places[hit] < metric.k; ++hit) {
    sum += (count == ListMetric::Count::kHitsSoFar ? hit + 1 : 1) / place_divisor(metric.kind, places[hit]);
    if (count == ListMetric::Count::kFirstOnly) break;
  }
  return sum;
}

}  // namespace

std::vector<std::uint32_t> unknown_items_by_user(const HeldOut& held_out) {
  std::vector<std::uint32_t> counts;
  for (const UnknownEntry& entry : held_out.unknown) {
    if (entry.user == kNoRow) continue;
    if (counts.empty()) counts.resize(held_out.known.rows);
    ++counts[entry.user];
  }
  return counts;
}

RowIndex sampling_ratio(RowIndex users, std::uint32_t wanted) noexcept {
  return wanted == 0 ? 1 : std::max<RowIndex>(1, static_cast<RowIndex>((EntryIndex{users} + wanted / 2) / wanted));
}

LongStep ranking_step() {
  return LongStep("evaluating", "to rank only a sample of the users, set evaluate.final_users, for example to 100000");
}

std::vector<RowIndex> RankingSums::users_to_rank(const HeldOut& held_out, std::span<const std::uint32_t> unknown_items,
                                                 RowIndex one_in) const {
  one_in = std::max(one_in, one_in_);
  std::vector<RowIndex> users;
  const CompressedRows known = held_out.known.view();
  for (RowIndex user = 0; user < known.rows; ++user) {
    if (one_in > 1 && (first_user_ + numbers_.global(user)) % one_in != 0) continue;
    if (known.count(user) > 0 || (!unknown_items.empty() && unknown_items[user] > 0)) users.push_back(user);
  }
  return users;
}

RankingSums::RankingSums(const std::vector<Metric>& metrics, RowIndex items, RowIndex test_users) : items_(items) {
  constexpr std::uint32_t kLeastSample = 100;
  const bool has_coverage =
      std::ranges::count(metrics, MetricKind::kCoverage, &Metric::kind) > 0;  // A sample lowers it.
  for (const Metric& metric : metrics) {
    if (!metric.is_ranking()) continue;
    longest_ = std::max(longest_, metric.k);
    includes_seen_ = includes_seen_ || metric.includes_seen;
    if (metric.sampled_users > 0 && !has_coverage)
      one_in_ = sampling_ratio(test_users, std::max(metric.sampled_users, kLeastSample));
    One one{{}, metric};
    if (metric.kind == MetricKind::kCoverage) one.seen.resize(items);
    metrics_.push_back(std::move(one));
  }
  // A list is never longer than the catalogue, so a huge K costs no more than that.
  longest_ = std::min(longest_, items);
}

double RankingSums::ideal_gain(std::uint64_t places) {
  while (ideal_.size() <= places)
    ideal_.push_back(ideal_.back() + 1.0 / place_divisor(MetricKind::kNdcg, ideal_.size() - 1));
  return ideal_[places];
}

double RankingSums::user_divisor(const Metric& metric, std::uint64_t wanted) {
  const std::uint64_t best = std::min<std::uint64_t>(wanted, metric.k);
  switch (metric.kind) {
    case MetricKind::kRecall:
      return static_cast<double>(wanted);
    case MetricKind::kRecallCapped:
    case MetricKind::kAveragePrecision:
      return static_cast<double>(best);
    case MetricKind::kPrecision:
      return metric.k;
    case MetricKind::kNdcg:
      return ideal_gain(best);
    default:
      return 1.0;
  }
}

std::uint64_t RankingSums::count_wanted(RowIndex user, const CompressedRows& held_out, const CompressedRows& seen,
                                        std::span<const std::uint32_t> unknown) const {
  const std::span<const RowIndex> relevant = held_out.row_columns(user);
  const std::span<const RowIndex> hidden = masked(seen, user);
  std::uint64_t wanted = unknown.empty() ? 0 : unknown[user];
  for (std::size_t i = 0; i < relevant.size(); ++i) {
    const bool is_duplicate = i > 0 && relevant[i] == relevant[i - 1];
    wanted += is_duplicate || has_item(hidden, relevant[i]) ? 0 : 1;
  }
  return wanted;
}

RankingTask RankingSums::task_for(const HeldOut& held_out, const CompressedRows& seen, RowIndex one_in) {
  RankingTask task{{}, longest_, {}};
  for (const One& one : metrics_) {
    ListMetric& metric = task.metrics.emplace_back();
    metric.count = hit_count(one.metric.kind);
    for (std::uint32_t place = 0; place < std::min(one.metric.k, longest_); ++place)
      metric.place_divisors.push_back(place_divisor(one.metric.kind, place));
  }
  const std::vector<std::uint32_t> unknown = unknown_items_by_user(held_out);
  for (const RowIndex user : users_to_rank(held_out, unknown, one_in)) {
    const std::uint64_t wanted = count_wanted(user, held_out.known.view(), seen, unknown);
    if (wanted == 0) continue;
    task.users.push_back(user);
    for (std::size_t m = 0; m < metrics_.size(); ++m)
      task.metrics[m].user_divisors.push_back(user_divisor(metrics_[m].metric, wanted));
  }
  return task;
}

std::vector<ListTotals*> RankingSums::add_users(RowIndex count) {
  users_ += count;
  std::vector<ListTotals*> totals;
  totals.reserve(metrics_.size());
  for (One& one : metrics_) totals.push_back(&one);
  return totals;
}

std::string RankingSums::names() const {
  std::string all;
  for (const One& one : metrics_) all += one.metric.name + " ";
  return all;
}

void RankingSums::add(RowIndex user, std::span<const RowIndex> ranked, const CompressedRows& held_out,
                      const CompressedRows& seen, std::span<const std::uint32_t> unknown) {
  const std::uint64_t wanted = count_wanted(user, held_out, seen, unknown);
  if (wanted == 0) return;
  ++users_;
  if (keeps_users()) kept_users_.push_back(first_user_ + numbers_.global(user));
  if (is_relevant_.size() != held_out.column_count) is_relevant_.resize(held_out.column_count);
  for (const RowIndex item : held_out.row_columns(user)) is_relevant_[item] = true;
  hits_.clear();
  for (std::uint32_t place = 0; place < std::min<std::size_t>(longest_, ranked.size()); ++place) {
    if (ranked[place] < held_out.column_count && is_relevant_[ranked[place]]) hits_.push_back(place);
  }
  for (const RowIndex item : held_out.row_columns(user)) is_relevant_[item] = false;
  for (One& one : metrics_) {
    if (one.metric.kind != MetricKind::kCoverage) {
      const double value = hits_.empty() ? 0.0 : sum_of_hits(one.metric, hits_) / user_divisor(one.metric, wanted);
      one.sums[0] += value;
      one.sums[1] += value * value;
      if (one.metric.keeps_users) one.by_user.push_back(value);
      continue;
    }
    const std::size_t depth = std::min<std::size_t>(one.metric.k, ranked.size());
    for (std::size_t place = 0; place < depth && ranked[place] != kNoRow; ++place) one.seen[ranked[place]] = true;
  }
}

std::size_t RankingSums::bytes() const noexcept {
  std::size_t bytes = sizeof users_;
  for (const One& one : metrics_) {
    bytes += one.metric.kind == MetricKind::kCoverage ? (one.seen.size() + 7) / 8 : sizeof one.sums;
  }
  return bytes;
}

void RankingSums::write(std::span<std::byte> out) const {
  std::memcpy(out.data(), &users_, sizeof users_);
  out = out.subspan(sizeof users_);
  for (const One& one : metrics_) {
    if (one.metric.kind != MetricKind::kCoverage) {
      std::memcpy(out.data(), one.sums.data(), sizeof one.sums);
      out = out.subspan(sizeof one.sums);
      continue;
    }
    const std::size_t bytes = (one.seen.size() + 7) / 8;
    std::ranges::fill(out.first(bytes), std::byte{0});
    for (std::size_t item = 0; item < one.seen.size(); ++item) {
      if (one.seen[item]) out[item / 8] |= std::byte{1} << (item % 8);
    }
    out = out.subspan(bytes);
  }
}

void RankingSums::add(std::span<const std::byte> sums) {
  std::uint64_t users = 0;
  std::memcpy(&users, sums.data(), sizeof users);
  users_ += users;
  sums = sums.subspan(sizeof users);
  for (One& one : metrics_) {
    if (one.metric.kind != MetricKind::kCoverage) {
      for (double& own : one.sums) {
        double sum = 0.0;
        std::memcpy(&sum, sums.data(), sizeof sum);
        own += sum;
        sums = sums.subspan(sizeof sum);
      }
      continue;
    }
    for (std::size_t item = 0; item < one.seen.size(); ++item) {
      if ((sums[item / 8] >> (item % 8) & std::byte{1}) != std::byte{0}) one.seen[item] = true;
    }
    sums = sums.subspan((one.seen.size() + 7) / 8);
  }
}

void RankingSums::append(std::size_t position, MetricValues& out) const {
  const One& one = metrics_[position];
  const std::string& name = one.metric.name;
  if (one.metric.kind == MetricKind::kCoverage) {
    const auto seen = static_cast<double>(std::count(one.seen.begin(), one.seen.end(), true));
    out.values.emplace_back(name, items_ == 0 ? 0.0 : seen / items_);
    return;
  }
  const MeanEstimate estimate = estimate_mean(one.sums[0], one.sums[1], static_cast<double>(users_));
  out.values.emplace_back(name, estimate.mean);
  out.standard_errors.emplace_back(name, estimate.standard_error);
  out.users = kept_users_;
  if (one.metric.keeps_users) out.by_user.emplace_back(name, one.by_user);
}

MetricValues evaluate_lists(const CompressedRows& lists, const HeldOut& held_out, const CompressedRows& seen,
                            const std::vector<Metric>& metrics) {
  RankingSums sums(metrics, lists.column_count);
  const std::vector<std::uint32_t> unknown = unknown_items_by_user(held_out);
  for (const RowIndex user : sums.users_to_rank(held_out, unknown)) {
    std::vector<RowIndex> list;
    for (const RowIndex item : lists.row_columns(user)) {
      if (list.size() == sums.longest()) break;
      if (!std::ranges::binary_search(sums.masked(seen, user), item) && std::ranges::count(list, item) == 0)
        list.push_back(item);
    }
    sums.add(user, list, held_out.known.view(), seen, unknown);
  }
  MetricValues values;
  for (const Metric& metric : metrics) {
    if (metric.is_ranking()) sums.append(values.values.size(), values);
  }
  return values;
}

void require_measurable(const HeldOutFacts& held_out, const std::vector<Metric>& metrics, const std::string& where) {
  if (metrics.empty()) return;
  if (held_out.entries() == 0) {
    throw Error(ErrorCode::kBadInput, "there are no held-out interactions to evaluate on", where);
  }
  const bool ranks = std::any_of(metrics.begin(), metrics.end(), [](const Metric& m) { return m.is_ranking(); });
  if (ranks && !held_out.has_known_user) {
    throw Error(ErrorCode::kBadInput,
                "the model knows none of the held-out users, so ranking metrics cannot be computed", where);
  }
}

bool drop_empty_rankings(MetricValues& values) {
  if (values.users_evaluated > 0) return false;
  const auto is_ranking = [](const auto& named) { return parse_metric(named.first).is_ranking(); };
  std::erase_if(values.standard_errors, is_ranking);
  std::erase_if(values.by_user, is_ranking);
  return std::erase_if(values.values, is_ranking) > 0;
}

}  // namespace concerto
