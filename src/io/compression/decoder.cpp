// The decoders for gzip, Zstandard, bzip2 and xz, which are based on zlib, libzstd, libbz2 and liblzma.
#include "io/compression/decoder.hpp"

#include <algorithm>
#include <cstdint>
#include <new>
#include <vector>

#include <bzlib.h>
#include <lzma.h>
#include <zlib.h>
#include <zstd.h>

namespace concerto::data {
namespace {

/// The most bytes that one call passes to zlib or libbz2, which use 32-bit sizes.
constexpr std::size_t kMaxBytesPerCall = std::size_t{1} << 30U;

class GzipDecoder final : public Decoder {
 public:
  GzipDecoder() {
    constexpr int kGzipWindowBits = 15 + 16;  // Adding 16 tells zlib to expect a gzip wrapper.
    if (inflateInit2(&stream_, kGzipWindowBits) != Z_OK) throw std::bad_alloc();
  }
  ~GzipDecoder() override { inflateEnd(&stream_); }

  void begin_member() override { inflateReset(&stream_); }

  DecodeResult decode(std::string_view input, char* output, std::size_t room) override {
    const auto given = static_cast<uInt>(std::min(input.size(), kMaxBytesPerCall));
    const auto wanted = static_cast<uInt>(std::min(room, kMaxBytesPerCall));
    stream_.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(input.data()));  // NOLINT: zlib only reads it
    stream_.avail_in = given;
    stream_.next_out = reinterpret_cast<Bytef*>(output);
    stream_.avail_out = wanted;
    const int status = inflate(&stream_, Z_NO_FLUSH);
    if (status == Z_MEM_ERROR) throw std::bad_alloc();
    DecodeResult step{given - stream_.avail_in, wanted - stream_.avail_out, status == Z_STREAM_END, nullptr};
    if (status != Z_OK && status != Z_STREAM_END && status != Z_BUF_ERROR) {
      step.problem = stream_.msg == nullptr ? "unknown method" : stream_.msg;
    }
    return step;
  }

 private:
  z_stream stream_{};
};

class ZstdDecoder final : public Decoder {
 public:
  ZstdDecoder() : stream_(ZSTD_createDStream(), ZSTD_freeDStream) {
    if (!stream_) throw std::bad_alloc();
  }

  void begin_member() override { ZSTD_initDStream(stream_.get()); }

  DecodeResult decode(std::string_view input, char* output, std::size_t room) override {
    ZSTD_inBuffer in{input.data(), input.size(), 0};
    ZSTD_outBuffer out{output, room, 0};
    const std::size_t status = ZSTD_decompressStream(stream_.get(), &out, &in);
    return {in.pos, out.pos, status == 0, ZSTD_isError(status) != 0 ? ZSTD_getErrorName(status) : nullptr};
  }

 private:
  std::unique_ptr<ZSTD_DStream, std::size_t (*)(ZSTD_DStream*)> stream_;
};

class Bzip2Decoder final : public Decoder {
 public:
  ~Bzip2Decoder() override { BZ2_bzDecompressEnd(&stream_); }

  void begin_member() override {
    BZ2_bzDecompressEnd(&stream_);
    stream_ = {};
    last_ = {};
    held_ = 0;
    served_ = 0;
    if (BZ2_bzDecompressInit(&stream_, 0, 0) != BZ_OK) throw std::bad_alloc();
  }

  DecodeResult decode(std::string_view input, char* output, std::size_t room) override {
    std::size_t consumed = 0;
    if (served_ == held_) {
      fill(input);
      consumed = last_.consumed;
    }
    const std::size_t size = std::min(room, held_ - served_);
    std::copy_n(text_.data() + served_, size, output);
    served_ += size;
    const bool is_last = served_ == held_;
    return {consumed, size, is_last && last_.ends_member, is_last ? last_.problem : nullptr};
  }

 private:
  void fill(std::string_view input) {
    const auto given = static_cast<unsigned>(std::min(input.size(), kMaxBytesPerCall));
    stream_.next_in = const_cast<char*>(input.data());  // NOLINT: libbz2 only reads it
    stream_.avail_in = given;
    stream_.next_out = text_.data();
    stream_.avail_out = static_cast<unsigned>(text_.size());
    const int status = BZ2_bzDecompress(&stream_);
    if (status == BZ_MEM_ERROR) throw std::bad_alloc();
    held_ = text_.size() - stream_.avail_out;
    served_ = 0;
    last_ = {given - stream_.avail_in, held_, status == BZ_STREAM_END, nullptr};
    if (status == BZ_DATA_ERROR_MAGIC) {
      last_.problem = "expected the start of another bzip2 stream";
    } else if (status != BZ_OK && status != BZ_STREAM_END) {
      last_.problem = "invalid checksum or code";
    }
  }

  // The output buffer has a fixed size, because that size determines how much of a damaged block libbz2 outputs.
  std::vector<char> text_ = std::vector<char>(std::size_t{1} << 16U);
  std::size_t held_ = 0;
  std::size_t served_ = 0;
  DecodeResult last_;
  bz_stream stream_{};
};

class XzDecoder final : public Decoder {
 public:
  ~XzDecoder() override { lzma_end(&stream_); }

  void begin_member() override {
    // The decoder's memory limit. Files from xz -9 need a quarter of it.
    constexpr std::uint64_t kMostMemory = std::uint64_t{1} << 28U;
    if (lzma_stream_decoder(&stream_, kMostMemory, 0) != LZMA_OK) throw std::bad_alloc();
  }

  DecodeResult decode(std::string_view input, char* output, std::size_t room) override {
    stream_.next_in = reinterpret_cast<const std::uint8_t*>(input.data());
    stream_.avail_in = input.size();
    stream_.next_out = reinterpret_cast<std::uint8_t*>(output);
    stream_.avail_out = room;
    const lzma_ret status = lzma_code(&stream_, LZMA_RUN);
    if (status == LZMA_MEM_ERROR) throw std::bad_alloc();
    return {input.size() - stream_.avail_in, room - stream_.avail_out, status == LZMA_STREAM_END,
            error_message(status)};
  }

 private:
  static const char* error_message(lzma_ret status) noexcept {
    switch (status) {
      case LZMA_OK:
      case LZMA_STREAM_END:
      case LZMA_BUF_ERROR:
        return nullptr;
      case LZMA_MEMLIMIT_ERROR:
        return "the dictionary is larger than 256 MiB";
      case LZMA_OPTIONS_ERROR:
        return "it uses a filter that liblzma does not support";
      case LZMA_FORMAT_ERROR:
        return "expected the start of another xz stream";
      default:
        return "invalid checksum or code";
    }
  }

  lzma_stream stream_ = LZMA_STREAM_INIT;
};

}  // namespace

std::unique_ptr<Decoder> gzip_decoder() {
  return std::make_unique<GzipDecoder>();
}

std::unique_ptr<Decoder> zstd_decoder() {
  return std::make_unique<ZstdDecoder>();
}

std::unique_ptr<Decoder> bzip2_decoder() {
  return std::make_unique<Bzip2Decoder>();
}

std::unique_ptr<Decoder> xz_decoder() {
  return std::make_unique<XzDecoder>();
}

}  // namespace concerto::data
