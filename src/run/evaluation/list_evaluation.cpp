// Evaluates lists with filters and caps, and their popularity baselines (see list_evaluation.hpp).
#include "run/evaluation/list_evaluation.hpp"

#include <algorithm>

#include "concerto/base/error.hpp"

#include "model/adjustments.hpp"
#include "recommend/list_caps.hpp"
#include "run/baselines/other_lists.hpp"
#include "run/evaluation/measuring.hpp"
#include "train/metrics/ranking.hpp"

namespace concerto {
namespace {

/// A popularity baseline: its ranking of the items that pass the filter, and the metric sums of its lists.
struct PopularLists {
  std::optional<MetricValues> Baselines::*result;
  std::vector<RowIndex> ranking;
  RankingSums sums;
};

std::vector<RowIndex> popular_list(const Catalog& catalog, const ListRequest& request,
                                   std::span<const RowIndex> ranking) {
  const std::vector<RowIndex> hidden = hidden_items(catalog, Side::kUsers, request);
  CapCounter caps(catalog, request);
  std::vector<RowIndex> list;
  std::size_t place = 0;
  for (auto item = ranking.begin(); item != ranking.end() && list.size() < request.top; ++item) {
    if (!std::ranges::binary_search(hidden, *item) && caps.try_add(*item) && place++ >= request.skipped)
      list.push_back(*item);
  }
  return list;
}

std::vector<PopularLists> popular_baselines(const Catalog& catalog, const EvaluationTask& task, const ListQuery& query,
                                            const ListInputs& inputs, const RankingSums& empty) {
  std::vector<PopularLists> baselines;
  if (!task.trained) return baselines;
  std::vector<RowIndex> items = catalog.listed(inputs.among);
  if (query.where) catalog.keep_passing(*query.where, items);
  const auto add = [&](std::optional<MetricValues> Baselines::*result, const auto& counts) {
    const std::span<const RowIndex> order = catalog.ids(Side::kItems).rank_order();
    std::ranges::sort(items, {},
                      [&](RowIndex item) { return std::pair(-static_cast<double>(counts[item]), order[item]); });
    baselines.push_back({result, items, empty});
  };
  std::vector<EntryIndex> counts(task.trained->column_count);
  for (const RowIndex item : task.trained->columns) ++counts[item];
  add(&Baselines::popularity, counts);
  if (const auto& recent = adjustments_of(catalog.model()).recent; !recent.empty())
    add(&Baselines::recent_popularity, recent);
  return baselines;
}

MetricValues list_metric_values(const RankingSums& sums, const EvaluationTask& task) {
  const HeldOutFacts facts = task.test.facts();
  MetricValues values{{}, sums.users(), facts.users - sums.users(), facts.unknown_entries, facts.unknown_users};
  for (std::size_t k = 0; k < task.metrics.size(); ++k) sums.append(k, values);
  return values;
}

EvaluationResult measure_lists(const EvaluationTask& task, const CompressedRows& hidden, ModelFactors& source,
                               const ListQuery& query, ListInputs inputs, ThreadPool& pool, const Log& log) {
  const Catalog& catalog = source.catalog();
  RankingSums sums(task.metrics, catalog.ids(Side::kItems).size());
  // Check the filter now, so that an invalid one throws before the baselines use it. The warnings are discarded,
  // because the `ListResolver` logs the same ones later.
  std::vector<std::string> checked;
  if (query.where) catalog.check_filter(*query.where, checked);
  std::vector<PopularLists> baselines = popular_baselines(catalog, task, query, inputs, sums);
  if (!sums.includes_seen()) inputs.seen = &hidden;
  const std::vector<std::uint32_t> unknown = unknown_items_by_user(task.test);
  const CompressedRows test = task.test.known.view();
  const auto add = [&](std::span<const ListRequest> requests, std::span<ItemList> lists) {
    for (std::size_t k = 0; k < lists.size(); ++k) {
      sums.add(requests[k].row, lists[k].items, test, hidden, unknown);
      for (PopularLists& one : baselines)
        one.sums.add(requests[k].row, popular_list(catalog, requests[k], one.ranking), test, hidden, unknown);
    }
  };
  run_query_for_each(source, Side::kUsers, query, inputs, {sums.users_to_rank(task.test, unknown)}, log, add);
  EvaluationResult evaluated{list_metric_values(sums, task), {}, {}};
  warn_of_unranked_users(evaluated.values, log);
  for (const PopularLists& one : baselines) evaluated.baselines.*one.result = list_metric_values(one.sums, task);
  if (task.other_lists != nullptr) {
    evaluated.baselines.other_lists =
        evaluate_external_lists(*task.other_lists, catalog.model(), task.test, hidden, task.metrics, pool, log);
  }
  return evaluated;
}

}  // namespace

void apply_list_options(EvaluationTask& task, ModelFactors& source, ListQuery query, const ListInputs& inputs,
                        double overlap, ThreadPool& pool, const Log& log) {
  const Catalog& catalog = source.catalog();
  // A catalog restricts only lists, so it does not stand in the way of rmse and mae.
  const bool has_all_items =
      catalog.listed_count() == catalog.ids(Side::kItems).used() || (catalog.table() && !has_ranking(task.metrics));
  if (has_all_items && catalog.caps().empty() && !query.where && query.caps.empty() && !query.exclude &&
      query.offset == 0 && inputs.among == nullptr && inputs.recent == nullptr && overlap == 1.0)
    return;
  if (has_rating_metric(task.metrics)) {
    throw Error(ErrorCode::kBadInput,
                "rmse and mae do not depend on the options of lists; ask only for ranking metrics, such as recall@20",
                "metrics");
  }
  if (task.item_to_item) {
    throw Error(ErrorCode::kBadInput, "this baseline cannot follow the options of lists; evaluate it without them",
                "item_to_item");
  }
  for (Metric& metric : task.metrics) metric.keeps_users = metric.keeps_users || task.other_lists != nullptr;
  query.top = std::ranges::max(task.metrics, {}, &Metric::k).k;
  query.include_seen = true;  // The task supplies the seen items to exclude.
  query.falls_back = false;
  source.set_overlap(overlap, query.top + query.offset, log);
  task.measure = [&source, query, inputs, &pool, &log](const EvaluationTask& checked, const CompressedRows& hidden) {
    return measure_lists(checked, hidden, source, query, inputs, pool, log);
  };
}

}  // namespace concerto
