// Users that a model does not know, folded in from their histories, for `evaluate` and `recommend`.
#pragma once

#include <filesystem>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/thread_pool.hpp"
#include "concerto/compute/backend.hpp"
#include "concerto/config/config.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/model/model.hpp"

#include "setup/data/entry_files.hpp"

namespace concerto {

/// How the files of a model's users are read: values taken or ignored and pairs merged as in training, and entries left
/// out below `min_value`, or, where it is not given, below the data.min_value of training. `layout` is what the command
/// line says of the text among `files`; the rest is as in training.
[[nodiscard]] FileRules file_rules(const Model& model, const DataConfig& layout, const std::vector<std::string>& files,
                                   std::optional<double> min_value, const Log& log);

/// These rules for a file of users' entries: where training made older ones count less, so does this, if the file has
/// times.
[[nodiscard]] FileRules with_ages(const Model& model, FileRules rules, const std::filesystem::path& history);

/// Users with their factors and what they have seen.
struct FoldedUsers {
  IdMap ids;
  FactorTable factors;
  CompressedMatrix seen;  ///< rows = `ids`, columns = item rows of the model
  IdMatch item_ids;       ///< of the file
};

/// How the entries of a model's users count: as in training, or with another minimum.
[[nodiscard]] DatasetOptions entry_rules(const Model& model, std::optional<double> min_value);

/// The users of entries in memory and what they have met, without factors.
[[nodiscard]] FoldedUsers histories_of(const Model& model, const RawRatings& entries, ThreadPool& pool);
/// The same, folded in.
[[nodiscard]] FoldedUsers fold_in(const Model& model, const RawRatings& entries, Backend& backend, ThreadPool& pool);

/// Every user of the history file, folded in; with `only_unknown` those that the model does not know.
[[nodiscard]] FoldedUsers fold_in_file(const Model& model, const std::filesystem::path& history, const FileRules& rules,
                                       bool only_unknown, Backend& backend, ThreadPool& pool);

/// Entries of `path` in the rows of `users`, whatever their values: what was met is not recommended again.
[[nodiscard]] HeldOut seen_entries(const std::string& path, const IdMap& users, const Model& model, FileRules rules,
                                   ThreadPool& pool);

/// The items that users without training interactions have seen. The popularity fallback leaves them out.
struct SeenByUnknownUsers {
  IdMap ids;
  CompressedMatrix seen;  ///< rows = `ids`, columns = item rows of the model

  /// Returns ascending item rows, or none for any other user.
  [[nodiscard]] std::span<const RowIndex> of(std::string_view user) const;
};

/// Reads the interactions of `path` that seen_entries drops because the model does not know their users. It logs
/// nothing, and finds none in a prepared directory.
[[nodiscard]] SeenByUnknownUsers seen_by_unknown_users(const std::string& path, const Model& model, FileRules rules,
                                                       ThreadPool& pool);

/// The model with these users added, and without users that have no entries. Row numbers of users change; item rows do
/// not.
[[nodiscard]] Model with_users(Model model, const FoldedUsers& added);

/// The entries of both, which have the same rows and columns. Values are left out.
[[nodiscard]] CompressedMatrix union_of(const CompressedRows& one, const CompressedRows& other);

/// `seen` (rows = `trained_ids`) in the rows of the extended model, with the histories of the added users put in.
/// Values are left out.
[[nodiscard]] CompressedMatrix with_seen(const CompressedRows& seen, const IdMap& trained_ids, const Model& extended,
                                         const FoldedUsers& added);

}  // namespace concerto
