// The reverse of a recommendation: the users who score highest for an item.
#pragma once

#include "recommend/lists.hpp"

namespace concerto {

/// Returns the best users for each request's item. A request supplies the item's `row`, `top`, `include_seen`, and
/// sorted user rows in `exclude`. Each list holds user rows, without the users to whom the item would not be
/// recommended. The factors of all users are read once.
[[nodiscard]] std::vector<ItemList> make_audiences(const FactorSource& source, std::span<const ListRequest> requests,
                                                   const std::function<void()>& before_step = {});

}  // namespace concerto
