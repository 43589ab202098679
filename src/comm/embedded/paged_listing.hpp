// Assembles the pages of a store listing (`Page` in wire.hpp). Does no I/O: the caller requests the pages.
#pragma once

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "comm/embedded/wire.hpp"
#include "comm/store.hpp"

namespace concerto::embedded {

class PagedListing {
 public:
  explicit PagedListing(std::string prefix) : next_{std::move(prefix), {}, 0} {}

  /// Returns the request for the next page. Call this only while the listing is incomplete.
  [[nodiscard]] RequestBody request() const {
    if (next_.last_key.empty()) return List{next_.prefix};
    return next_;
  }
  void add(Page page) {
    for (StoreEvent& change : page.changes) {
      entries_.erase(change.entry.key);
      if (!change.is_deletion) insert(std::move(change.entry));
    }
    if (!page.entries.empty()) next_.last_key = page.entries.back().key;
    for (StoreEntry& entry : page.entries) insert(std::move(entry));
    next_.revision = page.revision;
    is_complete_ = !page.has_more;
  }
  [[nodiscard]] bool is_complete() const noexcept { return is_complete_; }
  [[nodiscard]] Store::Listing take() && {
    Store::Listing listing{next_.revision, {}};
    listing.entries.reserve(entries_.size());
    for (auto& [key, entry] : entries_) listing.entries.push_back(std::move(entry));
    return listing;
  }

 private:
  void insert(StoreEntry entry) {
    std::string key = entry.key;
    entries_.emplace_hint(entries_.end(), std::move(key), std::move(entry));
  }

  ListMore next_;
  std::map<std::string, StoreEntry> entries_;
  bool is_complete_ = false;
};

/// Returns the reset message that a watch receives in place of the changes that it has missed.
[[nodiscard]] inline Changed make_watch_reset(Store::Listing listing) {
  Changed reset{true, listing.revision, {}};
  for (StoreEntry& entry : listing.entries) reset.events.push_back({false, std::move(entry)});
  std::ranges::sort(reset.events, {}, [](const StoreEvent& event) { return event.entry.modified; });
  return reset;
}

}  // namespace concerto::embedded
