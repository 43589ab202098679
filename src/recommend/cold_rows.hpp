// Cold rows, which are users and items whose factors come from their features. They have no interactions, except that
// an update keeps an item cold until it has several.
//
// A cold id is appended as a new row, or takes its unused row if the ids are indices. Cold items are left out of
// everything that sums or samples over all items, so adding one changes no other score.
#pragma once

#include <filesystem>
#include <string>

#include "concerto/base/log.hpp"
#include "concerto/model/model.hpp"

#include "compute/backend.hpp"
#include "data/local_rows.hpp"
#include "model/feature_map.hpp"
#include "train/solvers/row_solver.hpp"

namespace concerto {

/// The number of interactions at which a cold item becomes warm. Fewer say less about the item than its features, and
/// would give it factors with a very small norm.
inline constexpr EntryIndex kInteractionsOfWarmItem = 5;

/// Adds the ids in `rows` as cold rows, with factors computed from their features. Also extends `Model::read_users` and
/// the seen items. Throws Error{kBadInput} naming `source` if the model's ids are integers and a new id is not. Only
/// the rows in `own` get their factors.
void add_cold_rows(Model& model, Side side, const EncodedRows& rows, const std::string& source,
                   const LocalRows& own = {});

/// Restores the original spellings of string ids that were added as numbers. Rankings break ties by the order of the
/// ids, which this changes, so training calls it after evaluating the model.
void restore_cold_id_spellings(Model& model, Side side, const std::vector<std::string>& spellings);

/// Reads a feature file with the columns that the model was trained with. Throws Error{kBadInput} if the model has no
/// features for `side`, or if the file does not match them. `encoding` overrides that of the model's feature files.
[[nodiscard]] FeatureTable read_model_features(const Model& model, Side side, const std::filesystem::path& path,
                                               const Log& log, const std::string& encoding);

/// Adds the ids in these feature files as cold rows, but not the model's recorded removals, nor items that a filter
/// removed from the training data. Warm ids keep their factors, except for items that have no stored features and fewer
/// than `kInteractionsOfWarmItem` interactions, which become cold. Either path may be empty.
void add_feature_files(Model& model, const std::filesystem::path& items, const std::filesystem::path& users,
                       const Log& log, const std::string& encoding = {});

/// Reads an item feature file, and returns the encoded features for each item row of the model. The result has no rows
/// if `path` is empty.
[[nodiscard]] CompressedMatrix read_item_content(const Model& model, const std::filesystem::path& path, const Log& log,
                                                 const std::string& encoding);

/// Returns whether the factors of a row were computed from interactions.
[[nodiscard]] bool is_warm(const Model& model, Side side, RowIndex row);

/// Returns a fold-in function for the single user whose features are in `table`. `solve` must outlive it. Throws
/// Error{kBadInput} if the model has no user features, or if the table does not match them.
[[nodiscard]] FoldIn with_user_features(const FoldIn& solve, const Model& model, FeatureTable table);

/// Returns the priors that the stored features predict for `rows`. The prior is zero for a row that the model does not
/// have. Returns nothing if the model has no priors for `side`.
[[nodiscard]] std::optional<FactorTable> stored_priors(const Model& model, Side side, std::span<const RowIndex> rows);

/// Folds in one history for each row of `users`. Users that the model knows get their stored priors.
[[nodiscard]] FactorTable fold_in_with_priors(const FoldIn& solve, Backend& backend, const Model& model,
                                              const IdMap& users, const CompressedRows& histories);

/// Opens a model like `open_model`, but also loads any user features, which fold-in needs for the priors.
[[nodiscard]] Model open_for_fold_in(const std::filesystem::path& path, SeenPart seen);

/// Returns the (label, text) pairs with which `concerto inspect` describes the features.
[[nodiscard]] std::vector<std::pair<std::string, std::string>> describe_features(const Model& model);

/// Returns the model's items in the form that a `RowSolver` needs. The result refers to the model.
[[nodiscard]] FixedItems fixed_items(const Model& model);

}  // namespace concerto
