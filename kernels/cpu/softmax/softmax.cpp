// The softmax step (see SoftmaxStep), fused like an attention kernel.
//
// Rows are grouped by anchor. A task gathers its anchor's negatives once, into the L2 cache. For each panel of rows and
// each strip of negatives, it then computes the scores, their exponentials, the mask and the weighted sum of the
// negatives, without leaving the L1 cache.
#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "softmax/softmax.cpp"  // NOLINT: Highway compiles this file once for each instruction set
#include <algorithm>
#include <bit>
#include <cmath>
#include <numeric>
#include <vector>

#include <hwy/foreach_target.h>
#include <hwy/highway.h>

#include "core/row_system.hpp"
#include "softmax/panel-inl.h"
#include "softmax/softmax_scratch.hpp"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

/// The number of each row's interactions that are prefetched while the previous panel is multiplied.
inline constexpr std::size_t kEntriesAhead = 64;

HWY_INLINE void prefetch_row(const FactorTable& table, RowIndex row) {
  for (std::size_t c = 0; c < table.stride(); c += 16) hwy::Prefetch(table.row(row).data() + c);
}

/// Returns the hash table slot that holds `row`, or the empty slot where it would be inserted.
HWY_INLINE std::pair<RowIndex, std::uint32_t>& find_negative_slot(SoftmaxScratch& scratch, RowIndex row) {
  const std::size_t mask = scratch.places.size() - 1;
  std::size_t slot = (row * std::uint64_t{0x9E3779B97F4A7C15U} >> 32U) & mask;
  while (scratch.places[slot].first != kNoRow && scratch.places[slot].first != row) slot = (slot + 1) & mask;
  return scratch.places[slot];
}

HWY_INLINE void gather_negatives(const SoftmaxView& view, RowIndex anchor, SoftmaxScratch& scratch) {
  const FactorTable& fixed = *view.fixed;
  const SoftmaxTerms& terms = view.step->terms;
  const std::span<const RowIndex> rows = view.lists.row_columns(anchor);
  scratch.negatives.resize(std::max(scratch.negatives.size(), rows.size() * fixed.stride()));
  scratch.exponents.resize(rows.size());
  scratch.masks.assign(rows.size(), 0);
  scratch.filter.reset();
  scratch.places.assign(std::bit_ceil(4 * rows.size() + 1), {kNoRow, 0});
  for (std::uint32_t j = 0; j < rows.size(); ++j) {
    if (j + 8 < rows.size()) prefetch_row(fixed, rows[j + 8]);
    const std::span<const float> row = fixed.row(rows[j]);
    std::copy_n(row.data(), fixed.stride(), &scratch.negatives[j * fixed.stride()]);
    const float weight = view.lists.row_values(anchor)[j];
    scratch.exponents[j] = terms.side == Side::kUsers
                               ? std::log2(weight)
                               : std::log2(weight * terms.balance) - normalizer_of(row.back()) * kLog2OfE;
    find_negative_slot(scratch, rows[j]) = {rows[j], j};
    scratch.filter[rows[j] % scratch.filter.size()] = true;
  }
  scratch.anchor = anchor;
  if (!view.multiplies_pairs) return;
  const std::size_t width = fixed.stride();
  const std::size_t words = rounded_stride(width);
  scratch.rounded.resize(rows.size() * words + (rows.size() + 1) / 2 * width);
  for (std::size_t j = 0; j < rows.size(); ++j)
    round_row(&scratch.negatives[j * width], width, &scratch.rounded[j * words]);
  pack_row_pairs(scratch.negatives.data(), rows.size(), width, scratch.rounded.data() + rows.size() * words);
}

/// Computes `kVectors` SIMD vectors of the weighted sum of a row's positives, starting at column `first`. The sums stay
/// in registers.
template <std::size_t kVectors>
HWY_INLINE void sum_positive_columns(const SoftmaxView& view, RowIndex row, std::size_t first,
                                     float* HWY_RESTRICT pull) {
  constexpr std::size_t kAhead = 16;
  const Tag d;
  const FactorTable& fixed = *view.fixed;
  const std::span<const RowIndex> columns = view.ratings.row_columns(row);
  const std::span<const float> values = view.ratings.row_values(row);
  Vec sums[kVectors][1];
  for_each_of_tile(sums, [&](Vec& sum, std::size_t, std::size_t) { sum = hn::Zero(d); });
  for (std::size_t k = 0; k < columns.size(); ++k) {
    if (first == 0 && k + kAhead >= kEntriesAhead && k + kAhead < columns.size())
      prefetch_row(fixed, columns[k + kAhead]);
    const Vec value = hn::Set(d, values.empty() ? 1.0F : values[k]);
    const float* const other = fixed.row(columns[k]).data() + first;
    for_each_of_tile(sums, [&](Vec& sum, std::size_t v, std::size_t) {
      sum = hn::MulAdd(value, hn::Load(d, other + v * kLanes), sum);
    });
  }
  for_each_of_tile(sums, [&](Vec& sum, std::size_t v, std::size_t) { hn::Store(sum, d, pull + first + v * kLanes); });
}

/// Writes the weighted sum of a row's positives (the fixed rows that it interacts with) to `pull`, and returns their
/// total weight. Positives that were also sampled as negatives are marked in `scratch.masks`.
HWY_INLINE float sum_positives(const SoftmaxView& view, RowIndex row, std::size_t lane, SoftmaxScratch& scratch,
                               float* HWY_RESTRICT pull) {
  constexpr std::size_t kWide = std::min<std::size_t>(8, 64 / kLanes);
  const std::size_t width = view.fixed->stride();
  std::size_t c = 0;
  for (; c + kWide * kLanes <= width; c += kWide * kLanes) sum_positive_columns<kWide>(view, row, c, pull);
  for (; c < width; c += 16) sum_positive_columns<16 / kLanes>(view, row, c, pull);
  for (const RowIndex column : view.ratings.row_columns(row)) {
    if (!scratch.filter[column % scratch.filter.size()]) continue;
    if (const auto [found, place] = find_negative_slot(scratch, column); found != kNoRow)
      scratch.masks[place] |= 1U << lane;
  }
  const std::span<const float> values = view.ratings.row_values(row);
  return values.empty() ? static_cast<float>(view.ratings.count(row))
                        : static_cast<float>(std::accumulate(values.begin(), values.end(), 0.0));
}

/// Packs the columns of a panel into bf16 pairs, in the layout of a bf16 row, and returns the number of pairs. The last
/// factor is left out, because its low bits hold a user's normalizer.
HWY_INLINE std::size_t pack_column_pairs(const float* panel, std::size_t rank, float* pairs) {
  const Tag d;
  const std::size_t words = (rank - 1 + 2 * kLanes - 1) / (2 * kLanes) * kLanes;
  for (std::size_t k = 0; k < words * kPanel; k += kLanes) {
    const std::size_t word = k / kPanel;
    const auto column = [&](std::size_t c) HWY_ATTR {
      return c + 1 < rank ? hn::Load(d, panel + c * kPanel + k % kPanel) : hn::Zero(d);
    };
    const std::size_t lower = word / kLanes * 2 * kLanes + word % kLanes;
    hn::Store(pack_bf16_pair(column(lower), column(lower + kLanes)), d, pairs + k);
  }
  return words;
}

/// Computes the negatives' terms for a panel of rows. Writes the sum of e_j y_j to the panel `push` and the sum of e_j
/// to `masses` (see `SoftmaxStep`), and clears the masks. `pairs` is scratch space for one panel.
template <bool kPairs>
HWY_NOINLINE void sum_negatives(const float* panel, float* HWY_RESTRICT pairs, std::size_t rank, std::size_t width,
                                SoftmaxScratch& scratch, float* HWY_RESTRICT scores, float* HWY_RESTRICT push,
                                float* HWY_RESTRICT masses) {
  const Tag d;
  std::fill_n(push, rank * kPanel, 0.0F);
  const std::size_t tiles = scratch.exponents.size() / 6 + scratch.exponents.size() / kStrip * (rank / 6);
  RowPrefetcher ahead{scratch.ahead, width, scratch.ahead.size() / (tiles + 1) + 1};
  Vec sums[2] = {hn::Zero(d), hn::Zero(d)};
  const std::size_t depth = kPairs ? pack_column_pairs(panel, rank, pairs) : rank;
  const std::size_t words = rounded_stride(width);
  for (std::size_t begin = 0; begin < scratch.exponents.size(); begin += kStrip) {
    const std::size_t count = std::min(kStrip, scratch.exponents.size() - begin);
    const float* const negatives = &scratch.negatives[begin * width];
    if constexpr (kPairs) {
      score_rows<PairProducts>(pairs, &scratch.rounded[begin * words], count, depth, words, scores, ahead);
    } else {
      score_rows(panel, negatives, count, depth, width, scores, ahead);
    }
    for (std::size_t j = 0; j < count; ++j) {
      const Vec exponent = hn::Set(d, scratch.exponents[begin + j]);
      for (const std::size_t lane : {std::size_t{0}, kLanes}) {
        Vec score = hn::Load(d, scores + j * kPanel + lane);
        if constexpr (kPairs) {
          const Vec last = hn::Set(d, negatives[j * width + rank - 1]);
          score = hn::MulAdd(last, hn::Load(d, panel + (rank - 1) * kPanel + lane), score);
        }
        hn::Store(bounded_exp2(hn::Add(score, exponent)), d, scores + j * kPanel + lane);
      }
    }
    for (std::size_t j = 0; j < count; ++j) {
      for (std::uint32_t& lanes = scratch.masks[begin + j]; lanes != 0; lanes &= lanes - 1)
        scores[j * kPanel + static_cast<std::size_t>(std::countr_zero(lanes))] = 0.0F;
    }
    for (std::size_t j = 0; j < count; ++j) {
      for (std::size_t v = 0; v < 2; ++v) sums[v] = hn::Add(sums[v], hn::Load(d, scores + j * kPanel + v * kLanes));
    }
    if constexpr (kPairs) {
      const float* const paired = &scratch.rounded[scratch.exponents.size() * words + begin / 2 * width];
      add_rows_to_panel<PairProducts>(scores, paired, pack_row_pairs(scores, count, kPanel, scores), rank, width, push,
                                      ahead);
    } else {
      add_rows_to_panel(scores, negatives, count, rank, width, push, ahead);
    }
  }
  ahead.fetch(ahead.rows.size());
  for (std::size_t v = 0; v < 2; ++v) hn::Store(sums[v], d, masses + v * kLanes);
}

/// Fills `scratch.ahead` with the factor rows that the first `kPanel` of `rows` will read, and prefetches the
/// interactions of the next `kPanel`.
HWY_INLINE void plan_panel_prefetches(const SoftmaxView& view, std::span<const RowIndex> rows,
                                      SoftmaxScratch& scratch) {
  scratch.ahead.clear();
  for (std::size_t at = 0; at < std::min(kPanel, rows.size()); ++at) {
    if (at + 2 * kPanel < rows.size()) hwy::Prefetch(&view.ratings.offsets[rows[at + 2 * kPanel]]);
    if (at + kPanel < rows.size()) {
      const std::span<const RowIndex> later = view.ratings.row_columns(rows[at + kPanel]);
      const std::span<const float> values = view.ratings.row_values(rows[at + kPanel]);
      for (std::size_t k = 0; k < std::min(kEntriesAhead, later.size()); k += 8) {
        hwy::Prefetch(&later[k]);
        if (!values.empty()) hwy::Prefetch(&values[k]);
      }
    }
    scratch.ahead.push_back(view.target->row(rows[at]).data());
    const std::span<const RowIndex> columns = view.ratings.row_columns(rows[at]);
    for (const RowIndex column : columns.first(std::min(kEntriesAhead, columns.size())))
      scratch.ahead.push_back(view.fixed->row(column).data());
  }
}

void update_anchor_rows(const SoftmaxView& view, RowIndex anchor, std::span<const RowIndex> rows,
                        SoftmaxScratch& scratch) {
  const SoftmaxStep& step = *view.step;
  const std::size_t rank = view.fixed->rank();
  const std::size_t width = view.fixed->stride();
  if (scratch.anchor != anchor) gather_negatives(view, anchor, scratch);
  scratch.panels.resize((4 * width + kStrip) * kPanel + 2 * width);
  float* const panel = scratch.panels.data();
  float* const pairs = panel + width * kPanel;
  float* const push = pairs + width * kPanel;
  float* const scores = push + width * kPanel;
  float* const pulls = scores + kStrip * kPanel;
  const std::span<float> sums(pulls + width * kPanel, softmax_sum_floats(view.fixed->rank()));
  plan_panel_prefetches(view, rows, scratch);
  RowPrefetcher{scratch.ahead, width}.fetch(scratch.ahead.size());
  HWY_ALIGN float weights[kPanel] = {};
  HWY_ALIGN float masses[kPanel];
  for (std::size_t first = 0; first < rows.size(); first += kPanel) {
    const std::span<const RowIndex> some = rows.subspan(first, std::min(kPanel, rows.size() - first));
    for (std::size_t lane = 0; lane < some.size(); ++lane)
      weights[lane] = sum_positives(view, some[lane], lane, scratch, pulls + lane * width);
    plan_panel_prefetches(view, rows.subspan(first + some.size()), scratch);
    load_panel(*view.target, some, kLog2OfE / step.terms.temperature, panel);
    (view.multiplies_pairs ? sum_negatives<true> : sum_negatives<false>)(panel, pairs, rank, width, scratch, scores,
                                                                         push, masses);
    for (std::size_t lane = 0; lane < some.size(); ++lane) {
      const std::span<float> row = view.target->row(some[lane]);
      const bool is_zero = dot_unaligned(row.data(), row.data(), rank - 1) == 0.0F;
      const float scale = push_scale(step.terms, is_zero, weights[lane], masses[lane]);
      for (std::size_t c = 0; c < rank; ++c) sums[c] = pulls[lane * width + c] - scale * push[c * kPanel + lane];
      sums[rank - 1] = weights[lane];
      sums[rank] = masses[lane];
      if (step.sums.empty()) {
        move_row(step.terms, sums, row, dot_unaligned);
      } else {
        std::ranges::copy(sums, &step.sums[(some[lane] - step.rows.begin) * sums.size()]);
      }
    }
  }
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE

#include "core/cpu_backend.hpp"
#include "softmax/anchors.hpp"

namespace concerto::cpu {
namespace {

HWY_EXPORT(update_anchor_rows);

/// The number of rows that are grouped by anchor at a time, which bounds the scratch memory.
constexpr RowIndex kSoftmaxBatchRows = 1U << 18U;
constexpr std::size_t kSoftmaxTaskRows = 512;

struct SoftmaxTask {
  RowIndex anchor = 0;
  std::span<const RowIndex> rows;
};

/// Sorts `rows` by nearest anchor, and splits them into tasks.
std::vector<SoftmaxTask> group_rows(std::vector<RowIndex>& rows, std::span<const RowIndex> nearest, RowIndex anchors) {
  std::vector<std::size_t> next(anchors + std::size_t{1});
  for (const RowIndex anchor : nearest) ++next[anchor + std::size_t{1}];
  std::partial_sum(next.begin(), next.end(), next.begin());
  const std::vector<RowIndex> unsorted = rows;
  std::vector<SoftmaxTask> tasks;
  for (RowIndex a = 0; a < anchors; ++a) {
    for (std::size_t begin = next[a]; begin < next[a + 1]; begin += kSoftmaxTaskRows)
      tasks.push_back({a, std::span(rows).subspan(begin, std::min(kSoftmaxTaskRows, next[a + 1] - begin))});
  }
  for (std::size_t k = 0; k < unsorted.size(); ++k) rows[next[nearest[k]]++] = unsorted[k];
  return tasks;
}

}  // namespace

void CpuBackend::softmax_step(const SoftmaxStep& step) {
  const NegativeSamples& samples = buffer_as<HostNegatives>(step.negatives).samples;
  const SoftmaxView view{&step,
                         buffer_as<RatingsBuffer>(step.ratings).view,
                         samples.lists.view(),
                         &buffer_as<TableBuffer>(step.fixed).factors,
                         &buffer_as<TableBuffer>(step.target).factors,
                         multiplies_pairs()};
  CONCERTO_CHECK(step.rows.end <= std::min(view.ratings.rows, view.target->rows()) &&
                     view.target->rank() == view.fixed->rank() && view.lists.column_count <= view.fixed->rows(),
                 "the buffers of a softmax step differ in size");
  CONCERTO_CHECK(step.sums.empty() || step.sums.size() == step.rows.size() * softmax_sum_floats(view.fixed->rank()),
                 "the sums of a softmax step have the wrong length");
  std::vector<SoftmaxScratch> scratch(pool_.size());
  std::vector<RowIndex> rows;
  for (RowIndex begin = step.rows.begin; begin < step.rows.end;) {
    rows.clear();
    for (const RowIndex end = begin + std::min(kSoftmaxBatchRows, step.rows.end - begin); begin < end; ++begin) {
      if (view.ratings.count(begin) > 0 || !step.sums.empty()) {
        rows.push_back(begin);
      } else {
        std::ranges::fill(view.target->row(begin), 0.0F);
      }
    }
    const std::vector<SoftmaxTask> tasks =
        group_rows(rows, nearest_anchors(*view.target, rows, samples.anchors, pool_), samples.anchors.rows());
    pool_.parallel_for(tasks.size(), 1, [&](std::size_t task, std::size_t, unsigned worker) {
      HWY_DYNAMIC_DISPATCH(update_anchor_rows)(view, tasks[task].anchor, tasks[task].rows, scratch[worker]);
    });
  }
}

}  // namespace concerto::cpu

#endif  // HWY_ONCE
