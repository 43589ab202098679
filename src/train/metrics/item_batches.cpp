// Merges the lists and errors of batches of items (see item_batches.hpp).
#include "train/metrics/item_batches.hpp"

#include <algorithm>
#include <limits>
#include <ranges>
#include <tuple>
#include <utility>
#include <vector>

#include "train/metrics/ranking.hpp"
#include "train/row_store.hpp"
#include "train/shards.hpp"
#include "train/spread_rows.hpp"

namespace concerto {
namespace {

/// Returns the entries in `columns`, whose first becomes column 0.
CompressedMatrix slice_columns(const CompressedRows& matrix, RowRange columns) {
  CompressedMatrix slice = keep_columns(matrix, columns);
  for (RowIndex& column : slice.columns) column -= columns.begin;
  slice.column_count = columns.size();
  return slice;
}

/// Merges `more`, which has lists of `k` items, into the lists of `best` from the position `first` on.
void merge_lists(const TopKResult& more, std::uint32_t k, std::span<const RowIndex> tie_order, std::size_t first,
                 TopKResult& best) {
  using Entry = std::pair<float, RowIndex>;
  const auto place = [&](const Entry& entry) {
    return std::pair(-entry.first,
                     entry.second == kNoRow || tie_order.empty() ? entry.second : tie_order[entry.second]);
  };
  std::vector<Entry> both(2 * std::size_t{k});
  for (std::size_t list = 0; list < more.scores.size(); list += k) {
    for (std::size_t j = 0; j < k; ++j) {
      both[j] = {best.scores[first + list + j], best.candidates[first + list + j]};
      both[k + j] = {more.scores[list + j], more.candidates[list + j]};
    }
    std::ranges::inplace_merge(both, both.begin() + k, {}, place);
    for (std::size_t j = 0; j < k; ++j)
      std::tie(best.scores[first + list + j], best.candidates[first + list + j]) = both[j];
  }
}

/// Returns the entries of `items`, whose first becomes item 0. The entries of unknown items go with the first item.
HeldOut slice_items(const HeldOut& part, RowRange items) {
  HeldOut slice;
  slice.known = slice_columns(part.known.view(), items);
  for (UnknownEntry entry : part.unknown) {
    const RowIndex item = entry.item == kNoRow ? 0 : entry.item;
    if (item < items.begin || item >= items.end) continue;
    entry.item -= items.begin;
    slice.unknown.push_back(entry);
  }
  return slice;
}

TopKResult empty_lists(const TopKQuery& query) {
  const std::size_t places = query.rows.size() * query.k;
  return {std::vector(places, kNoRow), std::vector(places, -std::numeric_limits<float>::infinity())};
}

}  // namespace

/// Each member begins at another batch, so that all owners send at the same time.
void visit_spread_items(Backend& backend, const FactorTable& own, const data::Team& team, const VisitItems& visit) {
  const std::size_t count = (own.rows() - 1) / rows_of_fetch(own.shape(), team.size()) + 1;
  for (std::size_t turn = 0; turn < count; ++turn) {
    const data::Share batch{(turn + count * team.index() / team.size()) % count, count};
    const RowRange rows{static_cast<RowIndex>(batch.begin(own.rows())), static_cast<RowIndex>(batch.end(own.rows()))};
    const RowStore table(backend, fetch_rows(team, own, list_rows({&rows, 1})));
    visit(rows, table.buffer(), &table.factors());
  }
}

TopKResult rank_item_batches(Backend& backend, const TopKQuery& query, RowIndex items, const ItemBatches& batches) {
  TopKResult best = empty_lists(query);
  LongStep step = ranking_step();
  RowIndex done = 0;
  batches([&](RowRange rows, const Buffer& table, const FactorTable* /*biases*/) {
    const CompressedMatrix seen = query.exclude != nullptr ? slice_columns(*query.exclude, rows) : CompressedMatrix();
    const CompressedRows hidden = seen.view();
    TopKQuery some{query.queries, {}, &table, query.exclude != nullptr ? &hidden : nullptr, query.k};
    if (!query.tie_order.empty()) some.tie_order = query.tie_order.subspan(rows.begin, rows.size());
    for (std::size_t begin = 0; begin < query.rows.size(); begin += some.rows.size()) {
      some.rows = query.rows.subspan(begin, std::min(users_of_query(query.k), query.rows.size() - begin));
      TopKResult found = backend.top_k(some);
      for (RowIndex& item : found.candidates) item += item == kNoRow ? 0 : rows.begin;
      merge_lists(found, query.k, query.tie_order, begin * query.k, best);
      step.set_progress(done + rows.size() * begin / query.rows.size(), items);
    }
    done += rows.size();
  });
  return best;
}

TopKResult rank_at_owners(Backend& backend, const TopKQuery& query, const FactorTable& users, RowIndex items,
                          const ItemBatches& own_items, const data::Team& team) {
  std::vector<float> packed(query.rows.size() * packed_floats(users.shape(), false));
  pack_rows(users, {}, {0, static_cast<RowIndex>(query.rows.size())}, packed.data());
  std::vector<RowIndex> counts;
  std::vector<RowIndex> columns;
  for (const RowIndex user : query.rows) {
    const auto seen = query.exclude != nullptr ? query.exclude->row_columns(user) : std::span<const RowIndex>();
    counts.push_back(static_cast<RowIndex>(seen.size()));
    columns.append_range(seen);
  }
  data::Message request;
  append_fields(request, packed, counts, columns);

  CompressedMatrix seen{0, items, {0}, {}, {}};
  std::vector<float> factors;
  std::vector<std::size_t> ends;
  for (const data::Message& message : team.exchange(std::vector(team.size(), request))) {
    RecordDecoder(message).read_trusted(packed, counts, columns);
    factors.append_range(packed);
    seen.columns.append_range(columns);
    for (const RowIndex count : counts) seen.offsets.push_back(seen.offsets.back() + count);
    seen.rows += static_cast<RowIndex>(counts.size());
    ends.push_back(std::size_t{seen.rows} * query.k);
  }
  FactorTable visitors({std::max<RowIndex>(seen.rows, 1), users.rank(), users.shape().biases});
  unpack_rows(factors.data(), {0, seen.rows}, visitors, {});
  const RowStore store(backend, std::move(visitors));
  const auto rows = std::ranges::to<std::vector>(std::views::iota(RowIndex{0}, seen.rows));
  const CompressedRows hidden = seen.view();
  TopKQuery all{&store.buffer(), rows, nullptr, &hidden, query.k};
  all.tie_order = query.tie_order;
  const TopKResult lists = rank_item_batches(backend, all, items, own_items);

  std::vector<data::Message> answers(team.size());
  for (std::size_t member = 0, begin = 0; member < team.size(); begin = ends[member++]) {
    append_fields(answers[member], std::span(lists.candidates).first(ends[member]).subspan(begin),
                  std::span(lists.scores).first(ends[member]).subspan(begin));
  }
  TopKResult best = empty_lists(query);
  for (const data::Message& answer : team.exchange(std::move(answers))) {
    TopKResult more;
    RecordDecoder(answer).read_trusted(more.candidates, more.scores);
    merge_lists(more, query.k, query.tie_order, 0, best);
  }
  return best;
}

void measure_ratings_in_batches(const Scorer& scorer, const HeldOut& part, const ItemBatches& batches,
                                MetricSums& sums) {
  batches([&](RowRange rows, const Buffer& table, const FactorTable* biases) {
    Scorer of_batch = scorer;
    of_batch.items = &table;
    of_batch.host_items = biases;
    sums.measure_ratings(of_batch, slice_items(part, rows));
  });
}

}  // namespace concerto
