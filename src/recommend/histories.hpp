// Users that a model does not know, folded in from their histories, for `evaluate` and `recommend`.
#pragma once

#include <filesystem>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "concerto/config/config.hpp"
#include "concerto/model/model.hpp"

#include "base/thread_pool.hpp"
#include "compute/backend.hpp"
#include "data/dataset.hpp"
#include "data/times/timeline.hpp"
#include "load/entry_files.hpp"

namespace concerto {

/// How the files of a model's users are read: values taken or ignored and pairs merged as in training, and entries left
/// out below `min_value`, or, where it is not given, below the data.min_value of training. `layout` is what the command
/// line says of the text among `files`; the rest is as in training.
[[nodiscard]] FileRules file_rules(const Model& model, const DataConfig& layout, const std::vector<std::string>& files,
                                   std::optional<double> min_value, const Log& log);

/// These rules for a file of users' entries: where training made older ones count less, so does this, if the file has
/// times.
[[nodiscard]] FileRules with_ages(const Model& model, FileRules rules, const std::filesystem::path& history);

/// Reads a file of recent interactions, with their times if it has any.
[[nodiscard]] RawRatings read_recent(const std::string& file, FileRules rules, ThreadPool& pool);

/// These rules for a file of which only the pairs matter, whatever their values and times.
[[nodiscard]] FileRules of_pairs(FileRules rules);

/// Users with their factors and what they have seen.
struct FoldedUsers {
  IdMap ids;
  FactorTable factors;
  CompressedMatrix seen;                   ///< rows = `ids`, columns = item rows of the model
  IdMatch item_ids;                        ///< of the file
  CompressedMatrix hidden = {};            ///< The rows of history(), if they differ from those of `seen`.
  std::vector<std::string> outliers = {};  ///< descriptions of odd timestamps and ratings
  CompressedMatrix counts = {};            ///< The users' own counts, if the model's lists have such counts.

  /// The ascending items of a user's history that are not to be recommended.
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

/// How the entries of a model's users count: as in training, or with another minimum.
[[nodiscard]] DataSpec entry_rules(const Model& model, std::optional<double> min_value);

/// The same for interactions in memory, whose ages count too.
[[nodiscard]] DataSpec history_rules(const Model& model, const RawRatings& entries);

/// The users of entries in memory and what they have met, without factors.
[[nodiscard]] FoldedUsers histories_of(const Model& model, const RawRatings& entries, ThreadPool& pool);
/// The same, folded in. A user whose features the model has loaded (SeenPart::kPairsAndValues) keeps their prior.
/// With `only_unknown`, the users who have training interactions are left out.
[[nodiscard]] FoldedUsers fold_in(const Model& model, const RawRatings& entries, bool only_unknown, Backend& backend,
                                  ThreadPool& pool);

/// Every user of the history file, folded in; with `only_unknown` those that the model does not know.
[[nodiscard]] FoldedUsers fold_in_file(const Model& model, const std::filesystem::path& history, const FileRules& rules,
                                       bool only_unknown, Backend& backend, ThreadPool& pool);

/// The model with these users added, and without users that have no entries. Row numbers of users change; item rows do
/// not.
[[nodiscard]] Model with_users(Model model, const FoldedUsers& added);

/// `seen` (rows = `trained_ids`) in the rows of the extended model, with the histories of the added users put in.
/// Values are left out, unless they are ratings or mark the events that do not hide their items.
[[nodiscard]] CompressedMatrix with_seen(const CompressedRows& seen, const IdMap& trained_ids, const Model& extended,
                                         const FoldedUsers& added);

}  // namespace concerto
