// A bzip2 decoder based on libbz2.
#include <algorithm>
#include <new>
#include <vector>

#include <bzlib.h>

#include "data/compression/decoder.hpp"

namespace concerto::data {
namespace {

class Bzip2Decoder final : public Decoder {
 public:
  Bzip2Decoder() = default;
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
    constexpr std::size_t kMost = std::size_t{1} << 30U;  // libbz2 uses 32-bit sizes.
    const auto given = static_cast<unsigned>(std::min(input.size(), kMost));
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

}  // namespace

std::unique_ptr<Decoder> bzip2_decoder() {
  return std::make_unique<Bzip2Decoder>();
}

}  // namespace concerto::data
