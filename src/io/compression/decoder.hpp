// A common streaming interface to the decompression libraries. File input, concatenated members and size limits are
// handled in file_source.cpp.
#pragma once

#include <cstddef>
#include <memory>
#include <string_view>

namespace concerto::data {

struct DecodeResult {
  std::size_t consumed = 0;       ///< The number of input bytes consumed.
  std::size_t produced = 0;       ///< The number of output bytes written.
  bool ends_member = false;       ///< Whether the current member has ended. Another one may follow.
  const char* problem = nullptr;  ///< A description of the corruption, or null if there is none.
};

class Decoder {
 public:
  Decoder() = default;
  virtual ~Decoder() = default;
  Decoder(const Decoder&) = delete;
  Decoder& operator=(const Decoder&) = delete;

  /// Resets the decoder. Call this before each member (gzip, bzip2), frame (zstd) or stream (xz).
  virtual void begin_member() = 0;
  /// Decodes some of `input` into at most `room` bytes at `output`. `input` is empty only at the end of the file, where
  /// the decoder may still have buffered output.
  virtual DecodeResult decode(std::string_view input, char* output, std::size_t room) = 0;
};

[[nodiscard]] std::unique_ptr<Decoder> gzip_decoder();
[[nodiscard]] std::unique_ptr<Decoder> zstd_decoder();
[[nodiscard]] std::unique_ptr<Decoder> bzip2_decoder();
[[nodiscard]] std::unique_ptr<Decoder> xz_decoder();

}  // namespace concerto::data
