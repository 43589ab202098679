// Gathers what ranks have measured (see gathered_metrics.hpp).
#include "cluster/run/gathered_metrics.hpp"

#include <algorithm>
#include <array>
#include <string_view>

#include "cluster/exchange/gathered_values.hpp"
#include "cluster/metrics/replication_facts.hpp"

namespace concerto {
namespace {

constexpr std::uint64_t kStream = 0x73616d70;  // of the draw of rows
constexpr std::array<std::string_view, 6> kKinds{"put", "delta", "status", "fence", "fetch", "state"};

struct SampleHead {
  std::uint64_t number = 0;
  double seconds = 0.0;
  std::int64_t sent_us = 0;
  std::int64_t copied_us = 0;
};

/// The numbers of the samples that every rank has, ascending.
std::vector<std::uint64_t> common_numbers(const std::vector<std::vector<SampleHead>>& heads) {
  std::vector<std::uint64_t> numbers;
  for (const SampleHead& head : heads[0]) {
    const bool is_everywhere = std::ranges::all_of(heads, [&](const std::vector<SampleHead>& of_rank) {
      return std::ranges::find(of_rank, head.number, &SampleHead::number) != of_rank.end();
    });
    if (is_everywhere) numbers.push_back(head.number);
  }
  return numbers;
}

/// Which rank's copy of which part of a sample is the owner's.
std::vector<GatherBlock> owners_parts(const SampledOwners& owners, std::size_t row_bytes) {
  std::vector<GatherBlock> parts;
  std::size_t offset = 0;
  for (const Rank owner : owners) {
    if (parts.empty() || parts.back().owner != owner) parts.push_back({owner, offset, 0});
    parts.back().bytes += row_bytes;
    offset += row_bytes;
  }
  return parts;
}

void gather_consistency(RankSteps& steps, const AsynchronousOutcome& outcome, const SampledOwners& of_rows,
                        const std::vector<double>& shares, const std::vector<std::vector<SampleHead>>& heads,
                        ConsistencyMetrics& report) {
  const std::vector<std::uint64_t> numbers = common_numbers(heads);
  if (numbers.empty() || of_rows.empty()) return;
  std::vector<double> agreements;
  for (const std::uint64_t number : numbers) {
    const auto sample = std::ranges::find(outcome.samples, number, &ConsistencySample::number);
    std::vector<float> owners = sample->values;
    const auto bytes = std::as_writable_bytes(std::span(owners));
    steps.all_gather(bytes,
                     owners_parts(sample->owners.empty() ? of_rows : sample->owners, bytes.size() / of_rows.size()));
    agreements.push_back(agreement(sample->values, owners));
  }
  const std::vector<double> by_rank = gather_concatenated(steps, agreements);
  std::int64_t skew_us = 0;
  for (std::size_t i = 0; i < numbers.size(); ++i) {
    std::vector<double> of_sample;
    const auto head = std::ranges::find(heads[0], numbers[i], &SampleHead::number);
    for (Rank r = 0; r < steps.ranks(); ++r) {
      of_sample.push_back(by_rank[r * numbers.size() + i]);
      const auto theirs = std::ranges::find(heads[r], numbers[i], &SampleHead::number);
      skew_us = std::max(skew_us, theirs->copied_us - head->sent_us);
    }
    report.consistency_index.emplace_back(head->seconds, consistency_index(shares, of_sample));
  }
  report.consistency_skew_ms = static_cast<double>(skew_us) / 1000.0;
}

}  // namespace

std::vector<SampledRow> sampled_rows(const BlockPlan& plan, std::uint64_t seed) {
  std::vector<SampledRow> rows;
  for (const Side side : {Side::kItems, Side::kUsers}) {
    RowIndex end = 0;
    for (BlockId b = 0; b < plan.rows.size(); ++b) {
      if (plan.blocks[b].table == side && plan.blocks[b].is_read_by_all) end = std::max(end, plan.rows[b].end);
    }
    const std::vector<RowIndex> drawn = draw_rows(end, kSampledRows, seed, kStream + static_cast<std::uint64_t>(side));
    for (const RowIndex row : drawn) rows.push_back({plan.block_of(side, row), row});
  }
  std::ranges::stable_sort(rows, {}, &SampledRow::block);
  return rows;
}

std::vector<double> shares_of_entries(const RowLengths& by_user, const RowLengths& by_item, const BlockPlan& plan,
                                      const Membership& record, bool is_adding) {
  std::vector<double> shares(record.members.size());
  const double all = static_cast<double>(by_user.entries()) * (is_adding ? 1.0 : 2.0);
  for (BlockId b = 0; b < plan.rows.size(); ++b) {
    const Side side = plan.blocks[b].table;
    if (is_adding && side == Side::kItems) continue;
    const auto entries = static_cast<double>(plan.entries(b, side == Side::kUsers ? by_user : by_item));
    shares[record.places[b].owner] += entries / all;
  }
  return shares;
}

ConsistencyMetrics gather_consistency_metrics(RankSteps& steps, const AsynchronousOutcome& outcome,
                                              const SampledOwners& owners, const std::vector<double>& shares) {
  ConsistencyMetrics report;
  DurationHistogram propagation;
  std::vector<std::vector<SampleHead>> heads;
  steps.work_as_team([&](const data::Team& team) {
    report.blocked_seconds = team.gather(outcome.blocked_seconds);
    report.compute_seconds = team.gather(outcome.compute_seconds);
    report.lags = outcome.lags;
    report.lags.resize(team.max(report.lags.size()));
    team.reduce(std::span(report.lags));
    auto bytes = outcome.bytes_sent;
    team.reduce(std::span<std::uint64_t>(bytes));
    for (std::size_t k = 0; k < kKinds.size(); ++k) report.bytes_by_kind.emplace_back(kKinds[k], bytes[k]);
    for (const DurationHistogram& one : team.gather(outcome.propagation)) propagation.add(one);
    std::vector<SampleHead> own;
    own.reserve(outcome.samples.size());
    for (const ConsistencySample& s : outcome.samples) own.push_back({s.number, s.seconds, s.sent_us, s.copied_us});
    heads = team.gather(own);
  });
  report.propagation_samples = propagation.samples();
  report.propagation_p50_ms = propagation.quantile_ms(0.5);
  report.propagation_p99_ms = propagation.quantile_ms(0.99);
  gather_consistency(steps, outcome, owners, shares, heads, report);
  return report;
}

}  // namespace concerto
