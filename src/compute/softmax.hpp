// The two backend operations for the softmax loss: sampling negatives, and taking a gradient step.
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

/// The number of k-means rounds that compute the anchors.
inline constexpr std::size_t kAnchorRounds = 3;
/// Scales the logits of the proposal distribution. It is flatter than the softmax, because a row is not exactly at its
/// anchor.
inline constexpr float kProposalSharpness = 0.65F;
/// The fraction of a sample that is drawn independently of the anchor.
inline constexpr float kProposalFloor = 0.3F;
/// Exponents are capped at this value, so that sums stay finite.
inline constexpr float kLargestExponent = 64.0F;

/// Returns the number of anchors, at most 128, for updating a matrix with `moved_rows` rows. Training uses a single
/// anchor instead if the whole pool fits in one sample.
[[nodiscard]] constexpr std::uint32_t anchors_for(RowIndex moved_rows) noexcept {
  constexpr RowIndex kRowsOfAnchor = 384;
  constexpr std::uint32_t kAtATime = 16;
  return kAtATime * std::clamp<std::uint32_t>(moved_rows / kRowsOfAnchor / kAtATime, 1, 8);
}

/// Returns the nominal size of the candidate pool that training draws from a matrix with `fixed_rows` rows.
[[nodiscard]] constexpr RowIndex pool_size_for(RowIndex fixed_rows, std::uint32_t negatives) noexcept {
  return std::max({16 * negatives, RowIndex{8192}, std::min(fixed_rows / 8, RowIndex{65536})});
}

/// Rounding may add a row to the nominal size.
[[nodiscard]] constexpr RowIndex most_candidates(RowIndex fixed_rows, std::uint32_t negatives) noexcept {
  return pool_size_for(fixed_rows, negatives) + 1;
}

/// The inputs for sampling negatives. The caller makes all random choices. The arrays are in host memory.
///
/// The anchors start as the directions of the first rows in `clustered`. Its other rows form kAnchorRounds equal parts.
/// In each round, every row of a part adds its direction to its nearest anchor, and the anchors are then normalized.
///
/// A row j of the pool has the following mass, affinity to an anchor, and probability of entering that anchor's sample:
///
///   m_j = pool weight * exp(log_prior())
///   a_j = m_j exp(kProposalSharpness * cosine / temperature)
///   p_j = min(1, negatives * ((1 - kProposalFloor) a_j / sum(a) + kProposalFloor m_j / sum(m)))
///
/// If the pool has at most `negatives` rows, p_j is 1. Sampling is systematic: j is drawn if adding p_j carries the
/// running sum, which starts at the anchor's offset, to the next integer. Its weight is the pool weight divided by p_j.
struct NegativeDraw {
  const Buffer* fixed = nullptr;
  Side fixed_side = Side::kItems;
  std::span<const RowIndex> pool;       ///< The candidate rows, in ascending order.
  std::span<const float> pool_weights;  ///< The number of rows of the matrix that each candidate represents.
  std::span<const RowIndex> clustered;
  std::span<const float> offsets;  ///< A random offset in [0, 1) for each anchor.
  std::uint32_t negatives = 0;     ///< The target sample size. A sample has at most one row more.
  float temperature = 0.1F;
};

/// The result of a draw, in host memory.
struct NegativeSamples {
  FactorTable anchors;  ///< The last factor of an anchor is 0. If anchors are equally near, a row uses the first.
  /// One row per anchor. Its columns are the sampled rows of the fixed matrix, and its values are their weights.
  CompressedMatrix lists;
};

/// The hyperparameters of one sweep over the users or the items.
struct SoftmaxTerms {
  Side side = Side::kUsers;
  float temperature = 0.1F;
  float balance = 1.0F;
  float popularity = 0.0F;
  float rate = 1.0F;
};

/// One gradient step for each of `rows`. Let a row x have the interactions k with the weights w_k. Let j be the
/// negatives in its sample that are not among these interactions, with the weights v_j. Then
///
///   e_j = v_j exp(x.y_j / temperature), for items multiplied by balance * exp(-normalizer of user j)
///   weight = sum_k w_k, mass = sum_j e_j, force = sum_k w_k y_k - push_scale() * sum_j e_j y_j
///
/// `move_row` computes the new row from these sums. A step takes 4 * rank flops per row and negative.
struct SoftmaxStep {
  const Buffer* ratings = nullptr;  ///< The interactions, with one row for each row of `target`.
  const Buffer* fixed = nullptr;
  const Buffer* negatives = nullptr;  ///< Sampled from `fixed`, whose rows may have changed since.
  Buffer* target = nullptr;
  RowRange rows;
  SoftmaxTerms terms;
  /// If not empty, the rows are not updated. This host array instead receives `softmax_sum_floats` floats per row: the
  /// force without its last factor, the weight and the mass. For items, the sums over disjoint sets of users can be
  /// added.
  std::span<float> sums = {};
};

[[nodiscard]] constexpr std::size_t softmax_sum_floats(std::uint32_t rank) noexcept {
  return std::size_t{rank} + 1;
}

/// Returns the logarithm of the direction-independent factor in a fixed row's softmax term. `last` is the row's last
/// factor.
[[nodiscard]] constexpr float log_prior(Side side, float last, float temperature) noexcept {
  return side == Side::kItems ? last / temperature : -normalizer_of(last);
}

/// Returns the coefficient of the negatives' sum in the force (see `SoftmaxStep`). It is 0 for a zero row, so that the
/// row's first step takes it to the mean of its positives.
[[nodiscard]] constexpr float push_scale(const SoftmaxTerms& terms, bool is_zero, float weight, float mass) noexcept {
  if (is_zero || !(mass > 1e-30F)) return 0.0F;
  return terms.side == Side::kUsers ? terms.balance * (weight / mass) : 1.0F;
}

/// Returns the factor that normalizes the force, so that one learning rate suits rows of any weight.
[[nodiscard]] constexpr float force_scale(const SoftmaxTerms& terms, float weight, float mass) noexcept {
  return 1.0F / (terms.side == Side::kUsers ? weight : 0.4F * weight + 0.6F * mass);
}

/// A row whose total weight does not exceed this is set to zero.
inline constexpr float kLeastRowWeight = 1e-20F;

/// Returns the last factor of a row after its step.
[[nodiscard]] inline float last_factor(const SoftmaxTerms& terms, float weight, float mass) noexcept {
  if (terms.side == Side::kItems) return terms.popularity * terms.temperature * std::log(weight);
  return factor_of_normalizer(mass > 0.0F ? std::log(mass) - std::log(weight) : kLargestNormalizer);
}

/// Moves a row's direction along the part of the force that is tangent to the unit sphere. `sums` has the layout of
/// `SoftmaxStep::sums`. `dot` returns the dot product of two arrays of a given length.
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
