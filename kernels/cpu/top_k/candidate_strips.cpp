// Sorts, quantizes and packs the candidates of a ranking (see candidate_strips.hpp).
#include "top_k/candidate_strips.hpp"

#include <algorithm>
#include <cmath>
#include <limits>

#include "base/system/large_array.hpp"

namespace concerto::cpu {
namespace {

constexpr std::size_t kRowsAtATime = 1024;

struct CandidateWithNorm {
  Quantization range;
  RowIndex row;
  RowIndex cluster;
};

std::vector<CandidateWithNorm> sort_candidates_by_norm(const CandidateRows& candidates, const ScoreAdjustments& terms,
                                                       ThreadPool& pool, std::span<const RowIndex> clusters) {
  std::vector<CandidateWithNorm> measured(candidates.rows());
  pool.parallel_for(measured.size(), kRowsAtATime, [&](std::size_t begin, std::size_t end, unsigned) {
    AlignedVector<float> scaled;
    for (std::size_t place = begin; place < end; ++place) {
      const auto row = static_cast<RowIndex>(place);
      const float* const values = candidates.scaled_row(row, terms, scaled);
      measured[place] = {choose_quantization(values, candidates.width(), kCandidateLimits), row,
                         clusters.empty() ? 0 : clusters[row]};
    }
  });
  std::ranges::sort(measured, [](const CandidateWithNorm& a, const CandidateWithNorm& b) {
    if (a.cluster != b.cluster) return a.cluster < b.cluster;
    return a.range.length != b.range.length ? a.range.length > b.range.length : a.row < b.row;
  });
  return measured;
}

}  // namespace

CandidateStrips::CandidateStrips(const CandidateRows& candidates, const ScoreAdjustments& terms, ThreadPool& pool,
                                 std::span<const RowIndex> clusters)
    : rows_(candidates.rows()) {
  const std::vector<CandidateWithNorm> measured = sort_candidates_by_norm(candidates, terms, pool, clusters);
  std::ranges::transform(measured, rows_.begin(), &CandidateWithNorm::row);
  const std::size_t width = screen_width();
  for (RowIndex place = 0; place < rows_.size(); ++place) {
    const bool begins_cluster = measured[place].cluster == first_strips_.size();
    if (begins_cluster) first_strips_.push_back(static_cast<RowIndex>(first_rows_.size()));
    if (begins_cluster || place - first_rows_.back() == width) first_rows_.push_back(place);
  }
  const std::size_t count = first_rows_.size();
  first_strips_.push_back(static_cast<RowIndex>(count));
  first_rows_.push_back(candidates.rows());
  bytes_.reserve(count * strip_bytes(candidates.width()) + kPrefetchedBytes);
  prefer_large_pages(bytes_.data(), bytes_.capacity());
  bytes_.resize(bytes_.capacity());
  shifts_.resize(terms.shifts.empty() ? width : count * width);  // Without shifts, all strips share one array of zeros.
  strips_.resize(count);
  highest_shifts_.resize(count);
  pool.parallel_for(count, kRowsAtATime / width, [&](std::size_t begin, std::size_t end, unsigned) {
    AlignedVector<float> scaled;
    std::vector<std::int8_t> bytes(width * candidates.width());
    for (std::size_t strip = begin; strip < end; ++strip) {
      Quantization range{0.0F, measured[first_rows_[strip]].range.length, 0.0F};
      const std::span<const RowIndex> rows = this->rows(strip);
      for (std::size_t c = 0; c < rows.size(); ++c) {
        range.scale = std::max(range.scale, measured[first_rows_[strip] + c].range.scale);
      }
      for (std::size_t c = 0; c < rows.size(); ++c) {
        const float* const values = candidates.scaled_row(rows[c], terms, scaled);
        range.loss = std::max(range.loss, quantize_row(values, candidates.width(), kCandidateLimits, range,
                                                       bytes.data() + c * candidates.width()));
      }
      std::int8_t* const packed = bytes_.data() + strip * strip_bytes(candidates.width());
      pack_strip(bytes.data(), candidates.width(), packed);
      strips_[strip] = {packed, shifts_.data() + strip * width % shifts_.size(), 0.0F, range};
    }
  });
  for (RowIndex cluster = 0; !terms.shifts.empty() && cluster + 1 < first_strips_.size(); ++cluster)
    store_shifts(terms.shifts, cluster_strips(cluster));
}

void CandidateStrips::prefetch(RowIndex cluster) const noexcept {
  const RowRange strips = cluster_strips(cluster);
  for (RowIndex strip = strips.begin; strip < std::min(strips.end, strips.begin + 32); strip += 2) {
    __builtin_prefetch(&strips_[strip]);
    __builtin_prefetch(&first_rows_[strip]);
    __builtin_prefetch(&highest_shifts_[strip]);
  }
}

void CandidateStrips::store_shifts(std::span<const float> shifts, RowRange strips) {
  constexpr float kRounding = 4.0F * std::numeric_limits<float>::epsilon();
  float highest = -std::numeric_limits<float>::infinity();
  for (std::size_t strip = strips.end; strip-- > strips.begin;) {
    float* to = shifts_.data() + strip * screen_width();
    for (const RowIndex row : rows(strip)) {
      const float loss = kRounding * std::fabs(shifts[row]);
      *to++ = shifts[row];
      strips_[strip].shift_loss = std::max(strips_[strip].shift_loss, loss);
      highest = std::max(highest, shifts[row] + loss);
    }
    highest_shifts_[strip] = highest;
  }
}

}  // namespace concerto::cpu
