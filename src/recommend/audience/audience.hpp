// The reverse of a recommendation: the users who score highest for an item.
#pragma once

#include "recommend/lists.hpp"

namespace concerto {

/// Each request has the row of an item, `top`, `include_seen`, and ascending users in `exclude`. Each list has rows of
/// users, without those to whom the item would not be recommended. All users are read once.
[[nodiscard]] std::vector<ItemList> make_audiences(const FactorSource& source, std::span<const ListRequest> requests,
                                                   const std::function<void()>& before_step = {});

}  // namespace concerto
