// Selects the items that lists may contain.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/model/model.hpp"

#include "recommend/items/id_files.hpp"

namespace concerto {

/// The item options of `recommend` and `similar`.
struct ItemChoice {
  std::string items_file;          ///< A file of the allowed items. If empty, all items with factors are allowed.
  std::string exclude_items_file;  ///< A file of items to leave out, or empty.
  std::uint32_t min_count = 1;     ///< The minimum number of training interactions of an item.
};

/// Returns the rows of the selected items. Throws Error{kBadInput}, naming the responsible option, if none is left.
[[nodiscard]] std::vector<RowIndex> choose_items(const Model& model, const ItemChoice& choice, IdFiles& files,
                                                 const Log& log);

/// Removes the items with fewer than `min_count` training interactions. Throws Error{kBadInput}, naming `option`, if
/// none is left.
void drop_rare_items(const Model& model, std::uint32_t min_count, const std::string& option,
                     std::vector<RowIndex>& items);

}  // namespace concerto
