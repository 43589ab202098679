// The two backend operations of the softmax loss: drawing negatives, and moving rows.
//
// All factors of a row but the last are its direction, which has unit length. The last factor of an item is its
// popularity term, popularity * temperature * log(n_i), where n is the sum of a row's weights. The last factor of a
// user is close to 1, so a score x.y is the cosine of the two directions plus the item's popularity term. Its small
// deviation from 1 stores the user's normalizer (model/objective.hpp), which the items' step needs. Training therefore
// has no state besides the two matrices.
//
// Most of a softmax's mass lies on the few rows near the row in question, which a uniform sample would miss. The fixed
// matrix is therefore clustered, and each cluster's centroid, its anchor, gets a sample that favors the rows near it. A
// row uses the sample of its nearest anchor. Importance weights keep the sums unbiased.
#pragma once

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <span>

#include "concerto/base/ids.hpp"
#include "concerto/data/ratings.hpp"
#include "concerto/model/factors.hpp"
#include "concerto/model/objective.hpp"

namespace concerto {

class Buffer;

/// The rounds of k-means that place the anchors.
inline constexpr std::size_t kAnchorRounds = 3;
/// The proposal is flatter than the softmax, because a row is not exactly at its anchor.
inline constexpr float kProposalSharpness = 0.65F;
/// The share of a sample that ignores the anchor.
inline constexpr float kProposalFloor = 0.3F;
/// Larger exponents are cut off, so that sums stay finite.
inline constexpr float kLargestExponent = 64.0F;

/// How many anchors training uses to move so many rows. It is at most 128.
[[nodiscard]] constexpr std::uint32_t anchors_for(RowIndex moved_rows) noexcept {
  constexpr RowIndex kRowsOfAnchor = 384;
  constexpr std::uint32_t kAtATime = 16;
  return kAtATime * std::clamp<std::uint32_t>(moved_rows / kRowsOfAnchor / kAtATime, 1, 8);
}

/// The most candidates that training takes from a matrix.
[[nodiscard]] constexpr RowIndex pool_size_for(RowIndex fixed_rows, std::uint32_t negatives) noexcept {
  return std::max({16 * negatives, RowIndex{8192}, std::min(fixed_rows / 8, RowIndex{65536})});
}

/// All random choices are the caller's. The arrays are in host memory.
///
/// Anchors start as the directions of the first rows in `clustered`. Its other rows form kAnchorRounds equal parts. In
/// each round, every row of a part adds its direction to its nearest anchor, and the anchors are then normalized.
///
/// A row j of the pool has the mass m_j = pool weight * exp(log_prior()), and for an anchor the affinity
/// a_j = m_j exp(kProposalSharpness * cosine / temperature). It enters the anchor's sample with the probability
/// p_j = min(1, negatives * ((1 - kProposalFloor) a_j / sum(a) + kProposalFloor m_j / sum(m))), or 1 if the pool has at
/// most `negatives` rows. Sampling is systematic: j is drawn if adding p_j carries the running sum, which starts at the
/// anchor's offset, to the next integer. Its weight is the pool weight divided by p_j.
struct NegativeDraw {
  const Buffer* fixed = nullptr;
  Side fixed_side = Side::kItems;
  std::span<const RowIndex> pool;       ///< the candidates, ascending
  std::span<const float> pool_weights;  ///< how many rows of the matrix each candidate stands for
  std::span<const RowIndex> clustered;
  std::span<const float> offsets;  ///< one for each anchor, in [0, 1)
  std::uint32_t negatives = 0;     ///< a sample has at most one row more
  float temperature = 0.1F;
};

/// The result of a draw, in host memory.
struct NegativeSamples {
  FactorTable anchors;     ///< Their last factor is 0. Of equally near anchors, a row takes the first.
  CompressedMatrix lists;  ///< by anchor: rows of the fixed matrix, with their weights as values
};

/// What one sweep does to the rows of a side.
struct SoftmaxTerms {
  Side side = Side::kUsers;
  float temperature = 0.1F;
  float balance = 1.0F;
  float popularity = 0.0F;
  float rate = 1.0F;
};

/// One gradient step for each of `rows`. For a row x with the entries k, of weight w_k, and the rows j of its sample
/// that are not among these entries, of weight v_j:
///
///   e_j = v_j exp(x.y_j / temperature), for items times balance * exp(-normalizer of user j)
///   weight = sum_k w_k, mass = sum_j e_j, force = sum_k w_k y_k - push_scale() * sum_j e_j y_j
///
/// move_row() then makes the new row. It takes 4 * rank flops for each negative.
struct SoftmaxStep {
  const Buffer* ratings = nullptr;  ///< by the rows of `target`
  const Buffer* fixed = nullptr;
  const Buffer* negatives = nullptr;  ///< drawn from `fixed`, whose rows may have moved since
  Buffer* target = nullptr;
  RowRange rows;
  SoftmaxTerms terms;
  /// Unless this is empty, the rows do not move. It gets softmax_sum_floats() for each, in host memory: the force
  /// without its last factor, the weight and the mass. For items, the sums over parts of the users add up.
  std::span<float> sums = {};
};

[[nodiscard]] constexpr std::size_t softmax_sum_floats(std::uint32_t rank) noexcept {
  return std::size_t{rank} + 1;
}

/// The logarithm of the part of a fixed row's term that does not depend on directions. `last` is its last factor.
[[nodiscard]] constexpr float log_prior(Side side, float last, float temperature) noexcept {
  return side == Side::kItems ? last / temperature : -normalizer_of(last);
}

/// A row that is zero is not pushed, so that its first step takes it to the mean of its entries.
[[nodiscard]] constexpr float push_scale(const SoftmaxTerms& terms, bool is_zero, float weight, float mass) noexcept {
  if (is_zero || !(mass > 1e-30F)) return 0.0F;
  return terms.side == Side::kUsers ? terms.balance * (weight / mass) : 1.0F;
}

/// What the force is multiplied by. It makes one rate suit rows of any weight.
[[nodiscard]] constexpr float force_scale(const SoftmaxTerms& terms, float weight, float mass) noexcept {
  return 1.0F / (terms.side == Side::kUsers ? weight : 0.4F * weight + 0.6F * mass);
}

/// A row with less weight becomes zero.
inline constexpr float kLeastRowWeight = 1e-20F;

/// The last factor of a row after its step.
[[nodiscard]] inline float last_factor(const SoftmaxTerms& terms, float weight, float mass) noexcept {
  if (terms.side == Side::kItems) return terms.popularity * terms.temperature * std::log(weight);
  return factor_of_normalizer(mass > 0.0F ? std::log(mass) - std::log(weight) : kLargestNormalizer);
}

/// Moves the direction along the part of the force that is tangent to the sphere. `sums` is as in SoftmaxStep. `dot`
/// returns the inner product of two arrays of a given length.
template <class Dot>
[[gnu::always_inline]] inline void move_row(const SoftmaxTerms& terms, std::span<const float> sums,
                                            std::span<float> row, const Dot& dot) {
  const std::size_t last = row.size() - 1;
  const float weight = sums[last];
  const float mass = sums[last + 1];
  if (!(weight > kLeastRowWeight)) {
    for (float& value : row) value = 0.0F;
    return;
  }
  const bool is_zero = dot(row.data(), row.data(), last) == 0.0F;
  const float step = is_zero ? 1.0F / weight : terms.rate * force_scale(terms, weight, mass);
  const float kept = 1.0F - step * dot(sums.data(), row.data(), last);
  for (std::size_t c = 0; c < last; ++c) row[c] = kept * row[c] + step * sums[c];
  const float squared = dot(row.data(), row.data(), last);
  const float inverse = squared > 0.0F ? 1.0F / std::sqrt(squared) : 0.0F;
  for (std::size_t c = 0; c < last; ++c) row[c] *= inverse;
  row[last] = last_factor(terms, weight, mass);
}

inline void move_row(const SoftmaxTerms& terms, std::span<const float> sums, std::span<float> row) {
  move_row(terms, sums, row, [](const float* a, const float* b, std::size_t size) {
    double sum = 0.0;
    for (std::size_t c = 0; c < size; ++c) sum += double{a[c]} * b[c];
    return static_cast<float>(sum);
  });
}

}  // namespace concerto
