// Ranking: a dense product of a batch of queries with all candidates, then the best k of each row of scores.
//
// Lists are always those of the fp32 factors. If the tables have bf16 copies, the product reads the copies and selects
// more than k candidates, which are then rescored in fp32 (top_k_rescore.cu). Queries whose lists this cannot prove
// exact are ranked again with an fp32 product.
//
// Batches are so large that their scores stay in the second-level cache between the product that writes them and the
// kernel that reads them; device memory never sees them. Queries come in any order and may repeat: their rows are
// gathered into a dense piece first. Memory is that of one piece and one batch, whatever the number of queries: scores
// (half of the cache, or 64 rows of at most 128 MiB), 32 MiB of factors, 16 MiB of lists including the screened ones,
// 16 MiB of exclusions, and 128 MiB of sort keys for lists longer than kMostSelected; a single row may exceed its
// share. How rows are ranked: top_k_select.cu, top_k_sort.cu.
#include <algorithm>
#include <cmath>
#include <limits>
#include <utility>

#include "core/cuda_backend.hpp"
#include "core/shadow.hpp"
#include "device/launch.cuh"
#include "top_k/top_k.hpp"

namespace concerto::cuda {
namespace {

constexpr unsigned kBlock = 256;
constexpr float kLowest = -std::numeric_limits<float>::infinity();

std::size_t element_bytes(Element element) {
  return element == Element::kBf16 ? sizeof(std::uint16_t) : sizeof(float);
}

/// Copies rows as they are listed; a thread 16 bytes, of which a row has `words`.
__global__ void gather_rows(const uint4* table, const RowIndex* rows, std::uint32_t count, std::uint32_t words,
                            uint4* out) {
  const std::uint64_t at = std::uint64_t{blockIdx.x} * blockDim.x + threadIdx.x;
  if (at >= std::uint64_t{count} * words) return;
  const std::uint64_t row = at / words;
  out[at] = table[std::uint64_t{rows[row]} * words + at % words];
}

__device__ __forceinline__ float square_sum(float a, float b, float sum) {
  return sum + a * a + b * b;
}

/// Computes 1 / |row|, or 0 for a row of zeros, with one warp per row. `rows` lists the rows; null means the first
/// ones.
__global__ void invert_norms(const float4* table, const RowIndex* rows, std::uint64_t count, std::uint32_t words,
                             float* out) {
  const std::uint64_t at = (std::uint64_t{blockIdx.x} * blockDim.x + threadIdx.x) / 32;
  if (at >= count) return;
  const std::uint64_t row = rows == nullptr ? at : rows[at];
  const unsigned lane = threadIdx.x % 32;
  float sum = 0.0F;
  for (std::uint32_t word = lane; word < words; word += 32) {
    const float4 values = table[row * words + word];
    sum = square_sum(values.z, values.w, square_sum(values.x, values.y, sum));
  }
#pragma unroll
  for (unsigned distance = 16; distance > 0; distance /= 2) sum += __shfl_xor_sync(0xffffffffU, sum, distance);
  if (lane == 0) out[at] = sum > 0.0F ? 1.0F / sqrtf(sum) : 0.0F;
}

MatrixView product_rows(const TableBuffer& table, bool is_screened) {
  return is_screened ? table.gathered() : MatrixView{table.master.data(), Element::kFp32, table.stride};
}

RoundedRows rounded_rows(const TableBuffer& table) {
  return {table.master.data(), table.shadow.data(), static_cast<std::uint32_t>(table.stride)};
}

void check_query(const TopKQuery& query, const TableBuffer& queries, const TableBuffer& candidates) {
  CONCERTO_CHECK(queries.shape.rank == candidates.shape.rank, "queries and candidates differ in rank");
  CONCERTO_CHECK(queries.shadow.empty() == candidates.shadow.empty() || queries.shape.rows == 0,
                 "queries and candidates differ in precision");
  CONCERTO_CHECK(query.tie_order.empty() || query.tie_order.size() == candidates.shape.rows,
                 "an order of ties for another number of candidates");
  for (const RowIndex row : query.rows) {
    CONCERTO_CHECK(row < queries.shape.rows, "a query outside its table");
    CONCERTO_CHECK(query.exclude == nullptr || row < query.exclude->rows, "a query outside the exclusions");
  }
}

/// What one call holds on the device.
class Ranker {
 public:
  struct Machine {
    const Stream& stream;
    MemoryPool& pool;
    Dense& dense;
    const DeviceFacts& facts;
  };

  /// `screened` is from screened_length(); with 0, the product reads the fp32 factors.
  Ranker(const Machine& machine, const TopKQuery& query, std::uint32_t k, std::uint32_t screened,
         const ResidentQuery* resident = nullptr)
      : stream_(machine.stream),
        pool_(machine.pool),
        dense_(machine.dense),
        facts_(machine.facts),
        query_(query),
        resident_(resident),
        query_table_(buffer_as<TableBuffer>(query.queries)),
        candidate_table_(buffer_as<TableBuffer>(query.candidates)),
        queries_(product_rows(query_table_, screened > 0)),
        candidates_(product_rows(candidate_table_, screened > 0)),
        count_(candidate_table_.shape.rows),
        k_(k),
        screened_(screened),
        row_bytes_(candidates_.stride * element_bytes(candidates_.element)) {
    batch_ = std::min(queries_per_batch(machine.facts, count_), query.rows.size());
    if (k_ > kMostSelected) {
      batch_ = std::min(batch_, queries_per_sort(count_));
      keys_ = DeviceArray<std::uint64_t>(pool_, batch_ * count_, "top-k sort keys");
    }
    scores_ = DeviceArray<float>(pool_, batch_ * score_stride(count_), "top-k scores");
    const PlaceOrder order = place_order(query.tie_order);
    places_ = DeviceArray<RowIndex>(pool_, stream_, order.places, "the tie-breaking order");
    rows_by_place_ = DeviceArray<RowIndex>(pool_, stream_, order.rows, "the tie-breaking order");
    prepare_terms(candidate_table_);
    if (screened_ > 0) {
      largest_ = DeviceArray<LargestNorms>(pool_, 1, "candidate norms");
      measure_candidates(stream_, rounded_rows(candidate_table_), count_, scales_.data(), largest_.data());
    }
  }

  [[nodiscard]] std::size_t piece_end(std::size_t begin) const noexcept {
    return cuda::piece_end(query_.rows, begin, row_bytes_, k_ + screened_, query_.exclude);
  }

  /// Ranks query.rows[begin, end), a piece, into this object's lists.
  void rank(std::size_t begin, std::size_t end) {
    load_piece(begin, end);
    const std::size_t size = end - begin;
    for (std::size_t first = 0; first < size; first += batch_) {
      rank_batch(first, std::min(batch_, size - first));
    }
    if (screened_ == 0) return;
    rescore(stream_, batch_of(0, size),
            {.queries = rounded_rows(query_table_),
             .candidates = rounded_rows(candidate_table_),
             .query_rows = ids_data_,
             .largest = largest_.data(),
             .length = screened_,
             .lists = screened_lists_data_,
             .scores = screened_scores_data_});
  }

  [[nodiscard]] const RowIndex* lists() const noexcept { return lists_data_; }

  /// Copies the piece's lists of k to the host.
  void read(RowIndex* candidates, float* scores, std::size_t size) {
    copy_to_host(stream_, candidates, lists_data_, size * k_ * sizeof(RowIndex));
    copy_to_host(stream_, scores, list_scores_data_, size * k_ * sizeof(float));
  }

 private:
  /// Biases, or inverse norms of the candidates, as long as a row of scores.
  void prepare_terms(const TableBuffer& candidates) {
    if (query_.cosine) {
      scales_ = DeviceArray<float>(pool_, score_stride(count_), "candidate norms");
      fill_zero(stream_, scales_.data(), scales_.bytes());
      invert(candidates, nullptr, count_, scales_.data());
    } else if (!candidates.biases.empty()) {
      shifts_ = DeviceArray<float>(pool_, score_stride(count_), "candidate biases");
      fill_zero(stream_, shifts_.data(), shifts_.bytes());
      copy_on_device(stream_, shifts_.data(), candidates.biases.data(), candidates.biases.bytes());
    }
  }

  void invert(const TableBuffer& table, const RowIndex* rows, std::uint64_t count, float* out) {
    launch(stream_, "invert_norms", invert_norms, {.grid_x = blocks_for(32 * count, kBlock), .block = kBlock},
           reinterpret_cast<const float4*>(table.master.data()), rows, count, table.stride / 4, out);
  }

  void load_piece(std::size_t begin, std::size_t end) {
    const std::span<const RowIndex> rows = query_.rows.subspan(begin, end - begin);
    if (resident_ != nullptr) {
      ids_data_ = resident_->rows + begin;
    } else {
      RowIndex* const ids = ids_.at_least(pool_, rows.size(), "queries");
      copy_to_device(stream_, ids, rows.data(), rows.size_bytes());
      ids_data_ = ids;
    }
    const std::size_t words = row_bytes_ / sizeof(uint4);
    uint4* gathered = gathered_.at_least(pool_, rows.size() * words, "query factors");
    launch(stream_, "gather_rows", gather_rows, {.grid_x = blocks_for(rows.size() * words, kBlock), .block = kBlock},
           static_cast<const uint4*>(queries_.data), ids_data_, rows.size(), words, gathered);
    piece_ = MatrixView{gathered, queries_.element, queries_.stride};
    if (query_.cosine) {
      query_scales_data_ = query_scales_.at_least(pool_, rows.size(), "query norms");
      invert(query_table_, ids_data_, rows.size(), query_scales_data_);
    }
    if (query_.exclude != nullptr) load_exclusions(rows);
    lists_data_ = lists_.at_least(pool_, rows.size() * (k_ + screened_), "top-k results");
    list_scores_data_ = list_scores_.at_least(pool_, rows.size() * (k_ + screened_), "top-k results");
    screened_lists_data_ = lists_data_ + rows.size() * k_;
    screened_scores_data_ = list_scores_data_ + rows.size() * k_;
  }

  void load_exclusions(std::span<const RowIndex> rows) {
    const CompressedRows& exclude = *query_.exclude;
    std::vector<EntryIndex> offsets{0};
    bool is_run = true;
    for (std::size_t at = 0; at < rows.size(); ++at) {
      offsets.push_back(offsets.back() + exclude.count(rows[at]));
      is_run = is_run && std::uint64_t{rows[at]} == std::uint64_t{rows[0]} + at;
    }
    std::span<const RowIndex> columns = exclude.columns.subspan(exclude.offsets[rows[0]], is_run ? offsets.back() : 0);
    std::vector<RowIndex> packed;
    if (!is_run) {
      packed.reserve(offsets.back());
      for (const RowIndex row : rows) {
        const auto list = exclude.row_columns(row);
        packed.insert(packed.end(), list.begin(), list.end());
      }
      columns = packed;
    }
    exclude_offsets_data_ = exclude_offsets_.at_least(pool_, offsets.size(), "exclusions");
    copy_to_device(stream_, exclude_offsets_data_, offsets.data(), offsets.size() * sizeof(EntryIndex));
    excluded_data_ = excluded_.at_least(pool_, std::max<std::size_t>(columns.size(), 1), "exclusions");
    copy_to_device(stream_, excluded_data_, columns.data(), columns.size_bytes());
  }

  /// Describes the piece's queries [first, first + size), with their final lists as the output.
  RankBatch batch_of(std::size_t first, std::size_t size) {
    RankBatch batch;
    batch.scores = scores_.data();
    batch.queries = static_cast<std::uint32_t>(size);
    batch.candidates = count_;
    batch.k = k_;
    batch.shifts = shifts_.data();
    batch.scales = scales_.data();
    if (query_.cosine) batch.query_scales = query_scales_data_ + first;
    if (query_.exclude != nullptr) {
      batch.exclude_offsets = exclude_offsets_data_ + first;
      batch.excluded = excluded_data_;
    }
    batch.places = places_.data();
    batch.rows_by_place = rows_by_place_.data();
    if (resident_ != nullptr) {
      batch.exclude_offsets = resident_->exclude_offsets;
      batch.excluded = resident_->excluded;
      batch.exclude_rows = ids_data_ + first;
      batch.places = resident_->places;
      batch.rows_by_place = resident_->rows_by_place;
    }
    batch.out_candidates = lists_data_ + first * k_;
    batch.out_scores = list_scores_data_ + first * k_;
    return batch;
  }

  /// The piece's queries [first, first + size).
  void rank_batch(std::size_t first, std::size_t size) {
    MatrixView queries = piece_;
    queries.data = static_cast<const std::byte*>(piece_.data) + first * row_bytes_;
    // Over the whole stride: the padding is zero, and products of multiples of 16 are the fast ones.
    dense_.product_transposed(size, count_, queries_.stride, queries, candidates_, scores_.data(),
                              score_stride(count_));
    RankBatch batch = batch_of(first, size);
    if (screened_ > 0) {
      batch.k = screened_;
      batch.out_candidates = screened_lists_data_ + first * screened_;
      batch.out_scores = screened_scores_data_ + first * screened_;
    }
    if (k_ > kMostSelected) {
      rank_by_sorting(stream_, pool_, batch, keys_.data());
    } else {
      rank_by_selection(stream_, pool_, batch, parts_per_query(facts_, size, count_, batch.k));
    }
  }

  const Stream& stream_;
  MemoryPool& pool_;
  Dense& dense_;
  const DeviceFacts& facts_;
  const TopKQuery& query_;
  const ResidentQuery* resident_;
  const TableBuffer& query_table_;
  const TableBuffer& candidate_table_;
  MatrixView queries_;
  MatrixView candidates_;
  RowIndex count_;
  std::uint32_t k_;
  std::uint32_t screened_;
  std::size_t row_bytes_;
  std::size_t batch_ = 1;
  DeviceArray<float> scores_;
  DeviceArray<std::uint64_t> keys_;
  DeviceArray<float> shifts_;
  DeviceArray<float> scales_;
  DeviceArray<LargestNorms> largest_;
  DeviceArray<RowIndex> places_;
  DeviceArray<RowIndex> rows_by_place_;
  // Of the present piece:
  MatrixView piece_;
  Scratch<RowIndex> ids_;
  Scratch<uint4> gathered_;
  Scratch<float> query_scales_;
  Scratch<EntryIndex> exclude_offsets_;
  Scratch<RowIndex> excluded_;
  Scratch<RowIndex> lists_;
  Scratch<float> list_scores_;
  const RowIndex* ids_data_ = nullptr;
  float* query_scales_data_ = nullptr;
  EntryIndex* exclude_offsets_data_ = nullptr;
  RowIndex* excluded_data_ = nullptr;
  RowIndex* lists_data_ = nullptr;
  float* list_scores_data_ = nullptr;
  RowIndex* screened_lists_data_ = nullptr;
  float* screened_scores_data_ = nullptr;
};

/// Lists of `filled` places, as they come from the device, into the first places of lists of k.
void spread(std::span<const RowIndex> candidates, std::span<const float> scores, std::size_t filled, std::size_t k,
            std::size_t first, TopKResult& result) {
  for (std::size_t query = 0; query < candidates.size() / filled; ++query) {
    const auto to = static_cast<std::ptrdiff_t>((first + query) * k);
    std::ranges::copy(candidates.subspan(query * filled, filled), result.candidates.begin() + to);
    std::ranges::copy(scores.subspan(query * filled, filled), result.scores.begin() + to);
  }
}

TopKResult rank_queries(const Ranker::Machine& machine, const TopKQuery& query, std::uint32_t screened) {
  const std::size_t places = query.rows.size() * query.k;
  TopKResult result{std::vector<RowIndex>(places, kNoRow), std::vector<float>(places, kLowest)};
  const std::uint32_t filled = std::min(query.k, buffer_as<TableBuffer>(query.candidates).shape.rows);
  if (query.rows.empty() || filled == 0) return result;

  Ranker ranker(machine, query, filled, screened);
  std::vector<RowIndex> short_lists;
  std::vector<float> short_scores;
  for (std::size_t begin = 0; begin < query.rows.size();) {
    const std::size_t end = ranker.piece_end(begin);
    ranker.rank(begin, end);
    if (filled == query.k) {
      ranker.read(result.candidates.data() + begin * filled, result.scores.data() + begin * filled, end - begin);
    } else {
      short_lists.resize((end - begin) * filled);
      short_scores.resize((end - begin) * filled);
      ranker.read(short_lists.data(), short_scores.data(), end - begin);
      spread(short_lists, short_scores, filled, query.k, begin, result);
    }
    begin = end;
  }
  return result;
}

/// Replaces the lists that rescore() has marked with lists from an fp32 product.
void rank_unproven_again(const Ranker::Machine& machine, const TopKQuery& query, TopKResult& result) {
  std::vector<std::size_t> positions;
  std::vector<RowIndex> rows;
  for (std::size_t at = 0; at < query.rows.size(); ++at) {
    if (!std::isnan(result.scores[at * query.k])) continue;
    positions.push_back(at);
    rows.push_back(query.rows[at]);
  }
  TopKQuery unproven = query;
  unproven.rows = rows;
  const TopKResult exact = rank_queries(machine, unproven, 0);
  for (std::size_t at = 0; at < rows.size(); ++at) {
    spread(std::span(exact.candidates).subspan(at * query.k, query.k),
           std::span(exact.scores).subspan(at * query.k, query.k), query.k, query.k, positions[at], result);
  }
}

}  // namespace

TopKResult CudaBackend::top_k(const TopKQuery& query) {
  const auto& candidates = buffer_as<TableBuffer>(query.candidates);
  check_query(query, buffer_as<TableBuffer>(query.queries), candidates);
  const Ranker::Machine machine{stream_, pool_, dense_, facts_};
  const bool can_screen = !candidates.shadow.empty() && query.k > 0;
  const std::uint32_t screened = can_screen ? screened_length(query.rows.size(), candidates.shape.rows, query.k) : 0;
  TopKResult result = rank_queries(machine, query, screened);
  if (screened > 0) rank_unproven_again(machine, query, result);
  return result;
}

void CudaBackend::rank_resident(const TopKQuery& query, const ResidentQuery& resident,
                                const std::function<void(RowRange piece, const RowIndex* lists)>& take) {
  check_query(query, buffer_as<TableBuffer>(query.queries), buffer_as<TableBuffer>(query.candidates));
  Ranker ranker({stream_, pool_, dense_, facts_}, query, query.k, 0, &resident);
  for (RowRange piece; piece.end < query.rows.size();) {
    piece = {piece.end, static_cast<RowIndex>(ranker.piece_end(piece.end))};
    ranker.rank(piece.begin, piece.end);
    take(piece, ranker.lists());
  }
}

}  // namespace concerto::cuda
