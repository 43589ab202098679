// Builds the error for a table whose columns cannot be chosen.
#pragma once

#include <string>

#include "table/layout/columns.hpp"

namespace concerto::data {

/// Returns a setting such as `--columns user=who,item=what`, or its form in Python, ready to be pasted.
[[nodiscard]] std::string format_columns_setting(const TableSample& table, const ColumnAssignment& places);

/// Throws Error{kBadInput} with the problem, an example from each column, and a suggested setting. The setting keeps
/// the roles in `places`, and guesses the user and item columns if they are unassigned.
[[noreturn]] void throw_column_error(const TableSample& table, const std::string& problem, ColumnAssignment places);

}  // namespace concerto::data
