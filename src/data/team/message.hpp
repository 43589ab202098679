// Serializes messages between the workers of a job. A message holds trivially copyable values, and strings and vectors
// of them. The encoding is not portable, which is safe because all workers run the same build.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <type_traits>
#include <vector>

#include "concerto/base/check.hpp"

namespace concerto::data {

using Message = std::vector<std::byte>;

template <class T>
concept Resizable = requires(T list) {
  list.resize(0);
};

template <class T>
void put_into(Message& message, const T& value) {
  std::span<const std::byte> bytes;
  if constexpr (Resizable<T> || requires { value.subspan(0); }) {
    put_into(message, std::uint64_t{value.size()});
    bytes = std::as_bytes(std::span(value));
  } else {
    static_assert(std::is_trivially_copyable_v<T>);
    bytes = std::as_bytes(std::span(&value, 1));
  }
  message.insert(message.end(), bytes.begin(), bytes.end());
}

/// Appends `values` to `message`. A span is read back as a vector.
void pack(Message& message, const auto&... values) {
  (put_into(message, values), ...);
}

class MessageReader {
 public:
  explicit MessageReader(std::span<const std::byte> message) : rest_(message) {}

  void read(auto&... values) { (take(values), ...); }
  [[nodiscard]] bool is_at_end() const noexcept { return rest_.empty(); }

 private:
  template <class T>
  void take(T& value) {
    if constexpr (Resizable<T>) {
      std::uint64_t size = 0;
      take(size);
      CONCERTO_CHECK(size <= rest_.size(), "a message has all of its elements");
      value.resize(size);
      fill(std::as_writable_bytes(std::span(value)));
    } else {
      fill(std::as_writable_bytes(std::span(&value, 1)));
    }
  }
  void fill(std::span<std::byte> bytes) {
    CONCERTO_CHECK(bytes.size() <= rest_.size(), "a message has all of its values");
    std::copy_n(rest_.data(), bytes.size(), bytes.data());
    rest_ = rest_.subspan(bytes.size());
  }

  std::span<const std::byte> rest_;
};

}  // namespace concerto::data
