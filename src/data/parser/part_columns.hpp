// Columns that only some parts of a table have. They must be noticed even if the first part lacks them.
#pragma once

#include <string>
#include <vector>

#include "concerto/data/reader.hpp"

#include "data/bytes/json_lines.hpp"
#include "data/bytes/part_files.hpp"

namespace concerto::data {

/// Returns up to 64 evenly spaced later parts, whose columns count before reading begins. On an object store, where
/// each part costs requests, it returns only the last one.
[[nodiscard]] std::vector<PartFile> later_parts(std::vector<PartFile> files);

/// Returns whether a column of this name would take a role for which none of `fields` has a name.
[[nodiscard]] bool takes_open_role(const std::string& name, const std::vector<JsonField>& fields,
                                   const ReadOptions& options);

/// Appends the fields of later parts of JSON lines that take an open role.
void add_later_fields(std::vector<JsonField>& fields, const std::vector<PartFile>& files, const ReadOptions& options);

/// Throws Error{kBadInput} if the header of a part lacks a column that another part has. It opens every part.
void require_same_columns(const std::vector<PartFile>& files, const ReadOptions& options);

}  // namespace concerto::data
