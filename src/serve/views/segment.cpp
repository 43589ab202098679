// See segment.hpp.
#include "serve/views/segment.hpp"

#include <algorithm>
#include <utility>

#include "concerto/train/fold_in.hpp"

namespace concerto::serve {
namespace {

/// After so many queries a screen has cost what it would have saved: blocks of a running job may never get there.
constexpr std::uint64_t kQueriesWorthAScreen = 32;

}  // namespace

void copy_factors(const FactorTable& from, RowIndex row, FactorTable& to, RowIndex place) {
  std::ranges::copy(from.row(row), to.row(place).begin());
  if (to.shape().biases) to.biases()[place] = from.bias(row);
}

Segment::Segment(std::vector<RowIndex> rows, FactorTable factors, const Catalog& catalog)
    : rows_(std::move(rows)), factors_(std::move(factors)), tie_order_(rows_.size()), is_listed_(rows_.size()) {
  const std::span<const RowIndex> order = catalog.ids(Side::kItems).rank_order();
  for (std::size_t place = 0; place < rows_.size(); ++place) {
    tie_order_[place] = order[rows_[place]];
    is_listed_[place] = catalog.is_listed(rows_[place]) ? 1 : 0;
  }
}

std::uint64_t Segment::bytes(const TableShape& shape) noexcept {
  constexpr std::uint64_t kBesideARow = 40;
  return FactorTable::bytes(shape) * 49 / 32 + shape.rows * kBesideARow;  // a screen has 17 bytes for 64
}

std::optional<RowIndex> Segment::place_of(RowIndex item) const noexcept {
  if (rows_.empty() || item < rows_.front() || item > rows_.back()) return std::nullopt;
  if (rows_.back() - rows_.front() + std::size_t{1} == rows_.size()) return item - rows_.front();
  const auto found = std::ranges::lower_bound(rows_, item);
  return *found == item ? std::optional(static_cast<RowIndex>(found - rows_.begin())) : std::nullopt;
}

std::shared_ptr<const RankingIndex> Segment::make_index(bool cosine, ThreadPool* pool) const {
  return std::make_shared<const RankingIndex>(RankingIndex::Candidates{&factors_, tie_order_, is_listed_, cosine},
                                              pool);
}

void Segment::prepare(ThreadPool& pool) const {
  Ranking& ranking = rankings_.front();
  const std::scoped_lock lock(ranking.mutex);
  ranking.index = make_index(false, &pool);
  ranking.queries = kQueriesWorthAScreen;
}

std::shared_ptr<const RankingIndex> Segment::index_for(std::size_t queries, bool cosine) const {
  Ranking& ranking = rankings_[cosine ? 1 : 0];
  std::unique_lock lock(ranking.mutex);
  const std::uint64_t before = std::exchange(ranking.queries, ranking.queries + queries);
  if (!ranking.index) ranking.index = make_index(cosine, nullptr);
  if (before >= kQueriesWorthAScreen || ranking.queries < kQueriesWorthAScreen) return ranking.index;
  lock.unlock();  // others go on without
  ThreadPool alone(1);
  std::shared_ptr<const RankingIndex> screened = make_index(cosine, &alone);
  lock.lock();
  return ranking.index = std::move(screened);
}

TopKResult Segment::best(const FactorTable& queries, const CompressedRows& exclude, std::uint32_t k,
                         bool cosine) const {
  CompressedMatrix places{exclude.rows, factors_.rows(), {0}, {}, {}};
  for (RowIndex query = 0; query < exclude.rows; ++query) {
    const std::span<const RowIndex> items = exclude.row_columns(query);
    auto item = rows_.empty() ? items.end() : std::ranges::lower_bound(items, rows_.front());
    for (; item != items.end() && *item <= rows_.back(); ++item) {
      if (const auto place = place_of(*item)) places.columns.push_back(*place);
    }
    places.offsets.push_back(places.columns.size());
  }
  const CompressedRows view = places.view();
  TopKResult lists = index_for(queries.rows(), cosine)->top_k(queries, &view, k);
  for (RowIndex& candidate : lists.candidates) {
    if (candidate != kNoRow) candidate = rows_[candidate];
  }
  return lists;
}

const std::vector<double>& Segment::gram(Backend& backend) const {
  std::call_once(summing_, [&] { gram_ = gram_of_items(backend, factors_); });
  return gram_;
}

}  // namespace concerto::serve
