// Reads the decimal fields of the store's keys and values.
#pragma once

#include <charconv>
#include <cstddef>
#include <cstdint>
#include <string_view>

namespace concerto {

/// Reads fields one after another. After a malformed field, `ok()` stays false and the values read are meaningless.
class FieldReader {
 public:
  explicit FieldReader(std::string_view bytes, char separator = ' ') : rest_(bytes), separator_(separator) {}

  /// Reads a number that extends to the next separator or to the end.
  template <class Number>
  Number number() {
    const std::string_view field = rest_.substr(0, rest_.find(separator_));
    rest_.remove_prefix(field.size() + (field.size() < rest_.size() ? 1 : 0));
    Number value{};
    const auto [end, status] = std::from_chars(field.begin(), field.end(), value);
    ok_ = ok_ && status == std::errc{} && end == field.end();
    return value;
  }
  bool flag() { return number<std::uint8_t>() != 0; }
  /// Reads a length, followed by that many bytes.
  std::string_view text() {
    const auto size = number<std::size_t>();
    const std::string_view field = rest_.substr(0, size);
    rest_.remove_prefix(field.size());
    ok_ = ok_ && field.size() == size;
    return field;
  }

  [[nodiscard]] bool ok() const noexcept { return ok_; }
  [[nodiscard]] std::string_view rest() const noexcept { return rest_; }

 private:
  std::string_view rest_;
  char separator_;
  bool ok_ = true;
};

}  // namespace concerto
