// The request for one list, as every front end states it.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "data/event_store/event.hpp"
#include "recommend/one_history.hpp"

namespace concerto {

/// Null means that no ids were given. The queries of a batch share what it says for all.
using Ids = std::shared_ptr<const std::vector<std::string>>;

/// Asks for recommendations or for similar items. The rules of the Catalog apply in addition.
struct ListQuery {
  std::optional<std::string> id{};      ///< The user, or the item that others are to be similar to.
  std::optional<std::string> viewer{};  ///< For similar items, the user whose seen items are left out.
  std::uint32_t top = 10;
  std::uint32_t offset = 0;  ///< The number of best items to skip.
  bool falls_back = false;   ///< Whether an id without factors gets the most popular items.
  bool include_seen = false;
  Ids allow{};
  Ids exclude{};
  std::shared_ptr<const ItemFilter> where{};
  std::vector<ItemCap> caps{};
  std::shared_ptr<const std::vector<HistoryEntry>> history{};  ///< It replaces the stored user.
  std::shared_ptr<const FeatureTable> features{};              ///< One row, which describes a new user.
  std::shared_ptr<const std::vector<StoredEvent>> recent{};    ///< They have no user, and a time of 0 stands for now.
};

}  // namespace concerto
