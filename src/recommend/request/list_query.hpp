// The query for one list, in the form that all front ends use.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "events/event.hpp"
#include "recommend/one_history.hpp"

namespace concerto {

/// A list of ids, or null if none was given. The queries of a batch share a list that applies to all of them.
using Ids = std::shared_ptr<const std::vector<std::string>>;

/// Asks for recommendations or for similar items. The rules of the Catalog apply in addition.
struct ListQuery {
  std::optional<std::string> id{};      ///< The user, or the item whose similar items are wanted.
  std::optional<std::string> viewer{};  ///< For similar items, the user whose seen items are left out.
  std::uint32_t top = 10;
  std::uint32_t offset = 0;  ///< The number of best items to skip.
  bool falls_back = false;   ///< Whether an id without factors gets the most popular items.
  bool include_seen = false;
  Ids allow{};
  Ids exclude{};
  std::shared_ptr<const ItemFilter> where{};
  std::vector<ItemCap> caps{};
  std::shared_ptr<const std::vector<HistoryEntry>> history{};  ///< If set, it replaces the stored user.
  std::shared_ptr<const FeatureTable> features{};              ///< One row, which describes a new user.
  /// Recent events. Their user is not set, and a time of 0 means now.
  std::shared_ptr<const std::vector<StoredEvent>> recent{};
};

}  // namespace concerto
