// Handles columns that only some part files of a table have. Such a column must be noticed even if the first part lacks
// it.
#pragma once

#include <string>
#include <vector>

#include "table/bytes/json_lines.hpp"
#include "table/bytes/part_files.hpp"
#include "table/reader.hpp"

namespace concerto::data {

/// Returns up to 64 evenly spaced parts other than the first, whose columns are inspected before reading begins. On an
/// object store, where each part costs requests, returns only the last part.
[[nodiscard]] std::vector<PartFile> sample_later_parts(std::vector<PartFile> files);

/// Returns whether a column called `name` would get a role (such as user, value or time) for which `fields` has no
/// column yet.
[[nodiscard]] bool fills_unassigned_role(const std::string& name, const std::vector<JsonField>& fields,
                                         const ReadOptions& options);

/// Appends to `fields` the JSON fields of later parts for which `fills_unassigned_role` is true.
void add_later_part_fields(std::vector<JsonField>& fields, const std::vector<PartFile>& files,
                           const ReadOptions& options);

/// Throws Error{kBadInput} if the header of a part lacks a column that another part has. Opens every part in turn, but
/// stops checking at the first one that has no header.
void require_same_columns(const std::vector<PartFile>& files, const ReadOptions& options);

}  // namespace concerto::data
