// Evaluates the warm and cold parts of a test set (see cold_evaluation.hpp). Each part is evaluated with a smaller
// model that has only the part's items.
#include "run/evaluation/cold_evaluation.hpp"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>

#include "base/random/rng.hpp"
#include "compute/row_copies.hpp"
#include "data/partition.hpp"
#include "data/times/timeline.hpp"
#include "data/times/visits.hpp"
#include "recommend/cold_rows.hpp"
#include "recommend/factor_source.hpp"
#include "recommend/team_fold_in.hpp"
#include "run/evaluation/measuring.hpp"
#include "train/spread_rows.hpp"

namespace concerto {
namespace {

/// Returns the interactions between the users that `is_kept_user` accepts and `items`, which must be ascending. The
/// columns of the result are indices into `items`.
template <class IsKept>
CompressedMatrix entries_among(const CompressedRows& all, std::span<const RowIndex> items, const IsKept& is_kept_user) {
  std::vector<RowIndex> places(all.column_count, kNoRow);
  for (RowIndex k = 0; k < items.size(); ++k) places[items[k]] = k;
  return select_entries(all, static_cast<RowIndex>(items.size()), [&](RowIndex user, RowIndex item) {
    return places[item] != kNoRow && is_kept_user(user) ? places[item] : kNoRow;
  });
}

void clear_factors(FactorTable& table, bool keeps_biases) {
  std::fill_n(table.data(), table.rows() * table.stride(), 0.0F);
  if (!keeps_biases) std::ranges::fill(table.biases(), 0.0F);
}

class PartEvaluator {
 public:
  /// Evaluates the test interactions with `items`. Only those of cold users count if `has_cold_users` is true, and only
  /// those of warm users otherwise.
  PartEvaluator(const Model& model, const EvaluationTask& task, std::vector<RowIndex> items, bool has_cold_users,
                Backend& backend, ThreadPool& pool)
      : model_(model), task_(task), items_(std::move(items)), backend_(backend), pool_(pool) {
    const std::vector<RowIndex>& cold = model.features_of(Side::kUsers).cold_rows;
    test_.known = entries_among(task.test.known.view(), items_, [&](RowIndex user) {
      return std::ranges::binary_search(cold, task.own.numbers.global(user)) == has_cold_users;
    });
    facts_ = data::gather_held_out_facts(test_, task.own.team);
    const CompressedMatrix nothing = task.hidden_pairs() ? CompressedMatrix() : empty_seen_matrix(model);
    seen_ = entries_among(task.hidden_pairs().value_or(nothing.view()), items_,
                          [this](RowIndex user) { return test_.known.view().count(user) > 0; });
    for (const Metric& metric : task.metrics) (metric.is_ranking() ? rankings_ : ratings_).push_back(metric);
  }

  [[nodiscard]] EntryIndex entries() const noexcept { return facts_.entries(); }
  [[nodiscard]] MetricValues evaluate_with_features() const { return measure(task_.metrics, std::nullopt); }

  [[nodiscard]] MetricValues evaluate_without_features(Side cold) const {
    MetricValues values = ratings_.empty() ? MetricValues() : measure(ratings_, cold);
    if (rankings_.empty()) return values;
    const MetricValues ranked = evaluate_scorer([&](RowIndex user, std::span<float> scores) {
      Random random(task_.own.numbers.global(user), 0);
      const bool knows_counts = cold == Side::kUsers && !model_.item_counts.empty();
      for (RowIndex k = 0; k < scores.size(); ++k)
        scores[k] =
            knows_counts ? static_cast<float>(model_.item_counts[items_[k]]) : static_cast<float>(random.uniform());
    });
    values.values.insert(values.values.end(), ranked.values.begin(), ranked.values.end());
    return values;
  }

  /// Evaluates the content-only baseline. An item's score is the sum of the cosine similarities between its features
  /// and those of the user's items.
  [[nodiscard]] std::optional<MetricValues> evaluate_content_only() const {
    if (rankings_.empty() || !task_.item_content || !task_.trained) return std::nullopt;
    CompressedMatrix content = task_.item_content();
    if (content.rows == 0) return std::nullopt;
    CompressedMatrix candidates{static_cast<RowIndex>(items_.size()), content.column_count, {0}, {}, {}};
    for (RowIndex item = 0; item < content.rows; ++item) {
      const std::span<float> values =
          std::span(content.values).subspan(content.offsets[item], content.view().count(item));
      const float length = std::sqrt(std::inner_product(values.begin(), values.end(), values.begin(), 1e-30F));
      for (float& value : values) value /= length;
      if (!std::ranges::binary_search(items_, item)) continue;
      std::ranges::copy(content.view().row_columns(item), std::back_inserter(candidates.columns));
      std::ranges::copy(values, std::back_inserter(candidates.values));
      candidates.offsets.push_back(candidates.columns.size());
    }
    const CompressedMatrix by_feature = transpose(candidates.view(), pool_);
    const CompressedRows trained = *task_.trained;
    return evaluate_scorer([&](RowIndex user, std::span<float> scores) {
      std::vector<std::pair<RowIndex, float>> profile;
      for (const RowIndex item : trained.row_columns(user)) {
        for (EntryIndex e = content.offsets[item]; e < content.offsets[item + 1]; ++e)
          profile.emplace_back(content.columns[e], content.values[e]);
      }
      std::ranges::sort(profile);
      std::ranges::fill(scores, 0.0F);
      for (std::size_t k = 0; k < profile.size();) {
        const RowIndex feature = profile[k].first;
        float weight = 0.0F;
        for (; k < profile.size() && profile[k].first == feature; ++k) weight += profile[k].second;
        for (EntryIndex e = by_feature.offsets[feature]; e < by_feature.offsets[feature + 1]; ++e)
          scores[by_feature.columns[e]] += weight * by_feature.values[e];
      }
    });
  }

 private:
  /// Evaluates the model on the part. If a side is `unknown`, predictions use only the mean and the other side's
  /// biases.
  [[nodiscard]] MetricValues measure(const std::vector<Metric>& metrics, std::optional<Side> unknown) const {
    Model part;
    part.objective = model_.objective;
    part.lowest_value = model_.lowest_value;
    part.highest_value = model_.highest_value;
    part.items = blank_like(model_.items, static_cast<RowIndex>(items_.size()));
    for (const RowRange held : batches_within(model_.items.held(), model_.items.shape())) {
      const auto first = std::ranges::lower_bound(items_, held.begin);
      FactorTable some = gather_factors(model_.items, {first, std::ranges::lower_bound(items_, held.end)});
      if (unknown) clear_factors(some, unknown != Side::kItems);
      part.items.copy_rows(some, {0, some.rows()}, static_cast<RowIndex>(first - items_.begin()));
    }
    part.item_ids = IdMap::indices(part.items.rows(), kRowOrderSeed, 0);
    part.users = FactorTable::partial(model_.users.shape());
    part.read_users = [&](RowRange rows) {
      FactorTable users = user_rows(model_, rows);
      if (unknown == Side::kUsers) clear_factors(users, false);
      return users;
    };
    return measure_model(part, test_, seen_.view(), metrics, task_.clips, backend_, task_.own);
  }

  [[nodiscard]] MetricValues evaluate_scorer(const MetricSums::ScoreItems& score) const {
    MetricSums sums(rankings_, facts_);
    sums.number_users(task_.own.numbers);
    const IdMap order = IdMap::indices(seen_.column_count, kRowOrderSeed, 0);
    (void)sums.measure(score, order.rank_order(), test_, seen_.view(), pool_, {});
    return reduce_metric_values(sums, rankings_, facts_, task_.own.team);
  }

  const Model& model_;
  const EvaluationTask& task_;
  std::vector<RowIndex> items_;
  Backend& backend_;
  ThreadPool& pool_;
  HeldOut test_;
  HeldOutFacts facts_;
  CompressedMatrix seen_;
  std::vector<Metric> rankings_;
  std::vector<Metric> ratings_;
};

/// A range of visits as matrices with one row per visit: the items to fold in (`given`) and those to predict (`later`).
struct VisitRows {
  VisitRows(const Model& model, std::span<const VisitEntry> visits, RowRange rows)
      : given{rows.size(), model.items.rows(), {0}, {}, {}}, later{given, {}} {
    std::vector<VisitEntry> own;
    for (RowIndex row = 0; !visits.empty(); ++row) {
      const auto end = std::ranges::upper_bound(visits, visits.front().user, {}, &VisitEntry::user);
      own.assign(visits.begin(), end);
      visits = visits.subspan(own.size());
      if (row < rows.begin || row >= rows.end) continue;
      std::ranges::sort(own, {}, &VisitEntry::item);
      for (const VisitEntry& entry : own) add(entry, row - rows.begin, !model.values_ignored);
      for (CompressedMatrix* part : {&given, &later.known}) part->offsets.push_back(part->columns.size());
    }
  }

  void add(const VisitEntry& entry, RowIndex row, bool has_values) {
    if (has_values && entry.value <= 0.0F) return;
    if (entry.place == VisitEntry::kHeldOut) {
      entry.item == kNoRow ? later.unknown.push_back({row}) : later.known.columns.push_back(entry.item);
    } else if (entry.item != kNoRow) {
      given.columns.push_back(entry.item);
      given.values.push_back(has_values ? entry.value : 1.0F);
      time_positions.push_back(entry.place);
    }
  }

  CompressedMatrix given;
  HeldOut later;
  std::vector<double> time_positions;  ///< The position in time of each item in `given`.
};

}  // namespace

std::optional<PartMetrics> evaluate_visits(const Model& model, std::span<const VisitEntry> visits,
                                           std::vector<Metric> metrics, Engine& engine, const data::Team& team) {
  metrics = ranking_metrics(metrics);
  if (visits.empty() || metrics.empty() || !model.objective.is_implicit()) return std::nullopt;
  for (Metric& metric : metrics) std::tie(metric.sampled_users, metric.includes_shown) = std::pair(0U, false);
  const std::size_t count = data::count_visits(visits);
  const RowRange rows{static_cast<RowIndex>(team.share().begin(count)), static_cast<RowIndex>(team.share().end(count))};
  const VisitRows own(model, visits, rows);
  const HeldOutFacts whole = data::gather_held_out_facts(own.later, team);

  CompressedMatrix weights = own.given;
  if (const double recency = adjustments_of(model).recency; recency > 0.0)
    data::weigh_by_recency(weights, own.time_positions, recency);
  FactorTable users({rows.size(), model.items.rank(), model.objective.biases});
  TableShape held = model.items.shape();
  if (model.items.is_partial()) held.rows = std::min(held.rows, rows_of_fetch(held, team.size()));
  Backend& backend = engine.fold_in_backend(held, model.objective);
  fold_in_together(model, weights.view(), team, backend, [&](RowRange some, const FoldIn& solve) {
    users.copy_rows(solve(backend, local_rows(weights.view(), {&some, 1}).view(), nullptr), {0, some.size()},
                    some.begin);
  });
  std::ranges::fill(weights.values, 1.0F);  // For the user's own item counts, each folded-in item counts once.
  BatchEvaluator measures(model, metrics, whole, false, engine.backend(), team);
  measures.add(std::move(users), own.later, own.given.view(), {rows}, weights.view());
  PartMetrics part{std::string(kNewUsersPart), whole.entries(), measures.values(whole)};
  const auto rank_by = [&](const std::vector<float>& counts) -> std::optional<MetricValues> {
    if (counts.empty()) return std::nullopt;
    MetricSums sums(metrics, whole);
    sums.count_users_from(rows.begin);
    sums.measure(ItemPopularity(counts, model.item_ids.rank_order()), own.later, own.given.view());
    return reduce_metric_values(sums, metrics, whole, team);
  };
  part.popularity = rank_by({model.item_counts.begin(), model.item_counts.end()});
  part.recent_popularity = rank_by(adjustments_of(model).recent);
  return part;
}

std::vector<PartMetrics> evaluate_parts(const Model& model, const EvaluationTask& task, Backend& backend,
                                        ThreadPool& pool) {
  std::vector<PartMetrics> parts;
  std::vector<RowIndex> cold = model.features_of(Side::kItems).cold_rows;
  if (cold.empty() && model.features_of(Side::kUsers).cold_rows.empty()) return parts;
  std::vector<std::uint8_t> is_tested(model.items.rows());
  for (const RowIndex item : task.test.known.columns) is_tested[item] = 1;
  task.own.team.reduce(std::span(is_tested), std::bit_or<>());
  std::erase_if(cold, [&is_tested](RowIndex item) { return is_tested[item] == 0; });
  std::vector<RowIndex> used = model.item_ids.used_rows();
  std::ranges::sort(used);
  if (const PartEvaluator part(model, task, std::move(cold), false, backend, pool); part.entries() > 0)
    parts.push_back({"cold_items", part.entries(), part.evaluate_with_features(),
                     part.evaluate_without_features(Side::kItems), part.evaluate_content_only()});
  if (const PartEvaluator part(model, task, used, true, backend, pool); part.entries() > 0)
    parts.push_back(
        {"cold_users", part.entries(), part.evaluate_with_features(), part.evaluate_without_features(Side::kUsers)});
  if (parts.empty()) return parts;
  std::erase_if(used, [&model](RowIndex item) { return !is_warm(model, Side::kItems, item); });
  if (const PartEvaluator part(model, task, std::move(used), false, backend, pool); part.entries() > 0)
    parts.insert(parts.begin(), {"warm", part.entries(), part.evaluate_with_features()});
  return parts;
}

bool do_features_help(const PartMetrics& part) {
  const auto& [name, value] = part.model.values.front();
  constexpr std::uint64_t kEnoughToTell = 100;
  if (!part.without_features || part.interactions < kEnoughToTell) return true;
  const double without = part.without_features->at(name);
  if (!parse_metric(name).higher_is_better()) return value < 0.9995 * without;
  // For cold items, the baseline without features is a random order. Its score is noisy, so require a margin.
  const double margin = part.name == "cold_items" ? 0.25 : 0.0;
  return value >= without + margin * std::min(without, 1.0 - without);
}

}  // namespace concerto
