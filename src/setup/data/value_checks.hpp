// Values that are read well and still cannot mean what a run takes them for. What has no meaning at all is refused
// where training begins (train/start.hpp); the rest is said here, in a line each.
#pragma once

#include <string>

#include "concerto/base/log.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/model/objective.hpp"

#include "setup/data/reading_rules.hpp"

namespace concerto {

struct DataRecord;

/// Describes training data and its held-out sets, and warns of all that is odd about them. Every way of loading or
/// preparing data ends with this call.
void check_data(const DataRecord& record, const DataConfig& data, const ReadingRules& rules, const Log& log);

/// Warns of outliers that cannot be capped, or throws for OutlierAction::kError. `name` begins the message, and
/// `remedy` ends it.
void log_outliers(const CompressedRows& matrix, const IdMap& users, const IdMap& items, const DatasetOptions& options,
                  const std::string& name, const std::string& remedy, const Log& log);

/// Warns of `count` entries of `file` that have a value of 0 or less and count as clicks all the same.
void log_not_positive(EntryIndex count, const std::string& file, const Log& log);

/// Warns if `data` names weights, for a model that ignores values. A column that serves as a filter gets no warning.
void log_ignored_weights(const DataConfig& data, const std::string& remedy, const Log& log);

/// Error{kBadInput} naming `file` where it has weights that `objective` cannot take.
void require_weights(const CompressedRows& entries, const Objective& objective, const std::string& file);

}  // namespace concerto
