// A gzip decoder based on zlib.
#include <algorithm>
#include <new>

#include <zlib.h>

#include "data/compression/decoder.hpp"

namespace concerto::data {
namespace {

class GzipDecoder final : public Decoder {
 public:
  GzipDecoder() {
    constexpr int kGzipWindowBits = 15 + 16;  // Adding 16 tells zlib to expect a gzip wrapper.
    if (inflateInit2(&stream_, kGzipWindowBits) != Z_OK) throw std::bad_alloc();
  }
  ~GzipDecoder() override { inflateEnd(&stream_); }

  void begin_member() override { inflateReset(&stream_); }

  DecodeResult decode(std::string_view input, char* output, std::size_t room) override {
    constexpr std::size_t kMost = std::size_t{1} << 30U;  // zlib uses 32-bit sizes.
    const auto given = static_cast<uInt>(std::min(input.size(), kMost));
    const auto wanted = static_cast<uInt>(std::min(room, kMost));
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

}  // namespace

std::unique_ptr<Decoder> gzip_decoder() {
  return std::make_unique<GzipDecoder>();
}

}  // namespace concerto::data
