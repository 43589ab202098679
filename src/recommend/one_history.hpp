// Folds in a single user for the server, at a cost that does not grow with the number of items.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "recommend/factor_source.hpp"
#include "recommend/own_counts.hpp"
#include "train/solvers/row_solver.hpp"

namespace concerto {

struct HistoryEntry {
  std::string item;
  std::optional<float> value{};
  std::string time{};  ///< The timestamp as it would be written in a file, or empty.
};

struct FoldedUser {
  FactorTable factors;          ///< One row. Without a prior or features, it is zero if no interaction is usable.
  std::vector<RowIndex> items;  ///< The sorted items of the history that must not be recommended.
  std::size_t unknown_items = 0;
  CompressedMatrix row{};              ///< The usable interactions, with their weights.
  std::vector<WeightedItem> counts{};  ///< The user's own item counts, if the model's lists use them.
};

/// Returns whether an interaction keeps its item out of the user's list. With model.repeats, only a dislike does.
[[nodiscard]] inline bool hides_item(const DataSpec& rules, std::optional<float> value) {
  if (value && EventWeights::is_shown(*value) && rules.shows_events()) return false;
  return !rules.keeps_repeats || (value && !rules.accepts(*value) && rules.hides_rejected());
}

/// Returns whether an interaction cancels an earlier dislike, so that its item may be recommended again.
[[nodiscard]] inline bool cancels_dislike(const DataSpec& rules, std::optional<float> value) {
  return rules.hides_rejected() && rules.overrides_dislike(value.value_or(1.0F));
}

/// Subtracts the returns among the `lines` of one user, which need no column of users. Returns their values, with 0 for
/// each return and for each line that was returned completely.
[[nodiscard]] std::vector<float> net_values(const DataSpec& rules, Triples lines);

[[nodiscard]] std::vector<double> gram_without_cold_items(FactorTable items, std::span<const RowIndex> cold_items,
                                                          Backend& backend);

/// Prepares fold-in against items that are read on demand. `source` must outlive the result. `gram` is called if the
/// loss needs the Gram matrix of the trained items, and must leave out the cold items that are passed to it.
[[nodiscard]] FoldIn prepare_fold_in(const FactorSource& source, Backend& backend,
                                     const std::function<std::vector<double>(std::span<const RowIndex>)>& gram);

/// Folds in one user. The history is filtered, weighted and merged like the same lines in a file. Throws
/// Error{kBadInput} for a history that the model's settings do not allow.
[[nodiscard]] FoldedUser fold_in_one(const Catalog& catalog, std::span<const HistoryEntry> history, const FoldIn& solve,
                                     Backend& backend);

}  // namespace concerto
