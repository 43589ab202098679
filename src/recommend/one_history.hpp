// Folding in one user at a cost that does not grow with the number of items, as a server needs it.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "data/features/feature_table.hpp"
#include "recommend/factor_source.hpp"
#include "train/softmax/fold_in.hpp"

namespace concerto {

struct HistoryEntry {
  std::string item;
  std::optional<float> value{};
};

struct FoldedUser {
  FactorTable factors;          ///< one row, which is zero if no interaction counts
  std::vector<RowIndex> items;  ///< all known items of the history, ascending
  std::size_t unknown_items = 0;
};

/// What folding in needs to know about all items: their Gram matrix for the squared loss of implicit feedback, or the
/// negatives of the softmax loss.
struct FoldInBasis {
  std::vector<double> gram;
  std::optional<SoftmaxFoldIn> softmax;
};

/// The source outlives the result.
[[nodiscard]] SoftmaxFoldIn softmax_fold_in(const FactorSource& source, Backend& backend);

/// What the map of a model with user features gives for the only row of `table`, before calibration. Throws
/// Error{kBadInput} if the model has no user features, or if the table does not match them.
[[nodiscard]] FactorTable prior_of_user(const Catalog& catalog, FeatureTable table);

/// The history counts as the same lines of a file would. `prior` is null or comes from prior_of_user. Throws
/// Error{kBadInput} for a history that the model's settings do not allow.
[[nodiscard]] FoldedUser fold_in_one(const FactorSource& source, std::span<const HistoryEntry> history,
                                     const FoldInBasis& basis, Backend& backend, const FactorTable* prior = nullptr);

}  // namespace concerto
