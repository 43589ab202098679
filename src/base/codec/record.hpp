// Encodes and decodes records, which are the messages between workers and the small structures in files.
//
// The fields of a record are listed once, in a generic function that is called with a RecordEncoder or a RecordDecoder:
//
//   constexpr auto kMoveCodec = make_codec<Move>([](auto& fields, auto& move) {
//     fields(move.block, move.reason);
//     fields.require(move.block < kMostBlocks);
//   });
//
// A field can be a number, an enumeration, a flag, a string, a path, a duration, an optional field, or a vector of
// numbers. Other trivially copyable types are copied as they lie in memory, which suits only processes of one build.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "base/codec/decimal.hpp"
#include "base/codec/little_endian.hpp"

namespace concerto {

enum class RecordFormat : std::uint8_t {
  kBinary64,  ///< Numbers are little-endian, and the length before a string or a list has 64 bits.
  kBinary32,  ///< Numbers are little-endian, and the length before a string or a list has 32 bits.
  /// Numbers are decimal integers followed by a separator, so that a dump of the key-value store is legible.
  kDecimal,
};

template <RecordFormat Format>
using RecordLength = std::conditional_t<Format == RecordFormat::kBinary32, std::uint32_t, std::uint64_t>;

template <RecordFormat Format = RecordFormat::kBinary64>
class RecordEncoder {
 public:
  /// Creates an encoder that appends to `bytes`.
  explicit RecordEncoder(std::vector<std::byte> bytes = {}) : bytes_(std::move(bytes)) {}

  void operator()(const auto&... fields) { (write_field(fields), ...); }
  /// Writes the length of a list, and calls `fields` with each element.
  void each(const auto& list, const auto& fields) {
    write_field(static_cast<RecordLength<Format>>(list.size()));
    each_to_end(list, fields);
  }
  /// Writes whether there is a value, and calls `fields` with it.
  template <class Element>
  void each(const std::optional<Element>& element, const auto& fields) {
    write_field(element.has_value());
    if (element) fields(*element);
  }
  /// Calls `fields` with each element of a list that ends the record, and therefore needs no length.
  void each_to_end(const auto& list, const auto& fields) {
    for (const auto& element : list) fields(element);
  }
  /// Writes a string or a vector of numbers that ends the record, and therefore needs no length.
  void to_end(const auto& values) { append_array(bytes_, values); }
  /// Writes a flag that ends the record, but only if it is set. If it is not set, the record is encoded as if it had no
  /// such field.
  void last_flag(bool flag) {
    if (flag) write_field(true);
  }
  /// Writes up to eight flags as the bits of one byte, beginning with the lowest bit.
  void bits(const auto&... flags) {
    unsigned byte = 0;
    unsigned bit = 0;
    ((byte |= unsigned{flags} << bit++), ...);
    write_field(static_cast<std::uint8_t>(byte));
  }
  /// Calls `fields` with the value of a variant. The caller must transmit the index.
  void alternative(const auto& variant, std::size_t /*index*/, const auto& fields) { std::visit(fields, variant); }
  /// Does nothing, because only a decoder checks ranges.
  void require(bool /*is_valid*/) {}

  [[nodiscard]] std::vector<std::byte> bytes() && { return std::move(bytes_); }
  [[nodiscard]] std::string text() const { return {reinterpret_cast<const char*>(bytes_.data()), bytes_.size()}; }

 private:
  template <class T>
  void write_field(const T& field) {
    if constexpr (std::ranges::contiguous_range<T> && !requires { sizeof(std::tuple_size<T>); }) {
      write_field(static_cast<RecordLength<Format>>(field.size()));
      to_end(field);
    } else if constexpr (Format != RecordFormat::kDecimal) {
      static_assert(std::is_trivially_copyable_v<T>);
      to_end(std::span(&field, 1));
    } else if constexpr (std::is_enum_v<T>) {
      write_field(std::to_underlying(field));
    } else {
      to_end(std::to_string(field) + ' ');
    }
  }
  template <class T>
  void write_field(const std::optional<T>& field) {
    each(field, [this](const T& value) { write_field(value); });
  }
  void write_field(std::chrono::milliseconds duration) { write_field(duration.count()); }
  void write_field(const std::filesystem::path& path) { write_field(path.string()); }

  std::vector<std::byte> bytes_;
};

/// Reads what a `RecordEncoder` wrote, with the same calls. It is safe for untrusted bytes. After a field that is
/// missing or out of range, `ok` stays false. Memory is allocated only for elements that the input really contains.
template <RecordFormat Format = RecordFormat::kBinary64>
class RecordDecoder {
 public:
  explicit RecordDecoder(std::span<const std::byte> bytes) : in_(bytes) {}
  /// `separator` ends each number in the decimal format. It is optional after the last field.
  explicit RecordDecoder(std::string_view bytes, char separator = ' ')
      : in_(std::as_bytes(std::span(bytes))), separator_(separator) {}

  void operator()(auto&... fields) { (read_field(fields), ...); }
  /// Reads fields that this program wrote itself, so a missing field is a bug and aborts the process.
  void read_trusted(auto&... fields) {
    (read_field(fields), ...);
    CONCERTO_CHECK(ok(), "a message has all of its values");
  }
  template <class T>
  [[nodiscard]] T next() {
    T field{};
    read_field(field);
    return field;
  }
  void each(auto& list, const auto& fields) {
    for (auto left = next<RecordLength<Format>>(); left > 0 && ok(); --left) fields(list.emplace_back());
  }
  template <class Element>
  void each(std::optional<Element>& element, const auto& fields) {
    element.reset();
    if (next<bool>()) fields(element.emplace());
  }
  void each_to_end(auto& list, const auto& fields) {
    while (!is_at_end()) fields(list.emplace_back());
  }
  void to_end(auto& values) { array(values, rest().size() / sizeof(values[0])); }
  /// Reads `count` numbers that have no length before them.
  void array(auto& values, std::uint64_t count) {
    require(count <= rest().size() / sizeof(values[0]));
    values.resize(ok() ? count : 0);
    read_bytes(std::as_writable_bytes(std::span(values)));
  }
  void last_flag(bool& flag) {
    flag = !is_at_end();
    if (flag) require(next<bool>());
  }
  void bits(auto&... flags) {
    unsigned byte = next<std::uint8_t>();
    ((flags = (byte & 1U) != 0, byte >>= 1U), ...);
    require(byte == 0);
  }
  template <std::size_t Index = 0, class... Types>
  void alternative(std::variant<Types...>& variant, std::size_t index, const auto& fields) {
    if constexpr (Index == sizeof...(Types)) {
      in_.fail();
    } else if (index == Index) {
      fields(variant.template emplace<Index>());
    } else {
      alternative<Index + 1>(variant, index, fields);
    }
  }
  /// Rejects the record unless `is_valid`.
  void require(bool is_valid) {
    if (!is_valid) in_.fail();
  }

  [[nodiscard]] bool ok() const noexcept { return in_.ok(); }
  /// Returns the unread bytes, which are empty after a failure.
  [[nodiscard]] std::span<const std::byte> rest() const noexcept { return in_.rest(); }
  [[nodiscard]] std::string_view rest_as_text() const noexcept { return LittleEndianReader(in_).text(rest().size()); }
  [[nodiscard]] bool is_at_end() const noexcept { return rest().empty(); }
  /// Returns whether all fields were valid and no bytes are left over.
  [[nodiscard]] bool is_whole() const noexcept { return ok() && is_at_end(); }
  /// Throws Error{kCorrupt} with the location `where` unless `is_whole` returns true.
  void require_whole(const std::string& where) const {
    if (!is_whole())
      throw Error(ErrorCode::kCorrupt, "the data is corrupt or was written by a different version of concerto", where);
  }

 private:
  template <class T>
  void read_field(T& field) {
    if constexpr (requires { field.resize(0); }) {
      array(field, next<RecordLength<Format>>());
    } else if constexpr (Format != RecordFormat::kDecimal) {
      static_assert(std::is_trivially_copyable_v<T>);
      read_bytes(std::as_writable_bytes(std::span(&field, 1)));
    } else if constexpr (std::is_enum_v<T>) {
      field = static_cast<T>(next<std::underlying_type_t<T>>());
    } else {
      const std::string_view digits = in_.text(std::min(rest_as_text().find(separator_), rest().size()));
      in_.skip(is_at_end() ? 0 : 1);
      const std::optional<T> number = parse_exactly<T>(digits);
      require(number.has_value());
      field = number.value_or(0);
    }
  }
  template <class T>
  void read_field(std::optional<T>& field) {
    each(field, [this](T& value) { read_field(value); });
  }
  void read_field(bool& flag) {
    const auto number = next<std::uint8_t>();
    require(number <= 1);
    flag = number == 1;
  }
  void read_field(std::chrono::milliseconds& duration) { duration = std::chrono::milliseconds(next<std::int64_t>()); }
  void read_field(std::span<const std::byte>& view) { view = in_.bytes(next<RecordLength<Format>>()); }
  void read_field(std::filesystem::path& path) { path = next<std::string>(); }
  void read_bytes(std::span<std::byte> bytes) {
    const std::span<const std::byte> from = in_.bytes(bytes.size());
    std::copy_n(from.data(), from.size(), bytes.data());
  }

  LittleEndianReader in_;
  char separator_ = ' ';
};

using DecimalDecoder = RecordDecoder<RecordFormat::kDecimal>;

/// Encodes and decodes whole records of the type `Record`, whose fields the function `Fields` lists.
template <class Record, RecordFormat Format, class Fields>
struct RecordCodec {
  Fields fields;

  [[nodiscard]] std::vector<std::byte> encode(const auto& record) const { return encoder_with(record).bytes(); }
  [[nodiscard]] std::string encode_text(const auto& record) const { return encoder_with(record).text(); }
  /// Returns nothing unless the bytes are exactly one valid record.
  [[nodiscard]] std::optional<Record> decode(const auto& bytes) const {
    RecordDecoder<Format> decoder(bytes);
    Record record{};
    fields(decoder, record);
    return decoder.is_whole() ? std::optional(std::move(record)) : std::nullopt;
  }
  /// Decodes a record. Throws Error{kCorrupt} with the location `where` unless the bytes are exactly one valid record.
  [[nodiscard]] Record decode_or_throw(const auto& bytes, const std::string& where) const {
    RecordDecoder<Format> decoder(bytes);
    Record record{};
    fields(decoder, record);
    decoder.require_whole(where);
    return record;
  }

 private:
  [[nodiscard]] RecordEncoder<Format> encoder_with(const auto& record) const {
    RecordEncoder<Format> encoder;
    fields(encoder, record);
    return encoder;
  }
};

template <class Record, RecordFormat Format = RecordFormat::kBinary64, class Fields>
[[nodiscard]] constexpr RecordCodec<Record, Format, Fields> make_codec(Fields fields) {
  return {fields};
}

/// Appends fields to a message in the default format. A span is read back as a vector.
void append_fields(std::vector<std::byte>& message, const auto&... fields) {
  RecordEncoder encoder(std::move(message));
  encoder(fields...);
  message = std::move(encoder).bytes();
}

}  // namespace concerto
