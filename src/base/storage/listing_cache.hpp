// Looking at objects without asking the store the same question twice.
#pragma once

#include <filesystem>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "base/storage/object_store.hpp"

namespace concerto::storage {

/// While one exists, this thread remembers listings and the beginnings of objects. It forgets them when it writes, or
/// when it meets an object that differs from its listing. Code that waits for a change must not run within one. They
/// may be nested, and have no effect on local paths.
class ListingCache {
 public:
  ListingCache();
  ~ListingCache();
  ListingCache(const ListingCache&) = delete;
  ListingCache& operator=(const ListingCache&) = delete;

 private:
  bool is_outermost_;
};

/// Makes this thread ask the store again.
void forget_listings();

/// Declares the files of a table, in the order in which they will be read. Until this thread's ListingCache ends, any
/// thread that opens one of them gets the listed version or an error, and the next few are fetched ahead.
void pin_objects(std::span<const std::filesystem::path> files);
/// Opens objects concurrently, for this thread's ListingCache.
void open_ahead(std::span<const std::filesystem::path> files);

// The rest are the remote halves of the functions in storage.hpp.

/// Unlike `remote_status`, this does not look for a directory.
[[nodiscard]] Entry object_status(const std::string& address);
/// An address that is the prefix of other objects counts as a directory.
[[nodiscard]] Entry remote_status(const std::string& address);
[[nodiscard]] std::vector<Entry> remote_entries(const std::string& address, bool is_recursive);
/// Returns null if there is no such object.
[[nodiscard]] std::shared_ptr<const Readable> open_object(const std::string& address);

}  // namespace concerto::storage
