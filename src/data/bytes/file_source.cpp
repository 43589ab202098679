// Reads uncompressed files, and selects the decoder for compressed ones.
#include "data/bytes/file_source.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <string_view>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "data/bytes/compressed_source.hpp"
#include "data/bytes/input_file.hpp"
#include "data/compression/decoder.hpp"

namespace concerto::data {
namespace {

class PlainSource final : public ByteSource {
 public:
  explicit PlainSource(const std::filesystem::path& path, std::uint64_t begin = 0, std::uint64_t end = UINT64_MAX)
      : file_(path), begin_(begin), end_(end), offset_(begin) {}

  [[nodiscard]] double progress() const noexcept override {
    const std::uint64_t end = std::min(end_, file_.size());
    return offset_ >= end ? 1.0 : static_cast<double>(offset_ - begin_) / static_cast<double>(end - begin_);
  }

 protected:
  std::size_t read_some(char* into, std::size_t count) override {
    const std::size_t got = file_.read_at(offset_, into, std::min<std::uint64_t>(count, end_ - offset_));
    offset_ += got;
    return got;
  }

 private:
  InputFile file_;
  std::uint64_t begin_;
  std::uint64_t end_;
  std::uint64_t offset_;
};

bool has_gzip_magic(std::string_view head) {
  return head.starts_with("\x1f\x8b");
}

bool has_zstd_magic(std::string_view head) {
  const bool is_skippable = head.size() >= 4 && (static_cast<unsigned char>(head[0]) & 0xf0U) == 0x50U &&
                            head.substr(1).starts_with("\x2a\x4d\x18");
  return is_skippable || head.starts_with("\x28\xb5\x2f\xfd");
}

bool has_bzip2_magic(std::string_view head) {
  constexpr std::string_view kBlock = "1AY&SY";
  constexpr std::string_view kEndOfEmpty = "\x17\x72\x45\x38\x50\x90";
  if (head.size() < 10 || !head.starts_with("BZh") || head[3] < '1' || head[3] > '9') return false;
  return head.substr(4).starts_with(kBlock) || head.substr(4).starts_with(kEndOfEmpty);
}

bool has_xz_magic(std::string_view head) {
  return head.starts_with(std::string_view("\xfd\x37zXZ\0", 6));
}

struct Compression {
  const char* name;
  const char* extension;
  bool (*recognizes)(std::string_view head);
  std::unique_ptr<Decoder> (*make)();
  std::uint64_t max_expansion;
};
// The last field is the limit on the expansion ratio. Logs that repeat long strings in each line expand up to 60 times
// with gzip and 350 times with xz. A single line repeated endlessly expands 190 and 2,000 times.
constexpr std::array<Compression, 4> kCompressions = {{{"gzip", ".gz", has_gzip_magic, gzip_decoder, 150},
                                                       {"zstd", ".zst", has_zstd_magic, zstd_decoder, 1000},
                                                       {"bzip2", ".bz2", has_bzip2_magic, bzip2_decoder, 1000},
                                                       {"xz", ".xz", has_xz_magic, xz_decoder, 1000}}};

/// Returns the compression format of the file, or null if it is not compressed.
const Compression* compression_of(const std::filesystem::path& path) {
  std::array<char, 16> bytes{};
  const std::size_t count = InputFile(path).read_at(0, bytes.data(), bytes.size());
  for (const Compression& kind : kCompressions) {
    if (kind.recognizes({bytes.data(), count})) return &kind;
  }
  return nullptr;
}

}  // namespace

bool is_compressed(const std::filesystem::path& path) {
  return compression_of(path) != nullptr;
}

std::unique_ptr<ByteSource> open_file(const std::filesystem::path& path) {
  if (const Compression* const kind = compression_of(path)) {
    return std::make_unique<CompressedSource>(path, kind->name, kind->make(), kind->max_expansion);
  }
  for (const Compression& kind : kCompressions) {
    if (path.extension() != kind.extension) continue;
    throw Error(ErrorCode::kCorrupt,
                fmt::format("file has the extension {} but does not contain {} data", kind.extension, kind.name),
                path.string());
  }
  return std::make_unique<PlainSource>(path);
}

std::unique_ptr<ByteSource> open_range(const std::filesystem::path& path, std::uint64_t begin, std::uint64_t end) {
  return std::make_unique<PlainSource>(path, begin, end);
}

std::filesystem::path strip_compression_extension(const std::filesystem::path& name) {
  const bool is_packed = std::any_of(kCompressions.begin(), kCompressions.end(),
                                     [&](const Compression& kind) { return name.extension() == kind.extension; });
  return is_packed ? name.parent_path() / name.stem() : name;
}

}  // namespace concerto::data
