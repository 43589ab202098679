// Warns about values that parse correctly but probably do not mean what the run assumes. Values that are invalid for
// the objective are rejected when training begins (see train/start.hpp).
#pragma once

#include <string>

#include "concerto/base/log.hpp"
#include "concerto/model/objective.hpp"

#include "data/dataset.hpp"
#include "load/reading_rules.hpp"

namespace concerto {

struct DataRecord;

/// Logs the sizes of the training data and its held-out sets, and warns about anything suspicious in them. This is the
/// last step whenever data is loaded or prepared.
void check_data(const DataRecord& record, const DataConfig& data, const DataSpec& rules, const Log& log);

/// Warns of outliers that cannot be capped. Throws instead for OutlierAction::kError, and does nothing for
/// OutlierAction::kKeep. `name` begins the message, and `remedy` ends it.
void log_outliers(const CompressedRows& matrix, const IdMap& users, const IdMap& items, const DataSpec& options,
                  const std::string& name, const std::string& remedy, const Log& log);

/// Warns that `count` interactions of `file` have a value of 0 or less but still count as positive feedback. Does
/// nothing if `count` is 0.
void log_not_positive(EntryIndex count, const std::string& file, const Log& log);

/// Warns if `data` selects a value column or event weights. Call this for a model that ignores values. A column that
/// serves as a filter causes no warning.
void log_ignored_weights(const DataConfig& data, const std::string& remedy, const Log& log);

/// Throws Error{kBadInput} naming `file` if `entries` has a weight that is invalid for `objective`.
void require_weights(const CompressedRows& entries, const Objective& objective, const std::string& file);

}  // namespace concerto
