// An xz decoder based on liblzma.
#include <cstdint>
#include <new>

#include <lzma.h>

#include "data/compression/decoder.hpp"

namespace concerto::data {
namespace {

class XzDecoder final : public Decoder {
 public:
  XzDecoder() = default;
  ~XzDecoder() override { lzma_end(&stream_); }

  void begin_member() override {
    constexpr std::uint64_t kMostMemory = std::uint64_t{1} << 28U;  // Files from xz -9 need a quarter of this.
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

std::unique_ptr<Decoder> xz_decoder() {
  return std::make_unique<XzDecoder>();
}

}  // namespace concerto::data
