// Formats the output of `concerto inspect DATA --json`: how a file was read, and what it contains.
#pragma once

#include <string>

#include "data/dataset.hpp"
#include "table/reader.hpp"

namespace concerto {

/// Returns a JSON object with the keys "format", "separator", "header", "encoding", "columns", "ignored_columns",
/// "first", "users", "items", "entries", "user_ids", "item_ids" and "values". Keys that do not apply are omitted. The
/// id lists contain the first 100 ids that have interactions, as strings in ascending order.
[[nodiscard]] std::string data_to_json(const Dataset& data, const std::string& format, const ReadAs& read_as);

}  // namespace concerto
