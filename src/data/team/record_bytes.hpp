// Serializes small records, for sending to workers and for storing in files. The fields of a record are listed only
// once, in a function that is called with either a `RecordEncoder` or a `RecordDecoder`.
#pragma once

#include <cstdint>
#include <filesystem>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/base/little_endian.hpp"

namespace concerto {

class RecordEncoder {
 public:
  /// Encodes fields that are numbers, booleans, strings or paths.
  void operator()(const auto&... fields) { (put(fields), ...); }
  /// Encodes a list. `fields(element)` must encode the fields of one element.
  template <class Element>
  void each(const std::vector<Element>& list, const auto& fields) {
    put(std::uint64_t{list.size()});
    for (const Element& element : list) fields(element);
  }
  template <class Element>
  void each(const std::optional<Element>& element, const auto& fields) {
    put(element.has_value());
    if (element) fields(*element);
  }
  [[nodiscard]] const std::string& bytes() const noexcept { return bytes_; }

 private:
  void put(PlainNumber auto number) { append_numbers(bytes_, number); }
  void put(bool flag) { put(static_cast<std::uint8_t>(flag)); }
  void put(const std::string& text) {
    put(std::uint64_t{text.size()});
    bytes_ += text;
  }
  void put(const std::optional<double>& number) {
    each(number, [this](double value) { put(value); });
  }
  void put(const std::filesystem::path& path) { put(path.string()); }

  std::string bytes_;
};

/// Decodes the output of a `RecordEncoder`. It allocates memory only for the elements that are present in the input,
/// regardless of the stored length.
class RecordDecoder {
 public:
  explicit RecordDecoder(std::span<const std::byte> bytes) : in_(bytes) {}
  explicit RecordDecoder(std::string_view bytes) : in_(std::as_bytes(std::span(bytes))) {}

  void operator()(auto&... fields) { (take(fields), ...); }
  template <class Element>
  void each(std::vector<Element>& list, const auto& fields) {
    for (auto left = in_.number<std::uint64_t>(); left > 0 && in_.ok(); --left) fields(list.emplace_back());
  }
  template <class Element>
  void each(std::optional<Element>& element, const auto& fields) {
    if (in_.number<std::uint8_t>() != 0) fields(element.emplace());
  }
  /// Returns whether the fields decoded so far have consumed exactly the whole input.
  [[nodiscard]] bool is_whole() const noexcept { return in_.ok() && in_.rest().empty(); }
  /// Throws Error{kCorrupt} with the location `what` unless `is_whole` is true.
  void require_whole(const std::string& what) const {
    if (!is_whole())
      throw Error(ErrorCode::kCorrupt, "the data is corrupt or was written by a different version of concerto", what);
  }

 private:
  void take(PlainNumber auto& number) { in_.read(number); }
  void take(bool& flag) { flag = in_.number<std::uint8_t>() != 0; }
  void take(std::string& text) { text = in_.text(in_.number<std::uint64_t>()); }
  void take(std::optional<double>& number) {
    each(number, [this](double& value) { take(value); });
  }
  void take(std::filesystem::path& path) { path = in_.text(in_.number<std::uint64_t>()); }

  LittleEndianReader in_;
};

}  // namespace concerto
