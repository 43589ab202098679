// Converts text in a named encoding to UTF-8. Any other text is passed on unchecked, and its readers check the cells
// that they use.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "table/bytes/byte_source.hpp"

namespace concerto::data {

/// Returns the encoding that the byte order mark at the start of `head` names, or an empty string if there is none.
[[nodiscard]] std::string marked_encoding(std::string_view head);

[[nodiscard]] bool is_utf8(std::string_view text) noexcept;

/// Returns whether a block of a file is UTF-8 without zero bytes and escapes, which UTF-16 and ISO 2022 have. A block
/// of 64 KiB may end within a character.
[[nodiscard]] bool is_utf8_block(std::string_view block) noexcept;

/// Returns the error message for a cell that is not UTF-8. `option` names the encoding of its file, unless it is empty.
[[nodiscard]] std::string not_utf8_message(std::string_view cell, std::string_view option = "encoding");

/// Converts Windows-1252 to UTF-8. Returns `text` if it has a byte that this encoding lacks.
[[nodiscard]] std::string from_windows_1252(std::string text);

/// Converts any encoding that iconv supports to UTF-8. Invalid input throws Error{kBadInput} with the line number.
class IconvSource final : public ConvertingSource {
 public:
  /// If `prefers_utf8` is set, the first block that is not ASCII decides: if it is UTF-8, nothing is converted. `file`
  /// is used in messages. Throws Error{kBadInput} if iconv does not support `encoding`.
  IconvSource(std::unique_ptr<ByteSource> source, std::string encoding, bool prefers_utf8, std::string file);
  ~IconvSource() override;

 private:
  void convert(std::string& text) override;

  std::string encoding_;
  bool is_passing_;       // Whether the text is passed on as it is.
  bool is_ascii_ = true;  // Whether all text that was passed on is ASCII.
  std::string file_;
  void* converter_ = nullptr;
  std::vector<char> input_;
  std::size_t filled_ = 0;
  std::uint64_t lines_ = 0;
};

}  // namespace concerto::data
