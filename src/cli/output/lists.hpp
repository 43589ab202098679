// The output formats and id arguments of `recommend`, `similar` and `explain`.
#pragma once

#include <string>
#include <vector>

#include "concerto/data/id_map.hpp"

namespace concerto {

enum class ListFormat { kTsv, kCsv, kJson, kExcel, kParquet };

/// Error{kBadInput} unless "tsv", "csv", "json", "excel" or "parquet".
[[nodiscard]] ListFormat parse_list_format(const std::string& name);

/// The rows of ids as the user names them: each word is an id, or, where it is none, ids separated by commas.
/// Error{kBadInput} naming the ids that are unknown, or else those without training entries, for which `remedy` says
/// what to do; unless `others` takes them.
[[nodiscard]] std::vector<RowIndex> rows_of(const std::vector<std::string>& words, const IdMap& map,
                                            const std::string& option, const std::string& remedy,
                                            std::vector<std::string>* others = nullptr);

}  // namespace concerto
