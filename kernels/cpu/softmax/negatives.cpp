// Samples the negatives for the softmax loss (see `NegativeDraw`). Each anchor occupies one lane of a panel, so one
// pass over the candidate pool serves many anchors. A first pass computes, stores and sums the affinities, and a second
// pass samples.
#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "softmax/negatives.cpp"  // NOLINT: Highway compiles this file once for each instruction set
#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <numeric>
#include <vector>

#include <hwy/foreach_target.h>
#include <hwy/highway.h>

#include "softmax/panel-inl.h"
#include "softmax/softmax_scratch.hpp"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

void assign_to_anchors(const FactorTable& table, std::span<const RowIndex> rows, const FactorTable& anchors,
                       float* scratch, RowIndex* nearest) {
  find_anchors(table, rows, anchors, scratch, nearest);
}

std::size_t panel_lanes() {
  return kPanel;
}

/// Computes the affinity of each candidate to each anchor in `panel`. Writes `kPanel` values per candidate to
/// `affinities`, and adds each anchor's sum to `totals`.
HWY_INLINE void compute_affinities(const Proposal& proposal, const float* panel, float* affinities, Vec (&totals)[2]) {
  const Tag d;
  const FactorTable& rows = proposal.rows;
  for (RowIndex begin = 0; begin < rows.rows(); begin += kStrip) {
    const std::size_t count = std::min<std::size_t>(kStrip, rows.rows() - begin);
    float* next = affinities + std::size_t{begin} * kPanel;
    score_rows(panel, rows.row(begin).data(), count, rows.rank(), rows.stride(), next);
    Vec sums[2] = {hn::Zero(d), hn::Zero(d)};
    for (std::size_t j = 0; j < count; ++j) {
      const Vec prior = hn::Set(d, proposal.log_masses[begin + j] * kLog2OfE);
      for (std::size_t v = 0; v < 2; ++v, next += kLanes) {
        const Vec affinity = bounded_exp2(hn::Add(hn::Load(d, next), prior));
        hn::Store(affinity, d, next);
        sums[v] = hn::Add(sums[v], affinity);
      }
    }
    for (std::size_t v = 0; v < 2; ++v) totals[v] = hn::Add(totals[v], sums[v]);
  }
}

/// Draws the samples for at most `kPanel` anchors, starting at anchor `first`. `scratch` must hold (rank + pool size) *
/// `kPanel` floats.
void sample_pool(const Proposal& proposal, const FactorTable& anchors, RowIndex first, float* scratch,
                 std::span<Sample> samples) {
  const Tag d;
  const NegativeDraw& draw = *proposal.draw;
  std::array<RowIndex, kPanel> lanes{};
  std::iota(lanes.begin(), lanes.end(), first);
  load_panel(anchors, std::span(lanes).first(samples.size()), kProposalSharpness * kLog2OfE / draw.temperature,
             scratch);
  float* const affinities = scratch + anchors.rank() * kPanel;
  Vec totals[2] = {hn::Zero(d), hn::Zero(d)};
  compute_affinities(proposal, scratch, affinities, totals);
  HWY_ALIGN float values[kPanel] = {};
  std::ranges::copy(draw.offsets.subspan(first, samples.size()), values);
  const Vec one = hn::Set(d, 1.0F);
  for (std::size_t v = 0; v * kLanes < samples.size(); ++v) {
    const Vec scale = hn::Div(hn::Set(d, static_cast<float>(draw.negatives) * (1.0F - kProposalFloor)), totals[v]);
    Vec carry = hn::Load(d, values + v * kLanes);
    for (std::size_t j = 0; j < draw.pool.size(); ++j) {
      const Vec affinity = hn::Load(d, affinities + j * kPanel + v * kLanes);
      const Vec probability = hn::Min(one, hn::MulAdd(affinity, scale, hn::Set(d, proposal.floors[j])));
      carry = hn::Add(carry, probability);
      const auto is_drawn = hn::Ge(carry, one);
      carry = hn::Sub(carry, hn::IfThenElseZero(is_drawn, one));
      if (hn::AllFalse(d, is_drawn)) continue;
      HWY_ALIGN float probabilities[kLanes];
      hn::Store(probability, d, probabilities);
      std::array<std::uint8_t, 8> bytes{};
      hn::StoreMaskBits(d, is_drawn, bytes.data());
      for (unsigned bits = bytes[0] | unsigned{bytes[1]} << 8U; bits != 0; bits &= bits - 1) {
        const auto lane = static_cast<std::size_t>(std::countr_zero(bits));
        if (v * kLanes + lane >= samples.size()) break;
        samples[v * kLanes + lane].emplace_back(draw.pool[j], draw.pool_weights[j] / probabilities[lane]);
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

HWY_EXPORT(assign_to_anchors);
HWY_EXPORT(panel_lanes);
HWY_EXPORT(sample_pool);

FactorTable place_anchors(const FactorTable& fixed, const NegativeDraw& draw, ThreadPool& pool) {
  const std::size_t last = fixed.rank() - 1;
  FactorTable anchors({static_cast<RowIndex>(draw.offsets.size()), fixed.rank(), false});
  for (RowIndex a = 0; a < anchors.rows(); ++a)
    std::copy_n(fixed.row(draw.clustered[a]).begin(), last, anchors.row(a).begin());
  const std::size_t part = (draw.clustered.size() - anchors.rows()) / kAnchorRounds;
  for (std::size_t round = 0; round < kAnchorRounds; ++round) {
    const auto rows = draw.clustered.subspan(anchors.rows() + round * part, part);
    const std::vector<RowIndex> nearest = nearest_anchors(fixed, rows, anchors, pool);
    for (std::size_t k = 0; k < part; ++k) {
      const std::span<const float> row = fixed.row(rows[k]);
      const std::span<float> anchor = anchors.row(nearest[k]);
      for (std::size_t c = 0; c < last; ++c) anchor[c] += row[c];
    }
    for (RowIndex a = 0; a < anchors.rows(); ++a) {
      const std::span<float> anchor = anchors.row(a);
      const float length = std::sqrt(std::inner_product(anchor.begin(), anchor.end(), anchor.begin(), 0.0F));
      for (float& value : anchor) value = length > 0.0F ? value / length : 0.0F;
    }
  }
  return anchors;
}

Proposal make_proposal(const FactorTable& fixed, const NegativeDraw& draw, ThreadPool& pool) {
  const std::size_t size = draw.pool.size();
  Proposal proposal{&draw, FactorTable::for_overwrite({static_cast<RowIndex>(size), fixed.rank(), false}),
                    std::vector<float>(size), std::vector<float>(size)};
  pool.parallel_for(size, 1024, [&](std::size_t begin, std::size_t end, unsigned) {
    for (std::size_t j = begin; j < end; ++j) {
      const std::span<const float> row = fixed.row(draw.pool[j]);
      std::copy_n(row.data(), fixed.stride(), proposal.rows.row(static_cast<RowIndex>(j)).data());
      proposal.log_masses[j] =
          std::log(draw.pool_weights[j]) + log_prior(draw.fixed_side, row.back(), draw.temperature);
      proposal.floors[j] = std::exp(std::min(proposal.log_masses[j], kLargestExponent));
    }
  });
  const double total = std::max(1e-30, std::accumulate(proposal.floors.begin(), proposal.floors.end(), 0.0));
  const double scale = draw.negatives * double{kProposalFloor} / total;
  for (float& floor : proposal.floors) floor = size <= draw.negatives ? 1.0F : static_cast<float>(floor * scale);
  return proposal;
}

}  // namespace

std::vector<RowIndex> nearest_anchors(const FactorTable& table, std::span<const RowIndex> rows,
                                      const FactorTable& anchors, ThreadPool& pool) {
  std::vector<RowIndex> nearest(rows.size());
  if (anchors.rows() == 1) return nearest;
  std::vector<AlignedVector<float>> scratch(pool.size());
  pool.parallel_for(rows.size(), 256, [&](std::size_t begin, std::size_t end, unsigned worker) {
    scratch[worker].resize((table.rank() + kMostStripRows) * kMostPanelLanes);
    HWY_DYNAMIC_DISPATCH(assign_to_anchors)
    (table, rows.subspan(begin, end - begin), anchors, scratch[worker].data(), &nearest[begin]);
  });
  return nearest;
}

std::unique_ptr<Buffer> CpuBackend::draw_negatives(const NegativeDraw& draw) {
  const FactorTable& fixed = buffer_as<TableBuffer>(draw.fixed).factors;
  NegativeSamples drawn{place_anchors(fixed, draw, pool_), {}};
  const Proposal proposal = make_proposal(fixed, draw, pool_);
  std::vector<Sample> samples(drawn.anchors.rows());
  const std::size_t lanes = HWY_DYNAMIC_DISPATCH(panel_lanes)();
  std::vector<AlignedVector<float>> scratch(pool_.size());
  pool_.parallel_for(samples.size(), lanes, [&](std::size_t begin, std::size_t end, unsigned worker) {
    scratch[worker].resize((fixed.rank() + draw.pool.size()) * lanes);
    HWY_DYNAMIC_DISPATCH(sample_pool)
    (proposal, drawn.anchors, static_cast<RowIndex>(begin), scratch[worker].data(),
     std::span(samples).subspan(begin, end - begin));
  });
  drawn.lists = {drawn.anchors.rows(), fixed.rows(), {0}, {}, {}};
  for (const Sample& sample : samples) {
    for (const auto& [row, weight] : sample) {
      drawn.lists.columns.push_back(row);
      drawn.lists.values.push_back(weight);
    }
    drawn.lists.offsets.push_back(drawn.lists.columns.size());
  }
  return load_negatives(std::move(drawn));
}

}  // namespace concerto::cpu

#endif  // HWY_ONCE
