// Reads uncompressed files, and selects the decoder for compressed ones.
#include "table/bytes/file_source.hpp"

#include <algorithm>
#include <array>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "io/compression/decoder.hpp"
#include "io/storage/pipes.hpp"
#include "io/storage/storage.hpp"

namespace concerto::data {
namespace {

constexpr std::size_t kCompressedBufferBytes = std::size_t{1} << 18U;
constexpr std::uint64_t kUncheckedOutputBytes = std::uint64_t{1} << 26U;

struct Compression {
  const char* name;
  const char* extension;
  bool (*recognizes)(std::string_view head);
  std::unique_ptr<Decoder> (*make)();
  std::uint64_t max_expansion;
};

/// Reads a compressed file as a stream of decompressed bytes, and limits the expansion ratio to guard against
/// decompression bombs. Zero bytes between concatenated members are padding. Any other data that does not start a
/// member counts as corruption.
class CompressedSource final : public ByteSource {
 public:
  /// Reading throws Error{kBadInput} if the output exceeds both 64 MiB and `kind.max_expansion` times the compressed
  /// input read so far. `kind` must outlive this object.
  CompressedSource(const std::filesystem::path& path, const Compression& kind)
      : file_(path), kind_(kind), decoder_(kind.make()), input_(kCompressedBufferBytes) {}

  [[nodiscard]] double progress() const noexcept override {
    return file_.size() == 0 ? 1.0 : std::min(1.0, static_cast<double>(consumed()) / static_cast<double>(file_.size()));
  }

 protected:
  std::size_t read_some(char* into, std::size_t count) override {
    if (problem_ != nullptr) throw_corrupt(problem_);
    for (;;) {
      if (!in_member_ && !begin_member()) return 0;
      const bool has_more = has_input();
      const DecodeResult step = decoder_->decode(std::string_view(input_.data() + used_, filled_ - used_), into, count);
      used_ += step.consumed;
      in_member_ = !step.ends_member;
      const bool is_stuck = in_member_ && step.consumed == 0 && step.produced == 0;
      if (is_stuck && has_more) problem_ = "the stream does not end";
      if (step.problem != nullptr) problem_ = step.problem;
      // If there is output, return it first and report the error later.
      if (problem_ != nullptr && step.produced == 0) throw_corrupt(problem_);
      if (is_stuck) {
        throw Error(ErrorCode::kCorrupt, fmt::format("unexpected end of {} data: the file is truncated", kind_.name),
                    file_.name());
      }
      produced_ += step.produced;
      check_expansion_limit();
      if (step.produced > 0) return step.produced;
    }
  }

 private:
  /// Returns whether more compressed input is available, and refills the buffer if it is empty.
  bool has_input() {
    if (used_ < filled_) return true;
    filled_ = file_.read_at(offset_, input_.data(), input_.size());
    used_ = 0;
    offset_ += filled_;
    return filled_ > 0;
  }

  bool begin_member() {
    while (has_input()) {
      if (members_ == 0 || input_[used_] != '\0') {
        decoder_->begin_member();
        ++members_;
        return true;
      }
      ++used_;
    }
    return false;
  }

  void check_expansion_limit() const {
    if (produced_ <= kUncheckedOutputBytes || produced_ <= kind_.max_expansion * consumed()) return;
    throw Error(
        ErrorCode::kBadInput,
        fmt::format("file expands to more than {} times its compressed size; if this is expected, decompress it first",
                    kind_.max_expansion),
        file_.name());
  }

  [[noreturn]] void throw_corrupt(const char* problem) const {
    throw Error(ErrorCode::kCorrupt, fmt::format("the {} data is corrupt: {}", kind_.name, problem), file_.name());
  }

  [[nodiscard]] std::uint64_t consumed() const noexcept { return offset_ - (filled_ - used_); }

  InputFile file_;
  const Compression& kind_;
  std::unique_ptr<Decoder> decoder_;
  std::vector<char> input_;
  std::size_t used_ = 0;
  std::size_t filled_ = 0;
  std::uint64_t offset_ = 0;  // The file offset just after the data in `input_`.
  std::uint64_t members_ = 0;
  std::uint64_t produced_ = 0;
  const char* problem_ = nullptr;  // A decoding error to report on the next read, or null.
  bool in_member_ = false;
};

class PlainSource final : public ByteSource {
 public:
  PlainSource(const std::filesystem::path& path, ByteRange range)
      : file_(path), begin_(range.begin), end_(std::min(range.end, file_.size())), offset_(begin_) {}

  [[nodiscard]] double progress() const noexcept override {
    return offset_ >= end_ ? 1.0 : static_cast<double>(offset_ - begin_) / static_cast<double>(end_ - begin_);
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

// The last field is the limit on the expansion ratio. Logs that repeat long strings in each line expand up to 60 times
// with gzip and 350 times with xz. A single line repeated endlessly expands 190 and 2,000 times.
constexpr std::array<Compression, 4> kCompressions = {{{"gzip", ".gz", has_gzip_magic, gzip_decoder, 150},
                                                       {"zstd", ".zst", has_zstd_magic, zstd_decoder, 1000},
                                                       {"bzip2", ".bz2", has_bzip2_magic, bzip2_decoder, 1000},
                                                       {"xz", ".xz", has_xz_magic, xz_decoder, 1000}}};

/// Returns the compression format of the file, or null if it is not compressed.
const Compression* compression_of(const std::filesystem::path& path) {
  const std::string head = InputFile(path).text_at(0, 16);
  for (const Compression& kind : kCompressions) {
    if (kind.recognizes(head)) return &kind;
  }
  return nullptr;
}

}  // namespace

std::shared_ptr<const storage::Readable> open_input(const std::filesystem::path& path) {
  const std::filesystem::path file = storage::resolve_pipe(path);
  const storage::Kind kind = storage::is_remote(file) ? storage::Kind::kFile : storage::status(file).kind;
  if (kind == storage::Kind::kDirectory)
    throw Error(ErrorCode::kBadInput, "expected a data file, found a directory", path.string());
  if (kind == storage::Kind::kOther) throw Error(ErrorCode::kBadInput, "not a regular file", path.string());
  return storage::open_readable(file);
}

InputFile::InputFile(const std::filesystem::path& path)
    : name_(path.string()), is_remote_(storage::is_remote(path)), file_(open_input(path)) {}

std::size_t InputFile::read_at(std::uint64_t offset, char* into, std::size_t count) const {
  count = std::min<std::uint64_t>(count, size() - std::min(offset, size()));
  if (!is_remote_) {
    file_->read_at(offset, std::as_writable_bytes(std::span(into, count)));
    return count;
  }
  // Each request takes a round trip, so reads that follow one another fetch growing ranges ahead.
  constexpr std::size_t kLeastAhead = std::size_t{1} << 12U;
  constexpr std::size_t kMostAhead = std::size_t{1} << 24U;
  for (std::size_t done = 0; done < count;) {
    const std::uint64_t at = offset + done;
    if (at < first_ || at >= first_ + window_.size()) {
      const std::size_t ahead = at == first_ + window_.size() ? 4 * window_.size() : 0;
      const std::size_t wanted = std::clamp(std::max(ahead, count - done), kLeastAhead, kMostAhead);
      std::string fetched(std::min<std::uint64_t>(wanted, size() - at), '\0');
      file_->read_at(at, std::as_writable_bytes(std::span(fetched)));
      window_ = std::move(fetched);
      first_ = at;
    }
    done += window_.copy(into + done, count - done, at - first_);
  }
  return count;
}

std::string InputFile::text_at(std::uint64_t offset, std::size_t count) const {
  std::string text(count, '\0');
  text.resize(read_at(offset, text.data(), count));
  return text;
}

bool is_compressed(const std::filesystem::path& path) {
  return compression_of(path) != nullptr;
}

std::unique_ptr<ByteSource> open_file(const std::filesystem::path& path) {
  if (const Compression* const kind = compression_of(path)) return std::make_unique<CompressedSource>(path, *kind);
  for (const Compression& kind : kCompressions) {
    if (path.extension() != kind.extension) continue;
    throw Error(ErrorCode::kCorrupt,
                fmt::format("file has the extension {} but does not contain {} data", kind.extension, kind.name),
                path.string());
  }
  return open_range(path, {0, UINT64_MAX});
}

std::unique_ptr<ByteSource> open_range(const std::filesystem::path& path, ByteRange range) {
  return std::make_unique<PlainSource>(path, range);
}

std::filesystem::path strip_compression_extension(const std::filesystem::path& name) {
  const bool is_packed =
      std::ranges::any_of(kCompressions, [&](const Compression& kind) { return name.extension() == kind.extension; });
  return is_packed ? name.parent_path() / name.stem() : name;
}

}  // namespace concerto::data
