// Implements the metrics for partitioned items (see item_metrics.hpp). In this file, "users" and "items" mean those of
// the model, so `run.users` holds the items.
#include "train/item_metrics.hpp"

#include <algorithm>
#include <limits>
#include <utility>
#include <vector>

#include "compute/row_copies.hpp"
#include "data/partition.hpp"

namespace concerto {
namespace {

/// Returns the held-out interactions of `items`, transposed. Interactions with unknown items are assigned to the first
/// worker.
HeldOut held_out_for_items(const SharedHeldOut& whole, std::span<const RowRange> items, const LocalRows& numbers,
                           bool is_first) {
  const HeldOutFacts& facts = whole.facts();
  const auto own_row = [&](RowIndex item) { return has_rows(items, {item, item + 1}) ? numbers.local(item) : kNoRow; };
  HeldOut own;
  CompressedMatrix by_user{facts.users, numbers.count(facts.items), {0}, {}, {}};
  for (const RowRange batch : cut_batches(facts.users, 32 * (1 + facts.known_entries / facts.users))) {
    const HeldOut read = whole.of_users({&batch, 1}, batch.begin == 0, LocalRows({batch}));
    const CompressedMatrix kept =
        select_entries(read.known.view(), by_user.column_count, [&](RowIndex, RowIndex item) { return own_row(item); });
    for (RowIndex row = 1; row <= kept.rows; ++row)
      by_user.offsets.push_back(by_user.columns.size() + kept.offsets[row]);
    by_user.columns.insert(by_user.columns.end(), kept.columns.begin(), kept.columns.end());
    by_user.values.insert(by_user.values.end(), kept.values.begin(), kept.values.end());
    for (const UnknownEntry& entry : read.unknown) {
      const RowIndex row = entry.item == kNoRow ? kNoRow : own_row(entry.item);
      if (entry.item == kNoRow ? is_first : row != kNoRow)
        own.unknown.push_back({row, entry.user == kNoRow ? kNoRow : batch.begin + entry.user, entry.value});
    }
  }
  ThreadPool one(1);
  own.known = transpose(by_user.view(), one);
  return own;
}

/// The best items found so far for the users in one worker's request.
class BestLists {
 public:
  explicit BestLists(const data::Message& request) {
    if (!request.empty()) RecordDecoder(request).read_trusted(users, length, excludes_seen);
    lists.candidates.assign(users.size() * length, kNoRow);
    lists.scores.assign(users.size() * length, -std::numeric_limits<float>::infinity());
  }

  void merge(const TopKResult& more, std::span<const RowIndex> tie_order) {
    const auto place = [&](const TopKResult& of, std::size_t at) {
      const RowIndex item = of.candidates[at];
      return std::pair(-of.scores[at], item == kNoRow || tie_order.empty() ? item : tie_order[item]);
    };
    const TopKResult earlier = lists;
    for (std::size_t first = 0; first < lists.scores.size(); first += length) {
      for (std::size_t to = first, old = first, fresh = first; to < first + length; ++to) {
        const bool is_fresh = place(more, fresh) < place(earlier, old);
        const std::size_t from = is_fresh ? fresh++ : old++;
        lists.candidates[to] = (is_fresh ? more : earlier).candidates[from];
        lists.scores[to] = (is_fresh ? more : earlier).scores[from];
      }
    }
  }

  std::vector<RowIndex> users;
  std::uint32_t length = 0;
  bool excludes_seen = false;
  TopKResult lists;
};

RowStore copy_item_batch(TrainingRun& run, RowRange batch) {
  const RowStore& items = run.users.store;
  const TableShape shape{batch.size(), run.options.rank, run.objective.biases};
  if (run.device == nullptr) {
    FactorTable copy(shape);
    copy.copy_rows(items.factors(), batch, 0);
    return {run.backend, std::move(copy)};
  }
  RowStore copy(run.backend, shape, false);
  const auto packed = run.device->allocate(batch.size() * copy.row_floats(), "a batch of items");
  run.device->pack_rows(items.buffer(), std::array{RowRun{items.local_indices().local(batch)}}, false,
                        packed->floats().data());
  copy.unpack(packed->floats().data(), std::array{RowRun{{0, batch.size()}}});
  return copy;
}

/// Ranks this worker's items for every request in `asked`. The items are copied one batch at a time, because their
/// matrix has gaps for other workers' items.
void rank_own_items(TrainingRun& run, std::span<const RowIndex> tie_order, std::vector<BestLists>& asked) {
  constexpr RowIndex kLeastBatch = 4096;
  constexpr RowIndex kBatches = 16;
  const TrainedTable& items = run.users;
  const RowIndex most = std::max(kLeastBatch, items.all_rows().size() / run.sharding.ranks / kBatches);
  ThreadPool one(1);
  ThreadPool& pool = run.backend.host_threads() != nullptr ? *run.backend.host_threads() : one;
  for (const RowRange own : items.own) {
    for (RowRange batch{own.begin, own.begin}; batch.end < own.end;) {
      batch = {batch.end, batch.end + std::min(most, own.end - batch.end)};
      const RowStore candidates = copy_item_batch(run, batch);
      const CompressedMatrix seen = transpose(local_rows(items.entries, items.local({&batch, 1})).view(), pool);
      const CompressedRows hidden = seen.view();
      for (BestLists& best : asked) {
        if (best.users.empty()) continue;
        TopKQuery query{&run.items.store.buffer(), best.users, &candidates.buffer(),
                        best.excludes_seen ? &hidden : nullptr, best.length};
        if (!tie_order.empty()) query.tie_order = tie_order.subspan(batch.begin, batch.size());
        TopKResult found = run.backend.top_k(query);
        for (RowIndex& item : found.candidates) item += item == kNoRow ? 0 : batch.begin;
        best.merge(found, tie_order);
        run.advance(1);
      }
    }
  }
}

/// Answers one query from each worker, as a collective call. `query` may be null. Returns the answer to this worker's
/// query, or nullopt if no worker had a query.
std::optional<TopKResult> rank_across_workers(TrainingRun& run, std::span<const RowIndex> tie_order,
                                              const TopKQuery* query) {
  const data::Team& team = run.team;
  data::Message request;
  if (query != nullptr) append_fields(request, query->rows, query->k, query->exclude != nullptr);
  const std::vector<data::Message> requests = team.exchange(std::vector(team.size(), request));
  if (std::ranges::all_of(requests, [](const data::Message& one) { return one.empty(); })) return std::nullopt;
  std::vector<BestLists> asked(requests.begin(), requests.end());
  if (run.users.is_finite && run.items.is_finite) rank_own_items(run, tie_order, asked);
  std::vector<data::Message> answers(team.size());
  for (std::size_t to = 0; to < team.size(); ++to) {
    const TopKResult lists = std::move(asked[to].lists);
    append_fields(answers[to], lists.candidates, lists.scores);
  }
  BestLists own(request);
  for (const data::Message& answer : team.exchange(std::move(answers))) {
    TopKResult more;
    RecordDecoder(answer).read_trusted(more.candidates, more.scores);
    own.merge(more, tie_order);
  }
  return std::move(own.lists);
}

}  // namespace

void load_item_share(const TrainingRun& run, const SharedHeldOut& whole, const ShardPlan& plan, Rank place,
                     const LocalRows& numbers, MeasuredPart& part) {
  const std::vector<RowRange> users = owned_rows(plan.items, place);
  part.taken = whole.of_users(users, place == 0);
  std::vector<Metric> metrics = stop_metrics(run.options);
  metrics.insert(metrics.end(), run.options.metrics.begin(), run.options.metrics.end());
  if (!std::ranges::all_of(metrics, &Metric::is_ranking))
    part.of_own_items = held_out_for_items(whole, owned_rows(plan.users, place), numbers, place == 0);
  if (std::ranges::none_of(metrics, &Metric::is_ranking)) return;
  const CompressedMatrix trained = run.data.rows(Side::kUsers, users);
  part.seen = select_entries(part.taken.known.view(), plan.users.rows, [&](RowIndex user, RowIndex item) {
    return std::ranges::binary_search(trained.view().row_columns(user), item) ? item : kNoRow;
  });
}

void evaluate_with_own_items(TrainingRun& run, const MeasuredPart& part, Scorer scorer, RowIndex one_in,
                             MetricSums& sums) {
  if (run.users.is_finite && run.items.is_finite) sums.measure_ratings(scorer, part.of_own_items);
  if (part.seen.rows == 0) return;
  scorer.user_numbers = {};
  scorer.top_k = [&](const TopKQuery& query) { return rank_across_workers(run, scorer.item_order, &query).value(); };
  sums.measure_rankings(scorer, *part.own, part.seen.view(), one_in);
  while (rank_across_workers(run, scorer.item_order, nullptr)) continue;  // Keep serving workers that have more users.
}

}  // namespace concerto
