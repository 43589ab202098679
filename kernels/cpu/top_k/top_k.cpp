// Ranking: candidates that may enter a query's list, all of them or those that a screen lets through
// (candidate_strips.hpp), are scored a few at a time, and each query keeps its best k, exactly.
//
// A score is summed in one order whatever the batch, so the lists do not depend on the number of threads. Memory is
// that of the screen, a quarter of the candidates', and of one batch a thread, whatever the number of queries.
#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <limits>
#include <memory>
#include <numeric>
#include <optional>
#include <utility>

#include "compute/ranking_index.hpp"
#include "core/cpu_backend.hpp"
#include "core/row_kernel.hpp"
#include "top_k/best_list.hpp"
#include "top_k/candidate_clusters.hpp"
#include "top_k/candidate_strips.hpp"

namespace concerto::cpu {
namespace {

/// So many queries are worth a screen.
constexpr std::size_t kFewestScreened = 128;
/// A strip is read once for a batch.
constexpr std::size_t kMostQueries = 512;
constexpr std::size_t kFewestQueries = 64;
/// Only a few queries of a batch probe the same cluster.
constexpr std::size_t kMostApproximateQueries = 1024;
constexpr std::size_t kRowsOfTask = 2048;
/// Strips after which it is seen whether queries are done.
constexpr std::size_t kStripsBetween = 8;
constexpr std::ptrdiff_t kFirstProbes = 4;
/// Places in the lists of a batch, 8 bytes each.
constexpr std::size_t kMostPlaces = std::size_t{1} << 21;

/// Whether `row` is one of `rows`, which ascend. Without branches, which nobody could foresee.
bool is_among(std::span<const RowIndex> rows, RowIndex row) {
  if (rows.empty()) return false;
  const RowIndex* first = rows.data();
  for (std::size_t left = rows.size(); left > 1;) {
    const std::size_t half = left / 2;
    first = first[half] <= row ? first + half : first;
    left -= half;
  }
  return *first == row;
}

float inverse_norm(const FactorTable& table, RowIndex row) {
  const float square = squared_norm(table.row(row).data(), table.stride());
  return square > 0.0F ? 1.0F / std::sqrt(square) : 0.0F;
}

/// The terms that a screen and its rescoring need. A scan finds its own.
ScoreAdjustments candidate_terms(const CandidateRows& candidates, bool cosine, ThreadPool& pool) {
  if (!cosine) return {{}, candidates.biases()};
  ScoreAdjustments terms{std::vector<float>(candidates.rows()), {}};
  pool.parallel_for(candidates.rows(), kRowsOfTask, [&](std::size_t begin, std::size_t end, unsigned) {
    candidates.find_inverse_norms(begin, end, terms.scales);
  });
  return terms;
}

/// What is prepared once for all queries.
struct Screen {
  Screen(const CandidateRows& candidates, bool cosine, ThreadPool& pool,
         std::optional<CandidateClusters> its_clusters = {})
      : terms(candidate_terms(candidates, cosine, pool)),
        clusters(std::move(its_clusters)),
        strips(candidates, terms, pool, clusters ? clusters->by_candidate : std::span<const RowIndex>()) {}

  ScoreAdjustments terms;
  std::optional<CandidateClusters> clusters;
  CandidateStrips strips;
};

/// What all threads of a ranking share.
struct Ranking {
  const TopKQuery& query;
  const FactorTable& queries;
  const CandidateRows& candidates;
  std::span<const std::uint8_t> is_listed;
  const Screen* screen = nullptr;  ///< Without it, all candidates are scored.
  float margin = RankingIndex::kExact;
};

/// So many that threads have work to share, and lists fit.
std::size_t queries_of_batch(const Ranking& ranking, unsigned threads) {
  const TopKQuery& query = ranking.query;
  const std::size_t fitting = std::max<std::size_t>(kMostPlaces / (2 * std::size_t{query.k} + 64), kQueryGroup);
  if (ranking.margin != RankingIndex::kExact) return std::min(kMostApproximateQueries, fitting);
  const std::size_t shared = query.rows.size() / (std::size_t{2} * threads) + 1;
  return std::min(std::clamp(shared, kFewestQueries, kMostQueries), fitting);
}

/// One thread's memory for a batch. Queries have a place in it; those that the screen still works for, a slot.
class BatchRanker {
 public:
  BatchRanker(const Ranking& ranking, std::size_t most)
      : query_(ranking.query),
        queries_(ranking.queries),
        candidates_(ranking.candidates),
        screen_(ranking.screen),
        margin_(ranking.margin),
        is_listed_(ranking.is_listed),
        values_(most * queries_.stride()),
        excluded_(most),
        lists_(most, BestList(query_.k, query_.tie_order)) {
    if (screen_ == nullptr) return;
    ranges_.resize(most);
    rounded_.resize(most * queries_.stride());
    waiting_.resize(most * kScoredTogether);
    waiting_counts_.resize(most);
    const std::size_t slots = (most + kQueryGroup - 1) / kQueryGroup * kQueryGroup;
    bytes_.resize(slots * queries_.stride());
    for (AlignedVector<float>* const numbers : {&thresholds_, &scales_, &lengths_, &losses_}) numbers->resize(slots);
    places_.resize(slots);
    hits_.resize(slots * screen_width());
  }

  /// Ranks all candidates for query.rows[begin, end) and writes their lists.
  void rank(std::size_t begin, std::size_t end, TopKResult& result) {
    begin_batch(begin, end);
    if (screen_ != nullptr) {
      rank_screened(end - begin);
    } else {
      for_each_group(0, candidates_.rows(), [this](RowRange rows) { score_group(rows); });
    }
    finish_batch(result);
  }

  // The steps of rank(), for threads that share the candidates of one batch:

  void begin_batch(std::size_t begin, std::size_t end) {
    first_query_ = begin;
    batch_size_ = end - begin;
    for (std::size_t q = begin; q < end; ++q) load(q - begin, query_.rows[q]);
  }

  void score_group(RowRange rows) { scan(0, batch_size_, rows); }

  void take_lists(BatchRanker& other) {
    for (std::size_t place = 0; place < batch_size_; ++place) {
      for (const ScoredCandidate& scored : other.lists_[place].finish()) {
        if (scored.score > lists_[place].threshold()) lists_[place].offer(scored.score, scored.row);
      }
    }
  }

  void finish_batch(TopKResult& result) {
    for (std::size_t q = 0; q < batch_size_; ++q) {
      std::size_t place = (first_query_ + q) * query_.k;
      for (const ScoredCandidate& scored : lists_[q].finish()) {
        result.candidates[place] = scored.row;
        result.scores[place++] = scored.score;
      }
    }
  }

 private:
  using Probes = std::vector<std::pair<RowIndex, RowIndex>>;  ///< Each has a cluster and a place.

  void load(std::size_t place, RowIndex row) {
    const float scale = query_.cosine ? inverse_norm(queries_, row) : 1.0F;
    std::ranges::transform(queries_.row(row), values_.data() + place * queries_.stride(),
                           [scale](float value) { return value * scale; });
    excluded_[place] = query_.exclude == nullptr ? std::span<const RowIndex>() : query_.exclude->row_columns(row);
    lists_[place].clear();
  }

  void offer(std::size_t place, float score, RowIndex row) {
    if (!(score > lists_[place].threshold()) || is_among(excluded_[place], row)) return;
    if (is_listed_.empty() || is_listed_[row] != 0) lists_[place].offer(score, row);
  }

  /// Scores a group of candidates for the queries in the places [begin, end).
  void scan(std::size_t begin, std::size_t end, RowRange rows) {
    constexpr std::size_t kQueries = 16;
    alignas(kCacheLine) std::array<float, kQueries * kScoredTogether> scores;
    std::array<float, kQueries> thresholds;
    std::array<std::uint32_t, kQueries> above;
    for (; begin < end; begin += kQueries) {
      const std::size_t count = std::min(kQueries, end - begin);
      for (std::size_t q = 0; q < count; ++q) thresholds[q] = lists_[begin + q].threshold();
      candidates_.scan(rows, {&values_[begin * queries_.stride()], std::span(thresholds).first(count), query_.cosine,
                              scores.data(), above.data()});
      for (std::size_t q = 0; q < count; ++q) {
        for (; above[q] != 0; above[q] &= above[q] - 1) {
          const auto k = static_cast<RowIndex>(std::countr_zero(above[q]));
          offer(begin + q, scores[q * kScoredTogether + k], rows.begin + k);
        }
      }
    }
  }

  /// Scores some candidates, and offers those that are not excluded.
  void score(std::size_t place, std::span<const RowIndex> rows) {
    alignas(kCacheLine) std::array<float, kScoredTogether> products;
    candidates_.multiply(&values_[place * queries_.stride()], rows, products.data());
    for (std::size_t i = 0; i < rows.size(); ++i) {
      float score = products[i];
      if (!screen_->terms.scales.empty()) score *= screen_->terms.scales[rows[i]];
      if (!screen_->terms.shifts.empty()) score += screen_->terms.shifts[rows[i]];
      offer(place, score, rows[i]);
    }
  }

  void rank_screened(std::size_t count) {
    std::vector<std::size_t> places;
    for (std::size_t place = 0; place < count; ++place) {
      const float* const values = &values_[place * queries_.stride()];
      Quantization& range = ranges_[place] = choose_quantization(values, queries_.stride(), kQueryLimits);
      range.loss = quantize_row(values, queries_.stride(), kQueryLimits, range, &rounded_[place * queries_.stride()]);
      const bool are_equal = range.length == 0.0F && screen_->terms.shifts.empty() && query_.tie_order.empty();
      are_equal ? rank_equal(place) : places.push_back(place);
    }
    if (screen_->clusters) return probe_clusters(screen_->clusters->centers, places);
    for (const std::size_t place : places) take_slot(place);
    screen_cluster(0);
    for (const std::size_t place : places) score_waiting(place);
  }

  /// Each query takes its most promising clusters in rounds of growing size, until no estimate exceeds its threshold. A
  /// round reads a cluster once for all queries. Choices are made only between rounds, so a list does not depend on its
  /// batch.
  void probe_clusters(const ClusterCenters& centers, std::span<const std::size_t> places) {
    std::vector<std::vector<ScoredCandidate>> open(batch_size_);
    std::vector<float> estimates;
    std::vector<ScoredCandidate> promising(centers.count);
    for (const std::size_t place : places) {
      const RowIndex best =
          centers.estimate_scores(&values_[place * queries_.stride()], margin_ * ranges_[place].length, estimates);
      take_slot(place);
      screen_cluster(best);
      score_waiting(place);
      const float threshold = lists_[place].threshold();
      estimates[best] = kLowest;
      auto end = promising.begin();
      for (RowIndex cluster = 0; const float estimate : estimates) {
        *end = {estimate, cluster++};
        end += static_cast<std::ptrdiff_t>(estimate > threshold);
      }
      open[place].assign(promising.begin(), end);
    }
    for (std::ptrdiff_t most = kFirstProbes;; most *= kFirstProbes) {
      Probes probes;
      for (const std::size_t place : places) {
        score_waiting(place);
        std::vector<ScoredCandidate>& own = open[place];
        std::erase_if(own, [threshold = lists_[place].threshold()](const ScoredCandidate& one) {
          return one.score <= threshold;
        });
        const auto rest = own.begin() + std::min(most, std::ssize(own));
        std::ranges::nth_element(own, rest, std::greater(), &ScoredCandidate::score);
        for (const ScoredCandidate& cluster : std::span(own.begin(), rest)) probes.emplace_back(cluster.row, place);
        own.erase(own.begin(), rest);
      }
      if (probes.empty()) return;
      screen_probes(std::move(probes));
    }
  }

  void screen_probes(Probes probes) {
    std::ranges::sort(probes);
    for (std::size_t k = 0; k < probes.size(); ++k) {
      take_slot(probes[k].second);
      if (k + 1 < probes.size() && probes[k + 1].first == probes[k].first) continue;
      if (k + 1 < probes.size()) screen_->strips.prefetch(probes[k + 1].first);
      screen_cluster(probes[k].first);
    }
  }

  /// Works for the queries that have slots, and frees the slots.
  void screen_cluster(RowIndex cluster) {
    const RowRange strips = screen_->strips.cluster_strips(cluster);
    for (std::size_t strip = strips.begin; strip < strips.end; ++strip) {
      if ((strip - strips.begin) % kStripsBetween == 0) drop_done(strip);
      if (slots_ == 0) break;
      const ScreenQueries queries{bytes_.data(),  queries_.stride(), std::span(thresholds_).first(grouped(slots_)),
                                  scales_.data(), lengths_.data(),   losses_.data(),
                                  slots_};
      const std::span<const RowIndex> rows = screen_->strips.rows(strip);
      for (const ScreenHit& hit : std::span(hits_).first(find_hits(queries, screen_->strips[strip], hits_))) {
        if (hit.query < slots_ && hit.candidate < rows.size()) wait(hit.query, rows[hit.candidate]);
      }
    }
    slots_ = 0;
  }

  static std::size_t grouped(std::size_t slots) { return (slots + kQueryGroup - 1) / kQueryGroup * kQueryGroup; }

  void take_slot(std::size_t place) {
    std::copy_n(&rounded_[place * queries_.stride()], queries_.stride(), &bytes_[slots_ * queries_.stride()]);
    losses_[slots_] = ranges_[place].loss;
    lengths_[slots_] = ranges_[place].length;
    scales_[slots_] = ranges_[place].scale;
    thresholds_[slots_] = lists_[place].threshold();
    places_[slots_++] = place;
  }

  /// Where all scores are equal, the first rows are the best.
  void rank_equal(std::size_t place) {
    for (RowIndex first = 0; first < candidates_.rows() && lists_[place].threshold() == kLowest;
         first += kScoredTogether) {
      scan(place, place + 1, {first, first + std::min<RowIndex>(kScoredTogether, candidates_.rows() - first)});
    }
  }

  /// Gives the slots of queries whose lists no later candidate can enter to others.
  void drop_done(std::size_t strip) {
    std::size_t kept = 0;
    for (std::size_t slot = 0; slot < slots_; ++slot) {
      if (screen_->strips.score_upper_bound(strip, lengths_[slot]) <= thresholds_[slot]) continue;
      if (kept != slot) {
        std::copy_n(bytes_.data() + slot * queries_.stride(), queries_.stride(),
                    bytes_.data() + kept * queries_.stride());
        for (AlignedVector<float>* const numbers : {&thresholds_, &scales_, &lengths_, &losses_}) {
          (*numbers)[kept] = (*numbers)[slot];
        }
        places_[kept] = places_[slot];
      }
      ++kept;
    }
    slots_ = kept;
    for (; kept < grouped(slots_); ++kept) {  // whose bytes may be anything
      thresholds_[kept] = std::numeric_limits<float>::infinity();
      scales_[kept] = lengths_[kept] = losses_[kept] = 0.0F;
    }
  }

  void wait(std::size_t slot, RowIndex row) {
    if (!is_listed_.empty() && is_listed_[row] == 0) return;
    const std::size_t place = places_[slot];
    waiting_[place * kScoredTogether + waiting_counts_[place]++] = row;
    if (waiting_counts_[place] < kScoredTogether) return;
    score_waiting(place);
    thresholds_[slot] = lists_[place].threshold();
  }

  void score_waiting(std::size_t place) {
    score(place, std::span(waiting_).subspan(place * kScoredTogether, waiting_counts_[place]));
    waiting_counts_[place] = 0;
  }

  const TopKQuery& query_;
  const FactorTable& queries_;
  const CandidateRows& candidates_;
  const Screen* screen_;
  float margin_;
  std::span<const std::uint8_t> is_listed_;
  std::size_t first_query_ = 0;
  std::size_t batch_size_ = 0;
  // By place:
  AlignedVector<float> values_;
  AlignedVector<std::int8_t> rounded_;
  std::vector<Quantization> ranges_;
  std::vector<std::span<const RowIndex>> excluded_;
  std::vector<BestList> lists_;
  std::vector<RowIndex> waiting_;  ///< to be scored, kScoredTogether of each
  std::vector<std::size_t> waiting_counts_;
  // By slot:
  std::size_t slots_ = 0;
  AlignedVector<std::int8_t> bytes_;
  AlignedVector<float> thresholds_;
  AlignedVector<float> scales_;
  AlignedVector<float> lengths_;
  AlignedVector<float> losses_;
  std::vector<std::size_t> places_;
  std::vector<ScreenHit> hits_;
};

/// For few queries, the threads share the candidates. Each candidate is read once, also for its norm.
void rank_few(ThreadPool& pool, const Ranking& ranking, TopKResult& result) {
  const std::size_t count = ranking.query.rows.size();
  const std::size_t rows = ranking.candidates.rows();
  const std::size_t size = std::min(count, queries_of_batch(ranking, 1));
  for (std::size_t first = 0; first < count; first += size) {
    std::vector<std::unique_ptr<BatchRanker>> rankers(pool.size());
    const auto rank_rows = [&](std::size_t begin, std::size_t end, unsigned worker) {
      if (!rankers[worker]) {
        rankers[worker] = std::make_unique<BatchRanker>(ranking, size);
        rankers[worker]->begin_batch(first, std::min(count, first + size));
      }
      for_each_group(begin, end, [&](RowRange group) { rankers[worker]->score_group(group); });
    };
    if (pool.size() == 1 || count * rows * ranking.candidates.width() < 2 * kProductsOfThread) {
      rank_rows(0, rows, 0);
    } else {
      pool.parallel_for(rows, (rows / (std::size_t{16} * pool.size()) / kScoredTogether + 1) * kScoredTogether,
                        rank_rows);
    }
    std::erase(rankers, nullptr);
    for (std::size_t k = 1; k < rankers.size(); ++k) rankers.front()->take_lists(*rankers[k]);
    rankers.front()->finish_batch(result);
  }
}

/// For many queries, the threads share the queries.
void rank_many(ThreadPool& pool, Ranking ranking, TopKResult& result) {
  std::optional<Screen> screen;
  if (ranking.screen == nullptr) ranking.screen = &screen.emplace(ranking.candidates, ranking.query.cosine, pool);
  std::vector<std::unique_ptr<BatchRanker>> rankers(pool.size());
  const std::size_t count = ranking.query.rows.size();
  const std::size_t size = std::min(queries_of_batch(ranking, pool.size()), (count - 1) / pool.size() + 1);
  pool.parallel_for(count, size, [&](std::size_t begin, std::size_t end, unsigned worker) {
    if (!rankers[worker]) rankers[worker] = std::make_unique<BatchRanker>(ranking, size);
    rankers[worker]->rank(begin, end, result);
  });
}

TopKResult rank(ThreadPool& pool, const Ranking& ranking) {
  CONCERTO_CHECK(ranking.queries.rank() == ranking.candidates.rank(), "queries and candidates differ in rank");
  const std::size_t places = ranking.query.rows.size() * ranking.query.k;
  TopKResult result{std::vector<RowIndex>(places, kNoRow), std::vector<float>(places, kLowest)};
  if (places == 0 || ranking.candidates.rows() == 0) return result;
  ranking.screen == nullptr&& ranking.query.rows.size() < kFewestScreened ? rank_few(pool, ranking, result)
                                                                          : rank_many(pool, ranking, result);
  return result;
}

std::vector<RowIndex> all_rows(const FactorTable& table) {
  std::vector<RowIndex> rows(table.rows());
  std::iota(rows.begin(), rows.end(), RowIndex{0});
  return rows;
}

}  // namespace

TopKResult CpuBackend::top_k(const TopKQuery& query) {
  const CandidateRows candidates(buffer_as<TableBuffer>(query.candidates).factors);
  return rank(pool_, {query, buffer_as<TableBuffer>(query.queries).factors, candidates, {}});
}

}  // namespace concerto::cpu

namespace concerto {

TopKResult rank_array(const FactorTable& queries, const ArrayRanking& array, ThreadPool& pool) {
  const cpu::CandidateRows candidates(array.candidates, queries.rank());
  const std::vector<RowIndex> rows = cpu::all_rows(queries);
  const TopKQuery query{.rows = rows, .exclude = array.exclude, .k = array.k, .cosine = array.cosine};
  return cpu::rank(pool, {query, queries, candidates, array.is_listed});
}

struct RankingIndex::State {
  Candidates candidates;
  cpu::CandidateRows rows{*candidates.table};
  std::optional<cpu::Screen> screen{};
};

RankingIndex::RankingIndex(const Candidates& candidates, ThreadPool* pool)
    : state_(std::make_unique<State>(State{candidates})) {
  if (pool == nullptr) return;
  std::optional<cpu::CandidateClusters> clusters;
  if (candidates.clusters > 0 && !candidates.cosine && state_->rows.rows() > 0)
    clusters.emplace(*candidates.table, candidates.clusters, *pool);
  state_->screen.emplace(state_->rows, candidates.cosine, *pool, std::move(clusters));
}

RankingIndex::~RankingIndex() = default;

TopKResult RankingIndex::search(const FactorTable& queries, const Search& how) const {
  const auto& [candidates, candidate_rows, screen] = *state_;
  CONCERTO_CHECK(queries.rank() == candidates.table->rank(), "queries and candidates differ in rank");
  const std::vector<RowIndex> rows = cpu::all_rows(queries);
  const TopKQuery query{
      .rows = rows, .exclude = how.exclude, .k = how.k, .cosine = candidates.cosine, .tie_order = candidates.tie_order};
  // One thread with the screen is about as fast as four without it.
  const bool leaves_threads_idle = how.pool != nullptr && how.margin == kExact && 4 * rows.size() < how.pool->size();
  const cpu::Ranking ranking{query,
                             queries,
                             candidate_rows,
                             how.is_listed.empty() ? candidates.is_listed : how.is_listed,
                             screen && !leaves_threads_idle ? &*screen : nullptr,
                             how.margin};
  if (how.pool != nullptr) return cpu::rank(*how.pool, ranking);
  TopKResult result{std::vector<RowIndex>(rows.size() * how.k, kNoRow),
                    std::vector<float>(rows.size() * how.k, cpu::kLowest)};
  if (result.scores.empty() || candidate_rows.rows() == 0) return result;
  const std::size_t size = std::min(rows.size(), cpu::queries_of_batch(ranking, 1));
  cpu::BatchRanker ranker(ranking, size);
  for (std::size_t begin = 0; begin < rows.size(); begin += size)
    ranker.rank(begin, std::min(begin + size, rows.size()), result);
  return result;
}

}  // namespace concerto
