// Metric names, and the measuring of a model in a backend. The arithmetic of rankings is in ranking.cpp.
#include "train/metrics/metrics.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstring>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "base/codec/decimal.hpp"
#include "train/metrics/ranking.hpp"
#include "train/metrics/resident_test_set.hpp"
#include "train/metrics/statistics.hpp"

namespace concerto {
namespace {

struct MetricName {
  std::string_view text;
  MetricKind kind;
};

constexpr std::array kRankingNames = {
    MetricName{"recall", MetricKind::kRecall},        MetricName{"recall_capped", MetricKind::kRecallCapped},
    MetricName{"precision", MetricKind::kPrecision},  MetricName{"ndcg", MetricKind::kNdcg},
    MetricName{"hr", MetricKind::kHitRate},           MetricName{"coverage", MetricKind::kCoverage},
    MetricName{"map", MetricKind::kAveragePrecision}, MetricName{"mrr", MetricKind::kReciprocalRank},
};

[[noreturn]] void refuse_metric(std::string_view name, std::string_view why) {
  throw Error(ErrorCode::kBadInput,
              fmt::format("{}; valid metrics are rmse, mae, recall@K, recall_capped@K, precision@K, ndcg@K, map@K, "
                          "mrr@K, hr@K and coverage@K, with K >= 1",
                          why),
              fmt::format("metric \"{}\"", name));
}

void rank_users(const Scorer& scorer, const HeldOut& held_out, const CompressedRows& train_by_user, RowIndex one_in,
                RankingSums& sums) {
  sums.number_users(scorer.user_numbers);
  if (scorer.resident != nullptr && scorer.resident->add_ranking_metrics(scorer, held_out, train_by_user, one_in, sums))
    return;
  const std::vector<std::uint32_t> unknown = unknown_items_by_user(held_out);
  const std::vector<RowIndex> users = sums.users_to_rank(held_out, unknown, one_in);
  LongStep step = ranking_step();
  const CompressedRows known = held_out.known.view();
  const std::uint32_t k = sums.longest();
  const std::size_t batch = scorer.ranks_at_once ? users.size() + 1 : users_of_query(k);
  for (std::size_t begin = 0; begin < std::max<std::size_t>(users.size(), scorer.ranks_at_once ? 1 : 0);
       begin += batch) {
    TopKQuery query;
    query.queries = scorer.users;
    query.rows = std::span(users).subspan(begin, std::min(batch, users.size() - begin));
    query.candidates = scorer.items;
    query.exclude = sums.includes_seen() ? nullptr : &train_by_user;
    query.k = k;
    query.tie_order = scorer.item_order;
    const TopKResult lists = scorer.top_k ? scorer.top_k(query) : scorer.backend->top_k(query);
    step.set_progress(begin + query.rows.size(), users.size());
    for (std::size_t i = 0; i < query.rows.size(); ++i) {
      sums.add(query.rows[i], std::span(lists.candidates).subspan(i * k, k), known, train_by_user, unknown);
    }
  }
}

ErrorSums rating_errors(const Scorer& scorer, const HeldOut& held_out) {
  if (scorer.resident != nullptr) return scorer.resident->errors(scorer);
  ErrorSums sums = scorer.backend->prediction_errors(held_out.known.view(), *scorer.users, *scorer.items, scorer.mean,
                                                     scorer.low, scorer.high);
  for (const UnknownEntry& entry : held_out.unknown) {
    double score = scorer.mean;
    if (entry.user != kNoRow && scorer.host_users != nullptr)
      score += scorer.host_users->bias(scorer.user_numbers.global(entry.user));
    if (entry.item != kNoRow && scorer.host_items != nullptr) score += scorer.host_items->bias(entry.item);
    const double error = entry.value - std::clamp<double>(score, scorer.low, scorer.high);
    sums.squared += error * error;
    sums.absolute += std::fabs(error);
  }
  return sums;
}

}  // namespace

Metric parse_metric(std::string_view name) {
  Metric metric;
  metric.name = std::string(name);
  if (name == "rmse" || name == "mae") {
    metric.kind = name == "rmse" ? MetricKind::kRmse : MetricKind::kMae;
    return metric;
  }
  const std::size_t at = name.find('@');
  const std::string_view stem = name.substr(0, at);
  const auto* known = std::find_if(kRankingNames.begin(), kRankingNames.end(),
                                   [&](const MetricName& candidate) { return candidate.text == stem; });
  if (known == kRankingNames.end()) refuse_metric(name, "unknown metric");
  if (at == std::string_view::npos) refuse_metric(name, "a ranking metric needs a cutoff, as in recall@20");
  metric.k = parse_exactly<decltype(metric.k)>(name.substr(at + 1)).value_or(0);
  if (metric.k == 0) refuse_metric(name, "the cutoff must be a positive integer");
  metric.kind = known->kind;
  return metric;
}

CompressedMatrix pairs_not_shown(const CompressedRows& pairs) {
  CompressedMatrix kept{pairs.rows, pairs.column_count, {0}, {}, {}};
  for (RowIndex row = 0; row < pairs.rows; ++row) {
    for (EntryIndex e = pairs.offsets[row]; e < pairs.offsets[row + 1]; ++e) {
      if (!EventWeights::is_shown(pairs.value(e))) kept.columns.push_back(pairs.columns[e]);
    }
    kept.offsets.push_back(kept.columns.size());
  }
  return kept;
}

std::optional<double> MetricValues::find(std::string_view name) const {
  const auto found = std::find_if(values.begin(), values.end(), [&](const auto& value) { return value.first == name; });
  return found == values.end() ? std::nullopt : std::optional(found->second);
}

double MetricValues::at(std::string_view name) const {
  const std::optional<double> value = find(name);
  CONCERTO_CHECK(value.has_value(), "a metric is read that was not measured");
  return *value;
}

struct MetricSums::Sums {
  std::vector<Metric> metrics;
  RankingSums ranking;
  ErrorSums errors;
  /// Returns the pairs that rankings leave out.
  [[nodiscard]] SharedRows hidden(const CompressedRows& trained) const {
    const bool shows_some = !metrics.empty() && metrics.front().includes_shown && !trained.values.empty();
    return shows_some ? SharedRows(pairs_not_shown(trained)) : SharedRows(trained, nullptr);
  }
  [[nodiscard]] bool has_ratings() const {
    return std::ranges::any_of(metrics, [](const Metric& metric) { return !metric.is_ranking(); });
  }
};

MetricSums::MetricSums(const std::vector<Metric>& metrics, RowIndex items)
    : sums_(std::make_unique<Sums>(Sums{metrics, RankingSums(metrics, items), {}})) {}
MetricSums::MetricSums(const std::vector<Metric>& metrics, const HeldOutFacts& whole)
    : sums_(std::make_unique<Sums>(Sums{metrics, RankingSums(metrics, whole.items, whole.known_users), {}})) {}
MetricSums::~MetricSums() = default;
MetricSums::MetricSums(MetricSums&&) noexcept = default;
MetricSums& MetricSums::operator=(MetricSums&&) noexcept = default;

void MetricSums::measure(const Scorer& scorer, const HeldOut& part, const CompressedRows& train_by_user,
                         RowIndex one_in) {
  measure_rankings(scorer, part, train_by_user, one_in);
  measure_ratings(scorer, part);
}

void MetricSums::measure_rankings(const Scorer& scorer, const HeldOut& part, const CompressedRows& train_by_user,
                                  RowIndex one_in) {
  if (sums_->ranking.longest() > 0) rank_users(scorer, part, sums_->hidden(train_by_user).rows, one_in, sums_->ranking);
}

void MetricSums::measure_ratings(const Scorer& scorer, const HeldOut& part) {
  if (!sums_->has_ratings()) return;
  const ErrorSums errors = rating_errors(scorer, part);
  sums_->errors.squared += errors.squared;
  sums_->errors.absolute += errors.absolute;
}

void MetricSums::measure(const ItemPopularity& popularity, const HeldOut& part, const CompressedRows& train_by_user) {
  if (sums_->ranking.longest() > 0)
    rank_by_popularity(popularity, part, sums_->hidden(train_by_user).rows, sums_->ranking);
  if (!sums_->has_ratings()) return;
  const ErrorSums errors = popularity_errors(popularity, part);
  sums_->errors.squared += errors.squared;
  sums_->errors.absolute += errors.absolute;
}

bool MetricSums::measure(const ScoreItems& score, std::span<const RowIndex> item_order, const HeldOut& part,
                         const CompressedRows& train_by_user, ThreadPool& pool, const std::stop_token& stop) {
  return rank_by_scores(score, item_order, part, sums_->hidden(train_by_user).rows, sums_->ranking, pool, stop);
}

void MetricSums::count_users_from(RowIndex first) noexcept {
  sums_->ranking.count_users_from(first);
}

void MetricSums::number_users(LocalRows numbers) {
  sums_->ranking.number_users(std::move(numbers));
}

std::size_t MetricSums::bytes() const noexcept {
  return sizeof(ErrorSums) + sums_->ranking.bytes();
}

void MetricSums::write(std::span<std::byte> out) const {
  CONCERTO_CHECK(out.size() == bytes(), "sums of another size");
  std::memcpy(out.data(), &sums_->errors, sizeof(ErrorSums));
  sums_->ranking.write(out.subspan(sizeof(ErrorSums)));
}

void MetricSums::add(std::span<const std::byte> sums) {
  CONCERTO_CHECK(sums.size() == bytes(), "sums of another size");
  ErrorSums errors;
  std::memcpy(&errors, sums.data(), sizeof errors);
  sums_->errors.squared += errors.squared;
  sums_->errors.absolute += errors.absolute;
  sums_->ranking.add(sums.subspan(sizeof errors));
}

bool MetricSums::has_ratings() const {
  return sums_->has_ratings();
}

MetricValues MetricSums::values(const HeldOutFacts& whole) const {
  MetricValues out;
  out.unknown_entries = whole.unknown_entries;
  out.unknown_users = whole.unknown_users;
  if (sums_->ranking.longest() > 0) {
    out.users_evaluated = sums_->ranking.users();
    out.ranked_one_in = sums_->ranking.one_in();
    out.users_skipped = whole.users - sums_->ranking.users();
  }
  const auto entries = static_cast<double>(std::max<EntryIndex>(whole.entries(), 1));
  const double rmse = std::sqrt(sums_->errors.squared / entries);
  std::size_t rankings = 0;
  for (const Metric& metric : sums_->metrics) {
    if (metric.is_ranking()) {
      sums_->ranking.append(rankings++, out);
      continue;
    }
    // The standard error of the RMSE assumes that the errors are normally distributed.
    const MeanEstimate estimate = metric.kind == MetricKind::kRmse
                                      ? MeanEstimate{rmse, rmse / std::sqrt(2.0 * entries)}
                                      : estimate_mean(sums_->errors.absolute, sums_->errors.squared, entries);
    out.values.emplace_back(metric.name, estimate.mean);
    out.standard_errors.emplace_back(metric.name, estimate.standard_error);
  }
  return out;
}

MetricValues evaluate(const Scorer& scorer, const HeldOut& held_out, const CompressedRows& train_by_user,
                      const std::vector<Metric>& metrics) {
  require_measurable(held_out.facts(), metrics);
  MetricSums sums(metrics, held_out.facts());
  sums.measure(scorer, held_out, train_by_user);
  return sums.values(held_out.facts());
}

}  // namespace concerto
