// Describes loaded data in the log.
#pragma once

#include <string>

#include "concerto/base/log.hpp"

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

}  // namespace concerto
