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

#include "concerto/compute/ranking_index.hpp"

#include "core/cpu_backend.hpp"
#include "core/row_kernel.hpp"
#include "top_k/best_list.hpp"
#include "top_k/candidate_strips.hpp"

namespace concerto::cpu {
namespace {

/// So many queries are worth a screen.
constexpr std::size_t kFewestScreened = 128;
/// A strip is read once for a batch.
constexpr std::size_t kMostQueries = 512;
constexpr std::size_t kFewestQueries = 64;
constexpr std::size_t kRowsOfTask = 2048;
/// Strips after which it is seen whether queries are done.
constexpr std::size_t kStripsBetween = 8;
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
CandidateTerms candidate_terms(const CandidateRows& candidates, bool cosine, ThreadPool& pool) {
  if (!cosine) return {{}, candidates.biases()};
  CandidateTerms terms{std::vector<float>(candidates.rows()), {}};
  pool.parallel_for(candidates.rows(), kRowsOfTask, [&](std::size_t begin, std::size_t end, unsigned) {
    candidates.find_inverse_norms(begin, end, terms.scales);
  });
  return terms;
}

/// So many that threads have work to share, and lists fit.
std::size_t queries_of_batch(const TopKQuery& query, unsigned threads) {
  const std::size_t shared = query.rows.size() / (std::size_t{2} * threads) + 1;
  const std::size_t fitting = std::max<std::size_t>(kMostPlaces / (2 * std::size_t{query.k} + 64), kQueryGroup);
  return std::min(std::clamp(shared, kFewestQueries, kMostQueries), fitting);
}

/// One thread's memory for a batch. Queries have a place in it; those that the screen still works for, a slot.
class BatchRanker {
 public:
  /// strips: nullptr to score all candidates.
  BatchRanker(const TopKQuery& query, const FactorTable& queries, const CandidateRows& candidates,
              const CandidateTerms& terms, const CandidateStrips* strips, std::size_t most,
              std::span<const std::uint8_t> is_listed = {})
      : query_(query),
        queries_(queries),
        candidates_(candidates),
        terms_(terms),
        strips_(strips),
        is_listed_(is_listed),
        values_(most * queries.stride()),
        excluded_(most),
        lists_(most, BestList(query.k, query.tie_order)) {
    if (strips == nullptr) return;
    waiting_.resize(most * kScoredTogether);
    waiting_counts_.resize(most);
    const std::size_t slots = (most + kQueryGroup - 1) / kQueryGroup * kQueryGroup;
    bytes_.resize(slots * queries.stride());
    for (AlignedVector<float>* const numbers : {&thresholds_, &scales_, &lengths_, &losses_}) numbers->resize(slots);
    places_.resize(slots);
    hits_.resize(slots * screen_width());
  }

  /// Ranks all candidates for query.rows[begin, end) and writes their lists.
  void rank(std::size_t begin, std::size_t end, TopKResult& result) {
    begin_batch(begin, end);
    if (strips_ != nullptr) {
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
      for (const Scored& scored : other.lists_[place].finish()) {
        if (scored.score > lists_[place].threshold()) lists_[place].offer(scored.score, scored.row);
      }
    }
  }

  void finish_batch(TopKResult& result) {
    for (std::size_t q = 0; q < batch_size_; ++q) {
      std::size_t place = (first_query_ + q) * query_.k;
      for (const Scored& scored : lists_[q].finish()) {
        result.candidates[place] = scored.row;
        result.scores[place++] = scored.score;
      }
    }
  }

 private:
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
      if (!terms_.scales.empty()) score *= terms_.scales[rows[i]];
      if (!terms_.shifts.empty()) score += terms_.shifts[rows[i]];
      offer(place, score, rows[i]);
    }
  }

  void rank_screened(std::size_t count) {
    fill_slots(count);
    for (std::size_t strip = 0; strip < strips_->size(); ++strip) {
      if (strip % kStripsBetween == 0) drop_done(strip);
      if (slots_ == 0) break;
      const ScreenQueries queries{bytes_.data(),  queries_.stride(), std::span(thresholds_).first(grouped(slots_)),
                                  scales_.data(), lengths_.data(),   losses_.data(),
                                  slots_};
      const std::span<const RowIndex> rows = strips_->rows(strip);
      for (const ScreenHit& hit : std::span(hits_).first(find_hits(queries, (*strips_)[strip], hits_))) {
        if (hit.query < slots_ && hit.candidate < rows.size()) wait(hit.query, rows[hit.candidate]);
      }
    }
    for (std::size_t place = 0; place < count; ++place) score_waiting(place);
  }

  static std::size_t grouped(std::size_t slots) { return (slots + kQueryGroup - 1) / kQueryGroup * kQueryGroup; }

  void fill_slots(std::size_t count) {
    slots_ = 0;
    for (std::size_t place = 0; place < count; ++place) {
      const float* const values = values_.data() + place * queries_.stride();
      const ByteRange range = measure_row(values, queries_.stride(), kQueryForm);
      if (range.length == 0.0F && terms_.shifts.empty() && query_.tie_order.empty()) {
        rank_equal(place);
        continue;
      }
      losses_[slots_] =
          write_bytes(values, queries_.stride(), kQueryForm, range, bytes_.data() + slots_ * queries_.stride());
      lengths_[slots_] = range.length;
      scales_[slots_] = range.scale;
      thresholds_[slots_] = kLowest;
      places_[slots_++] = place;
    }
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
      if (strips_->reach(strip, lengths_[slot]) <= thresholds_[slot]) continue;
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
  const CandidateTerms& terms_;
  const CandidateStrips* strips_;
  std::span<const std::uint8_t> is_listed_;
  std::size_t first_query_ = 0;
  std::size_t batch_size_ = 0;
  // By place:
  AlignedVector<float> values_;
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

/// What all threads of a ranking share.
struct Ranking {
  const TopKQuery& query;
  const FactorTable& queries;
  const CandidateRows& candidates;
  std::span<const std::uint8_t> is_listed;
};

/// For few queries, the threads share the candidates. Each candidate is read once, also for its norm.
void rank_few(ThreadPool& pool, const Ranking& ranking, TopKResult& result) {
  const CandidateTerms none;
  const std::size_t count = ranking.query.rows.size();
  const std::size_t rows = ranking.candidates.rows();
  const std::size_t size = std::min(count, queries_of_batch(ranking.query, 1));
  for (std::size_t first = 0; first < count; first += size) {
    std::vector<std::unique_ptr<BatchRanker>> rankers(pool.size());
    const auto rank_rows = [&](std::size_t begin, std::size_t end, unsigned worker) {
      if (!rankers[worker]) {
        rankers[worker] = std::make_unique<BatchRanker>(ranking.query, ranking.queries, ranking.candidates, none,
                                                        nullptr, size, ranking.is_listed);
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
void rank_many(ThreadPool& pool, const Ranking& ranking, TopKResult& result) {
  const auto& [query, queries, candidates, is_listed] = ranking;
  const CandidateTerms terms = candidate_terms(candidates, query.cosine, pool);
  const CandidateStrips strips(candidates, terms, pool);
  std::vector<std::unique_ptr<BatchRanker>> rankers(pool.size());
  const std::size_t size = queries_of_batch(query, pool.size());
  pool.parallel_for(query.rows.size(), size, [&](std::size_t begin, std::size_t end, unsigned worker) {
    if (!rankers[worker]) {
      rankers[worker] = std::make_unique<BatchRanker>(query, queries, candidates, terms, &strips, size, is_listed);
    }
    rankers[worker]->rank(begin, end, result);
  });
}

TopKResult rank(ThreadPool& pool, const Ranking& ranking) {
  CONCERTO_CHECK(ranking.queries.rank() == ranking.candidates.rank(), "queries and candidates differ in rank");
  const std::size_t places = ranking.query.rows.size() * ranking.query.k;
  TopKResult result{std::vector<RowIndex>(places, kNoRow), std::vector<float>(places, kLowest)};
  if (places == 0 || ranking.candidates.rows() == 0) return result;
  ranking.query.rows.size() < kFewestScreened ? rank_few(pool, ranking, result) : rank_many(pool, ranking, result);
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
  cpu::CandidateTerms terms{};
  std::optional<cpu::CandidateStrips> strips{};
};

RankingIndex::RankingIndex(const Candidates& candidates, ThreadPool* pool)
    : state_(std::make_unique<State>(State{candidates})) {
  if (pool == nullptr) return;
  state_->terms = cpu::candidate_terms(state_->rows, candidates.cosine, *pool);
  state_->strips.emplace(state_->rows, state_->terms, *pool);
}

RankingIndex::~RankingIndex() = default;

TopKResult RankingIndex::top_k(const FactorTable& queries, const CompressedRows* exclude, std::uint32_t k) const {
  const auto& [candidates, candidate_rows, terms, strips] = *state_;
  CONCERTO_CHECK(queries.rank() == candidates.table->rank(), "queries and candidates differ in rank");
  const std::vector<RowIndex> rows = cpu::all_rows(queries);
  const TopKQuery query{
      .rows = rows, .exclude = exclude, .k = k, .cosine = candidates.cosine, .tie_order = candidates.tie_order};
  TopKResult result{std::vector<RowIndex>(rows.size() * k, kNoRow), std::vector<float>(rows.size() * k, cpu::kLowest)};
  if (result.scores.empty()) return result;
  const std::size_t size = std::min(rows.size(), cpu::queries_of_batch(query, 1));
  cpu::BatchRanker ranker(query, queries, candidate_rows, terms, strips ? &*strips : nullptr, size,
                          candidates.is_listed);
  for (std::size_t begin = 0; begin < rows.size(); begin += size)
    ranker.rank(begin, std::min(begin + size, rows.size()), result);
  return result;
}

}  // namespace concerto
