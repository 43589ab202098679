// Detects the column of event types in a table, and formats the related messages.
#pragma once

#include <string>
#include <string_view>

#include "table/layout/columns.hpp"

namespace concerto::data {

/// Returns whether `name` is a common name for a column of event types.
[[nodiscard]] bool is_event_column_name(std::string_view name);

/// Returns the column that most likely holds the types that `events` lists, or kNoColumn.
[[nodiscard]] unsigned detect_event_column(const TableSample& table, const EventWeights& events);

/// Returns why the lines cannot all count as 1, or an empty string. Either a column has event types such as "dislike"
/// that have no weights, or there are weights and an ignored column that may have their types.
[[nodiscard]] std::string event_hint(const TableSample& table, const ColumnNames& settings,
                                     const ColumnAssignment& places);

/// Throws Error{kBadInput} at `where` if `read_as` has such a reason. Call this before the lines are learned.
void require_clear_events(const ReadAs& read_as, const std::string& where);

/// Returns the error message for a type that has no weight.
[[nodiscard]] std::string unlisted_event_message(std::string_view type, bool is_in_memory);

}  // namespace concerto::data
