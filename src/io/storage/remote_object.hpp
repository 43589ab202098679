// Reads a remote object, and ensures that all reads see the same version of it.
#pragma once

#include <string>
#include <vector>

#include "io/storage/object_store.hpp"

namespace concerto::storage {

class RemoteObject final : public Readable {
 public:
  static constexpr std::size_t kDefaultHeadBytes = std::size_t{1} << 16U;
  /// A longer read is divided into concurrent requests.
  static constexpr std::size_t kMaxRequestBytes = std::size_t{12} << 20U;

  /// Makes one request, which checks whether the object exists and caches its first `head_bytes` bytes.
  explicit RemoteObject(std::string address, std::size_t head_bytes = kDefaultHeadBytes);

  [[nodiscard]] const Entry& entry() const noexcept { return entry_; }
  [[nodiscard]] std::size_t cached_bytes() const noexcept { return head_.size(); }
  [[nodiscard]] std::uint64_t size() const override { return entry_.size; }
  /// Throws the error from `object_replaced_error` if the store returns a different version of the object.
  void read_at(std::uint64_t offset, std::span<std::byte> bytes) const override;

 private:
  std::string address_;
  std::vector<std::byte> head_;
  Entry entry_;
};

[[nodiscard]] bool is_same_version(const Entry& one, const Entry& other);
[[nodiscard]] Error object_replaced_error(const std::string& address);

}  // namespace concerto::storage
