// Ranking metrics over ranked lists (see ranking.hpp). Definitions: the comment of metrics.hpp.
#include "train/metrics/ranking.hpp"

#include <algorithm>
#include <cmath>
#include <cstring>

#include "concerto/base/error.hpp"

#include "train/metrics/statistics.hpp"

namespace concerto {
namespace {

/// 1 / log2(position + 1), places counted from 0 and positions from 1.
double discount(std::size_t place) {
  return 1.0 / std::log2(static_cast<double>(place) + 2.0);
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
    One one{metric};
    if (metric.kind == MetricKind::kCoverage) one.seen.resize(items);
    metrics_.push_back(std::move(one));
  }
  // A list is never longer than the catalogue, so a huge K costs no more than that.
  longest_ = std::min(longest_, items);
  hits_.resize(longest_ + 1);
  gains_.resize(longest_ + 1);
}

double RankingSums::ideal_gain(std::uint64_t places) {
  while (ideal_.size() <= places) ideal_.push_back(ideal_.back() + discount(ideal_.size() - 1));
  return ideal_[places];
}

double RankingSums::value_for(const Metric& metric, std::uint64_t held_out) {
  const std::uint32_t depth = std::min(metric.k, longest_);
  const double hits = hits_[depth];
  const auto relevant = static_cast<double>(held_out);
  const double best = std::min<double>(relevant, metric.k);
  switch (metric.kind) {
    case MetricKind::kRecall:
      return hits / relevant;
    case MetricKind::kRecallCapped:
      return hits / best;
    case MetricKind::kPrecision:
      return hits / metric.k;
    case MetricKind::kNdcg:
      return gains_[depth] / ideal_gain(std::min<std::uint64_t>(held_out, metric.k));
    case MetricKind::kHitRate:
      return hits > 0 ? 1.0 : 0.0;
    case MetricKind::kAveragePrecision: {
      double precisions = 0.0;
      for (std::uint32_t position = 1; position <= depth; ++position) {
        if (hits_[position] > hits_[position - 1]) precisions += static_cast<double>(hits_[position]) / position;
      }
      return precisions / best;
    }
    case MetricKind::kReciprocalRank:
      return hits > 0 ? 1.0 / static_cast<double>(std::ranges::upper_bound(hits_, 0U) - hits_.begin()) : 0.0;
    case MetricKind::kCoverage:
    case MetricKind::kRmse:
    case MetricKind::kMae:
      break;
  }
  return 0.0;
}

void RankingSums::add(RowIndex user, std::span<const RowIndex> ranked, const CompressedRows& held_out,
                      const CompressedRows& seen, std::span<const std::uint32_t> unknown) {
  const std::span<const RowIndex> relevant = held_out.row_columns(user);
  std::uint64_t wanted = unknown.empty() ? 0 : unknown[user];
  for (std::size_t i = 0; i < relevant.size(); ++i) {
    const bool is_duplicate = i > 0 && relevant[i] == relevant[i - 1];
    wanted += is_duplicate || std::ranges::binary_search(masked(seen, user), relevant[i]) ? 0 : 1;
  }
  if (wanted == 0) return;
  ++users_;
  if (metrics_.front().metric.keeps_users) kept_users_.push_back(first_user_ + user);
  for (std::uint32_t place = 0; place < longest_; ++place) {
    const RowIndex item = place < ranked.size() ? ranked[place] : kNoRow;
    const bool hit = item != kNoRow && std::binary_search(relevant.begin(), relevant.end(), item);
    hits_[place + 1] = hits_[place] + (hit ? 1 : 0);
    gains_[place + 1] = gains_[place] + (hit ? discount(place) : 0.0);
  }
  for (One& one : metrics_) {
    if (one.metric.kind != MetricKind::kCoverage) {
      const double value = value_for(one.metric, wanted);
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

}  // namespace concerto
