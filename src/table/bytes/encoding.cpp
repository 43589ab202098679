// Checks text with simdjson, and converts it with iconv.
#include "table/bytes/encoding.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include <fmt/format.h>
#include <iconv.h>
#include <simdjson.h>

#include "concerto/base/error.hpp"

#include "table/text/ids.hpp"
#include "table/text/text_fields.hpp"

namespace concerto::data {
namespace {

constexpr std::size_t kBlockBytes = std::size_t{1} << 16U;
constexpr std::size_t kFailed = static_cast<std::size_t>(-1);

void* open_converter(const std::string& encoding) {
  void* const converter = ::iconv_open("UTF-8", encoding.c_str());
  return converter == reinterpret_cast<void*>(-1) ? nullptr : converter;  // NOLINT: iconv's way to say no
}

/// Removes the last character of a full block, because it may be incomplete.
std::string_view whole_characters(std::string_view block) noexcept {
  if (block.size() < kBlockBytes) return block;
  std::size_t size = kBlockBytes - 1;
  while (size > kBlockBytes - 4 && (static_cast<unsigned char>(block[size]) & 0xc0U) == 0x80U) --size;
  return block.substr(0, size);
}

}  // namespace

std::string marked_encoding(std::string_view head) {
  using namespace std::string_view_literals;
  if (head.starts_with("\xff\xfe\0\0"sv) || head.starts_with("\0\0\xfe\xff"sv)) return "UTF-32";
  if (head.starts_with("\xff\xfe") || head.starts_with("\xfe\xff")) return "UTF-16";
  return head.starts_with(kByteOrderMark) ? "UTF-8" : "";
}

bool is_utf8(std::string_view text) noexcept {
  constexpr std::size_t kShort = 64;  // simdjson copies a shorter text to a block of this size.
  return (text.size() < kShort && is_printable_ascii(text)) || simdjson::validate_utf8(text);
}

bool is_utf8_block(std::string_view block) noexcept {
  return block.find('\0') == block.find('\x1b') && is_utf8(whole_characters(block));  // Both are npos.
}

std::string not_utf8_message(std::string_view cell, std::string_view option) {
  std::string message = quote(cell) + " is not valid UTF-8; save the file as UTF-8";
  if (option.empty()) return message;
  std::string key(option);
  std::ranges::replace(key, '-', '_');
  return fmt::format(
      "{}, or name its encoding (data.{}), such as --{} windows-1252 for Western European text, or windows-1251 for "
      "Cyrillic",
      message, key, option);
}

std::string from_windows_1252(std::string text) {
  void* const converter = open_converter("WINDOWS-1252");
  if (converter == nullptr) return text;
  std::string converted(3 * text.size(), '\0');
  char* from = text.data();
  std::size_t from_left = text.size();
  char* to = converted.data();
  std::size_t to_left = converted.size();
  ::iconv(converter, &from, &from_left, &to, &to_left);
  ::iconv_close(converter);
  return from_left == 0 ? converted.substr(0, converted.size() - to_left) : text;
}

IconvSource::IconvSource(std::unique_ptr<ByteSource> source, std::string encoding, bool prefers_utf8, std::string file)
    : ConvertingSource(std::move(source)),
      encoding_(std::move(encoding)),
      is_passing_(prefers_utf8),
      file_(std::move(file)),
      input_(kBlockBytes) {
  // Reject slashes, which would introduce iconv options such as //IGNORE.
  if (!encoding_.contains('/')) converter_ = open_converter(encoding_);
  if (converter_ != nullptr) return;
  throw Error(ErrorCode::kBadInput, "unknown encoding; `iconv -l` lists the supported names",
              "encoding " + quote(encoding_));
}

IconvSource::~IconvSource() {
  ::iconv_close(converter_);
}

void IconvSource::convert(std::string& text) {
  while (text.empty()) {
    const std::size_t got = source().read(input_.data() + filled_, input_.size() - filled_);
    filled_ += got;
    const std::string_view block(input_.data(), filled_);
    is_passing_ = is_passing_ && (!is_ascii_ || is_utf8_block(block));
    if (is_passing_) {
      text = whole_characters(block);
      unsigned char bits = 0;
      for (const char byte : text) bits |= static_cast<unsigned char>(byte);
      is_ascii_ = is_ascii_ && bits < 0x80;
      filled_ -= text.size();
      std::memmove(input_.data(), input_.data() + text.size(), filled_);
      break;
    }
    const bool is_end = filled_ == 0;  // At the end of the input, flush the output that iconv holds back.
    char* from = input_.data();
    std::size_t from_left = filled_;
    text.resize(2 * kBlockBytes);
    char* to = text.data();
    std::size_t to_left = text.size();
    const std::size_t status = ::iconv(converter_, is_end ? nullptr : &from, &from_left, &to, &to_left);
    const int problem = status == kFailed ? errno : 0;
    text.resize(text.size() - to_left);
    std::copy(from, from + from_left, input_.data());
    filled_ = from_left;
    if (is_end) break;
    if (text.empty() && (problem == EILSEQ || (problem == EINVAL && got == 0))) {
      const std::string_view bytes(input_.data(), std::min<std::size_t>(filled_, 4));
      throw Error(
          ErrorCode::kBadInput,
          fmt::format("{} is not valid {} text; name the right encoding with --encoding (data.encoding), or with "
                      "--catalog-encoding for a catalog or features",
                      quote(bytes), encoding_),
          place(file_, lines_ + 1, 0));
    }
  }
  lines_ += static_cast<std::uint64_t>(std::count(text.begin(), text.end(), '\n'));
}

}  // namespace concerto::data
