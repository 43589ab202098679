// Detects the encoding of a text, and converts the text to UTF-8.
#pragma once

#include <cstddef>
#include <cstdint>
#include <exception>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "table/bytes/byte_source.hpp"

namespace concerto::data {

struct Encoding {
  std::string name;        ///< The name shown in messages, such as "UTF-16".
  std::string iconv_name;  ///< The name passed to iconv, such as "UTF-16LE". Empty for UTF-8.
};

/// Detects the encoding from the byte order mark, or from the positions of zero bytes. Anything that is not UTF-16 or
/// UTF-32 is assumed to be UTF-8.
[[nodiscard]] Encoding recognize_encoding(std::string_view head);

/// Thrown if text that was assumed to be UTF-8 is invalid. The caller restarts from the beginning, so that the whole
/// text is decoded consistently.
class NotUtf8 final : public std::exception {
 public:
  [[nodiscard]] const char* what() const noexcept override { return "the text is not UTF-8"; }
};

/// Validates UTF-8 and passes it through without copying. Throws `NotUtf8` if it is invalid.
class Utf8Source final : public FilterSource {
 public:
  using FilterSource::FilterSource;

 private:
  std::size_t read_some(char* into, std::size_t count) override;

  std::string cut_off_;  // The start of a multi-byte character that was split between reads.
};

/// Returns `text` if it is valid UTF-8, and otherwise converts it from Windows-1252.
[[nodiscard]] std::string as_utf8(std::string text);

/// Character counts that help to guess the encoding of a text without a byte order mark.
struct EncodingStatistics {
  std::uint64_t utf8 = 0;           ///< Valid multi-byte UTF-8 characters.
  std::uint64_t invalid_bytes = 0;  ///< Bytes that are not part of a valid UTF-8 character.
  std::uint64_t letters = 0;        ///< ASCII letters after the first line.
  void count(ByteSource& source);
};

/// Converts Windows-1252 to UTF-8. If `keeps_utf8` is set, converts only bytes that are not part of a valid UTF-8
/// character, so a UTF-8 file with a few damaged names keeps its other names intact.
class Windows1252Source final : public ConvertingSource {
 public:
  Windows1252Source(std::unique_ptr<ByteSource> source, bool keeps_utf8);

 private:
  void convert(std::string& text) override;

  bool keeps_utf8_;
  std::string input_;
  std::size_t cut_off_ = 0;  // The length of an incomplete character carried over at the start of `input_`.
};

/// Converts any encoding that iconv supports to UTF-8. Invalid input throws Error{kBadInput} with the line number.
class IconvSource final : public ConvertingSource {
 public:
  /// `file` and the encoding's display `name` are used in messages. Throws Error{kBadInput} if iconv does not support
  /// `encoding`.
  IconvSource(std::unique_ptr<ByteSource> source, const std::string& encoding, std::string name, std::string file);
  ~IconvSource() override;

 private:
  void convert(std::string& text) override;

  std::string name_;
  std::string file_;
  void* converter_ = nullptr;
  std::vector<char> input_;
  std::size_t filled_ = 0;
  std::uint64_t lines_ = 0;
};

}  // namespace concerto::data
