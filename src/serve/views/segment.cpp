// See segment.hpp.
#include "serve/views/segment.hpp"

#include <utility>

#include "concerto/train/fold_in.hpp"

namespace concerto::serve {
namespace {

/// After so many queries a screen has cost what it would have saved: blocks of a running job may never get there.
constexpr std::uint64_t kQueriesWorthAScreen = 32;

}  // namespace

Segment::Segment(std::vector<RowIndex> items, FactorTable factors, const Catalog& catalog)
    : Candidates(std::move(items), catalog), factors_(std::move(factors)), is_listed_(size()) {
  for (RowIndex place = 0; place < size(); ++place) is_listed_[place] = catalog.is_listed(rows()[place]) ? 1 : 0;
}

std::uint64_t Segment::bytes(const TableShape& shape) noexcept {
  constexpr std::uint64_t kBesideARow = 40;
  return FactorTable::bytes(shape) * 49 / 32 + shape.rows * kBesideARow;  // a screen has 17 bytes for 64
}

std::shared_ptr<const RankingIndex> Segment::make_index(bool cosine, ThreadPool* pool) const {
  return std::make_shared<const RankingIndex>(RankingIndex::Candidates{&factors_, tie_order(), is_listed_, cosine},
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

TopKResult Segment::rank(const FactorTable& queries, const CompressedRows& exclude, std::uint32_t k,
                         bool cosine) const {
  return index_for(queries.rows(), cosine)->top_k(queries, &exclude, k);
}

const std::vector<double>& Segment::gram(Backend& backend, std::span<const RowIndex> cold_items) const {
  std::call_once(summing_, [&] {
    std::optional<FactorTable> warm;
    for (const RowIndex item : cold_items) {
      const std::optional<RowIndex> place = place_of(item);
      if (place) std::ranges::fill((warm ? *warm : warm.emplace(factors_)).row(*place), 0.0F);
    }
    gram_ = gram_of_items(backend, warm ? *warm : factors_);
  });
  return gram_;
}

}  // namespace concerto::serve
