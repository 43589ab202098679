// Finds unknown ids that differ from a known one only in leading zeros or case, as after a trip through a spreadsheet.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/data/id_map.hpp"

namespace concerto {

struct NearId {
  std::string given;
  std::string known;
};

/// Returns `id` without leading zeros and with its case folded. Two ids are near each other if their keys are equal.
[[nodiscard]] std::string near_key(std::string_view id);

/// Returns those of `unknown` that are near a used id of `known`, each once and with the first such id. Returns none
/// if many known ids are near each other. Costs at most two passes over `known`, and nothing if `unknown` is empty or
/// `known` holds numbers, which ignore zeros anyway.
[[nodiscard]] std::vector<NearId> find_near_ids(const IdMap& known, std::span<const std::string> unknown);

/// Checks a list of ids to remove or to block, of which `unknown` were not found and the others have the sorted `rows`.
/// Throws Error{kBadInput} at `where` if an unknown id is near a known one that the list lacks.
void reject_near_ids(const IdMap& known, std::span<const std::string> unknown, std::span<const RowIndex> rows,
                     const std::string& where);

}  // namespace concerto
