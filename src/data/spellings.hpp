// Handles different spellings of the same id. Ids from Python are normalized like the ids in a file, but results use
// the caller's spelling, so that they can be joined with the caller's data.
#pragma once

#include <string>
#include <vector>

#include "table/reader.hpp"

namespace concerto::data {

/// Normalizes the labels of `column` as the text reader would. Returns the most frequent original spelling of each id,
/// but omits spellings that equal the normalized form.
[[nodiscard]] std::vector<std::string> normalize_ids(IdColumn& column);

/// Replaces all spellings of an id with the most frequent one, for data that will be matched against `known`. Spellings
/// that are different ids in `known`, as in models of earlier releases, stay separate.
void merge_spellings(IdColumn& column, const IdMap& known);

/// Returns a map of string labels with the same rows as `ids`, but with the ids respelled. Each of `spellings` replaces
/// the id that it matches. The remaining ids are replaced by matching labels from the sorted list `written`, unless
/// `written` also contains the id exactly as `ids` spells it.
[[nodiscard]] IdMap with_spellings(const IdMap& ids, const std::vector<std::string>& spellings,
                                   const std::vector<std::string>& written = {});

}  // namespace concerto::data
