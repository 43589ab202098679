// Detects encodings, validates UTF-8 in place, and converts other encodings to UTF-8.
#include "table/bytes/encoding.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <utility>

#include <fmt/format.h>
#include <iconv.h>
#include <simdjson.h>

#include "concerto/base/error.hpp"

#include "table/text/text_fields.hpp"

namespace concerto::data {
namespace {

constexpr std::size_t kBlockBytes = std::size_t{1} << 16U;
constexpr std::size_t kFailed = static_cast<std::size_t>(-1);

void* open_converter(const std::string& encoding) {
  void* const converter = ::iconv_open("UTF-8", encoding.c_str());
  return converter == reinterpret_cast<void*>(-1) ? nullptr : converter;  // NOLINT: iconv's way to say no
}

bool is_utf8_continuation(char byte) noexcept {
  return (static_cast<unsigned char>(byte) & 0xc0U) == 0x80U;
}

/// Returns the length of a UTF-8 character that starts with `first`, or 0 if `first` cannot start a character.
std::size_t character_bytes(char first) noexcept {
  const auto byte = static_cast<unsigned char>(first);
  if (byte < 0x80) return 1;
  if (byte >= 0xc2 && byte < 0xe0) return 2;
  if (byte >= 0xe0 && byte < 0xf0) return 3;
  if (byte >= 0xf0 && byte < 0xf5) return 4;
  return 0;
}

/// Returns the length of the valid UTF-8 character at the start of `text`, or 0 if there is none.
std::size_t valid_character_length(std::string_view text) noexcept {
  const std::size_t size = character_bytes(text[0]);
  if (size == 1) return 1;
  return size != 0 && size <= text.size() && simdjson::validate_utf8(text.data(), size) ? size : 0;
}

/// Returns the length of the incomplete UTF-8 character at the end of `text`, or 0 if there is none.
std::size_t incomplete_suffix_length(std::string_view text) noexcept {
  for (std::size_t back = 1; back <= std::min<std::size_t>(3, text.size()); ++back) {
    const char byte = text[text.size() - back];
    if (!is_utf8_continuation(byte)) return character_bytes(byte) > back ? back : 0;
  }
  return 0;
}

/// Returns the UTF-8 form of each Windows-1252 byte from 0x80 on. The five undefined bytes become control characters,
/// as in web browsers.
const std::array<std::string, 128>& windows_1252() {
  static const std::array<std::string, 128> characters = [] {
    std::array<std::string, 128> made;
    void* const converter = open_converter("WINDOWS-1252");
    for (std::size_t index = 0; index < made.size(); ++index) {
      char byte = static_cast<char>(0x80U + index);
      char* from = &byte;
      std::size_t from_left = converter != nullptr ? 1 : 0;
      std::array<char, 8> character{};
      char* to = character.data();
      std::size_t to_left = character.size();
      if (from_left != 0) ::iconv(converter, &from, &from_left, &to, &to_left);
      made[index].assign(character.data(), character.size() - to_left);
      if (made[index].empty())
        made[index] = {static_cast<char>(0xc2U | (index >> 6U)), static_cast<char>(0x80U | (index & 0x3fU))};
    }
    if (converter != nullptr) ::iconv_close(converter);
    return made;
  }();
  return characters;
}

bool is_ascii(char byte) noexcept {
  return static_cast<unsigned char>(byte) < 0x80;
}

}  // namespace

Encoding recognize_encoding(std::string_view head) {
  using namespace std::string_view_literals;
  if (head.starts_with("\xff\xfe\0\0"sv)) return {"UTF-32", "UTF-32LE"};
  if (head.starts_with("\0\0\xfe\xff"sv)) return {"UTF-32", "UTF-32BE"};
  if (head.starts_with("\xff\xfe"sv)) return {"UTF-16", "UTF-16LE"};
  if (head.starts_with("\xfe\xff"sv)) return {"UTF-16", "UTF-16BE"};
  // In UTF-16, separators, digits and line ends each contain a zero byte, either always at even or always at odd
  // offsets.
  constexpr std::size_t kEnough = 4096;
  const std::string_view text = head.substr(0, std::min(kEnough, head.size() & ~std::size_t{1}));
  std::array<std::size_t, 2> zeros = {0, 0};
  for (std::size_t at = 0; at < text.size(); ++at) zeros[at % 2] += text[at] == '\0' ? 1 : 0;
  const std::size_t most = std::max(zeros[0], zeros[1]);
  if (std::min(zeros[0], zeros[1]) != 0 || most == 0 || 8 * most < text.size() / 2) return {"UTF-8", ""};
  return {"UTF-16", zeros[1] != 0 ? "UTF-16LE" : "UTF-16BE"};
}

std::size_t Utf8Source::read_some(char* into, std::size_t count) {
  const std::size_t got = source().read(into, count);
  std::string_view text(into, got);
  if (!cut_off_.empty()) {
    while (!text.empty() && is_utf8_continuation(text[0]) && cut_off_.size() < 4) {
      cut_off_ += text[0];
      text.remove_prefix(1);
    }
    const bool may_go_on = text.empty() && got > 0 && cut_off_.size() < character_bytes(cut_off_[0]);
    if (may_go_on) return got;
    if (!simdjson::validate_utf8(cut_off_)) throw NotUtf8();
    cut_off_.clear();
  }
  const std::size_t whole = text.size() - incomplete_suffix_length(text);
  if (!simdjson::validate_utf8(text.data(), whole)) throw NotUtf8();
  cut_off_.assign(text.substr(whole));
  return got;
}

std::string as_utf8(std::string text) {
  if (simdjson::validate_utf8(text)) return text;
  std::string converted;
  for (const char byte : text) {
    if (is_ascii(byte)) {
      converted += byte;
    } else {
      converted += windows_1252()[static_cast<unsigned char>(byte) - 0x80U];
    }
  }
  return converted;
}

void EncodingStatistics::count(ByteSource& source) {
  std::vector<char> buffer(kBlockBytes);
  std::size_t kept = 0;
  bool is_below = false;
  for (;;) {
    const std::size_t got = source.read(buffer.data() + kept, buffer.size() - kept);
    std::string_view text(buffer.data(), kept + got);
    kept = got == 0 ? 0 : incomplete_suffix_length(text);
    const std::string_view rest = text.substr(text.size() - kept);
    text.remove_suffix(kept);
    while (!text.empty()) {
      const std::size_t size = valid_character_length(text);
      const auto letter = static_cast<unsigned char>(text[0] | 0x20);
      if (is_below && letter >= 'a' && letter <= 'z') ++letters;
      is_below = is_below || text[0] == '\n' || text[0] == '\r';
      if (size == 0) ++invalid_bytes;
      if (size > 1) ++utf8;
      text.remove_prefix(std::max<std::size_t>(size, 1));
    }
    std::copy(rest.begin(), rest.end(), buffer.begin());
    if (got == 0) return;
  }
}

Windows1252Source::Windows1252Source(std::unique_ptr<ByteSource> source, bool keeps_utf8)
    : ConvertingSource(std::move(source)), keeps_utf8_(keeps_utf8), input_(kBlockBytes, '\0') {}

void Windows1252Source::convert(std::string& text) {
  while (text.empty()) {
    const std::size_t got = source().read(input_.data() + cut_off_, input_.size() - cut_off_);
    std::string_view left(input_.data(), cut_off_ + got);
    if (left.empty()) return;
    const std::size_t kept = keeps_utf8_ && got > 0 ? incomplete_suffix_length(left) : 0;
    const std::string_view rest = left.substr(left.size() - kept);
    left.remove_suffix(kept);
    while (!left.empty()) {
      const auto* const other = std::find_if_not(left.begin(), left.end(), is_ascii);
      text.append(left.begin(), other);
      left.remove_prefix(static_cast<std::size_t>(other - left.begin()));
      if (left.empty()) break;
      const std::size_t size = keeps_utf8_ ? valid_character_length(left) : 0;
      text += size != 0 ? left.substr(0, size) : windows_1252()[static_cast<unsigned char>(left[0]) - 0x80U];
      left.remove_prefix(std::max<std::size_t>(size, 1));
    }
    std::copy(rest.begin(), rest.end(), input_.begin());
    cut_off_ = kept;
  }
}

IconvSource::IconvSource(std::unique_ptr<ByteSource> source, const std::string& encoding, std::string name,
                         std::string file)
    : ConvertingSource(std::move(source)), name_(std::move(name)), file_(std::move(file)), input_(kBlockBytes) {
  // Reject slashes, which would introduce iconv options such as //IGNORE.
  if (!encoding.empty() && encoding.find('/') == std::string::npos) converter_ = open_converter(encoding);
  if (converter_ != nullptr) return;
  throw Error(ErrorCode::kBadInput, "unknown encoding; `iconv -l` lists the supported names",
              "encoding " + quote(encoding));
}

IconvSource::~IconvSource() {
  ::iconv_close(converter_);
}

void IconvSource::convert(std::string& text) {
  while (text.empty()) {
    const std::size_t got = source().read(input_.data() + filled_, input_.size() - filled_);
    filled_ += got;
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
      throw Error(ErrorCode::kBadInput,
                  fmt::format("{} is not valid {} text; specify the encoding with data.encoding or --encoding",
                              quote(bytes), name_),
                  place(file_, lines_ + 1, 0));
    }
  }
  lines_ += static_cast<std::uint64_t>(std::count(text.begin(), text.end(), '\n'));
}

}  // namespace concerto::data
