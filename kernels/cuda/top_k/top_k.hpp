// The parts of top_k: how queries are cut into pieces and batches, the two ways to rank a batch's scores, and the
// rescoring of lists that were screened in bf16. Private to kernels/cuda.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "concerto/base/ids.hpp"

#include "compute/backend.hpp"
#include "runtime/runtime.hpp"

namespace concerto::cuda {

/// Longer lists are found by sorting all candidates of a query.
inline constexpr std::uint32_t kMostSelected = 2048;

inline constexpr std::uint32_t kLeastScreened = 32;

/// Returns how many candidates of each query are selected in bf16 and then rescored: a power of two well above k.
/// Returns 0 if ranking in fp32 directly is better: for few queries, few candidates or long lists. Otherwise k plus the
/// result is less than `candidates`, so both lists together need less memory than a list of all candidates.
[[nodiscard]] std::uint32_t screened_length(std::size_t queries, RowIndex candidates, std::uint32_t k) noexcept;

/// Floats from one row of scores to the next: whole cache lines.
[[nodiscard]] constexpr std::size_t score_stride(RowIndex candidates) noexcept {
  return (std::size_t{candidates} + 31) / 32 * 32;
}

/// How many queries are scored at a time: what stays in half of the second-level cache, in whole numbers of queries a
/// multiprocessor where there is one; but, with so many candidates that few rows fit, up to 64 rows of at most 128 MiB,
/// as a product of few rows would read the candidates too often. At least 1.
[[nodiscard]] std::size_t queries_per_batch(const DeviceFacts& facts, RowIndex candidates) noexcept;

/// A thread block selects from this many scores at a time.
inline constexpr std::uint32_t kTileColumns = 12288;
/// The lists of all parts of a batch have at most so many places.
inline constexpr std::size_t kMostPartPlaces = std::size_t{1} << 18U;

/// Returns into how many parts each query's candidates are cut, so that a batch of few queries fills the device.
[[nodiscard]] std::uint32_t parts_per_query(const DeviceFacts& facts, std::size_t queries, RowIndex candidates,
                                            std::uint32_t k) noexcept;

/// How many queries are sorted at a time: a sort's keys hold query, score and place in 64 bits, and take 64 MiB at most
/// (128 MiB with the sort's own copy). At least 1.
[[nodiscard]] std::size_t queries_per_sort(RowIndex candidates) noexcept;

/// The end of the piece of queries that starts at `begin`: what is uploaded, gathered and downloaded at a time. At most
/// 65,536 queries, 32 MiB of their factors, 16 MiB of lists of `places` and 16 MiB of exclusions, but one query at
/// least.
[[nodiscard]] std::size_t piece_end(std::span<const RowIndex> rows, std::size_t begin, std::size_t factor_row_bytes,
                                    std::uint32_t places, const CompressedRows* exclude) noexcept;

/// Each candidate's place among equal scores, and the candidate at each place: permutations that are each other's
/// inverse. Both empty where a candidate's place is its row.
struct PlaceOrder {
  std::vector<RowIndex> places;
  std::vector<RowIndex> rows;
};
/// From TopKQuery::tie_order. One that is not a permutation is taken as an order, equal places by row.
[[nodiscard]] PlaceOrder place_order(std::span<const RowIndex> tie_order);

/// The parts of a query that are in device memory already. The exclusions are by row of the table, and may be null.
struct ResidentQuery {
  const RowIndex* rows = nullptr;
  const RowIndex* places = nullptr;
  const RowIndex* rows_by_place = nullptr;
  const EntryIndex* exclude_offsets = nullptr;
  const RowIndex* excluded = nullptr;
};

/// A batch of scores to rank; pointers to the device.
struct RankBatch {
  const float* scores = nullptr;  ///< products, a row of score_stride(candidates) a query
  std::uint32_t queries = 0;
  RowIndex candidates = 0;
  std::uint32_t k = 0;  ///< 1 to candidates
  // A score is the product, plus the candidate's shift if there are shifts, times both scales if there are scales.
  // Shifts and scales of candidates are as long as a row of scores.
  const float* shifts = nullptr;
  const float* scales = nullptr;
  const float* query_scales = nullptr;
  // Ascending lists of candidates to leave out: query q's is [offsets[q], offsets[q + 1]) of excluded; null: none.
  const EntryIndex* exclude_offsets = nullptr;
  const RowIndex* excluded = nullptr;
  const RowIndex* exclude_rows = nullptr;  ///< If it is set, query q has the list of row exclude_rows[q].
  const RowIndex* places = nullptr;        ///< see PlaceOrder; null: a candidate's place is its row
  const RowIndex* rows_by_place = nullptr;
  RowIndex* out_candidates = nullptr;  ///< queries x k
  float* out_scores = nullptr;

  /// Returns the two offsets of a query's exclusions.
  [[nodiscard]] constexpr const EntryIndex* exclusions_of(std::uint32_t query) const {
    return exclude_offsets + (exclude_rows != nullptr ? exclude_rows[query] : query);
  }
};

/// Each query's best k <= kMostSelected, by one thread block for each of its parts (top_k_select.cu).
void rank_by_selection(const Stream& stream, MemoryPool& pool, const RankBatch& batch, std::uint32_t parts);

/// Any k, by sorting (top_k_sort.cu). `keys` has room for queries * candidates.
void rank_by_sorting(const Stream& stream, MemoryPool& pool, const RankBatch& batch, std::uint64_t* keys);

/// A factor matrix on the device and its bf16 copy.
struct RoundedRows {
  const float* exact = nullptr;
  const std::uint16_t* rounded = nullptr;
  std::uint32_t stride = 0;
};

/// Maxima over all candidates y with bf16 copies y' and scales s, as the bits of floats.
struct LargestNorms {
  std::uint32_t length;         ///< |y|
  std::uint32_t scaled_length;  ///< s |y|
  std::uint32_t scaled_error;   ///< s |y - y'|
};

/// Computes `largest` on the device. `scales` is as in RankBatch; null means 1.
void measure_candidates(const Stream& stream, const RoundedRows& candidates, RowIndex count, const float* scales,
                        LargestNorms* largest);

/// The best candidates of each query according to the bf16 copies. All pointers are to device memory.
struct ScreenedLists {
  RoundedRows queries;
  RoundedRows candidates;
  const RowIndex* query_rows = nullptr;
  const LargestNorms* largest = nullptr;
  std::uint32_t length = 0;         ///< from screened_length()
  const RowIndex* lists = nullptr;  ///< queries x length, best first
  const float* scores = nullptr;
};

/// Scores the screened candidates in fp32 and writes the best k as the output of `batch`, whose products and exclusions
/// are not read. If the error bound cannot prove a list exact, its first score is set to NaN (top_k_rescore.cu).
void rescore(const Stream& stream, const RankBatch& batch, const ScreenedLists& screened);

}  // namespace concerto::cuda
