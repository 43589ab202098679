// A sample of the user-item pairs in a data set, small enough to be stored with a model. Comparing a file with the
// sample shows whether the model was trained on that file, or whether its interactions were held out.
//
// The sample consists of the pairs with the lowest hashes, so the hash of any pair tells whether it would have been
// sampled. Hashes depend only on the ids (see src/data/pair_hash.hpp).
// Source: the bottom-k sketches of Cohen and Kaplan 2007.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "concerto/data/id_map.hpp"
#include "concerto/data/ratings.hpp"

#include "base/thread_pool.hpp"
#include "data/local_rows.hpp"

namespace concerto {

/// Samples the pairs of `by_user`, whose rows and columns are those of `users` and `items`. Takes about 3 ns per
/// interaction.
[[nodiscard]] PairSample sample_pairs(const CompressedRows& by_user, const IdMap& users, const IdMap& items,
                                      ThreadPool& pool);
/// Samples the pairs of a matrix whose user rows have the local numbers given by `numbers`.
[[nodiscard]] PairSample sample_pairs(const CompressedRows& by_user, const LocalRows& numbers, const IdMap& users,
                                      const IdMap& items, ThreadPool& pool);
/// Merges the samples of the parts of a data set into the sample of the whole.
[[nodiscard]] PairSample sample_of_all(std::span<const PairSample> parts);

/// The overlap between some interactions and a sampled data set, as estimated from the sample.
struct Overlap {
  /// The number of distinct pairs among the interactions whose hash is in the sampled range.
  std::uint64_t compared = 0;
  std::uint64_t common = 0;   ///< The number of compared pairs that are in the sample.
  std::uint64_t sampled = 0;  ///< The size of the sample.
  /// `of_entries` estimates the fraction of the interactions that are in the sampled data set. `of_sample` estimates
  /// the fraction of that data set that is among the interactions.
  [[nodiscard]] double of_entries() const noexcept {
    return compared == 0 ? 0.0 : static_cast<double>(common) / static_cast<double>(compared);
  }
  [[nodiscard]] double of_sample() const noexcept {
    return sampled == 0 ? 0.0 : static_cast<double>(common) / static_cast<double>(sampled);
  }
};
[[nodiscard]] Overlap overlap(const PairSample& sample, const CompressedRows& entries, const IdMap& users,
                              const IdMap& items, ThreadPool& pool);
/// Computes the overlap for a matrix whose user rows have the local numbers given by `numbers`. `compared` and `common`
/// can be summed over disjoint sets of users.
[[nodiscard]] Overlap overlap(const PairSample& sample, const CompressedRows& entries, const LocalRows& numbers,
                              const IdMap& users, const IdMap& items, ThreadPool& pool);

}  // namespace concerto
