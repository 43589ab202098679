// Cold rows: users and items whose factors come from their features. They have no interactions, except that an
// update keeps an item cold until it has several.
//
// A cold id gets a new last row, or its unused row if the ids are indices. Cold items stay out of everything that sums
// or samples over all items, so adding one changes no other score.
#pragma once

#include <filesystem>
#include <string>

#include "concerto/base/log.hpp"
#include "concerto/compute/backend.hpp"
#include "concerto/model/model.hpp"

#include "model/feature_map.hpp"
#include "train/solvers/row_solver.hpp"

namespace concerto {

/// Fewer interactions of an item say less than its features, and would give it very short factors.
inline constexpr EntryIndex kInteractionsOfWarmItem = 5;

/// Gives these ids, which have no interactions, the factors of their features. A reader of users and the seen items are
/// extended too. Throws Error{kBadInput} naming `source` if the model's ids are integers and a new one is not.
void add_cold_rows(Model& model, Side side, const EncodedRows& rows, const std::string& source);

/// Gives string ids that were added as numbers their spellings. This changes the order of the ids, which breaks ties in
/// rankings, so training does it after it has measured the model.
void spell_cold_ids(Model& model, Side side, const std::vector<std::string>& spellings);

/// Reads a file with the columns that the model was trained with. Throws Error{kBadInput} if the model has no features
/// of that side, or if the file does not match them.
[[nodiscard]] FeatureTable read_model_features(const Model& model, Side side, const std::filesystem::path& path,
                                               const Log& log);

/// Adds the ids of such files, except for the warm ones. A path may be empty.
void add_feature_files(Model& model, const std::filesystem::path& items, const std::filesystem::path& users,
                       const Log& log);

/// The encoded features of a model's items by row, from such a file. There are no rows if `path` is empty.
[[nodiscard]] CompressedMatrix read_item_content(const Model& model, const std::filesystem::path& path, const Log& log);

/// Whether the factors of a row were computed from interactions.
[[nodiscard]] bool is_warm(const Model& model, Side side, RowIndex row);

/// Returns a fold-in for the one user whose features `table` has. `solve` must outlive it. Throws Error{kBadInput} if
/// the model has no user features, or if the table does not match them.
[[nodiscard]] FoldIn with_user_features(const FoldIn& solve, const Model& model, FeatureTable table);

/// Returns the priors of rows, which are zero for rows beyond the model's. Returns nothing if the side has none.
[[nodiscard]] std::optional<FactorTable> stored_priors(const Model& model, Side side, std::span<const RowIndex> rows);

/// Folds in a history for each row of `users`, with the stored priors of those whom the model knows.
[[nodiscard]] FactorTable fold_in_with_priors(const FoldIn& solve, Backend& backend, const Model& model,
                                              const IdMap& users, const CompressedRows& histories);

/// Like open_model, but it also loads the features of the users, if the model has any, for their priors.
[[nodiscard]] Model open_for_fold_in(const std::filesystem::path& path, SeenPart seen);

/// Returns the labels and texts that `inspect` shows.
[[nodiscard]] std::vector<std::pair<std::string, std::string>> describe_features(const Model& model);

/// Describes the items of a model for its solver. The result refers to the model.
[[nodiscard]] FixedItems fixed_items(const Model& model);

}  // namespace concerto
