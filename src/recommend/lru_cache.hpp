// Keeps the most recently used values, up to a number of bytes.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <mutex>
#include <optional>
#include <utility>

namespace concerto {

/// A thread-safe cache that evicts the least recently used values to stay within a number of bytes.
template <class Key, class Value>
class LruCache {
 public:
  explicit LruCache(std::uint64_t bytes) : limit_(bytes) {}

  [[nodiscard]] std::optional<Value> find(const Key& key) {
    const std::scoped_lock lock(mutex_);
    const auto found = entries_.find(key);
    if (found == entries_.end()) return std::nullopt;
    order_.splice(order_.end(), order_, found->second.place);
    return found->second.value;
  }

  /// Inserts or replaces a value. `bytes` is the heap memory of the key and the value.
  void put(const Key& key, Value value, std::uint64_t bytes) {
    constexpr std::uint64_t kBookkeeping = 96 + sizeof(Key) + sizeof(Value);
    const std::scoped_lock lock(mutex_);
    erase(key);
    auto& [stored_key, entry] = *entries_.emplace(key, Entry{std::move(value), bytes + kBookkeeping, {}}).first;
    entry.place = order_.insert(order_.end(), &stored_key);
    for (bytes_ += entry.bytes; bytes_ > limit_;) erase(*order_.front());
  }

 private:
  struct Entry {
    Value value;
    std::uint64_t bytes;
    std::list<const Key*>::iterator place;
  };

  void erase(const Key& key) {
    const auto found = entries_.find(key);
    if (found == entries_.end()) return;
    bytes_ -= found->second.bytes;
    order_.erase(found->second.place);
    entries_.erase(found);
  }

  std::uint64_t limit_;
  std::uint64_t bytes_ = 0;
  std::mutex mutex_;
  std::map<Key, Entry> entries_;
  std::list<const Key*> order_;  // The least recently used key comes first.
};

}  // namespace concerto
