// Implements the per-thread cache of object store listings. One recursive listing answers all queries about a tree.
#include "io/storage/listing_cache.hpp"

#include <algorithm>
#include <deque>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <utility>

#include <pthread.h>

#include "io/storage/remote_object.hpp"
#include "io/storage/requests.hpp"
#include "io/storage/storage.hpp"

namespace concerto::storage {
namespace {

using SharedObject = std::shared_ptr<const RemoteObject>;

/// Recently opened objects. Thread-safe.
class OpenObjects {
 public:
  [[nodiscard]] SharedObject find(const std::string& address) const {
    const std::scoped_lock lock(mutex_);
    const auto found = objects_.find(address);
    return found == objects_.end() ? nullptr : found->second;
  }

  /// Opens the object at `address`. If `known_size` shows that it is small, the whole object is fetched at once.
  SharedObject open(const std::string& address, std::uint64_t known_size = 0) {
    constexpr std::size_t kSmallBytes = std::size_t{1} << 20U;
    constexpr std::size_t kMostKeptBytes = 24 * kSmallBytes;
    if (SharedObject found = find(address)) return found;
    const bool is_small = known_size > 0 && known_size <= kSmallBytes;
    auto object =
        std::make_shared<const RemoteObject>(address, is_small ? known_size : RemoteObject::kDefaultHeadBytes);
    const std::scoped_lock lock(mutex_);
    if (!objects_.emplace(address, object).second) return object;
    order_.push_back(address);
    for (kept_bytes_ += object->cached_bytes(); kept_bytes_ > kMostKeptBytes; order_.pop_front())
      kept_bytes_ -= objects_.extract(order_.front()).mapped()->cached_bytes();
    return object;
  }

 private:
  mutable std::mutex mutex_;
  std::map<std::string, SharedObject> objects_;
  std::deque<std::string> order_;
  std::size_t kept_bytes_ = 0;
};

struct Listings {
  std::map<std::string, Entry> entries;  ///< Keyed by address. A directory's address ends in a slash.
  std::set<std::string> trees;           ///< The prefixes that were listed recursively.
  std::set<std::string> folders;         ///< The prefixes that were listed one level deep.
  std::shared_ptr<OpenObjects> opened = std::make_shared<OpenObjects>();

  [[nodiscard]] bool is_in_listed_tree(const std::string& address) const {
    for (std::size_t slash = address.find('/'); slash != std::string::npos; slash = address.find('/', slash + 1)) {
      if (trees.contains(address.substr(0, slash + 1))) return true;
    }
    return false;
  }

  [[nodiscard]] bool has_entry_below(const std::string& prefix) const {
    const auto first = entries.lower_bound(prefix);
    return first != entries.end() && first->first.starts_with(prefix);
  }

  /// Returns the cached entry, which has the kind `kNone` if the object is known to be absent. Returns nothing if the
  /// cache cannot tell.
  [[nodiscard]] std::optional<Entry> find(const std::string& address) const {
    if (const auto found = entries.find(address); found != entries.end()) return found->second;
    const bool is_absent = is_in_listed_tree(address) || folders.contains(address.substr(0, address.rfind('/') + 1));
    return is_absent ? std::optional(Entry{}) : std::nullopt;
  }

  void fetch(const std::string& prefix, bool is_recursive, bool needs_all_pages) {
    if (is_in_listed_tree(prefix) || (!is_recursive && folders.contains(prefix))) return;
    std::map<std::string, Entry> listed;
    ListingPage page;
    do {
      with_retries(prefix, [&](ObjectStore& store) { page = store.list(prefix, is_recursive, page.next); });
      for (const Entry& entry : page.entries) listed[prefix + entry.name] = entry;
    } while (!page.next.empty() && (needs_all_pages || listed.empty()));
    // Drop the older entries, so that a table rewritten between two listings does not show files of both versions.
    if (page.next.empty()) {
      const std::string end = prefix.substr(0, prefix.size() - 1) + static_cast<char>('/' + 1);
      entries.erase(entries.lower_bound(prefix), entries.lower_bound(end));
      trees.erase(trees.lower_bound(prefix), trees.lower_bound(end));
      folders.erase(folders.lower_bound(prefix), folders.lower_bound(end));
      (is_recursive ? trees : folders).insert(prefix);
    }
    entries.merge(listed);
  }
};

struct PinnedTable {
  const void* owner = nullptr;
  std::vector<Entry> files;  ///< The name of each entry is its full address.
  std::map<std::string, std::size_t> index_by_address;
  std::shared_ptr<OpenObjects> opened;

  [[nodiscard]] const Entry& listed_entry(const std::string& address) const {
    return files[index_by_address.at(address)];
  }

  [[nodiscard]] SharedObject open(const std::string& address) const {
    constexpr std::size_t kFilesAhead = 16;
    const std::size_t place = index_by_address.at(address);
    if (place > 0 && !opened->find(address) && opened->find(files[place - 1].name)) {
      run_concurrently(address, std::min(kFilesAhead, files.size() - place),
                       [&](std::size_t k) { opened->open(files[place + k].name, files[place + k].size); });
    }
    return opened->open(address, files[place].size);
  }
};
using PinnedTables = std::vector<std::shared_ptr<const PinnedTable>>;

// NOLINTBEGIN(*-non-const-global-variables): This state describes the whole process or thread.
thread_local std::unique_ptr<Listings> known;
thread_local bool has_pins = false;
std::mutex pins_mutex;
PinnedTables pinned_tables;
// NOLINTEND(*-non-const-global-variables)

/// Returns the file sets pinned by `pin_objects` that contain `address` and apply to this thread. A thread with a
/// `ListingCache` sees only the sets that it pinned itself. A thread without one may be working for any other thread,
/// so it sees all sets.
PinnedTables pinned_tables_containing(const std::string& address) {
  [[maybe_unused]] static const int survives_fork =
      pthread_atfork([] { pins_mutex.lock(); }, [] { pins_mutex.unlock(); },
                     [] {
                       pinned_tables.clear();
                       pins_mutex.unlock();
                     });
  const std::scoped_lock lock(pins_mutex);
  PinnedTables tables = pinned_tables;
  std::erase_if(tables, [&](const auto& table) {
    return !table->index_by_address.contains(address) || (known && table->owner != known.get());
  });
  return tables;
}

}  // namespace

ListingCache::ListingCache() : is_outermost_(!known) {
  if (is_outermost_) known = std::make_unique<Listings>();
}

ListingCache::~ListingCache() {
  if (!is_outermost_) return;
  if (std::exchange(has_pins, false)) {
    const std::scoped_lock lock(pins_mutex);
    std::erase_if(pinned_tables, [](const auto& table) { return table->owner == known.get(); });
  }
  known.reset();
}

void forget_listings() {
  if (known) *known = {};
}

void pin_objects(std::span<const std::filesystem::path> files) {
  if (!known || files.empty() || !is_remote(files.front())) return;
  const auto table = std::make_shared<PinnedTable>(PinnedTable{known.get(), {}, {}, known->opened});
  for (const std::filesystem::path& file : files) {
    const std::string address = address_of(file);
    if (!pinned_tables_containing(address).empty()) continue;
    table->index_by_address[address] = table->files.size();
    table->files.emplace_back(object_status(address)).name = address;
  }
  if (table->files.empty()) return;
  has_pins = true;
  const std::scoped_lock lock(pins_mutex);
  pinned_tables.push_back(table);
}

void prefetch_objects(std::span<const std::filesystem::path> files) {
  if (!known || files.empty() || !is_remote(files.front())) return;
  const Listings& listings = *known;
  run_concurrently(files.front(), files.size(), [&](std::size_t k) {
    const std::string address = address_of(files[k]);
    listings.opened->open(address, listings.find(address).value_or(Entry{}).size);
  });
}

Entry object_status(const std::string& address) {
  if (!known) return RemoteObject(address, 1).entry();
  const std::optional<Entry> listed = known->find(address);
  return listed ? *listed : known->opened->open(address)->entry();
}

Entry remote_status(const std::string& address) {
  Entry entry = object_status(address);
  if (entry.size == 0) {  // Some programs mark a directory with an empty object of its name.
    const ListingCache cache;
    if (!known->has_entry_below(address + '/')) known->fetch(address + '/', true, false);
    if (known->has_entry_below(address + '/') || std::ranges::count(address, '/') == 2) entry = {"", Kind::kDirectory};
  }
  entry.name = address.substr(address.rfind('/') + 1);
  return entry;
}

std::vector<Entry> remote_entries(const std::string& address, bool is_recursive) {
  const ListingCache cache;
  const std::string prefix = address + '/';
  known->fetch(prefix, is_recursive, true);
  std::map<std::string, Entry> named;
  for (auto at = known->entries.lower_bound(prefix); at != known->entries.end() && at->first.starts_with(prefix);
       ++at) {
    const std::string name = at->first.substr(prefix.size());
    std::size_t slash = name.find('/');
    if (!at->first.ends_with('/') && (is_recursive || slash == std::string::npos)) named[name] = at->second;
    for (; slash != std::string::npos; slash = is_recursive ? name.find('/', slash + 1) : std::string::npos) {
      if (Entry& folder = named[name.substr(0, slash)]; folder.size == 0) folder = {"", Kind::kDirectory};
    }
  }
  std::vector<Entry> entries;
  entries.reserve(named.size());
  for (const auto& [name, entry] : named) entries.emplace_back(entry).name = name;
  return entries;
}

std::shared_ptr<const Readable> open_object(const std::string& address) {
  const PinnedTables tables = pinned_tables_containing(address);
  const ListingCache cache;
  SharedObject object = tables.empty() ? known->opened->open(address) : tables.front()->open(address);
  for (const auto& table : tables) {
    if (!is_same_version(object->entry(), table->listed_entry(address))) throw object_replaced_error(address);
  }
  if (!is_same_version(object->entry(), known->find(address).value_or(object->entry()))) {
    if (!tables.empty()) throw object_replaced_error(address);
    forget_listings();
    object = known->opened->open(address);
  }
  return object->entry().kind == Kind::kFile ? object : nullptr;
}

}  // namespace concerto::storage
