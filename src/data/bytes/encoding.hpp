// Text in any encoding as UTF-8: which one it is, and its conversion.
#pragma once

#include <cstddef>
#include <cstdint>
#include <exception>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "data/bytes/byte_source.hpp"
#include "data/bytes/converting_source.hpp"

namespace concerto::data {

struct Encoding {
  std::string name;            ///< for people: "UTF-16"
  std::string converted_from;  ///< for iconv: "UTF-16LE"; empty: UTF-8
};

/// By the byte order mark, or by where zero bytes stand. What is neither UTF-16 nor UTF-32 is taken for UTF-8.
[[nodiscard]] Encoding recognize_encoding(std::string_view head);

/// Text that was taken for UTF-8 is not. Whoever reads begins again, so that all of it is read in one way.
class NotUtf8 final : public std::exception {
 public:
  [[nodiscard]] const char* what() const noexcept override { return "the text is not UTF-8"; }
};

/// Passes UTF-8 as it is, without a copy. Throws NotUtf8.
class Utf8Source final : public ByteSource {
 public:
  explicit Utf8Source(std::unique_ptr<ByteSource> source);

  [[nodiscard]] double progress() const noexcept override { return source_->progress(); }

 protected:
  std::size_t read_some(char* into, std::size_t count) override;

 private:
  std::unique_ptr<ByteSource> source_;
  std::string cut_off_;  // the beginning of a character whose end has not come yet
};

/// `text` if it is UTF-8, else what it is if it is taken for Windows-1252.
[[nodiscard]] std::string as_utf8(std::string text);

/// What text without a mark holds beside ASCII.
struct OtherCharacters {
  std::uint64_t utf8 = 0;     ///< whole characters
  std::uint64_t bytes = 0;    ///< bytes that belong to none
  std::uint64_t letters = 0;  ///< of ASCII, below the first line
  void count(ByteSource& source);
};

/// Windows-1252. With `keeps_utf8` only bytes that belong to no character of UTF-8 are taken for it: a file in UTF-8
/// that has a few damaged names keeps the others.
class Windows1252Source final : public ConvertingSource {
 public:
  Windows1252Source(std::unique_ptr<ByteSource> source, bool keeps_utf8);

 private:
  void convert(std::string& text) override;

  bool keeps_utf8_;
  std::string input_;
  std::size_t cut_off_ = 0;  // bytes in front of `input_` that are the beginning of a character
};

/// Any encoding that iconv knows. Error{kBadInput} with the line where the text is not in it.
class ConvertedSource final : public ConvertingSource {
 public:
  /// `file` and `name` are for messages. Error{kBadInput} where iconv does not know `encoding`.
  ConvertedSource(std::unique_ptr<ByteSource> source, const std::string& encoding, std::string name, std::string file);
  ~ConvertedSource() override;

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
