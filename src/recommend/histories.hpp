// Reads users' histories by the rules that a model was trained with, and computes factors from them (fold-in).
#pragma once

#include <filesystem>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "concerto/base/thread_pool.hpp"
#include "concerto/compute/backend.hpp"
#include "concerto/config/config.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/model/model.hpp"

#include "data/timeline/timeline.hpp"
#include "setup/data/sources/entry_files.hpp"

namespace concerto {

/// Returns the rules for reading interaction files for a model, which include its `entry_rules`. `layout` holds the
/// format options of the command line, which must fit one of the text files in `files`. Other options are as in
/// training.
[[nodiscard]] FileRules file_rules(const Model& model, const DataConfig& layout, const std::vector<std::string>& files,
                                   std::optional<double> min_value, const Log& log);

/// Extends `rules` to read the timestamps of the file `history` and to apply the model's time decay, where needed.
[[nodiscard]] FileRules with_ages(const Model& model, FileRules rules, const std::filesystem::path& history);

/// Reads a file of recent interactions, with their times if it has any.
[[nodiscard]] RawRatings read_recent(const std::string& file, FileRules rules, ThreadPool& pool);

/// Adapts `rules` to a file of which only the user-item pairs matter, regardless of their values and times.
[[nodiscard]] FileRules of_pairs(FileRules rules);

/// A set of users with their histories and their folded-in factors.
struct FoldedUsers {
  IdMap ids;
  FactorTable factors;
  CompressedMatrix seen;                   ///< The usable interactions, by row of `ids` and model item row.
  IdMatch item_ids;                        ///< How many of the histories' item ids the model knows.
  CompressedMatrix hidden = {};            ///< The rows of history(), if they differ from those of `seen`.
  std::vector<std::string> outliers = {};  ///< Descriptions of outlying timestamps and ratings.
  CompressedMatrix counts = {};            ///< The users' own counts, if the model's lists have such counts.

  /// Returns, in ascending order, the items of a user's history that must not be recommended.
  [[nodiscard]] std::span<const RowIndex> history(RowIndex user) const {
    return (hidden.rows > 0 ? hidden : seen).view().row_columns(user);
  }
};

/// Warns of unknown items and of outliers in the histories called `name`.
void log_histories(const FoldedUsers& users, const std::string& name, const Log& log);

[[nodiscard]] bool recommends_repeats(const Model& model);

/// Returns nothing unless the model's lists have own counts.
[[nodiscard]] std::optional<data::RepeatCountRule> day_counting_of(const Model& model);

/// Whether the times of a user's interactions affect their factors or their own counts.
[[nodiscard]] bool weighs_times(const Model& model);

/// Returns the stored interactions of a user as one row, with the weights that the user's factors came from.
[[nodiscard]] CompressedMatrix stored_history(const Model& model, RowIndex user);

/// Returns the rules by which training filtered and merged interactions. `min_value`, if set, replaces data.min_value.
[[nodiscard]] DatasetOptions entry_rules(const Model& model, std::optional<double> min_value);

/// Returns the `entry_rules` for interactions in memory, with the model's time decay.
[[nodiscard]] DatasetOptions history_rules(const Model& model, const RawRatings& entries);

/// Returns the users of `entries` with their histories, but without factors.
[[nodiscard]] FoldedUsers histories_of(const Model& model, const RawRatings& entries, ThreadPool& pool);
/// Folds in the users of `entries`. A user whose features the model has loaded (SeenPart::kPairsAndValues) keeps their
/// prior. With `only_unknown`, the users who have training interactions are left out.
[[nodiscard]] FoldedUsers fold_in(const Model& model, const RawRatings& entries, bool only_unknown, Backend& backend,
                                  ThreadPool& pool);

/// Folds in the users of a history file. With `only_unknown`, the users who have training interactions are left out.
[[nodiscard]] FoldedUsers fold_in_file(const Model& model, const std::filesystem::path& history, const FileRules& rules,
                                       bool only_unknown, Backend& backend, ThreadPool& pool);

/// Returns the model with the `added` users. Unless there are none, the users are renumbered, and the unused user rows,
/// the seen items and the stored user features are dropped. Item rows do not change.
[[nodiscard]] Model with_users(Model model, const FoldedUsers& added);

/// Renumbers the rows of `seen` from `trained_ids` to the users of `extended`, and inserts the histories of `added`.
/// Values are left out, unless they are ratings or mark the events that do not hide their items.
[[nodiscard]] CompressedMatrix with_seen(const CompressedRows& seen, const IdMap& trained_ids, const Model& extended,
                                         const FoldedUsers& added);

}  // namespace concerto
