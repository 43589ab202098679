// Ranks a segment of items on a CPU, and calibrates approximate search (see segment.hpp).
#include "recommend/ranking/segment.hpp"

#include <algorithm>
#include <cmath>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "train/solvers/fold_in.hpp"

namespace concerto {
namespace {

/// Without `build_index`, the quantized index is built after this many queries, in which it would have saved about its
/// cost. Building it at once could be wasted, because the item blocks served from a running job may be replaced sooner.
constexpr std::uint64_t kQueriesBeforeIndexing = 32;

/// A sample of users with their exact lists.
class OverlapSample {
 public:
  /// Takes every second user, starting at `first`. Rows are in random order, so this is a random sample.
  OverlapSample(const FactorSource& source, const Candidates& items, std::uint32_t top, RowIndex first)
      : items_(items), top_(top) {
    constexpr std::size_t kSampledUsers = 1000;
    const Catalog& catalog = source.catalog();
    std::vector<RowIndex> rows;
    hidden_ = {0, catalog.ids(Side::kItems).size(), {0}, {}, {}};
    for (RowIndex user = first; user < catalog.ids(Side::kUsers).size() && rows.size() < kSampledUsers; user += 2) {
      if (!catalog.ids(Side::kUsers).is_used(user)) continue;
      rows.push_back(user);
      catalog.for_each_hidden(user, "", false, [this](std::span<const RowIndex> more) {
        std::ranges::copy(more, std::back_inserter(hidden_.columns));
      });
      std::ranges::sort(std::span(hidden_.columns).subspan(hidden_.offsets[hidden_.rows++]));
      hidden_.offsets.push_back(hidden_.columns.size());
    }
    users_ = source.factors(Side::kUsers, rows);
    exact_ = items.best({users_, hidden_.view(), top});
  }

  [[nodiscard]] RowIndex size() const noexcept { return users_.rows(); }

  /// Returns the mean overlap of the approximate lists with the exact ones, minus `errors` standard errors.
  [[nodiscard]] double overlap(double errors) const {
    const TopKResult found = items_.best({users_, hidden_.view(), top_, false, {}, true});
    double mean = 0.0;
    double square = 0.0;
    for (std::size_t first = 0; first < found.scores.size(); first += top_) {
      const auto is_right = [last = exact_.scores[first + top_ - 1]](float score) { return score >= last; };
      const double share =
          static_cast<double>(std::ranges::count_if(std::span(found.scores).subspan(first, top_), is_right)) / top_;
      mean += share / size();
      square += share * share / size();
    }
    return mean - errors * std::sqrt(std::max(square - mean * mean, 0.0) / size());
  }

 private:
  const Candidates& items_;
  std::uint32_t top_;
  FactorTable users_;
  CompressedMatrix hidden_;
  TopKResult exact_;
};

}  // namespace

Segment::Segment(std::vector<RowIndex> items, FactorTable factors, const Catalog& catalog, ThreadPool* pool)
    : Candidates(std::move(items), catalog), owned_(std::move(factors)), pool_(pool) {}

Segment::Segment(std::vector<RowIndex> items, const FactorTable* factors, const Catalog& catalog, ThreadPool* pool)
    : Candidates(std::move(items), catalog), factors_(*factors), pool_(pool) {}

std::uint64_t Segment::bytes(const TableShape& shape) noexcept {
  constexpr std::uint64_t kBesideARow = 40;
  // 49/32 covers the factors and two quantized indexes, each 17/64 of their size.
  return FactorTable::bytes(shape) * 49 / 32 + shape.rows * kBesideARow;
}

std::shared_ptr<const RankingIndex> Segment::make_index(bool cosine, ThreadPool* pool) const {
  return std::make_shared<const RankingIndex>(RankingIndex::Candidates{&factors_, tie_order(), {}, cosine, clusters_},
                                              pool);
}

void Segment::build_index(ThreadPool& pool, bool cosine) const {
  Ranking& ranking = rankings_[cosine ? 1 : 0];
  const std::scoped_lock lock(ranking.mutex);
  if (ranking.queries >= kQueriesBeforeIndexing) return;
  ranking.index = make_index(cosine, &pool);
  ranking.queries = kQueriesBeforeIndexing;
}

std::shared_ptr<const RankingIndex> Segment::index_for(std::size_t queries, bool cosine) const {
  Ranking& ranking = rankings_[cosine ? 1 : 0];
  std::unique_lock lock(ranking.mutex);
  const std::uint64_t before = std::exchange(ranking.queries, ranking.queries + queries);
  if (!ranking.index) ranking.index = make_index(cosine, nullptr);
  if (before >= kQueriesBeforeIndexing || ranking.queries < kQueriesBeforeIndexing) return ranking.index;
  lock.unlock();  // Other threads keep using the plain index meanwhile.
  ThreadPool alone(1);
  std::shared_ptr<const RankingIndex> screened = make_index(cosine, pool_ != nullptr ? pool_ : &alone);
  lock.lock();
  return ranking.index = std::move(screened);
}

TopKResult Segment::rank(const CandidateQuery& task) const {
  const float margin = task.may_approximate ? margin_ : RankingIndex::kExact;
  return index_for(task.queries.rows(), task.cosine)
      ->search(task.queries, {&task.exclude, task.k, task.is_listed, margin, pool_});
}

double Segment::calibrate_approximation(const FactorSource& source, double overlap, std::uint32_t top, ThreadPool& pool,
                                        const Log& log) {
  constexpr RowIndex kFewestItems = 2000;
  constexpr RowIndex kFewestUsers = 200;
  if (!(overlap > 0.0 && overlap <= 1.0))
    throw Error(ErrorCode::kBadInput, "must be above 0 and at most 1, such as 0.95", "overlap");
  margin_ = RankingIndex::kExact;
  if (overlap == 1.0) return 1.0;
  if (size() < kFewestItems || source.catalog().ids(Side::kUsers).used() < kFewestUsers) {
    log.info(fmt::format("the lists are exact, because approximate search needs {} items and {} users", kFewestItems,
                         kFewestUsers));
    return 1.0;
  }
  if (clusters_ == 0) {
    clusters_ = static_cast<RowIndex>(1.5 * std::sqrt(size()));
    log.info(fmt::format("dividing {} items into {} clusters for approximate search", size(), clusters_));
    rankings_.front().queries = 0;
    build_index(pool, false);
  }
  ThreadPool* const own_pool = std::exchange(pool_, &pool);
  top = std::clamp(top, 1U, kFewestItems / 2);
  const OverlapSample sample(source, *this, top, 0);
  float low = -0.25F;
  float high = RankingIndex::kExact;
  while (high - low > 0.004F) {
    // Bisect in steps of at most 0.25, because a large margin makes the search slow.
    margin_ = std::min(low + 0.25F, (low + high) / 2.0F);
    (sample.overlap(2.0) >= overlap ? high : low) = margin_;
  }
  margin_ = high;
  const OverlapSample others(source, *this, top, 1);
  const double reached = others.overlap(0.0);
  pool_ = own_pool;
  log.info(fmt::format("approximate search reaches an overlap of {:.3f} with the exact top {} of {} sampled users",
                       reached, top, others.size()));
  return reached;
}

const std::vector<double>& Segment::gram(Backend& backend, std::span<const RowIndex> cold_items) const {
  std::call_once(gram_once_, [&] {
    std::optional<FactorTable> warm;
    for (const RowIndex item : cold_items) {
      const std::optional<RowIndex> place = index_of(item);
      if (place) std::ranges::fill((warm ? *warm : warm.emplace(factors_)).row(*place), 0.0F);
    }
    gram_ = gram_of_items(backend, warm ? *warm : factors_);
  });
  return gram_;
}

}  // namespace concerto
