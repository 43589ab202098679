// Encodes and decodes numbers in little-endian byte order, which Concerto's binary messages and files use.
//
//   const auto head = little_endian(kMagic, type, length);  // a byte array that holds all three numbers
//   append_numbers(payload, block, term);
//
//   LittleEndianReader in(payload);
//   in.read(block, term);
//   if (!in.ok()) return std::nullopt;
//
// The type of a number determines its encoded size, so use fixed-width types. Encode a flag as a one-byte number.
#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <ranges>
#include <span>
#include <string_view>
#include <type_traits>
#include <vector>

namespace concerto {

static_assert(std::endian::native == std::endian::little, "arrays are stored, sent and mapped as they are in memory");

template <class T>
concept PlainNumber = (std::is_arithmetic_v<T> && !std::is_same_v<T, bool>) || std::is_enum_v<T>;

/// Returns the concatenated bytes of `numbers`.
template <PlainNumber... T>
[[nodiscard]] constexpr auto little_endian(T... numbers) noexcept {
  std::array<std::byte, (sizeof(T) + ...)> bytes{};
  auto to = bytes.begin();
  ((to = std::ranges::copy(std::bit_cast<std::array<std::byte, sizeof(T)>>(numbers), to).out), ...);
  return bytes;
}

/// Appends the bytes of `numbers` to a byte vector or a string.
template <class Bytes, PlainNumber... T>
constexpr void append_numbers(Bytes& out, T... numbers) {
  for (const std::byte byte : little_endian(numbers...)) out.push_back(static_cast<typename Bytes::value_type>(byte));
}

/// Appends the elements of an array or string, without a length prefix.
template <std::ranges::contiguous_range Values>
void append_array(std::vector<std::byte>& out, const Values& values) {
  const std::span<const std::byte> bytes = std::as_bytes(std::span(values));
  out.insert(out.end(), bytes.begin(), bytes.end());
}

/// Decodes untrusted bytes. If a read runs past the end, it and all later reads return zero or an empty value, and `ok`
/// returns false. It is therefore enough to check `ok` once, before using any of the values.
class LittleEndianReader {
 public:
  constexpr explicit LittleEndianReader(std::span<const std::byte> bytes) noexcept : rest_(bytes) {}

  [[nodiscard]] constexpr bool ok() const noexcept { return is_ok_; }
  /// Returns the unread bytes, which are empty after a failure.
  [[nodiscard]] constexpr std::span<const std::byte> rest() const noexcept { return rest_; }
  /// Puts the reader in the failed state. Call this after reading an invalid value.
  constexpr void fail() noexcept {
    is_ok_ = false;
    rest_ = {};
  }

  template <PlainNumber T>
  [[nodiscard]] constexpr T number() noexcept {
    const std::span<const std::byte> from = bytes(sizeof(T));
    if (from.empty()) return T{};
    std::array<std::byte, sizeof(T)> copy{};
    std::copy_n(from.begin(), sizeof(T), copy.begin());
    return std::bit_cast<T>(copy);
  }
  template <PlainNumber... T>
  constexpr void read(T&... numbers) noexcept {
    ((numbers = number<T>()), ...);
  }
  constexpr void skip(std::uint64_t count) noexcept { (void)bytes(count); }
  /// Consumes the next `count` bytes, and returns a view of them without copying.
  [[nodiscard]] constexpr std::span<const std::byte> bytes(std::uint64_t count) noexcept {
    if (count > rest_.size()) {
      fail();
      return {};
    }
    const std::span<const std::byte> taken = rest_.first(count);
    rest_ = rest_.subspan(count);
    return taken;
  }
  [[nodiscard]] std::string_view text(std::uint64_t count) noexcept {
    const std::span<const std::byte> letters = bytes(count);
    return {reinterpret_cast<const char*>(letters.data()), letters.size()};
  }
  /// Reads `count` numbers. Allocates memory only if the input really contains that many.
  template <PlainNumber T>
  [[nodiscard]] std::vector<T> array(std::uint64_t count) {
    if (count > rest_.size() / sizeof(T)) fail();
    std::vector<T> values(is_ok_ ? count : 0);
    std::ranges::copy(bytes(values.size() * sizeof(T)), std::as_writable_bytes(std::span(values)).begin());
    return values;
  }

 private:
  std::span<const std::byte> rest_;
  bool is_ok_ = true;
};

}  // namespace concerto
