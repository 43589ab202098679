// Helpers for writing the JSON of responses.
#pragma once

#include <algorithm>
#include <cmath>

#include <fmt/compile.h>
#include <fmt/format.h>

#include "base/json_text.hpp"
#include "recommend/catalog.hpp"

namespace concerto::serve {

/// Formats a float with the fewest digits that round-trip, or as null if it is not finite.
inline std::string format_json_float(float value) {
  return std::isfinite(value) ? fmt::format(FMT_COMPILE("{}"), value) : "null";
}

/// Quotes an id as a JSON string, with a fast path for the many ids that need no escaping.
inline std::string quote_json_id(const std::string& id) {
  const auto is_plain = [](char letter) { return letter >= ' ' && letter <= '~' && letter != '"' && letter != '\\'; };
  return std::ranges::all_of(id, is_plain) ? '"' + id + '"' : json_quote(id);
}

inline void add_element(std::string& list, const std::string& element) {
  if (!list.empty()) list += ',';
  list += element;
}

/// Returns the JSON member "item", and "title" if the item has one. A non-null `id` replaces the model's id, and `item`
/// may then be `kNoRow`.
inline std::string item_members(const Catalog& catalog, RowIndex item, const std::string* id = nullptr) {
  std::string text = R"("item":)" + quote_json_id(id != nullptr ? *id : catalog.ids(Side::kItems).text(item));
  if (item != kNoRow && !catalog.title(item).empty())
    text += R"(,"title":)" + quote_json_id(std::string(catalog.title(item)));
  return text;
}

}  // namespace concerto::serve
