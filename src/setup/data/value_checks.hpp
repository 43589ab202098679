// Values that are read well and still cannot mean what a run takes them for. What has no meaning at all is refused
// where training begins (train/start.hpp); the rest is said here, in a line each.
#pragma once

#include <span>
#include <string>

#include "concerto/base/log.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/model/objective.hpp"

#include "setup/data/reading_rules.hpp"

namespace concerto {

/// Warns of values that are so large that they are hardly ratings.
void log_large_values(std::span<const float> values, const ReadingRules& rules, const Log& log);

/// Warns of ratings or weights that are all equal. Entries without values have none that could be.
void log_equal_values(std::span<const float> values, const ReadingRules& rules, const Log& log);

/// Warns if a rating such as 0, -1 or 99 looks like a mark for "not rated".
void log_unrated_marks(std::span<const float> values, const ReadingRules& rules, const Log& log);

/// Warns of outliers that cannot be capped, or throws for OutlierAction::kError. `name` begins the message, and
/// `remedy` ends it.
void log_outliers(const CompressedRows& matrix, const IdMap& users, const IdMap& items, const DatasetOptions& options,
                  const std::string& name, const std::string& remedy, const Log& log);

/// Warns if no user has more than one interaction, or if one user has a large part of all.
void log_odd_users(const Dataset& train, const Log& log);

/// Warns of `count` entries of `file` that have a value of 0 or less and count as clicks all the same.
void log_not_positive(EntryIndex count, const std::string& file, const Log& log);

/// Warns of `count` entries of a held-out part that have a value of 0 or less: rankings look at pairs alone.
void log_dislikes(EntryIndex count, const std::string& name, const Log& log);

/// Warns if `data` names weights, for a model that ignores values. A column that serves as a filter gets no warning.
void log_ignored_weights(const DataConfig& data, const std::string& remedy, const Log& log);

/// How many entries have a value of 0 or less.
[[nodiscard]] EntryIndex count_not_positive(const CompressedRows& entries);

/// Error{kBadInput} naming `file` where it has weights that `objective` cannot take.
void require_weights(const CompressedRows& entries, const Objective& objective, const std::string& file);

}  // namespace concerto
