// One way of compressing, a call of its library at a time. Files, members and limits are compressed_source.hpp's.
#pragma once

#include <cstddef>
#include <memory>
#include <string_view>

namespace concerto::data {

struct Decoded {
  std::size_t consumed = 0;       ///< bytes of the input
  std::size_t produced = 0;       ///< bytes of the output
  bool ends_member = false;       ///< what follows is another member, or nothing
  const char* problem = nullptr;  ///< why the data are damaged, in the library's words
};

class Decoder {
 public:
  Decoder() = default;
  virtual ~Decoder() = default;
  Decoder(const Decoder&) = delete;
  Decoder& operator=(const Decoder&) = delete;

  /// Before each member (gzip, bzip2), frame (zstd) or stream (xz).
  virtual void begin_member() = 0;
  /// `input` is empty only at the end of the file, when output may still be held back.
  virtual Decoded decode(std::string_view input, char* output, std::size_t room) = 0;
};

[[nodiscard]] std::unique_ptr<Decoder> gzip_decoder();
[[nodiscard]] std::unique_ptr<Decoder> zstd_decoder();
[[nodiscard]] std::unique_ptr<Decoder> bzip2_decoder();
[[nodiscard]] std::unique_ptr<Decoder> xz_decoder();

}  // namespace concerto::data
