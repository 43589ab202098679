// Ids from Python are compared like those of a file, but results spell them as the caller did, so that joins work.
#pragma once

#include <string>
#include <vector>

#include "concerto/data/reader.hpp"

namespace concerto::data {

/// Turns labels that were kept as they were spelled into the column that a text file would give. Returns the most
/// frequent spelling of each id, unless that is its normalized form.
[[nodiscard]] std::vector<std::string> normalize_ids(IdColumn& column);

/// For data that is matched against `known`: the spellings of one id become its most frequent one. Those that are
/// different ids in `known`, as in models of earlier releases, stay apart.
void merge_spellings(IdColumn& column, const IdMap& known);

/// Returns the same rows as labels, with `spellings` in place of the ids that they stand for. Any other id that the
/// sorted list `written` has only in other spellings gets one of those.
[[nodiscard]] IdMap with_spellings(const IdMap& ids, const std::vector<std::string>& spellings,
                                   const std::vector<std::string>& written = {});

}  // namespace concerto::data
