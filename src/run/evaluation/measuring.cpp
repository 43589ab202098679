// Computes the metrics of a finished model in batches of users (see measuring.hpp).
#include "run/evaluation/measuring.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "compute/row_copies.hpp"
#include "data/partition.hpp"
#include "load/own_rows.hpp"
#include "train/metrics/item_batches.hpp"
#include "train/metrics/ranking.hpp"
#include "train/row_store.hpp"

namespace concerto {
namespace {

/// Divides a worker's `users` into batches that all items visit. There are as few as the memory for their lists allows,
/// and equally many on each worker.
std::vector<RowRange> visited_batches(const std::vector<Metric>& metrics, const HeldOutFacts& whole, RowIndex users,
                                      const data::Team& team) {
  constexpr RowIndex kRankedUsers = 32'768;
  const auto ranking = std::ranges::find_if(metrics, &Metric::is_ranking);
  const RowIndex ranked =
      ranking == metrics.end() ? 0 : whole.known_users / sampling_ratio(whole.known_users, ranking->sampled_users);
  std::vector<RowRange> batches;
  for (data::Share batch{0, 1 + ranked / kRankedUsers / team.size()}; batch.index < batch.count; ++batch.index)
    batches.push_back({static_cast<RowIndex>(batch.begin(users)), static_cast<RowIndex>(batch.end(users))});
  return batches;
}

}  // namespace

HeldOutBatches::HeldOutBatches(const HeldOut& held_out) : known_(held_out.known.view()), unknown_(held_out.unknown) {
  std::ranges::stable_sort(unknown_, {}, &UnknownEntry::user);
}

HeldOut HeldOutBatches::batch(RowRange rows) const {
  HeldOut part{local_rows(known_, std::span(&rows, 1)), {}};
  if (rows.size() == 0) return part;
  const auto from = [&](RowIndex user) { return std::ranges::lower_bound(unknown_, user, {}, &UnknownEntry::user); };
  part.unknown.assign(from(rows.begin), rows.end == known_.rows ? unknown_.end() : from(rows.end));
  for (UnknownEntry& entry : part.unknown) entry.user -= entry.user == kNoRow ? 0 : rows.begin;
  return part;
}

CountMerger::CountMerger(const Model& model, const RepeatSettings& settings)
    : settings_(settings),
      order_(model.item_ids.rank_order()),
      popularity_(adjustments_of(model).trend.empty()
                      ? std::vector<float>(model.item_counts.begin(), model.item_counts.end())
                      : adjustments_of(model).trend,
                  order_) {}

TopKResult CountMerger::bestsellers(const TopKQuery& query) const {
  TopKResult lists;
  for (const RowIndex user : query.rows) {
    const std::size_t end = lists.candidates.size() + query.k;
    for (const RowIndex item : popularity_.ranking()) {
      if (lists.candidates.size() == end) break;
      if (query.exclude == nullptr || !std::ranges::binary_search(query.exclude->row_columns(user), item))
        lists.candidates.push_back(item);
    }
    lists.candidates.resize(end, kNoRow);
  }
  return lists;
}

TopKResult CountMerger::merged_top_k(TopKQuery query, const CompressedRows& counts, RowIndex first,
                                     const TopK& ranking) const {
  const std::uint32_t top = query.k;
  const std::uint32_t depth = query.k =
      std::max(top, std::min<std::uint32_t>(kMergedPlaces, static_cast<std::uint32_t>(order_.size())));
  const TopKResult ranked = ranking(query);
  const TopKResult popular = settings_.bestseller_weight > 0.0 ? bestsellers(query) : TopKResult();
  TopKResult lists;
  std::vector<WeightedItem> own;
  for (std::size_t k = 0; k < query.rows.size(); ++k) {
    own.clear();
    append_counts(counts, first + query.rows[k], own);
    if (query.exclude != nullptr) {
      const std::span<const RowIndex> hidden = query.exclude->row_columns(query.rows[k]);
      std::erase_if(own, [hidden](const WeightedItem& one) { return std::ranges::binary_search(hidden, one.item); });
    }
    const auto list_of = [&](const TopKResult& all) {
      return all.candidates.empty() ? std::span<const RowIndex>() : std::span(all.candidates).subspan(k * depth, depth);
    };
    merge_own_counts(settings_, list_of(ranked), list_of(popular), top, order_, own);
    for (const WeightedItem& one : own) lists.candidates.push_back(one.item);
    lists.candidates.resize((k + 1) * top, kNoRow);
  }
  return lists;
}

BatchEvaluator::BatchEvaluator(const Model& model, const std::vector<Metric>& metrics, HeldOutFacts whole, bool clips,
                               Backend& backend, data::Team team)
    : metrics_(metrics),
      team_(std::move(team)),
      items_(&model.items),
      loaded_items_(model.items.is_partial() ? nullptr : upload_table(model.items, backend)),
      sums_(metrics, HeldOutFacts{.items = model.items.rows(), .known_users = whole.known_users}) {
  scorer_.backend = &backend;
  scorer_.items = loaded_items_.get();
  scorer_.ranks_at_once = !loaded_items_;
  scorer_.host_items = &model.items;
  scorer_.mean = model.objective.mean;
  if (clips) {
    scorer_.low = model.lowest_value;
    scorer_.high = model.highest_value;
  }
  scorer_.item_order = model.item_ids.rank_order();
  if (const Adjustments& adjustments = adjustments_of(model); adjustments.scores_repeats())
    merger_.emplace(model, adjustments.repeats);
}

void BatchEvaluator::add(FactorTable users, const HeldOut& part, const CompressedRows& seen, std::vector<RowRange> rows,
                         const CompressedRows& counts, RowIndex first) {
  Backend& backend = *scorer_.backend;
  const ItemBatches batches = [&](const VisitItems& visit) { visit_spread_items(backend, *items_, team_, visit); };
  if (part.entries() == 0) {  // The other members still need this one's items.
    for (const bool is_measured : {sums_.has_ratings(), std::ranges::any_of(metrics_, &Metric::is_ranking)}) {
      if (is_measured && !loaded_items_) batches([](auto&&...) {});
    }
    return;
  }
  const RowStore store(backend, std::move(users));
  Scorer scorer = scorer_;
  scorer.users = &store.buffer();
  scorer.host_users = &store.factors();
  if (loaded_items_) {
    sums_.measure_ratings(scorer, part);
  } else if (sums_.has_ratings()) {
    measure_ratings_in_batches(scorer, part, batches, sums_);
  }
  // Set the global row numbers only now. The rankings use them to sample and identify users, but `measure_ratings`
  // would index `host_users` with them.
  scorer.user_numbers = LocalRows(std::move(rows));
  const CountMerger::TopK rank = [&](const TopKQuery& query) {
    return loaded_items_ ? backend.top_k(query) : rank_item_batches(backend, query, items_->rows(), batches);
  };
  scorer.top_k = [&](const TopKQuery& query) {
    return merger_ ? merger_->merged_top_k(query, counts, first, rank) : rank(query);
  };
  sums_.measure_rankings(scorer, part, seen, 1);
}

MetricValues BatchEvaluator::values(const HeldOutFacts& whole) const {
  return reduce_metric_values(sums_, metrics_, whole, team_);
}

MetricValues reduce_metric_values(const MetricSums& own, const std::vector<Metric>& metrics, const HeldOutFacts& whole,
                                  const data::Team& team) {
  MetricValues mine = own.values(whole);
  if (team.size() == 1) return mine;
  std::vector<std::byte> bytes(own.bytes());
  own.write(bytes);
  MetricSums sums(metrics, whole.items);
  for (const std::vector<std::byte>& of_member : team.gather(bytes)) sums.add(of_member);
  MetricValues all = sums.values(whole);
  all.ranked_one_in = mine.ranked_one_in;
  if (!metrics.front().keeps_users) return all;

  const std::vector<std::vector<RowIndex>> users = team.gather(mine.users);
  for (const std::vector<RowIndex>& some : users) all.users.insert(all.users.end(), some.begin(), some.end());
  std::ranges::sort(all.users);
  all.by_user = std::move(mine.by_user);
  for (auto& [name, values] : all.by_user) {
    const std::vector<std::vector<double>> parts = team.gather(values);
    values.resize(all.users.size());
    for (std::size_t member = 0; member < team.size(); ++member) {
      for (std::size_t k = 0; k < users[member].size(); ++k)
        values[static_cast<std::size_t>(std::ranges::lower_bound(all.users, users[member][k]) - all.users.begin())] =
            parts[member][k];
    }
  }
  return all;
}

MetricValues measure_model(const Model& model, const HeldOut& held_out, const CompressedRows& seen,
                           const std::vector<Metric>& metrics, bool clips, Backend& backend, const data::OwnUsers& own,
                           const std::optional<HeldOutFacts>& part_of) {
  const HeldOutFacts whole = part_of ? *part_of : data::gather_held_out_facts(held_out, own.team);
  require_measurable(whole, metrics);
  BatchEvaluator measures(model, metrics, whole, clips, backend, own.team);
  const CompressedRows& counts = adjustments_of(model).own_counts.rows;
  const bool is_spread = model.items.is_partial();
  if (!model.read_users && own.owns_all_users() && !is_spread) {
    measures.add(model.users, held_out, seen, {{0, model.users.rows()}}, counts);
    return measures.values(whole);
  }
  const HeldOutBatches batches(held_out);
  LongStep step = ranking_step();
  for (const RowRange local :
       is_spread ? visited_batches(metrics, whole, seen.rows, own.team) : local_batches(model, own)) {
    step.set_progress(local.begin, seen.rows);
    const HeldOut part = batches.batch(local);
    const RowRange read = part.entries() > 0 ? local : RowRange();
    const bool is_all = read.size() == seen.rows;
    const CompressedMatrix some_seen = is_all ? CompressedMatrix() : local_rows(seen, std::span(&read, 1));
    measures.add(local_user_rows(model, own, read), part, is_all ? seen : some_seen.view(), own.to_global_rows(local),
                 counts, local.begin);
  }
  return measures.values(whole);
}

void warn_of_unranked_users(const MetricValues& values, const Log& log) {
  const std::uint64_t known = values.users_evaluated * values.ranked_one_in;
  if (known == 0 || values.unknown_users <= known) return;
  log.warn(fmt::format(
      "ranking metrics cover only {} of the {} users in the test set, because the others are not in the training set",
      known, known + values.unknown_users));
}

CompressedMatrix empty_seen_matrix(const Model& model) {
  return {model.users.rows(), model.items.rows(), std::vector<EntryIndex>(model.users.rows() + std::size_t{1}), {}, {}};
}

}  // namespace concerto
