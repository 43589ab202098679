// Folding in one user at a cost that does not grow with the number of items, as a server needs it.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "data/features/feature_table.hpp"
#include "recommend/factor_source.hpp"
#include "recommend/repeats/own_counts.hpp"
#include "train/solvers/row_solver.hpp"

namespace concerto {

struct HistoryEntry {
  std::string item;
  std::optional<float> value{};
  std::string time{};  ///< As it would be written in a file, or empty.
};

struct FoldedUser {
  FactorTable factors;          ///< one row, which is zero if no interaction counts
  std::vector<RowIndex> items;  ///< the ascending items of the history that are not to be recommended
  std::size_t unknown_items = 0;
  CompressedMatrix row{};              ///< The interactions that count, with their weights.
  std::vector<WeightedItem> counts{};  ///< Their own counts, if the model's lists have such counts.
};

/// Whether an interaction keeps its item out of the user's list. With model.repeats, only a dislike does.
[[nodiscard]] inline bool hides_item(const DatasetOptions& rules, std::optional<float> value) {
  if (value && EventWeights::is_shown(*value) && rules.shows_events()) return false;
  return !rules.keeps_repeats || (value && !rules.accepts(*value) && rules.hides_rejected());
}

/// Whether an interaction brings back an item that an earlier dislike has hidden.
[[nodiscard]] inline bool brings_back_item(const DatasetOptions& rules, std::optional<float> value) {
  return rules.hides_rejected() && rules.overrides_dislike(value.value_or(1.0F));
}

[[nodiscard]] std::vector<double> gram_without(FactorTable items, std::span<const RowIndex> cold_items,
                                               Backend& backend);

/// Prepares fold-in against items that are read on demand. `source` must outlive the result. `gram` is called if the
/// loss needs the Gram matrix of all trained items but the cold ones that it is given.
[[nodiscard]] FoldIn prepare_fold_in(const FactorSource& source, Backend& backend,
                                     const std::function<std::vector<double>(std::span<const RowIndex>)>& gram);

/// The history counts as the same lines of a file would.  Throws
/// Error{kBadInput} for a history that the model's settings do not allow.
[[nodiscard]] FoldedUser fold_in_one(const Catalog& catalog, std::span<const HistoryEntry> history, const FoldIn& solve,
                                     Backend& backend);

}  // namespace concerto
