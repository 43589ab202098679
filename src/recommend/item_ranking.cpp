// Ranking some items: their factors, and what users have seen of them, in a table of those items alone.
#include "recommend/item_ranking.hpp"

#include <algorithm>
#include <numeric>
#include <utility>

namespace concerto {
namespace {

FactorTable gather(const FactorTable& table, std::span<const RowIndex> rows, bool with_biases) {
  FactorTable gathered({static_cast<RowIndex>(rows.size()), table.rank(), with_biases});
  for (RowIndex place = 0; place < gathered.rows(); ++place) {
    std::ranges::copy(table.row(rows[place]), gathered.row(place).begin());
    if (with_biases) gathered.biases()[place] = table.bias(rows[place]);
  }
  return gathered;
}

std::unique_ptr<Buffer> load(const FactorTable& table, Backend& backend) {
  auto buffer = backend.create_table(table.shape());
  backend.write_rows(*buffer, {0, table.rows()}, table);
  return buffer;
}

}  // namespace

ItemRanking::ItemRanking(const Model& model, std::vector<RowIndex> items, Backend& backend)
    : factors_(model.items),
      backend_(backend),
      items_(std::move(items)),
      are_all_(items_.size() == model.items.rows()) {
  std::ranges::sort(items_);
  tie_order_.reserve(items_.size());
  for (const RowIndex item : items_) tie_order_.push_back(model.item_ids.rank_order()[item]);
  table_ =
      are_all_ ? load(model.items, backend) : load(gather(model.items, items_, model.items.shape().biases), backend);
}

/// What the rows have seen of these items, by their places. Both lists ascend.
CompressedMatrix ItemRanking::seen_places(const CompressedRows& seen, std::span<const RowIndex> rows) const {
  CompressedMatrix places{static_cast<RowIndex>(rows.size()), size(), {0}, {}, {}};
  places.offsets.reserve(rows.size() + 1);
  const auto add_places = [&](std::span<const RowIndex> seen_items) {
    auto from = items_.begin();
    for (const RowIndex item : seen_items) {
      from = std::lower_bound(from, items_.end(), item);
      if (from == items_.end()) break;
      if (*from == item) places.columns.push_back(static_cast<RowIndex>(from - items_.begin()));
    }
  };
  for (const RowIndex row : rows) {
    const std::span<const RowIndex> seen_items = seen.row_columns(row);
    if (are_all_) {
      places.columns.insert(places.columns.end(), seen_items.begin(), seen_items.end());
    } else {
      add_places(seen_items);
    }
    places.offsets.push_back(places.columns.size());
  }
  return places;
}

TopKResult ItemRanking::rank(const FactorTable& queries, TopKQuery query) const {
  const std::unique_ptr<Buffer> own = load(gather(queries, query.rows, false), backend_);
  std::vector<RowIndex> rows(query.rows.size());
  std::iota(rows.begin(), rows.end(), RowIndex{0});
  query.queries = own.get();
  query.rows = rows;
  query.candidates = table_.get();
  query.tie_order = tie_order_;
  TopKResult lists = backend_.top_k(query);
  for (RowIndex& candidate : lists.candidates) {
    if (candidate != kNoRow) candidate = items_[candidate];
  }
  return lists;
}

TopKResult ItemRanking::best(const FactorTable& queries, std::span<const RowIndex> rows, const CompressedRows* seen,
                             std::uint32_t k) const {
  TopKQuery query;
  query.rows = rows;
  query.k = k;
  if (seen == nullptr) return rank(queries, query);
  const CompressedMatrix places = seen_places(*seen, rows);
  const CompressedRows exclude = places.view();
  query.exclude = &exclude;
  return rank(queries, query);
}

TopKResult ItemRanking::most_similar(std::span<const RowIndex> items, std::uint32_t k) const {
  TopKQuery query;
  query.rows = items;
  query.k = k + 1;  // for the item itself
  query.cosine = true;
  const TopKResult with_itself = rank(factors_, query);
  TopKResult others;
  others.candidates.reserve(items.size() * k);
  others.scores.reserve(items.size() * k);
  for (std::size_t i = 0; i < items.size(); ++i) {
    std::uint32_t left = k;
    for (std::size_t place = i * query.k; left > 0; ++place) {
      if (with_itself.candidates[place] == items[i]) continue;
      others.candidates.push_back(with_itself.candidates[place]);
      others.scores.push_back(with_itself.scores[place]);
      --left;
    }
  }
  return others;
}

void in_batches(std::span<const RowIndex> rows, std::uint32_t k,
                const std::function<void(std::span<const RowIndex>)>& visit) {
  constexpr std::size_t kPlaces = std::size_t{1} << 20;  // of 8 bytes each
  constexpr std::size_t kMostRows = 4096;
  const std::size_t batch = std::clamp<std::size_t>(kPlaces / std::max(k, 1U), 1, kMostRows);
  for (std::size_t begin = 0; begin < rows.size(); begin += batch) {
    visit(rows.subspan(begin, std::min(batch, rows.size() - begin)));
  }
}

}  // namespace concerto
