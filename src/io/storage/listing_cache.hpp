// Caches object store listings and metadata to avoid repeated requests.
#pragma once

#include <filesystem>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "io/storage/object_store.hpp"

namespace concerto::storage {

/// While an instance exists, this thread caches listings and the first bytes of objects. The cache is cleared when the
/// thread writes, or opens an object that differs from its listing. Do not poll for a change while an instance exists.
/// Instances may be nested, and have no effect on local paths.
class ListingCache {
 public:
  ListingCache();
  ~ListingCache();
  ListingCache(const ListingCache&) = delete;
  ListingCache& operator=(const ListingCache&) = delete;

 private:
  bool is_outermost_;
};

/// Clears this thread's cache, so that later calls query the store again.
void forget_listings();

/// Pins the files of a table to their listed versions. Pass them in the order in which they will be read. Until this
/// thread's `ListingCache` is destroyed, opening one of them gives the listed version or an error, and opening them in
/// order prefetches the next few. This also applies to other threads, unless they have their own cache. Does nothing if
/// this thread has no cache.
void pin_objects(std::span<const std::filesystem::path> files);
/// Opens objects concurrently, and keeps them in this thread's `ListingCache`.
void prefetch_objects(std::span<const std::filesystem::path> files);

// The remaining functions implement those of storage.hpp for remote paths.

/// Returns the status of a single object. Unlike `remote_status`, this does not look for a directory.
[[nodiscard]] Entry object_status(const std::string& address);
/// Returns the status of a remote path. An address that is the prefix of other objects counts as a directory, unless it
/// also names a non-empty object.
[[nodiscard]] Entry remote_status(const std::string& address);
[[nodiscard]] std::vector<Entry> remote_entries(const std::string& address, bool is_recursive);
/// Returns null if there is no such object.
[[nodiscard]] std::shared_ptr<const Readable> open_object(const std::string& address);

}  // namespace concerto::storage
